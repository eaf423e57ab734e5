import { actor, at, type Deferred, type Node } from '../../../src/index.ts';
import type { SeededRandom, SimCluster } from '../../../src/testing/index.ts';
import { idOf } from '../common.ts';

const INTERVAL_MS = 1_000;
/** Longer than `INTERVAL_MS`, so that other calls and crashes happen before the answer. */
const ANSWER_MS = 3_000;

interface Call {
  /** The caller's node, as `idOf` returns it. */
  readonly caller: string;
  readonly to: string;
  readonly atMs: number;
  isOpen: boolean;
}

/**
 * Checks that every call ends, even if it has no timeout. A process on each node calls an actor on each other node, which
 * answers late and sometimes exits instead.
 */
export class CallWorkload {
  readonly #random: SeededRandom;
  readonly #calls: Call[] = [];
  #answers = 0;
  #wrong: string | undefined;
  #isOver = false;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  start(node: Node, cluster: SimCluster, others: readonly string[]): void {
    const caller = idOf(node);
    const random = this.#random.fork(caller);
    const Doubler = actor('doubler', (self) => {
      const waiting: Deferred<number>[] = [];
      self.onMessage((doubled) => waiting.shift()!.reply(doubled as number));
      return {
        double: (n: number) => {
          if (random.chance(0.05)) self.exit('shutdown');
          const answer = self.deferReply<number>();
          waiting.push(answer);
          self.sendAfter(ANSWER_MS, 2 * n);
          return answer;
        },
      };
    });
    node.spawn(async (self) => {
      self.trapExit = true;
      for (;;) {
        self.spawn(Doubler, [], { name: 'doubler', link: true });
        await self.receive();
      }
    });
    node.spawn(async (self) => {
      // The faults may leave no time for a call, so the calls go on until one is answered.
      for (let n = 1; !this.#isOver || this.#answers === 0; n += 1) {
        for (const other of others) {
          const call: Call = { caller, to: other, atMs: cluster.nowMs, isOpen: true };
          this.#calls.push(call);
          const doubled = self.client(at<typeof Doubler>(other, 'doubler'), { timeout: Infinity }).double(n);
          doubled.then(
            (answer) => {
              call.isOpen = false;
              this.#answers += 1;
              if (answer !== 2 * n) this.#wrong ??= `${caller} got the answer ${answer} for 2 * ${n}`;
            },
            () => {
              call.isOpen = false;
            },
          );
        }
        self.sendAfter(INTERVAL_MS, 'next');
        await self.receive();
      }
      await self.receive();
    });
  }

  finish(): void {
    this.#isOver = true;
  }

  check(cluster: SimCluster): void {
    if (this.#wrong !== undefined) throw new Error(this.#wrong);
    if (this.#answers === 0) throw new Error('no call was answered');
    const running = new Set(cluster.nodes().map(idOf));
    for (const { caller, to, atMs, isOpen } of this.#calls)
      if (isOpen && running.has(caller))
        throw new Error(`${caller} called ${to} at ${atMs} ms and still waits for an answer`);
  }
}
