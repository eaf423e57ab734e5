/**
 * The snapshots of a statechart on any node, as an async iterator.
 *
 * From the first `next()` to the end, a process of this node subscribes to the statechart. An Erlang or
 * Elixir process can do the same:
 *
 * 1. It monitors the statechart and calls `{watch, Pid}`. The answer is `{Server, Snapshot}`.
 * 2. Each time it wants another snapshot, it sends the cast `{next, Pid}`. When there is a snapshot that it
 *    has not seen, it gets `{snapshot, Server, Snapshot}`.
 * 3. `{unwatch, Pid}`, or the end of `Pid`, ends the subscription.
 *
 * The process of a routed address may end and continue on another node, or its key may fail over from a
 * silent node. Then we subscribe to the new process, which sends its current snapshot again.
 *
 * The process asks for each snapshot, so at most one is on its way or waits here. A slow reader gets the
 * latest one, not all.
 */
import { ExitError } from '../errors.ts';
import { activeContext, inContext } from '../platform/call-context.ts';
import { limitWait, type Signals } from '../platform/wait.ts';
import { atom } from '../term/atom.ts';
import { Pid, type Ref } from '../term/identifiers.ts';
import { Tuple } from '../term/tuple.ts';
import { type AnyDestination, describeDestination, isRouted, type RoutedAddress } from './destination.ts';
import { deadError } from './exits.ts';
import { checkEndless } from './options.ts';
import type { Process } from './process.ts';
import { describeReason, exitError, isCleanExit, NOCONNECTION, NOPROC, NORMAL } from './reasons.ts';
import type { Self } from './self.ts';
import type { ProcessSystem } from './system.ts';
import { Down } from './system-messages.ts';

/** `{snapshot, Server, Snapshot}`: the answer to `{next, Pid}`. */
export const SNAPSHOT = atom('snapshot');
/** `{snapshot_error, Server, Reason}`: the snapshot cannot be encoded, so the subscription ends. */
export const SNAPSHOT_ERROR = atom('snapshot_error');

/** Options of `node.watch()` and `self.watch()`. */
export interface WatchOptions {
  /** Ends the iteration when it is aborted: the iterator throws the signal's reason. */
  readonly signal?: AbortSignal;
}

/** Whether a routed address gets another process after its process has ended with this reason. */
function isGone(reason: unknown): boolean {
  return reason === NOCONNECTION || reason === NOPROC || isCleanExit(reason);
}

interface PendingNext {
  readonly resolve: (result: IteratorResult<unknown>) => void;
  readonly reject: (error: unknown) => void;
}

const WATCH = atom('watch');
/** Pause before we try again to subscribe to a routed address whose process has ended. */
const RETRY_MS = 100;

const DONE: IteratorResult<unknown> = Object.freeze({ done: true, value: undefined });

export class Watch implements AsyncIterableIterator<unknown> {
  readonly #system: ProcessSystem;
  readonly #to: AnyDestination;
  readonly #signals: Signals;
  readonly #context = activeContext();
  #unlisten: (() => void) | undefined = undefined;
  #process: Process | undefined = undefined;
  #server: Pid | undefined = undefined;
  /**
   * Whether the latest snapshot is the last one. Only routed addresses need this, because their processes go
   * on after the last snapshot.
   */
  #isDone = false;
  #latest: { readonly snapshot: unknown } | undefined = undefined;
  #waiting: PendingNext[] = [];
  #ended: { error: unknown } | undefined = undefined;

  /** @param own - the signal of the process that watches, if a process does */
  constructor(system: ProcessSystem, to: AnyDestination, options: WatchOptions = {}, own?: AbortSignal) {
    checkEndless(options);
    this.#system = system;
    this.#to = to;
    this.#signals = [own, options.signal];
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<unknown>> {
    if (this.#process === undefined && this.#ended === undefined) this.#start();
    const latest = this.#latest;
    if (latest !== undefined) {
      this.#latest = undefined;
      this.#tell('next');
      return Promise.resolve({ done: false, value: latest.snapshot });
    }
    const ended = this.#ended;
    if (ended !== undefined) {
      const { error } = ended;
      ended.error = undefined;
      return error === undefined ? Promise.resolve(DONE) : Promise.reject(error);
    }
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject });
    });
  }

  return(): Promise<IteratorResult<unknown>> {
    this.#latest = undefined;
    this.#end(undefined);
    return Promise.resolve(DONE);
  }

  #start(): void {
    this.#unlisten = limitWait(this.#signals, (reason) => {
      this.#latest = undefined;
      this.#end(reason);
    });
    if (this.#ended !== undefined) return;
    try {
      this.#process = this.#system.start((self) => inContext(this.#context, () => this.#run(self)), []);
    } catch (error) {
      this.#end(error);
      return;
    }
    const process = this.#process;
    // `#run` does not see the end if the process is killed before it starts.
    this.#system.whenEnded(process, () => this.#end(deadError(process)));
  }

  async #run(self: Self): Promise<void> {
    try {
      await this.#follow(self);
      this.#end(undefined);
    } catch (error) {
      this.#end(error);
    }
  }

  async #follow(self: Self): Promise<void> {
    if (!isRouted(this.#to)) {
      const monitor = self.monitor(this.#to);
      await this.#subscribe(self);
      const reason = await this.#listen(self, monitor);
      if (!isCleanExit(reason)) throw this.#failure(reason, 'exited with');
      return;
    }
    await this.#subscribe(self);
    // When the process has ended, another one may continue, until the statechart is done.
    while (!this.#isDone) {
      const reason = await this.#listenToHost(self, this.#to);
      if (this.#isDone) return;
      if (!isGone(reason)) throw this.#failure(reason, 'exited with');
      await this.#subscribeAgain(self);
    }
  }

  /** Like `#listen`. The monitor alone would report a frozen host long after its key has failed over. */
  async #listenToHost(self: Self, to: RoutedAddress): Promise<unknown> {
    const { router, signals, node } = this.#system;
    const process = this.#process!;
    const server = this.#server!;
    const monitor = self.monitor(server);
    const leave = (): void => {
      if (!signals.demonitor(process, monitor)) return;
      // Its node may wake up.
      this.#tell('unwatch');
      process.post(new Down(monitor, server, NOCONNECTION));
    };
    const unlisten = server.node === node ? undefined : router?.whenReplaced(to, server.node, leave);
    try {
      return await this.#listen(self, monitor);
    } finally {
      unlisten?.();
    }
  }

  async #subscribeAgain(self: Self): Promise<void> {
    while (this.#ended === undefined) {
      try {
        await this.#subscribe(self, { timeout: Number.POSITIVE_INFINITY });
        return;
      } catch (error) {
        if (!(error instanceof ExitError) || !isGone(error.reason)) throw error;
      }
      await new Promise<void>((resolve) => this.#system.clock.setTimeout(resolve, RETRY_MS));
    }
  }

  async #subscribe(self: Self, options?: { readonly timeout: number }): Promise<void> {
    const answer = await self.request(this.#to, new Tuple([WATCH, self.pid]), options);
    if (!(answer instanceof Tuple) || answer.length !== 2 || !(answer.elements[0] instanceof Pid)) {
      throw new TypeError(
        `${describeDestination(this.#to)} is not a statechart: its answer to watch contains no snapshot`,
      );
    }
    this.#server = answer.elements[0];
    this.#arrived(answer.elements[1]);
  }

  /**
   * Receives snapshots. Returns the reason for which the statechart has ended, or undefined after the last
   * snapshot.
   */
  async #listen(self: Self, monitor: Ref): Promise<unknown> {
    for (;;) {
      const message = await self.receive();
      if (message instanceof Down && message.ref.key === monitor.key) return message.reason;
      if (!(message instanceof Tuple) || message.length !== 3 || message.elements[1] !== this.#server)
        continue;
      if (message.elements[0] === SNAPSHOT) {
        this.#arrived(message.elements[2]);
        if (this.#isDone && isRouted(this.#to)) return undefined;
      } else if (message.elements[0] === SNAPSHOT_ERROR)
        throw this.#failure(message.elements[2], 'has a snapshot that cannot be encoded:');
    }
  }

  #failure(reason: unknown, what: string): ExitError {
    const destination = describeDestination(this.#to);
    return exitError(reason, destination, `${destination} ${what} ${describeReason(reason)}`);
  }

  #arrived(snapshot: unknown): void {
    this.#isDone = (snapshot as { readonly status?: unknown } | undefined)?.status === 'done';
    const next = this.#waiting.shift();
    if (next === undefined) {
      this.#latest = { snapshot };
      return;
    }
    next.resolve({ done: false, value: snapshot });
    this.#tell('next');
  }

  #tell(method: 'next' | 'unwatch'): void {
    const process = this.#process;
    if (this.#ended !== undefined || this.#server === undefined || process?.alive !== true) return;
    inContext(this.#context, () => this.#system.tell(process, this.#server!, method, [process.pid]));
  }

  /**
   * Ends the iteration. The next call of `next()` still returns a snapshot that has arrived. After that, one
   * call throws the error, if there is one.
   */
  #end(error: unknown): void {
    if (this.#ended !== undefined) return;
    this.#ended = { error };
    this.#unlisten?.();
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const next of waiting) {
      const { error: left } = this.#ended;
      this.#ended.error = undefined;
      if (left === undefined) next.resolve(DONE);
      else next.reject(left);
    }
    if (this.#process?.alive === true) this.#system.end(this.#process, NORMAL, undefined);
  }
}
