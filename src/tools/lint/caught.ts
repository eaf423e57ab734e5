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
/** A cancellation has these fields. */
const FIELDS = ['code', 'name', 'message'];

/** Whether a node is the class or the code of a cancellation. */
function namesCancellation({ values }: Analysis, node: Node): boolean {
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
  readonly #endingsOfHelpers = new Map<Node, Ending[] | undefined>();
  readonly #valuesOfHelpers = new Map<Node, boolean | undefined>();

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
        const endings = this.#startsOf(node).flatMap((start) => this.#fallThrough(node.cases.slice(start)));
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
        const endings = this.#follow(node, this.#endingsOfHelpers, (body) => this.#sequence([body]));
        return endings?.map((end) => (end === 'throw' ? end : 'next')) ?? ['next'];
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

  /** Returns the indexes of the cases at which a `switch` may begin. `cases.length` stands for no case. */
  #startsOf({ discriminant, cases }: SwitchStatement): number[] {
    const matches = cases.map(({ test }) => !!test && this.#matches(discriminant, test));
    if (matches.includes(true)) return [matches.indexOf(true)];
    const possible = [...matches.keys()].filter((index) => matches[index] !== false);
    const fallback = cases.findIndex(({ test }) => !test);
    return [...possible, fallback < 0 ? cases.length : fallback];
  }

  #enters(branch: SwitchCase): boolean {
    const statement = parentOf(branch) as SwitchStatement;
    const index = statement.cases.indexOf(branch);
    return this.#startsOf(statement).some(
      (start) => start <= index && this.#fallThrough(statement.cases.slice(start, index)).includes('next'),
    );
  }

  #fallThrough(cases: readonly SwitchCase[]): Ending[] {
    return this.#sequence(cases.flatMap(({ consequent }) => consequent));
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
      const sides = [this.#holds(test.left), this.#holds(test.right)];
      const decisive = test.operator !== '&&';
      if (sides.includes(decisive)) return decisive;
      return sides.includes(undefined) ? undefined : !decisive;
    }
    if (test.type === 'Identifier' && this.#isError(test)) return true;
    if (test.type === 'BinaryExpression') {
      if (test.operator === 'in' && this.#kind === 'cancellation' && this.#isError(test.right))
        return FIELDS.includes(nameOf(test.left));
      const matches = this.#matches(test.left, test.right) ?? this.#matches(test.right, test.left);
      return test.operator.startsWith('!') ? not(matches) : matches;
    }
    return this.#follow(test, this.#valuesOfHelpers, (body) => {
      const [first] = body.type === 'BlockStatement' ? body.body : [];
      return this.#holds((first?.type === 'ReturnStatement' && first.argument) || body);
    });
  }

  /** Whether the error, or one of its fields, has a class or a value. */
  #matches(subject: Node, expected: Node): boolean | undefined {
    if (subject.type === 'UnaryExpression' && subject.operator === 'typeof')
      return this.#isError(subject.argument) ? nameOf(expected) === 'object' : undefined;
    if (!this.#isError(rootOf(subject)) && nameOf(subject) !== 'code') return undefined;
    if (namesCancellation(this.#analysis, expected)) return this.#kind === 'cancellation';
    if (this.#kind === 'other') return undefined;
    return SUPERCLASSES.includes(nameOf(expected));
  }

  #isError(node: Node): boolean {
    return this.#analysis.values.of(node).includes(this.#code);
  }

  /** Looks into the helper that a node calls, or at the initial value of the variable that it names. */
  #follow<T>(node: Node, known: Map<Node, T | undefined>, look: (code: Node) => T): T | undefined {
    const { source, values } = this.#analysis;
    const code = isCall(node) ? values.functions(node.callee)[0]?.body : source.initialValue(node);
    if (!code) return undefined;
    if (!known.has(code)) {
      // A recursive call finds this entry, and so ends.
      known.set(code, undefined);
      known.set(code, look(code));
    }
    return known.get(code);
  }
}

const not = (value: boolean | undefined): boolean | undefined => (value === undefined ? undefined : !value);
