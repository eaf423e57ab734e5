import type {
  Clock,
  DatagramHandlers,
  DatagramSocket,
  Datagrams,
  Env,
  TimerHandle,
} from '../platform/index.ts';

/**
 * Gives one run of a strategy its own `env`. When the run ends, its timers are cleared and its datagram
 * sockets are closed, even if the strategy forgets them. Errors thrown in its callbacks are passed to
 * `crashed`, so they cannot end the program.
 */
export class StrategyScope {
  readonly env: Env;
  readonly #timers = new Set<TimerHandle>();
  readonly #sockets = new Set<DatagramSocket>();
  readonly #crashed: (error: unknown) => void;
  #ended = false;

  constructor(env: Env, crashed: (error: unknown) => void) {
    this.#crashed = crashed;
    this.env = {
      clock: this.#clock(env.clock),
      random: env.random,
      streams: env.streams,
      datagrams: this.#datagrams(env.datagrams),
      resolver: env.resolver,
      host: env.host,
      log: env.log,
    };
  }

  get ended(): boolean {
    return this.#ended;
  }

  end(): void {
    if (this.#ended) return;
    this.#ended = true;
    for (const timer of this.#timers) this.env.clock.clearTimeout(timer);
    for (const socket of this.#sockets) socket.close();
  }

  #run(fn: () => void): void {
    if (this.#ended) return;
    try {
      fn();
    } catch (error) {
      this.#crashed(error);
    }
  }

  #clock(clock: Clock): Clock {
    return {
      wallMs: () => clock.wallMs(),
      nowMs: () => clock.nowMs(),
      setTimeout: (fn, delayMs) => {
        if (this.#ended) return undefined;
        const handle = clock.setTimeout(() => {
          this.#timers.delete(handle);
          this.#run(fn);
        }, delayMs);
        this.#timers.add(handle);
        return handle;
      },
      clearTimeout: (handle) => {
        if (this.#timers.delete(handle)) clock.clearTimeout(handle);
      },
      setImmediate: (fn) => clock.setImmediate(() => this.#run(fn)),
      upkeep: clock.upkeep && { ...clock.upkeep, ...this.#clock(clock.upkeep) },
    };
  }

  #datagrams(datagrams: Datagrams): Datagrams {
    return {
      open: async (options, handlers) => {
        let socket: DatagramSocket | undefined;
        const guarded: DatagramHandlers = {
          // This does what `#run` does, but creates no new function for each datagram.
          message: (bytes, from) => {
            if (this.#ended) return;
            try {
              handlers.message(bytes, from);
            } catch (error) {
              this.#crashed(error);
            }
          },
          error: (error) => {
            if (socket !== undefined) this.#sockets.delete(socket);
            this.#run(() => handlers.error(error));
          },
        };
        const opened = await datagrams.open(options, guarded);
        socket = opened;
        this.#sockets.add(opened);
        // A socket that the strategy closes must also leave the set, which would grow otherwise.
        const close = opened.close.bind(opened);
        opened.close = () => {
          if (this.#sockets.delete(opened)) close();
        };
        if (this.#ended) opened.close();
        return opened;
      },
    };
  }
}
