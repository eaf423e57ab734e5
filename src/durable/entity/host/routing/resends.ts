/**
 * Sends calls to entities again that have come back. `router.ts` is the only caller.
 *
 * If a key has moved on, its former owner refuses a call and names the new owner. No handler has begun, and
 * the caller does not notice. To keep the order, the calling node then holds later calls in the key's queue
 * until all earlier calls are answered or refused. The former owner also refuses the calls that are still on
 * their way to it, even if it becomes the owner again meanwhile. Later calls cannot wait for a silent node
 * that has lost the key, so the earlier calls fail, as if the connection were lost.
 *
 * A call with an idempotency key is also sent again if it may have run: when its host is lost, silent or
 * stopping, and when its process has left without an answer, as after a failed write.
 */
import { ConnectionError } from '../../../../core/errors.ts';
import type { TimerHandle } from '../../../../core/platform/clock.ts';
import {
  type AddressRouter,
  At,
  type CallFailure,
  DRAINING,
  isMoved,
  KILLED,
  NOCONNECTION,
  NOPROC,
  type PendingCall,
  type ProcessSystem,
  SHUTDOWN,
} from '../../../../core/process/index.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import { BEAT_MS } from '../../placement/failure-detector.ts';
import type { HostCore } from '../core.ts';
import { isLeaveReason } from '../keys/leaving.ts';
import { type KeyQueue, queueOf } from './key-queue.ts';
import { OpenCalls } from './open-calls.ts';

type Dispatcher = Pick<AddressRouter, 'dispatch' | 'settled'>;

export class Resends {
  readonly open: OpenCalls;
  readonly #core: HostCore;
  readonly #system: ProcessSystem;
  readonly #router: Dispatcher;
  readonly #queues: Map<string, KeyQueue>;
  #watch: TimerHandle | undefined;

  constructor(core: HostCore, router: Dispatcher, queues: Map<string, KeyQueue>) {
    this.open = new OpenCalls(core.system);
    this.#core = core;
    this.#system = core.system;
    this.#router = router;
    this.#queues = queues;
  }

  takesBack(call: PendingCall, how: CallFailure, reason: unknown): boolean {
    if (this.#mayRepeat(call) && this.#repeats(call, how, reason)) return true;
    if (!(call.target instanceof At)) return false;
    // When a node stops, its `CallForwarder` ends before the connections close. A call that arrives in
    // between has not begun.
    const hasStopped = how === 'exited' && (reason === DRAINING || reason === NOPROC);
    if (!hasStopped && !isMoved(reason)) return false;
    this.#system.calls.withdraw(call);
    const to = isMoved(reason) ? reason.elements[1] : undefined;
    this.#moved(call, typeof to === 'string' && to !== '' ? to : undefined);
    return true;
  }

  #mayRepeat({ once }: PendingCall): boolean {
    return once !== undefined && this.#system.clock.nowMs() < once.untilMs;
  }

  #repeats(call: PendingCall, how: CallFailure, reason: unknown): boolean {
    const { target } = call;
    // A node that stops kills the processes that take too long.
    const hasLeft = reason === KILLED || (how === 'exited' && isLeaveReason(reason));
    if (!hasLeft && !(target instanceof At && (how === 'unreachable' || reason === SHUTDOWN))) return false;
    this.#system.calls.withdraw(call);
    if (!(target instanceof At)) this.#router.dispatch(call, call.routed!);
    else if (how === 'unreachable') this.unreachable(target.node, [call]);
    else this.#moved(call, undefined);
    return true;
  }

  /** The connection to a host whose machine has died closes only after `netTickTime`. */
  watchSilence(): void {
    const { calls, clock, signals } = this.#system;
    if (this.#watch !== undefined || this.#system.stopping) return;
    this.#watch = clock.setTimeout(() => {
      this.#watch = undefined;
      const open = signals.callsToOthers().filter((call) => this.#mayRepeat(call));
      const stuck = open.filter((call) => this.#isStuck(call));
      for (const call of stuck) calls.withdraw(call);
      this.#sendAgain(stuck);
      if (open.length > stuck.length) this.watchSilence();
    }, BEAT_MS);
  }

  /** @param to - the new owner of the key, if the node that has refused the call knows it */
  #moved(call: PendingCall, to: string | undefined): void {
    const address = call.routed!;
    const refusedBy = (call.target as At).node;
    this.#system.telemetry.count(`entity.resent.${address.entity}`);
    this.#core.routes.setKey(address.entity, address.key, to);
    const queue = queueOf(this.#queues, address);
    queue.wasRefusedBy(refusedBy);
    // So that `settled` flushes the queue, if this call is the last.
    queue.awaits(call);
    this.open.visit(address, (one) => this.awaitIfRerouted(one));
    this.#router.dispatch(call, address);
    this.#router.settled(call);
  }

  /** Called when the owner could not be reached. No handler has begun, so the calls are sent again. */
  unreachable(node: string, calls: readonly PendingCall[]): void {
    this.#core.routes.drop(node);
    this.#sendAgain(calls);
  }

  #sendAgain(calls: readonly PendingCall[]): void {
    for (const call of calls) {
      this.#system.telemetry.count(`entity.resent.${call.routed!.entity}`);
      this.#router.dispatch(call, call.routed!);
    }
    // Only now, because `settled` may flush a queue, and all of these calls must be in it by then.
    for (const call of calls) this.#router.settled(call);
  }

  /** Later calls to a key with a new owner wait until the previous owner has answered the earlier calls. */
  awaitIfRerouted(call: PendingCall): boolean {
    const { routed: to, target } = call;
    if (to === undefined || !(target instanceof At)) return false;
    const isRefused = this.#queues.get(fullKey(to.entity, to.key))?.refusedBy.has(target.node) === true;
    if (!isRefused && this.#core.ownerOf(to) === target.node) return false;
    queueOf(this.#queues, to).awaits(call);
    return true;
  }

  /** Decides whether later messages still wait for a call. The last call that settles flushes the queue. */
  reconsider(call: PendingCall, { to, refusedBy, waiting }: KeyQueue): void {
    const owner = this.#core.ownerOf(to);
    const { node } = call.target as At;
    if (owner === node) {
      if (!refusedBy.has(node)) this.#router.settled(call);
    } else if (owner !== undefined && waiting.length > 0 && this.#isStuck(call)) {
      const cause = new ConnectionError(`${node} has stopped answering, and ${owner} has taken the key over`);
      this.#system.calls.fail(call, 'unreachable', NOCONNECTION, cause);
    }
  }

  #isStuck({ target }: PendingCall): boolean {
    return target instanceof At && this.#core.isSilent(target.node);
  }

  stop(): void {
    this.#system.clock.clearTimeout(this.#watch);
    this.open.forget();
  }
}
