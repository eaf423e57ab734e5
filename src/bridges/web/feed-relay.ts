/**
 * The relay of a feed. It reads as fast as its fastest member, and keeps a short *backlog* for the others.
 * A member that is further behind reads from its own producer, up to where the backlog begins. That needs no
 * new call.
 */
import type { FeedProgress } from '../../core/inbox.ts';
import { type Link, numberOf } from '../../core/process/index.ts';
import type { Frame } from './frame.ts';
import { frameOrSkip, type Member, Relay } from './relay.ts';

/** So many events may be under way to the relay, if they are not larger than so many bytes. */
const WINDOW = 64;
const WINDOW_BYTES = 262_144;
/** The backlog has room for a window, and for so many bytes for each member. */
const BACKLOG_BYTES_EACH = 16_384;
const MAX_BACKLOG_BYTES = 8_388_608;
/** About what an event in the backlog takes beside its frame. */
const ENTRY_BYTES = 512;

interface Entry {
  readonly number: number;
  readonly progress: FeedProgress;
  /** Undefined if the event cannot be sent. */
  readonly frame: Frame | undefined;
}

const bytesOf = ({ frame }: Entry): number => ENTRY_BYTES + (frame?.bytes ?? 0);

export class FeedRelay extends Relay {
  /** The events after `#base`. The feed had dropped those that are absent. */
  readonly #backlog: Entry[] = [];
  #bytes = 0;
  /** Undefined as long as there was only one member, which has nothing to share. */
  #base: number | undefined;
  /** Where the first member and the last one stand. */
  #furthest = 0;
  #slowest = 0;
  #window = 8;
  /** Most members stand at the same position. */
  #parsed = { position: undefined as unknown, number: Number.NaN };

  get #last(): number {
    return this.#backlog.at(-1)?.number ?? this.#base!;
  }

  serve(member: Member): void {
    const { link } = member;
    const { position } = link.progress!;
    if (position !== this.#parsed.position) this.#parsed = { position, number: numberOf(position) };
    let { number } = this.#parsed;
    if (link.isReady && member.room > 0) number = this.#serveFrom(member, number);
    if (number < this.#slowest) this.#slowest = number;
  }

  /** Returns how far the member has come. */
  #serveFrom(member: Member, from: number): number {
    const { link } = member;
    if (Number.isNaN(from) || (this.#base === undefined && this.members.size === 1)) {
      member.readOwn(Number.POSITIVE_INFINITY);
      return from;
    }
    this.#base ??= from;
    if (from < this.#base || link.wanted > 0) {
      member.readOwn(this.#base - from - link.wanted);
      return from;
    }
    let number = from;
    for (let at = this.#indexAfter(from); at < this.#backlog.length && member.room > 0; at += 1)
      number = this.#give(member, number, this.#backlog[at]!);
    if (member.room > 0) this.#read(member, number);
    return number;
  }

  override serveLast(member: Member, until: number): boolean {
    const { link } = member;
    let number = numberOf(link.progress!.position);
    if (link.wanted > 0 || !(number >= (this.#base ?? Number.NaN))) return true;
    for (const entry of this.#backlog.slice(this.#indexAfter(number)))
      if (entry.number <= until && member.room > 0) number = this.#give(member, number, entry);
    return this.#last >= until || this.link?.hasMessages !== true;
  }

  #give(member: Member, after: number, { number, progress, frame }: Entry): number {
    member.link.pass(progress, number - after - (frame === undefined ? 0 : 1));
    if (frame === undefined) member.tellProgress();
    else member.give(frame);
    return number;
  }

  #indexAfter(number: number): number {
    let at = Math.max(0, this.#backlog.length - Math.max(0, this.#last - number));
    while (at < this.#backlog.length && this.#backlog[at]!.number <= number) at += 1;
    return at;
  }

  /** A member waits for the event after this number. */
  #read(member: Member, number: number): void {
    const { link } = this;
    this.#furthest = Math.max(this.#furthest, number);
    if (link === undefined) {
      this.askForStream(member);
      return;
    }
    if (this.#furthest > this.#last + WINDOW) {
      // Those who wait for new events do not wait until others have read the old ones.
      if (link.wanted > 0) return;
      this.#drop(this.#backlog.length);
      this.#base = this.#furthest;
      link.pass({ position: String(this.#base), missed: 0 });
      this.serveAll();
    }
    if (link.wanted <= this.#window / 2) link.more(this.#window - link.wanted);
  }

  protected opened(link: Link): void {
    link.pass({ position: String(this.#last), missed: 0 });
  }

  protected received(item: { readonly value: unknown } | undefined, { position }: FeedProgress): void {
    const progress = { position, missed: 0 };
    const frame = item && frameOrSkip(this.system, this.what, ['item', 0, item.value, progress]);
    const entry = { number: numberOf(position), progress, frame };
    this.#backlog.push(entry);
    this.#bytes += bytesOf(entry);
    this.#window = Math.min(Math.ceil(WINDOW_BYTES / bytesOf(entry)), WINDOW);
    this.#slowest = entry.number;
    this.serveAll();
    this.#drop(this.#indexAfter(this.#slowest));
    const most = Math.min(WINDOW_BYTES + BACKLOG_BYTES_EACH * this.members.size, MAX_BACKLOG_BYTES);
    // The newest event stays, however large it is.
    while (this.#bytes - bytesOf(entry) > most) this.#drop(1);
  }

  #drop(count: number): void {
    for (const entry of this.#backlog.splice(0, count)) {
      this.#bytes -= bytesOf(entry);
      this.#base = entry.number;
    }
  }
}
