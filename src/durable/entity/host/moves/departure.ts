/** The end of a host. A drain calls `leave` to move the keys. Each stop then calls `finish` for the rest. */

import { CallTimeoutError } from '../../../../core/errors.ts';
import { atMost, delay } from '../../../../core/platform/wait.ts';
import { entranceName, type ProcessSystem } from '../../../../core/process/index.ts';
import { STOP_MS } from '../../../../core/process/shutdown.ts';
import type { Scan } from '../../operations/search/scan.ts';
import { ANSWER_MS } from '../../placement/failure-detector.ts';
import type { HostCore } from '../core.ts';
import { dismissElixirCallers } from '../routing/elixir-callers.ts';
import type { Router } from '../routing/router.ts';
import { listed } from './unsendable.ts';

/** After the limit of a drain, keys with open streams or deferred replies have this time to move. */
const LAST_MOVES_MS = 3_000;
/** How long a drained host waits to learn the owners for its last messages. There may be none. */
const OWNERS_MS = 3_000;
const CHECK_MS = 10;

export class Departure {
  readonly #core: HostCore;
  readonly #router: Router;
  readonly #scan: Scan;
  readonly #system: ProcessSystem;
  /** Set while a drain waits for the moves. It stays set after the limit, which tells `finish` of a loss. */
  #left: (() => void) | undefined;
  #isDrained = false;

  constructor(core: HostCore, router: Router, scan: Scan) {
    this.#core = core;
    this.#router = router;
    this.#scan = scan;
    this.#system = core.system;
  }

  get #hasSteps(): boolean {
    return [...this.#core.hosted.values()].some(({ steps }) => steps.holdsAny);
  }

  /**
   * Resolves when all keys have moved, when no other host can take them, or when `limitMs` is over. Keys with
   * open streams or deferred replies move last, at the latest then.
   */
  async leave(limitMs: number): Promise<void> {
    this.#core.isEnding = true;
    const endMs = this.#system.clock.nowMs() + limitMs;
    const elixirCallers = dismissElixirCallers(this.#system);
    const forwarders = Array.from(this.#core.hosted.keys(), (name) => this.#system.named(entranceName(name)));
    await Promise.all([
      this.#core.machine.isOpen && this.#moveKeys(limitMs, endMs),
      this.#waitWhile(() => elixirCallers().length > 0, endMs),
    ]);
    this.#reportAwaited(
      elixirCallers().map((node) => `Beamish.Entity on ${node}`),
      'which is frozen, out of reach, or still has calls open here. Check that node, or give stop() a longer drain time',
    );
    // Nobody waits for a cast, so it may still be here when all nodes have let this host go.
    const isQueued = (): boolean => forwarders.some((one) => one?.mailbox?.length);
    await this.#waitWhile(isQueued, endMs);
    const ownersMs = Math.min(endMs, this.#system.clock.nowMs() + OWNERS_MS);
    if (this.#isDrained) await this.#waitWhile(() => this.#router.holds, ownersMs);
  }

  async #waitWhile(isBusy: () => boolean, endMs: number): Promise<void> {
    const { clock } = this.#system;
    while (isBusy() && clock.nowMs() < endMs) await delay(clock, CHECK_MS);
  }

  #reportAwaited(awaited: readonly string[], why: string): void {
    if (awaited.length === 0) return;
    const line = `the drain reached its limit while it waited for ${listed(awaited)}, ${why}`;
    this.#system.logger.report('DRAIN_PEER_UNRESPONSIVE', line);
  }

  async #moveKeys(limitMs: number, endMs: number): Promise<void> {
    this.#isDrained = true;
    for (const { holds } of this.#core.hosted.values()) holds.drain();
    const { clock } = this.#system;
    const moved = new Promise<void>((resolve) => {
      this.#left = resolve;
      this.#core.step({ type: 'leave' });
    });
    const left = moved.then(() => this.#core.copies.leave());
    // Without another host, nothing else notices the end of the last step at once.
    if (this.#hasSteps) void this.#waitWhile(() => this.#hasSteps, endMs).then(() => this.checkLeft());
    await atMost(clock, limitMs, left);
    const isHeld = [...this.#core.hosted.values()].some(({ holds }) => holds.isAny);
    const isLate = this.#left !== undefined;
    for (const hosted of this.#core.hosted.values()) {
      hosted.isOutOfTime = true;
      // If the drain still has time, a host that joins later must take no shard in which a step runs.
      if (isLate) hosted.steps.stopHolding();
    }
    if (isLate && isHeld) {
      this.checkLeft();
      this.#core.step({ type: 'report' });
      await atMost(clock, LAST_MOVES_MS, left);
    }
    // A late table of the coordinator may still name this node.
    if (this.#left === undefined && this.#core.machine.stay.length === 0)
      this.#core.routes.drop(this.#system.node);
    const table = this.#core.routes.data();
    // When all nodes have answered, no node sends calls for our keys to this node any more.
    const timeout = Math.max(ANSWER_MS, endMs - clock.nowMs());
    const tell = (node: string) => this.#core.peers.call(node, 'left', [this.#system.node, table], timeout);
    const peers = [...this.#core.peers.connected()];
    const answers = await Promise.allSettled(peers.map(tell));
    const isLateAnswer = (answer: PromiseSettledResult<unknown>): boolean =>
      answer.status === 'rejected' && answer.reason instanceof CallTimeoutError;
    const silent = peers.filter((_, at) => isLateAnswer(answers[at]!));
    this.#reportAwaited(silent, 'which is frozen, overloaded or out of reach. Check that node');
  }

  /** Call it whenever the last key may have gone, or a drain waits until the coordinator's next reply. */
  checkLeft(): void {
    if (this.#left === undefined) return;
    // Keys that stay for lack of another host wait for their steps too. One may start and take them.
    let isBusy = !this.#core.sendQueue.isEmpty || this.#hasSteps;
    for (const [name, { holdings, keys }] of this.#core.hosted) {
      const { owned, giving, given } = holdings;
      if (!this.#core.machine.stay.includes(name)) isBusy ||= owned.size > 0 || keys.machines.size > 0;
      isBusy ||= giving.size > 0 || given.length > 0;
    }
    if (isBusy) return;
    this.#left();
    this.#left = undefined;
  }

  /** Call this when the host has stopped. The processes that still run here save their states and end. */
  async finish(): Promise<void> {
    await this.#endProcesses();
    const stamped = this.#core.stamps.renewLast();
    if (stamped !== undefined) await this.#system.stopTime.wait(stamped, ANSWER_MS);
  }

  async #endProcesses(): Promise<void> {
    const system = this.#system;
    this.#core.isEnding = true;
    if (this.#left !== undefined) this.#reportUnmoved();
    const running = [...this.#core.hosted.values()].flatMap((hosted) => hosted.shutDown(this.#isDrained));
    const reads = this.#scan.ended();
    if (running.length === 0 && reads === undefined) return;
    const ended = Promise.all([reads, ...running.map((process) => system.ended(process.pid))]);
    await system.stopTime.wait(ended, STOP_MS.connections);
    const unsaved = running.filter(({ alive }) => alive);
    if (unsaved.length === 0) return;
    const names = listed(unsaved.map(({ label }) => label));
    const line = `the state of ${names} was not saved: the running method or the storage took longer than ${STOP_MS.connections / 1_000} s`;
    system.logger.report('STATE_NOT_SAVED', line);
  }

  /** Called when the time of a drain was too short. */
  #reportUnmoved(): void {
    const lost = [...this.#core.hosted.values()]
      .filter(({ name, storage }) => storage === undefined && !this.#core.machine.stay.includes(name))
      .flatMap((hosted) => hosted.keysWithState());
    if (lost.length === 0) return;
    const line = `the state of ${listed(lost)} is lost: it has no storage, and no other node has taken it in time. Give stop() a longer drain time`;
    this.#system.logger.report('STATE_LOST_IN_MOVE', line);
  }
}
