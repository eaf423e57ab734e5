/** The waits, scopes and error handlers in the bodies of a file's tasks. */
import type { Barrier, Flow } from './flow.ts';
import { CONTEXT } from './names.ts';
import type { PRIMITIVES } from './roots.ts';
import type { Source } from './source.ts';
import {
  type Call,
  contains,
  isAwaited,
  isCall,
  isReturned,
  type Node,
  nameOf,
  receiverOf,
} from './syntax.ts';
import type { Values } from './values.ts';

/** A `catch` or a `finally` around a wait, as a clause or as the method of a promise. */
export interface Recovery {
  readonly kind: 'catch' | 'finally';
  /** The `try` statement, or the call of the method. */
  readonly node: Node;
  /** The code that may throw. */
  readonly guarded: Node;
  /** The code that runs afterwards. */
  readonly code: Node;
}

export class Bodies {
  /** The calls that a cancellation can interrupt. */
  readonly waits: readonly Call[];
  readonly recoveries: readonly Recovery[];
  readonly #source: Source;
  readonly #values: Values;
  readonly #flow: Flow;

  constructor(source: Source, values: Values, flow: Flow) {
    this.#source = source;
    this.#values = values;
    this.#flow = flow;
    this.waits = source.calls.filter((call) => this.is(call, 'step', 'call', 'sleep', 'until', 'scope'));
    this.recoveries = source.nodes
      .flatMap((node) => this.#recoveriesOf(node))
      .filter(({ node, guarded }) => flow.isIn(node, 'body') && this.waitsOf(guarded).length > 0);
  }

  is(node: Node, ...primitives: readonly (typeof PRIMITIVES)[number][]): boolean {
    return this.#values.calls(node, ...primitives.map((name) => `${CONTEXT}.${name}`));
  }

  readonly hasEffect = (node: Node): boolean => this.is(node, 'step', 'call');

  readonly isPause = (node: Node): boolean => this.is(node, 'sleep', 'until');

  readonly isScope: Barrier = (node) => this.is(node, 'scope');

  readonly isShield: Barrier = (node) =>
    isCall(node) && this.isScope(node) && this.#values.mayHave(node.arguments[2], 'shield');

  /** Returns the waits that begin in a piece of code, or in its helpers. */
  waitsIn(region: Node, isBarrier?: Barrier): Call[] {
    return this.waits.filter((wait) => !isBarrier?.(wait) && this.#flow.runsIn(wait, region, isBarrier));
  }

  /** As `waitsIn`, but includes the waits that began earlier, and whose promises the code uses. */
  waitsOf(region: Node, isBarrier?: Barrier): Call[] {
    const promises = this.#source.nodes
      .filter((node) => node.type === 'Identifier' && contains(region, node) && !this.#holdsResult(node))
      .flatMap((name) => [...this.#values.of(name), ...this.#values.items(name)])
      .filter(isCall)
      .filter((call) => this.#flow.isIn(call, 'body') && !isAwaited(call) && !isReturned(call));
    return [...new Set([region, ...promises])].flatMap((one) => this.waitsIn(one, isBarrier));
  }

  #holdsResult(name: Node): boolean {
    return this.#source.initialValue(name)?.type === 'AwaitExpression';
  }

  #recoveriesOf(node: Node): Recovery[] {
    if (node.type === 'TryStatement') {
      const clauses = [
        ['catch', node.handler?.body],
        ['finally', node.finalizer],
      ] as const;
      return clauses.flatMap(([kind, code]) => (code ? [{ kind, node, guarded: node.block, code }] : []));
    }
    if (!isCall(node)) return [];
    const kind = nameOf(node);
    const guarded = receiverOf(node);
    if (!guarded || (kind !== 'catch' && kind !== 'finally')) return [];
    return this.#values.functions(node.arguments[0]).map(({ body }) => ({ kind, node, guarded, code: body }));
  }
}
