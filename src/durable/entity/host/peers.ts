/** The other Beamish nodes, as one host sees them: which of them answer, and requests to their service. */
import { type Clock, upkeepOf } from '../../../core/platform/clock.ts';
import { At, type Caller, type ProcessSystem, stoppedError } from '../../../core/process/index.ts';
import { atom } from '../../../core/term/atom.ts';
import { holderOf } from '../../storage/backends/copies/keeper.ts';
import { callerOn } from '../outbox/delivery.ts';
import { ANSWER_MS, type FailureDetector } from '../placement/failure-detector.ts';
import { checkAnswer, ENTITIES, type HostMethod } from './protocol.ts';

/** A host makes these requests periodically, so a drain must not wait for them as for unfinished work. */
const ROUTINE: ReadonlySet<HostMethod> = new Set(['report', 'reportAgain', 'wallMs', 'mark']);

export class Peers {
  /** Without the hosts of another storage. */
  readonly connected: () => readonly string[];
  readonly #system: ProcessSystem;
  readonly #upkeep: Clock;
  readonly #detector: FailureDetector;
  /** The caller of routine requests. After `stop` it is `system.outside`, whose calls end with the node. */
  #routineCaller: Caller;

  constructor(system: ProcessSystem, detector: FailureDetector, connected: () => readonly string[]) {
    this.connected = connected;
    this.#system = system;
    this.#upkeep = upkeepOf(system.clock);
    this.#detector = detector;
    this.#routineCaller = callerOn(system);
  }

  answering(): string[] {
    return this.connected().filter((peer) => !this.#detector.isSilent(peer, this.#upkeep.nowMs()));
  }

  /** Returns the hosts that exchange heartbeats with this one. */
  hostNodes(): string[] {
    const mutual = this.#detector.mutual();
    return this.answering().filter((peer) => mutual.includes(peer));
  }

  /** The same, each as the name of its present start, which copies and marks of deaths are compared with. */
  hosts(): string[] {
    return this.hostNodes().map((peer) => holderOf(peer, this.#detector.lastBeat(peer)!.creation));
  }

  /** Returns false if the next message should wait. Throws if an argument cannot be encoded. */
  cast(node: string, method: HostMethod, args: readonly unknown[]): boolean {
    return this.#system.tell(this.#system.outside, new At(node, atom(ENTITIES)), method, args);
  }

  /** An answer of a wrong form fails the call, like no answer. */
  async call(
    node: string,
    method: HostMethod,
    args: readonly unknown[],
    timeout = ANSWER_MS,
  ): Promise<unknown> {
    const system = this.#system;
    const options = { timeout, cancels: false };
    const caller = ROUTINE.has(method) ? this.#routineCaller : system.outside;
    const answer = await system.ask(caller, new At(node, atom(ENTITIES)), method, args, options);
    try {
      checkAnswer(method, args, answer);
    } catch (error) {
      system.messages.reportDropped(ENTITIES, `the answer of ${node} to ${method}`, error);
      throw error;
    }
    return answer;
  }

  /** Fails the routine requests that are under way. Call this once, when the host has stopped. */
  stop(): void {
    const { calls, outside } = this.#system;
    calls.pending.rejectAllOf(this.#routineCaller, stoppedError(this.#system));
    this.#routineCaller = outside;
  }
}
