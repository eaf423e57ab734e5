import type { Node } from '../../../node.ts';
import type { Clock } from '../../../platform/clock.ts';
import type { LeftNode } from './messages.ts';

const KEPT_MS = 600_000;
/** A rolling update replaces all nodes, and their old names would fill the page. */
const SHOWN_NODES = 5;

/** Remembers which nodes have left the cluster. */
export class LeftNodes {
  readonly #clock: Clock;
  readonly #times = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Also notices nodes that leave while no page is open. */
  watch(node: Node): void {
    const visible = new Set(node.nodes('visible'));
    node.on('nodeup', (name, { hidden }) => {
      if (hidden) return;
      visible.add(name);
      this.joined(name);
    });
    node.on('nodedown', (name) => visible.delete(name) && this.left(name));
  }

  joined(name: string): void {
    this.#times.delete(name);
  }

  left(name: string): void {
    this.#times.delete(name);
    this.#times.set(name, this.#clock.wallMs());
    if (this.#times.size > SHOWN_NODES) this.#times.delete(this.#times.keys().next().value!);
  }

  /** The latest is the first. */
  read(): readonly LeftNode[] {
    const sinceMs = this.#clock.wallMs() - KEPT_MS;
    return [...this.#times]
      .filter(([, atMs]) => atMs >= sinceMs)
      .map(([name, atMs]) => ({ name, atMs }))
      .reverse();
  }
}
