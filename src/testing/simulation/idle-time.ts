/**
 * Skips the time in which a cluster would only exchange heartbeats.
 *
 * Nodes keep their periodic timers and their leases on a second clock, the `UpkeepClock`. A skip moves the
 * time on while that clock stands still on all nodes, so none of them sees a pause. All other timers keep
 * their times, and a skip ends before the first of them. Packets are such timers, so none is on its way.
 *
 * A tick also does work that a program notices: it stops idle keys, and starts keys for their alarms. So each
 * host says when it next has such work, first from its memory and then from its storages.
 */
import { runtimeOf } from '../../node.ts';
import type { Member } from './member.ts';
import type { SimNetwork } from './network.ts';
import type { SimProcess } from './process.ts';

/**
 * The period of a host's tick. A skip is a multiple of it, so that ticks come at the same times as without
 * the skip, and it leaves time for one tick before the next event.
 */
const TICK_MS = 1_000;
/** The time between two skips: a tick before the event, and one after it. */
const AWAKE_MS = 3 * TICK_MS;
/** A shorter skip would cost more than it saves. */
const SHORTEST_MS = 10_000;
/** For a wait without a limit. */
const LONGEST_MS = 30 * 86_400_000;
/** A clock that is more wrong counts as a fault, because gossip may refuse its datagrams. */
const MAX_OFFSET_MS = 60_000;

/** The question to all storages how long they have no alarm. */
interface Look {
  /** How many hosts have not answered. */
  open: number;
  /** The time of the first event that is known so far. */
  untilMs: number;
}

export class IdleTime {
  readonly #members: ReadonlyMap<string, Member>;
  readonly #network: SimNetwork;
  /** No skip is tried before this time. */
  #nextMs = 0;
  #look: Look | undefined;
  #waits = 0;

  constructor(members: ReadonlyMap<string, Member>, network: SimNetwork) {
    this.#members = members;
    this.#network = network;
  }

  /** Prevents skips for the next moments. */
  postpone(ms = AWAKE_MS): void {
    this.#nextMs = Math.max(this.#nextMs, this.#network.clock.nowMs() + ms);
    this.#look = undefined;
  }

  /** Called before time moves to a periodic timer. The cheap checks come first. */
  trySkip(): void {
    const { clock, changedMs, settleMs, timeline } = this.#network;
    const nowMs = clock.nowMs();
    // The code of the test has run. It may have changed a storage, or made it fail.
    if (this.#waits !== clock.waits) this.postpone();
    this.#waits = clock.waits;
    if (nowMs < this.#nextMs || nowMs - changedMs < settleMs) return;
    if (this.#look !== undefined && this.#look.untilMs <= nowMs) this.#look = undefined;
    if (this.#look !== undefined && this.#look.open > 0) return;
    const processes = this.#network.machines.flatMap((one) => one.processes.filter(({ isAlive }) => isAlive));
    const workers = processes.flatMap(({ upkeepWorkers }) => [...upkeepWorkers]);
    for (const worker of workers) worker.dropIdleTimers();
    if (clock.freeMs < SHORTEST_MS) {
      this.#holdAttempts(processes);
      return;
    }
    if (!this.#isSettled(processes)) {
      this.postpone(SHORTEST_MS);
      return;
    }
    const limitMs = Math.min(clock.freeMs, LONGEST_MS, (this.#look?.untilMs ?? Infinity) - nowMs);
    const idleMs = workers.reduce((ms, worker) => Math.min(ms, worker.idleMs()), limitMs);
    if (idleMs < SHORTEST_MS) this.postpone(Math.max(idleMs, 0) + TICK_MS);
    else if (this.#look === undefined && workers.length > 0) this.#lookAhead(processes, idleMs);
    else {
      const skipMs = (Math.floor(idleMs / TICK_MS) - 1) * TICK_MS;
      timeline.trace('network', 'skip', () => `${skipMs} ms without events`);
      clock.skip(skipMs);
      this.postpone();
    }
  }

  /** Discovery tries a dead machine without a pause, so the timeout of an attempt is always near. */
  #holdAttempts(processes: readonly SimProcess[]): void {
    for (const { node } of this.#members.values()) {
      const discovery = node && runtimeOf(node).discovery;
      if (!discovery?.state.trying || discovery.nextChange !== undefined) continue;
      if (!this.#isSettled(processes)) return;
      discovery.nextChange = new Promise((resolve) =>
        this.#network.onNextChange.add(() => {
          discovery.nextChange = undefined;
          runtimeOf(node!).env.clock.setImmediate(resolve);
        }),
      );
    }
  }

  #lookAhead(processes: readonly SimProcess[], limitMs: number): void {
    const { clock } = this.#network;
    const startMs = clock.nowMs();
    const look: Look = { open: 0, untilMs: startMs + limitMs };
    this.#look = look;
    for (const process of processes)
      for (const worker of process.upkeepWorkers) {
        look.open += 1;
        process.clock.setImmediate(async () => {
          const idleMs = await worker.lookAhead(limitMs);
          look.untilMs = Math.min(look.untilMs, startMs + idleMs);
          look.open -= 1;
          if (idleMs < SHORTEST_MS && this.#look === look) this.postpone(SHORTEST_MS);
        });
      }
  }

  /** Whether no fault lasts, and the nodes have noticed all earlier ones. */
  #isSettled(processes: readonly SimProcess[]): boolean {
    const network = this.#network;
    const { clock } = network;
    const isHealthy = ({ isFree, skewed }: SimProcess): boolean =>
      isFree && skewed.rate === 1 && Math.abs(skewed.offsetMs) <= MAX_OFFSET_MS;
    return (
      !network.isLossy &&
      network.faults().length === 0 &&
      processes.every(isHealthy) &&
      [...this.#members.values()].every(({ state }) => state !== 'starting' && state !== 'stopping') &&
      // A strategy with a long interval must have looked for nodes since the change.
      clock.longestUpkeepMs < clock.nowMs() - network.changedMs &&
      this.#areConnectionsFinal()
    );
  }

  /**
   * With a long `netTickTime`, a node may not have noticed yet that a connection is dead. And discovery's
   * next attempt to connect to a running node may succeed.
   */
  #areConnectionsFinal(): boolean {
    const nodes = [...this.#members.values()].flatMap(({ node }) => node ?? []);
    const runtimes = new Map(nodes.map((node) => [node.name, runtimeOf(node)]));
    return nodes.every((node) => {
      const { connections, discovery } = runtimeOf(node);
      const isMutual = ({ peerName }: { readonly peerName: string }): boolean =>
        runtimes.get(peerName)?.connections.up(node.name)?.peer.creation === node.creation;
      return (
        [...connections.all()].every(isMutual) && !discovery?.missing().some(({ name }) => runtimes.has(name))
      );
    });
  }
}
