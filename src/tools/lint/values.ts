/**
 * Finds what each expression may be. Values spread through variables, patterns, literals, arguments and
 * results until nothing changes. The order of statements is ignored, and a promise counts as its result.
 */
import { importName, memberName, moduleName, STATE, UNKNOWN } from './names.ts';
import type { Source } from './source.ts';
import {
  type Call,
  type Fn,
  functionAround,
  isCall,
  isFunction,
  type Node,
  nameOf,
  receiverOf,
  unwrap,
} from './syntax.ts';

/** The node that makes a value, such as a function, a literal or a call, or else a name of `names.ts`. */
export type Value = Node | string;
type Table = Map<object, Set<Value>>;

export class Values {
  readonly #source: Source;
  /** The values of expressions and variables. */
  readonly #values: Table = new Map();
  /** The results of functions. */
  readonly #results: Table = new Map();
  /** The items of arrays. */
  readonly #items: Table = new Map();
  #hasGrown = false;

  /** @param seed - binds the parameters that get their values from outside of the file */
  constructor(source: Source, seed: (values: Values) => void) {
    this.#source = source;
    do {
      this.#hasGrown = false;
      for (const node of source.nodes) {
        this.#add(this.#values, node, this.#evaluate(node));
        this.#spread(node);
      }
      seed(this);
    } while (this.#hasGrown);
  }

  of(node: Node | null | undefined): Value[] {
    return node ? [...(this.#values.get(unwrap(node)) ?? [])] : [];
  }

  names(node: Node | undefined): string[] {
    return this.of(node).filter((value) => typeof value === 'string');
  }

  nodes(node: Node | undefined): Node[] {
    return this.of(node).filter((value) => typeof value !== 'string');
  }

  functions(node: Node | undefined): Fn[] {
    return this.of(node).filter(isFunction);
  }

  results(fn: Fn): Value[] {
    return [...(this.#results.get(fn) ?? [])];
  }

  items(array: Node | undefined): Value[] {
    return this.property(array, '');
  }

  property(object: Node | undefined, key: string): Value[] {
    return this.#member(this.of(object), key);
  }

  /** Whether a node calls a function with one of these names. */
  calls(node: Value | undefined, ...names: readonly string[]): boolean {
    return isCall(node) && this.names(node.callee).some((name) => names.includes(name));
  }

  /** Returns the calls of the function `name` that may have made a value. */
  makers(node: Node | undefined, name: string): Call[] {
    return this.of(node)
      .filter(isCall)
      .filter((call) => this.calls(call, name));
  }

  /** Whether an expression is a part of the state, whoever calls its function. */
  isState(node: Node | undefined): boolean {
    const values = this.of(node);
    return values.length === 1 && values[0] === STATE;
  }

  /** Whether an option may be set and not false. Options from another file may have anything. */
  mayHave(options: Node | undefined, key: string): boolean {
    const isOff = (value: Value) =>
      typeof value === 'string' ? value === 'undefined' : value.type === 'Literal' && !value.value;
    return !this.property(options, key).every(isOff);
  }

  bind(pattern: Node | null | undefined, values: readonly Value[]): void {
    if (pattern?.type === 'Identifier') this.#add(this.#values, this.#source.variable(pattern), values);
    else if (pattern?.type === 'AssignmentPattern')
      this.bind(pattern.left, [...values, ...this.of(pattern.right)]);
    else if (pattern?.type === 'VariableDeclaration') this.bind(pattern.declarations[0]?.id, values);
    else if (pattern?.type === 'ObjectPattern')
      for (const part of pattern.properties)
        if (part.type === 'Property') this.bind(part.value, this.#member(values, nameOf(part)));
        else this.bind(part.argument, values.map(copied));
  }

  #evaluate(node: Node): Value[] {
    switch (node.type) {
      case 'Identifier': {
        const variable = this.#source.variable(node);
        const definition = variable?.defs[0];
        if (!variable || !definition) return [node.name];
        if (definition.type === 'ImportBinding') return [importName(definition.node)];
        if (/^(Function|Class)Name$/.test(definition.type)) return variable.defs.map((one) => one.node);
        return [...(this.#values.get(variable) ?? [])];
      }
      case 'MemberExpression':
        return this.#member(this.of(node.object), nameOf(node));
      case 'AwaitExpression':
        return this.of(node.argument);
      case 'SpreadElement':
        return this.items(node.argument);
      case 'LogicalExpression':
        return [...this.of(node.left), ...this.of(node.right)];
      case 'ConditionalExpression':
        return [...this.of(node.consequent), ...this.of(node.alternate)];
      case 'ImportExpression':
        return [moduleName(node.source)];
      case 'CallExpression':
        return this.#resultOf(node);
      default:
        return [node];
    }
  }

  #resultOf(call: Call): Value[] {
    const name = nameOf(call);
    const receiver = receiverOf(call);
    if (name === 'require' && call.arguments[0]) return [moduleName(call.arguments[0])];
    if (receiver && /^(reverse|toReversed)$/.test(name)) return this.of(receiver).map(copied);
    if (receiver && /^(find|at|pop|shift)$/.test(name)) return this.items(receiver);
    return [call, ...this.functions(call.callee).flatMap((fn) => this.results(fn))];
  }

  #spread(node: Node): void {
    if (node.type === 'VariableDeclarator') this.bind(node.id, this.of(node.init));
    else if (node.type === 'AssignmentExpression') this.bind(node.left, this.of(node.right));
    else if (node.type === 'ForOfStatement') this.bind(node.left, this.items(node.right));
    else if (node.type === 'ReturnStatement')
      this.#add(this.#results, functionAround(node), this.of(node.argument));
    else if (node.type === 'ArrowFunctionExpression' && node.expression)
      this.#add(this.#results, node, this.of(node.body));
    else if (node.type === 'ArrayExpression')
      this.#add(
        this.#items,
        node,
        node.elements.flatMap((item) => this.of(item)),
      );
    // A caught error is represented by the code that catches it.
    else if (node.type === 'CatchClause') this.bind(node.param, [node.body]);
    else if (isCall(node)) this.#pass(node);
  }

  #pass(call: Call): void {
    const name = nameOf(call);
    const first = call.arguments[0];
    for (const fn of this.functions(call.callee))
      for (const [index, parameter] of fn.params.entries())
        this.bind(parameter, this.of(call.arguments[index]));
    if (name === 'push' || name === 'unshift')
      for (const array of this.nodes(receiverOf(call))) this.#add(this.#items, array, this.of(first));
    for (const fn of this.functions(first)) {
      if (name === 'catch') this.bind(fn.params[0], [fn.body]);
      if (name === 'map' || name === 'forEach') this.bind(fn.params[0], this.items(receiverOf(call)));
      if (name === 'map') this.#add(this.#items, call, this.results(fn));
    }
  }

  /** @param key - `''` stands for any key */
  #member(objects: readonly Value[], key: string, seen = new Set<Value>()): Value[] {
    return objects.flatMap((object) => {
      if (seen.has(object)) return [];
      seen.add(object);
      if (typeof object === 'string') return [memberName(object, key)];
      if (object.type !== 'ObjectExpression')
        return [UNKNOWN, ...((key === '' && this.#items.get(object)) || [])];
      const found = object.properties.flatMap((part) => {
        if (part.type !== 'Property') return this.#member(this.of(part.argument), key, seen).map(copied);
        if (key !== '' && nameOf(part) !== key) return [];
        // The expression itself shows that the property exists, even if its value is an unknown parameter.
        return [unwrap(part.value), ...this.of(part.value)];
      });
      return found.length > 0 ? found : ['undefined'];
    });
  }

  #add(table: Table, owner: object | undefined, values: readonly Value[]): void {
    if (!owner || values.length === 0) return;
    const known = table.get(owner) ?? new Set();
    const { size } = known;
    for (const value of values) known.add(value);
    table.set(owner, known);
    this.#hasGrown ||= known.size > size;
  }
}

/** A copy of the state is not the state, whereas a copy of the context has the same functions. */
const copied = (value: Value): Value => (value === STATE ? UNKNOWN : value);
