/**
 * Joins the writes that leave in one batch into one request with one flat list. A request for each write
 * would cost as much CPU time as its SQL. A write may thus overtake an `open` of the same batch, which then
 * returns what was written.
 */
import type { Session } from './channel.ts';
import type { Home } from './home.ts';
import type { Refusals } from './store.ts';

interface WriteGroup {
  readonly fileId: string;
  /** The fields of each `Write`, one after the other. */
  readonly fields: unknown[];
  readonly refusals: Promise<Refusals>;
}

export class Writes {
  readonly #home: Home;
  readonly #session: Session;
  /** The group that has not left yet. */
  #open: WriteGroup | undefined;

  constructor(home: Home, session: Session) {
    this.#home = home;
    this.#session = session;
  }

  /** Add the write before any `await`, or its group may have left. @param fileId - that of its token */
  groupFor(fileId: string): WriteGroup {
    const channel = this.#home.channel();
    if (this.#open !== undefined && this.#open.fileId === fileId) {
      channel.grew();
      return this.#open;
    }
    const fields: unknown[] = [];
    const leave = (): readonly unknown[] => {
      if (this.#open?.fields === fields) this.seal();
      return [fileId, fields];
    };
    const refusals = channel.ask(this.#session, 'write', leave) as Promise<Refusals>;
    // The thread may end before the group leaves.
    refusals.catch(leave);
    this.#open = { fileId, fields, refusals };
    return this.#open;
  }

  /** Keeps later writes behind the next request. */
  seal(): void {
    this.#open = undefined;
  }
}
