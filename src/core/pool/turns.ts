/**
 * Inside a worker: follows the tasks with a ticket through the mailbox of the actor. Before the actor takes
 * its next message, the pool is sent the answer to a task, or word that the answer is deferred. So the pool
 * knows whose turn it is, even if that task never yields.
 */
import { isPromise } from '../platform/listeners.ts';
import { KILLED, type PendingCall, type Process } from '../process/index.ts';
import { claim, holdThread } from './tickets.ts';

interface Turn {
  readonly id: number;
  readonly ticket: number;
  readonly call: PendingCall;
  /** Resolves when the answer is sent. */
  readonly answered: Promise<void>;
  /** `stopped`: the caller has given up, but the handler still runs. */
  phase: 'waiting' | 'running' | 'stopped' | 'deferred';
}

export class Turns {
  readonly #turns = new Map<unknown, Turn>();
  readonly #memory: Uint8Array | undefined;
  readonly #deferred: (id: number) => void;

  /** @param deferred - called when the handler of a task has ended without an answer */
  constructor(memory: Uint8Array | undefined, deferred: (id: number) => void) {
    this.#memory = memory;
    this.#deferred = deferred;
  }

  /** Sees each message before the actor does. */
  watch(process: Process): void {
    const behaviour = process.behaviour!;
    const handle = behaviour.handle.bind(behaviour);
    const hides = behaviour.hides?.bind(behaviour);
    behaviour.handle = (message) => {
      const turn = this.#turns.get(message);
      return turn === undefined ? handle(message) : this.#run(turn, process, handle);
    };
    // A `receive` may take any call that it sees, so a task counts as begun as soon as one looks at it.
    behaviour.hides = (message) => {
      const turn = this.#turns.get(message);
      return (turn !== undefined && !claim(this.#memory, turn.ticket)) || hides?.(message) === true;
    };
  }

  add(id: number, ticket: number, call: PendingCall, answered: Promise<void>): void {
    this.#turns.set(call, { id, ticket, call, answered, phase: 'waiting' });
  }

  delete(call: PendingCall | undefined): void {
    this.#turns.delete(call);
  }

  /** Returns false if the call must not be cancelled yet: the pool would take its handler for ended. */
  stop(call: PendingCall): boolean {
    const turn = this.#turns.get(call);
    if (turn?.phase !== 'running' && turn?.phase !== 'stopped') return true;
    turn.phase = 'stopped';
    return false;
  }

  #run(turn: Turn, process: Process, handle: (message: unknown) => unknown): unknown {
    const { call, ticket } = turn;
    if (!claim(this.#memory, ticket)) {
      turn.phase = 'stopped';
      return this.#ended(turn, process);
    }
    turn.phase = 'running';
    holdThread(this.#memory, ticket, true);
    let result: unknown;
    try {
      result = handle(call);
    } finally {
      holdThread(this.#memory, ticket, false);
    }
    return isPromise(result) ? result.then(() => this.#ended(turn, process)) : this.#ended(turn, process);
  }

  /** Returns a promise if the next message must wait until the answer is sent. */
  #ended(turn: Turn, { system, mailbox }: Process): Promise<void> | undefined {
    if (turn.phase === 'stopped') system.calls.pending.cancel(turn.call, KILLED);
    if (turn.call.settled) return mailbox?.length ? turn.answered : undefined;
    turn.phase = 'deferred';
    this.#deferred(turn.id);
    return undefined;
  }
}
