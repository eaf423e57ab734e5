/**
 * The runs of tasks for which one browser waits (`process/runs.ts`).
 *
 * When a run has started, the page gets a signed ticket. After a lost connection, it sends its call again
 * with that ticket. The call passes the checks, and then only waits: the method does not run again.
 */
import { awaitRun, type Once, partsOfTicket, textOfTicket, ticketIn } from '../../core/process/index.ts';
import type { Tuple } from '../../core/term/tuple.ts';
import { toJson } from '../browser/protocol.ts';
import { Leaving, Refusal } from './failures.ts';
import type { CallMessage } from './messages.ts';
import type { Page } from './page.ts';

/** Without an id, it stands for the idempotency key of the call, whose id would tell the user's id. */
const RUN = 'run_';

const isOfKey = (position: string): boolean => partsOfTicket(position.slice(RUN.length)).callId === '';

export class Runs {
  readonly #page: Page;
  readonly #waits = new Set<(error: unknown) => void>();
  #isLeaving = false;

  constructor(page: Page) {
    this.#page = page;
  }

  /**
   * The signature covers all that the page sends again and the host relies on: the idempotency key that names
   * the run, and the arguments by which the middleware may decide what the page sees.
   */
  #subjectOf([, , actor, key, method, args]: CallMessage, position: string, once: Once | undefined): string {
    const subject: unknown[] = [RUN, this.#page.options.userId, actor, key, method];
    if (isOfKey(position)) subject.push(once?.id);
    if (partsOfTicket(position.slice(RUN.length)).isFiltered) subject.push(toJson(args));
    return JSON.stringify(subject);
  }

  /** Returns the entity's ticket, if the call only waits for a run. @throws Refusal */
  resumedBy(message: CallMessage, once: Once | undefined): string | undefined {
    const ticket = message[7];
    if (!ticket?.startsWith(RUN)) return undefined;
    const position = ticket.split('.')[0]!;
    if (this.#page.options.tickets.verify(this.#subjectOf(message, position, once), ticket) !== undefined)
      return position.slice(RUN.length) + (isOfKey(position) ? once!.id : '');
    throw new Refusal(
      'ConnectionError',
      'its run goes on, but this server does not accept the ticket for it',
    );
  }

  /** Returns the result of the run. */
  wait(
    message: CallMessage,
    args: readonly unknown[],
    once: Once | undefined,
    handle: Tuple,
    signal: AbortSignal,
  ): Promise<unknown> {
    const [, id, , , method] = message;
    const { system, tickets, context } = this.#page.options;
    const ticket = ticketIn(handle)!;
    const parts = partsOfTicket(ticket);
    const position = RUN + (parts.callId === once?.id ? textOfTicket({ ...parts, callId: '' }) : ticket);
    signal.throwIfAborted();
    this.#page.send(['started', id, tickets.issue(this.#subjectOf(message, position, once), position)]);
    if (this.#isLeaving) throw new Leaving();
    let end = (): void => {};
    return new Promise((resolve, reject) => {
      const stop = awaitRun(system, handle, { method, args, context, resolve, reject });
      signal.addEventListener('abort', () => reject(signal.reason));
      this.#waits.add(reject);
      end = () => {
        this.#waits.delete(reject);
        stop();
      };
    }).finally(() => end());
  }

  /** A run may take days, so the page waits on at another server. */
  leave(): void {
    this.#isLeaving = true;
    for (const reject of this.#waits) reject(new Leaving());
  }
}
