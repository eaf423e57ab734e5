/**
 * Decides where the requests of one storage and of its readers run. Those of `local()` run on the thread of
 * SQLite, unless they come from a simulation, or the program cannot start the thread.
 *
 * Those of `sqlite()` always run in place, because the app may open that file too, at any time. Beside a
 * writing thread, the app's statements would fail with "database is locked". With another copy of SQLite,
 * such as that of better-sqlite3, they would damage the database, because POSIX locks do not work within one
 * OS process. And SQLite before 3.51.3, which only `sqlite()` accepts, can lose commits of two threads.
 */
import { shared } from '../../../../core/copies.ts';
import { simulated } from '../../../../core/platform/simulated.ts';
import { type Arguments, Channel, type Session } from './channel.ts';
import { threadChannel } from './thread.ts';

/** Calls a function of `Requests` where the connections are. */
export type Ask<Requests> = <Name extends keyof Requests & string>(
  name: Name,
  args: Requests[Name] extends (...args: infer List) => unknown ? Arguments<List> : never,
) => Promise<Requests[Name] extends (...args: never) => infer Result ? Awaited<Result> : never>;

export const askOf = <Requests>(channel: () => Channel, session: Session): Ask<Requests> =>
  ((name: string, args: Arguments) => channel().ask(session, name, args)) as Ask<Requests>;

/** A simulation sets `runsCode`. Unlike `simulated.env`, it also knows nodes that are not programs. */
export const simulation: { runsCode?: () => boolean } = shared('simulated sqlite', () => ({}));

const isSimulated = (): boolean => simulation.runsCode?.() === true || simulated.env?.() !== undefined;

export class Home {
  readonly #inPlace = Channel.inPlace();
  readonly #wantsThread: boolean;
  /** Undefined until the first request outside of a simulation. */
  #chosen: Channel | undefined;

  constructor(wantsThread: boolean) {
    this.#wantsThread = wantsThread;
  }

  readonly channel = (): Channel => {
    if (!this.#wantsThread || isSimulated()) return this.#inPlace;
    this.#chosen ??= threadChannel() ?? this.#inPlace;
    return this.#chosen;
  };

  /** A storage may have been used both inside and outside of a simulation. */
  async close(session: Session): Promise<void> {
    const channels = new Set([this.#inPlace, isSimulated() ? undefined : this.#chosen]);
    await Promise.all(Array.from(channels, (channel) => channel?.close(session)));
  }
}
