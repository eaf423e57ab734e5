/** Follows a cancellation, or another error, through the conditions of a `catch`. */
import type { SwitchCase, SwitchStatement } from 'estree';
import type { Analysis } from './analysis.ts';
import {
  ancestry,
  contains,
  isCall,
  type Node,
  nameOf,
  parentOf,
  precedes,
  rootOf,
  unwrap,
} from './syntax.ts';

type Kind = 'cancellation' | 'other';
/** `jump` is a `break` or a `continue`. */
type Ending = 'throw' | 'return' | 'jump' | 'next';

/** A cancellation is an instance of these classes too. */
const SUPERCLASSES = ['Error', 'BeamishError'];

/** Whether a node is the class or the code of a cancellation. */
export function namesCancellation({ values }: Analysis, node: Node): boolean {
  const names = [nameOf(node), ...values.names(node), ...values.nodes(node).map(nameOf)];
  return names.some((name) => name.endsWith('TaskCancelledError'));
}

/** Whether a piece of code, or one of its helpers, looks for a cancellation. */
export function mentionsCancellation(analysis: Analysis, code: Node): boolean {
  const { source, flow } = analysis;
  return source
    .all('Identifier', 'Literal')
    .some((node) => namesCancellation(analysis, node) && flow.runsIn(node, code));
}

export class Caught {
  readonly #analysis: Analysis;
  readonly #code: Node;
  readonly #kind: Kind;
  /** The helpers that are being followed, so that recursion ends. */
  readonly #entered = new Set<Node>();

  /** @param code - the block of the `catch` */
  constructor(analysis: Analysis, code: Node, kind: Kind) {
    this.#analysis = analysis;
    this.#code = code;
    this.#kind = kind;
  }

  /** Whether the error can get to a node inside of the `catch`. */
  reaches(node: Node): boolean {
    return ancestry(node)
      .filter((outer) => contains(this.#code, outer))
      .every((outer) => {
        if (outer.type === 'BlockStatement')
          return !outer.body.some(
            (earlier) => precedes(earlier, node) && !this.endings(earlier).includes('next'),
          );
        if (outer.type === 'SwitchCase') return this.#enters(outer);
        if (outer.type !== 'IfStatement' || contains(outer.test, node)) return true;
        return this.#holds(outer.test) !== contains(outer.alternate, node);
      });
  }

  /** Returns the ways in which a statement may end. */
  endings(node: Node | null | undefined): Ending[] {
    switch (node?.type) {
      case 'ThrowStatement':
        return ['throw'];
      case 'BreakStatement':
      case 'ContinueStatement':
        return ['jump'];
      case 'ReturnStatement':
        return this.endings(node.argument).map((end) => (end === 'throw' ? end : 'return'));
      case 'ExpressionStatement':
        return this.endings(node.expression);
      case 'AwaitExpression':
        return this.endings(node.argument);
      case 'TryStatement':
        return this.#sequence([node.block, node.finalizer]);
      case 'BlockStatement':
        return this.#sequence(node.body);
      case 'SwitchStatement': {
        const cases = node.cases.filter((one) => one.consequent.length > 0 && this.#enters(one));
        const endings = cases.flatMap(({ consequent }) => this.#sequence(consequent));
        if (node.cases.every(({ test }) => test)) endings.push('next');
        return endings.map((end) => (end === 'jump' ? 'next' : end));
      }
      case 'IfStatement':
      case 'ConditionalExpression': {
        const holds = this.#holds(node.test);
        if (holds !== undefined) return this.endings(holds ? node.consequent : node.alternate);
        return [...this.endings(node.consequent), ...this.endings(node.alternate)];
      }
      case 'CallExpression': {
        if (this.#analysis.values.calls(node, 'Promise.reject')) return ['throw'];
        const endings = this.#follow(node, (body) => this.endings(body)) ?? ['next'];
        return endings.map((end) => (end === 'throw' ? end : 'next'));
      }
      default:
        return ['next'];
    }
  }

  /** Whether the `catch` tests the error in a way that this file cannot decide, as in `isFinal(error)`. */
  hasOpaqueTest(): boolean {
    const { source, flow } = this.#analysis;
    const errors = source.all('Identifier').filter((name) => this.#isError(name));
    const asks = (test: Node) =>
      source.calls.some((call) => contains(test, call) && errors.some((error) => contains(call, error)));
    return source
      .all('IfStatement')
      .some(({ test }) => flow.runsIn(test, this.#code) && asks(test) && this.#holds(test) === undefined);
  }

  #enters(branch: SwitchCase): boolean {
    const { discriminant } = parentOf(branch) as SwitchStatement;
    return !branch.test || this.#matches(discriminant, branch.test) !== false;
  }

  #sequence(statements: readonly (Node | null | undefined)[]): Ending[] {
    const endings = new Set<Ending>(['next']);
    for (const statement of statements)
      if (endings.delete('next')) for (const end of this.endings(statement)) endings.add(end);
    return [...endings];
  }

  /** Returns the value of a condition, or `undefined` if both values are possible. */
  #holds(wrapped: Node): boolean | undefined {
    const test = unwrap(wrapped);
    if (test.type === 'UnaryExpression' && test.operator === '!') return not(this.#holds(test.argument));
    if (test.type === 'LogicalExpression') {
      const [sides, decisive] = [[this.#holds(test.left), this.#holds(test.right)], test.operator !== '&&'];
      if (sides.includes(decisive)) return decisive;
      return sides.includes(undefined) ? undefined : !decisive;
    }
    if (test.type === 'BinaryExpression') {
      const matches = this.#matches(test.left, test.right) ?? this.#matches(test.right, test.left);
      return test.operator.startsWith('!') ? not(matches) : matches;
    }
    return this.#follow(test, (body) => {
      const [first] = body.type === 'BlockStatement' ? body.body : [];
      return this.#holds((first?.type === 'ReturnStatement' && first.argument) || body);
    });
  }

  /** Whether the error, or one of its fields, has a class or a value. */
  #matches(subject: Node, expected: Node): boolean | undefined {
    if (!this.#isError(rootOf(subject)) && nameOf(subject) !== 'code') return undefined;
    if (namesCancellation(this.#analysis, expected)) return this.#kind === 'cancellation';
    if (this.#kind === 'other') return undefined;
    return SUPERCLASSES.includes(nameOf(expected));
  }

  #isError(node: Node): boolean {
    return this.#analysis.values.of(node).includes(this.#code);
  }

  /** Looks into the helper that a node calls, or at the initial value of the variable that it names. */
  #follow<T>(node: Node, look: (code: Node) => T): T | undefined {
    const { source, values } = this.#analysis;
    const code = isCall(node) ? values.functions(node.callee)[0]?.body : source.initialValue(node);
    if (!code || this.#entered.has(code)) return undefined;
    this.#entered.add(code);
    const result = look(code);
    this.#entered.delete(code);
    return result;
  }
}

const not = (value: boolean | undefined): boolean | undefined => (value === undefined ? undefined : !value);
