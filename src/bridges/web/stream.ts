/**
 * One stream of a browser. It has two limits. The browser says how many items it wants, and only a few may be
 * between the producer and the socket. So a browser that asks for items and does not read them makes the
 * producer wait. The items of a feed or of a list of users may come from a relay: see `relay.ts`.
 */

import { type FeedProgress, isLatest, MAX_WINDOW } from '../../core/inbox.ts';
import type { ProcessSystem } from '../../core/process/index.ts';
import { Floor, Link, type LinkedCall, type Sink } from '../../core/process/index.ts';
import type { Pid } from '../../core/term/identifiers.ts';
import type { Tuple } from '../../core/term/tuple.ts';
import { Refusal } from './failures.ts';
import { FeedRelay } from './feed-relay.ts';
import type { Frame } from './frame.ts';
import type { CallMessage } from './messages.ts';
import { fullKeyOf } from './options.ts';
import type { Page } from './page.ts';
import { PresenceRelay } from './presence-relay.ts';
import { frameOrSkip, type Member, type Relay } from './relay.ts';

/** So many items may be between the producer and the socket, if they are not larger than so many bytes. */
const AHEAD = 8;
const AHEAD_BYTES = 262_144;

/** The relays of each node, by their source. */
const relays = new WeakMap<ProcessSystem, Map<Pid, Relay>>();

export class PageStream implements Sink, Member {
  readonly link: Link;
  /** Then it counts only until its last message has left. */
  hasEnded = false;
  readonly #page: Page;
  readonly #id: number;
  readonly #what: string;
  /** With its entity, for the log. */
  readonly #key: string | undefined;
  readonly #subject: string;
  readonly #floor: Floor;
  #relay: Relay | undefined;
  /** Items that the browser wants, and that were not asked for. */
  #wanted = 0;
  /** Items that were asked for, and have not left the socket. */
  #ahead = 0;
  /** Follows the size of the last item. */
  #mostAhead = 1;

  constructor(page: Page, message: CallMessage, text: string, handle: Tuple, call: LinkedCall) {
    const [, id, actor, key, method, , from, ticket] = message;
    const { system, settings, tickets, userId } = page.options;
    this.#page = page;
    this.#id = id;
    this.#what = `${actor}.${method}`;
    this.#key = fullKeyOf(settings, actor, key);
    this.#subject = JSON.stringify([userId, call.target, JSON.parse(text).slice(2, 6)]);
    this.#floor = new Floor(tickets.verify(this.#subject, ticket));
    this.link = new Link(system, handle, call, this, {
      floor: this.#floor,
      from,
      skipped: () => this.skipped(),
      changed: () => this.#changed(),
      shared: (forRelay) => this.#relay?.open(this, forRelay),
      ending: (until) => this.#relay?.serveLast?.(this, until),
    });
  }

  get room(): number {
    return this.hasEnded ? 0 : Math.min(this.#wanted, this.#mostAhead - this.#ahead);
  }

  /** Whether the browser goes on with it after a lost connection. */
  get resumes(): boolean {
    return this.link.progress !== undefined && !this.hasEnded;
  }

  begin(): void {
    const message = ['stream', this.#id, this.link.progress, this.#ticket()] as const;
    this.#page.send(this.link.isTopic ? [...message, true] : message);
    this.#changed();
  }

  more(count: number): void {
    this.#wanted = Math.min(this.#wanted + count, MAX_WINDOW);
    this.#pull();
  }

  close(): void {
    this.hasEnded = true;
    this.link.close();
    this.#changed();
  }

  item(value: unknown, progress?: FeedProgress): void {
    const message = ['item', this.#id, value, progress] as const;
    if (progress !== undefined) {
      const frame = frameOrSkip(this.#page.options.system, this.#what, message);
      if (frame === undefined) this.skipped();
      else this.#sendItem(frame);
      return;
    }
    try {
      this.#follow(this.#page.send(message, this.#sent));
    } catch (error) {
      this.failed(error);
    }
  }

  /** The browser gets its progress in place of the item, and still wants one. */
  skipped(): void {
    // The browser would take its older value for the latest.
    if (isLatest(this.link.progress?.position)) {
      this.failed(new Refusal('EncodeError', 'its value cannot be sent: the log of the server says why'));
      return;
    }
    this.#wanted += 1;
    this.#page.send(['at', this.#id, this.link.miss()], this.#sent);
  }

  give(frame: Frame): void {
    this.#wanted -= 1;
    const own = frame.for(this.#id, this.link.progress!.missed);
    if (this.#page.outbox.sendAtOnce(own)) return;
    this.#ahead += 1;
    this.#sendItem(own);
  }

  tellProgress(): void {
    this.#ahead += 1;
    this.#page.send(['at', this.#id, this.link.progress!], this.#sent);
  }

  readOwn(most: number): void {
    const count = Math.min(this.room, most);
    if (count <= 0 || this.#ahead > this.#mostAhead / 2) return;
    this.#wanted -= count;
    this.#ahead += count;
    this.link.more(count);
  }

  moved(progress: FeedProgress): void {
    this.#page.send(['at', this.#id, progress, this.#ticket()]);
  }

  done(value: unknown): void {
    if (this.hasEnded) return;
    try {
      this.#page.send(['done', this.#id, value], () => this.#page.end(this.#id, this));
      this.close();
    } catch (error) {
      this.failed(error);
    }
  }

  failed(error: unknown): void {
    this.close();
    this.#page.fail(this.#id, this.#what, this.#key, error, () => this.#page.end(this.#id, this));
  }

  #ticket(): string | undefined {
    const { first } = this.#floor;
    return first && this.#page.options.tickets.issue(this.#subject, first);
  }

  readonly #sent = (): void => {
    this.#ahead -= 1;
    this.#pull();
  };

  #sendItem(frame: Frame): void {
    this.#follow(frame.bytes);
    if (this.#page.sendResumable(this.#id, frame, this.#sent)) return;
    this.failed(new Refusal('LimitError', 'too much waits for this connection (limits.unsentBytes)'));
  }

  #follow(itemBytes: number): void {
    this.#mostAhead = Math.min(Math.ceil(AHEAD_BYTES / itemBytes), AHEAD);
  }

  /** It is a member of a relay for as long as its own producer lives. */
  #changed(): void {
    const { source, isLost, userId } = this.link;
    if (isLost || this.hasEnded) {
      this.#relay?.leave(this);
      this.#relay = undefined;
    } else if (this.#relay === undefined && source !== undefined) {
      const { system } = this.#page.options;
      const ofNode = relays.get(system) ?? new Map<Pid, Relay>();
      const Kind = userId === undefined ? FeedRelay : PresenceRelay;
      this.#relay = ofNode.get(source) ?? new Kind(system, this.#what, () => ofNode.delete(source));
      relays.set(system, ofNode.set(source, this.#relay));
      this.#relay.join(this);
    }
    this.#pull();
  }

  #pull(): void {
    if (this.link.source === undefined) this.readOwn(AHEAD);
    else this.#relay?.serve(this);
  }
}
