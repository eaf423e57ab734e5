import { Down, type Node, type Pid } from '../../../src/index.ts';
import type { Predicate, SimCluster } from '../../../src/testing/index.ts';
import { idOf } from '../common.ts';

const INTERVAL_MS = 3_000;

interface Target {
  /** The node of the process, as `idOf` returns it. */
  readonly id: string;
  readonly pid: Pid;
  hasEnded: boolean;
}

interface Monitor {
  /** The node of the monitoring process, as `idOf` returns it. */
  readonly owner: string;
  readonly target: Target;
  readonly atMs: number;
  downs: number;
}

/**
 * Checks that each monitor sends exactly one DOWN message. A process on each node monitors one process, the target, on every
 * node. After the DOWN message, it monitors the next target on that node.
 */
export class MonitorWorkload {
  readonly #targets = new Map<string, Target>();
  readonly #monitors: Monitor[] = [];
  #wrong: string | undefined;
  #isOver = false;

  start(node: Node, cluster: SimCluster, others: readonly string[]): void {
    const id = idOf(node);
    const startTarget = (): void => {
      const pid = node.spawn(async (self) => {
        self.sendAfter(20_000, 'end');
        await self.receive();
        // After `finish`, targets stay, so that `noOrphans` can check their monitors.
        if (this.#isOver) await self.receive();
        target.hasEnded = true;
        startTarget();
      });
      const target: Target = { id, pid, hasEnded: false };
      this.#targets.set(node.name, target);
    };
    startTarget();
    node.spawn(async (self) => {
      const byRef = new Map<string, Monitor>();
      const monitored = new Set<string>();
      self.sendAfter(INTERVAL_MS, 'look');
      for await (const message of self) {
        if (message instanceof Down) {
          const monitor = byRef.get(message.ref.key);
          if (monitor === undefined) {
            this.#wrong ??= `${id} received a DOWN message without a monitor`;
            continue;
          }
          monitor.downs += 1;
          if (monitor.downs > 1)
            this.#wrong ??= `${id} received ${monitor.downs} DOWN messages for one process of ${monitor.target.id}`;
          monitored.delete(monitor.target.id.split('/')[0]!);
          continue;
        }
        self.sendAfter(INTERVAL_MS, 'look');
        if (this.#isOver) continue;
        for (const other of others) {
          const target = this.#targets.get(other);
          if (target === undefined || monitored.has(other)) continue;
          monitored.add(other);
          const monitor: Monitor = { owner: id, target, atMs: cluster.nowMs, downs: 0 };
          this.#monitors.push(monitor);
          byRef.set(self.monitor(target.pid).key, monitor);
        }
      }
    });
  }

  readonly atMostOnce: Predicate = () => this.#wrong ?? true;

  finish(): void {
    this.#isOver = true;
  }

  /** Checks that each monitor sent one DOWN message if its target has ended or the node of the target has disconnected. */
  check(cluster: SimCluster): void {
    const running = new Set(cluster.nodes().map(idOf));
    for (const { owner, target, atMs, downs } of this.#monitors) {
      if (!running.has(owner)) continue;
      const [ownerName, targetName] = [owner.split('/')[0]!, target.id.split('/')[0]!];
      const disconnected = cluster.timeline.events.some(
        ({ event, node, peer, atMs: whenMs }) =>
          event === 'nodedown' && node === ownerName && peer === targetName && whenMs > atMs,
      );
      if ((disconnected || target.hasEnded || !running.has(target.id)) && downs !== 1)
        throw new Error(
          `${owner} received ${downs} DOWN messages for a process of ${target.id} that it monitored from ${atMs} ms`,
        );
    }
  }
}
