import type { Node, Pid } from '../../../src/index.ts';
import type { Predicate, SimCluster } from '../../../src/testing/index.ts';
import { idOf } from '../common.ts';

/** How long each writer waits before it sends the next message to each reader. */
const INTERVAL_MS = 400;

interface SentMessage {
  readonly atMs: number;
  readonly connected: boolean;
}

/**
 * Checks that messages arrive once and in order. On each node, a writer sends numbered messages to the readers of all other
 * nodes, also to the pids of readers from before a restart.
 */
export class MessageWorkload {
  /** The sent messages, in order. The key is `sender > receiver`, with the ids that `idOf` returns for their nodes. */
  readonly #sent = new Map<string, SentMessage[]>();
  /** The numbers of the received messages, in order, with the same keys as `#sent`. */
  readonly #received = new Map<string, number[]>();
  /** All readers since the start of the simulation, by the name of their node. */
  readonly #readers = new Map<string, { id: string; reader: Pid }[]>();
  #wrong: string | undefined;
  #isOver = false;

  start(node: Node, cluster: SimCluster, others: readonly string[]): void {
    const id = idOf(node);
    const reader = node.spawn(
      async (self) => {
        for await (const message of self) {
          const [from, to, number] = message as [string, string, number];
          if (to !== id)
            this.#wrong ??= `${id} received a message of ${from} for ${to}, from before the restart`;
          const key = `${from} > ${to}`;
          const numbers = this.#received.get(key) ?? [];
          const last = numbers.at(-1) ?? -1;
          if (number <= last) this.#wrong ??= `${key}: message ${number} arrived after message ${last}`;
          numbers.push(number);
          this.#received.set(key, numbers);
        }
      },
      [],
      { name: 'reader' },
    );
    this.#readers.set(node.name, [...(this.#readers.get(node.name) ?? []), { id, reader }]);
    node.spawn(async (self) => {
      for (;;) {
        self.sendAfter(INTERVAL_MS, 'write');
        await self.receive();
        if (this.#isOver) return;
        for (const other of others)
          for (const { id: to, reader: pid } of this.#readers.get(other) ?? []) {
            const key = `${id} > ${to}`;
            const messages = this.#sent.get(key) ?? [];
            this.#sent.set(key, messages);
            messages.push({ atMs: cluster.nowMs, connected: node.nodes('connected').includes(other) });
            self.send(pid, [id, to, messages.length - 1]);
          }
      }
    });
  }

  readonly inOrder: Predicate = () => this.#wrong ?? true;

  finish(): void {
    this.#isOver = true;
  }

  /** Checks that a message has arrived if its two nodes have stayed connected since it was sent. */
  check(cluster: SimCluster): void {
    const running = cluster.nodes().map(idOf);
    for (const [key, messages] of this.#sent) {
      const [from, to] = key.split(' > ') as [string, string];
      if (!running.includes(from) || !running.includes(to)) continue;
      const [fromName, toName] = [from.split('/')[0]!, to.split('/')[0]!];
      const disconnected = cluster.timeline.events.findLast(
        ({ event, node, peer }) =>
          event === 'nodedown' &&
          ((node === fromName && peer === toName) || (node === toName && peer === fromName)),
      );
      const received = new Set(this.#received.get(key) ?? []);
      for (const [number, { atMs, connected }] of messages.entries()) {
        if (!connected || atMs <= (disconnected?.atMs ?? -1)) continue;
        if (!received.has(number))
          throw new Error(
            `${key}: message ${number}, sent at ${atMs} ms, was lost although they stayed connected`,
          );
      }
    }
  }
}
