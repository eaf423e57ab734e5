/**
 * The browsers of one node that read the same feed or list of users share a *relay*. It reads one stream from
 * the entity, and encodes each item once.
 *
 * Each *member* has made its own call, and keeps its own link and producer. They hold its rights, its
 * position and its place in a list of users, and they end or repeat the call as without a relay. A relay
 * serves one process of an entity. So after a move or a crash, a member comes to the next relay only through
 * a new call.
 */

import { messageOf } from '../../core/errors.ts';
import type { FeedProgress } from '../../core/inbox.ts';
import type { TimerHandle } from '../../core/platform/clock.ts';
import type { ProcessSystem } from '../../core/process/index.ts';
import { Link } from '../../core/process/index.ts';
import type { Tuple } from '../../core/term/tuple.ts';
import type { ToPage } from '../browser/protocol.ts';
import { Frame } from './frame.ts';

/** When its stream ends, those of the members usually end too. Those that remain ask for a new one. */
const RETRY_MS = 50;

export interface Member {
  readonly link: Link;
  /** How many items it can take now. */
  readonly room: number;
  /** Sends an item with the progress of the link. */
  give(frame: Frame): void;
  /** Sends the progress of the link. */
  tellProgress(): void;
  /** Asks the link for at most that many items. */
  readOwn(most: number): void;
}

/** Returns undefined if a value cannot be sent, and logs that. */
export function frameOrSkip(system: ProcessSystem, what: string, message: ToPage): Frame | undefined {
  try {
    return Frame.of(message);
  } catch (error) {
    const line = `browsers miss an item of ${what}, which cannot be sent to them: ${messageOf(error)}`;
    system.logger.report('MESSAGE_NOT_SERIALIZABLE', line, { per: 'browsers' });
    return undefined;
  }
}

export abstract class Relay {
  protected readonly system: ProcessSystem;
  /** The call of the first member, for the log. */
  protected readonly what: string;
  protected readonly members = new Set<Member>();
  /** Undefined until a member has got the stream for it. */
  protected link: Link | undefined;
  readonly #forget: () => void;
  /** The member that has asked for the stream. */
  #asker: Member | undefined;
  #retry: TimerHandle;

  /** @param forget - called when the last member has left */
  constructor(system: ProcessSystem, what: string, forget: () => void) {
    this.system = system;
    this.what = what;
    this.#forget = forget;
  }

  /** Gives a member what it can take now. */
  abstract serve(member: Member): void;

  /**
   * Returns false if more events for the member have reached this node, and the relay has yet to read them.
   * @param until - the number of the last event before the end of the member's stream
   */
  serveLast?(member: Member, until: number): boolean;

  /** Called when `link` is new. */
  protected abstract opened(link: Link): void;

  /** @param item - undefined if it could not be sent to this node */
  protected abstract received(item: { readonly value: unknown } | undefined, progress: FeedProgress): void;

  join(member: Member): void {
    this.members.add(member);
  }

  leave(member: Member): void {
    this.members.delete(member);
    if (this.members.size === 0) this.close();
    else if (member === this.#asker) this.#lost();
  }

  /** A member has got the stream that it has asked for. */
  open(member: Member, handle: Tuple): void {
    if (member !== this.#asker || this.system.stopping) return;
    this.#asker = undefined;
    const lost = (): void => this.#lost();
    const link: Link = new Link(
      this.system,
      handle,
      { target: this.what, method: undefined, args: [], context: undefined },
      {
        item: (value, progress) => this.received({ value }, progress!),
        moved() {},
        done: lost,
        failed: lost,
      },
      { skipped: () => this.received(undefined, link.progress!) },
    );
    this.link = link;
    this.opened(link);
    this.serveAll();
  }

  protected askForStream(member: Member): void {
    if (this.link !== undefined || this.#asker !== undefined || this.#retry !== undefined) return;
    this.#asker = member;
    member.link.share();
  }

  protected serveAll(): void {
    for (const member of this.members) this.serve(member);
  }

  protected close(): void {
    this.system.clock.clearTimeout(this.#retry);
    this.link?.close();
    this.#forget();
  }

  #lost(): void {
    this.link = undefined;
    this.#asker = undefined;
    if (this.members.size === 0) return;
    this.#retry = this.system.clock.setTimeout(() => {
      this.#retry = undefined;
      this.serveAll();
    }, RETRY_MS);
  }
}
