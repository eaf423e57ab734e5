/** The relay of a list of users. It keeps the list. A member gets what has changed since its last message. */

import type { FeedProgress } from '../../core/inbox.ts';
import type { TimerHandle } from '../../core/platform/clock.ts';
import type { Link, UsersChange } from '../../core/process/index.ts';
import type { Frame } from './frame.ts';
import { frameOrSkip, type Member, Relay } from './relay.ts';

const WINDOW = 64;
/**
 * After it has told its members, the relay pauses a millisecond for so many messages and for so many bytes.
 * So a large room gets several changes at once, and leaves time for other work.
 */
const MESSAGES_PER_MS = 20;
const BYTES_PER_MS = 50_000;
const LONGEST_PAUSE_MS = 1_000;
/** A list of users has no position, and an undefined field would travel in each frame. */
const PROGRESS = { missed: 0 } as FeedProgress;

interface Entry {
  readonly user: unknown;
  readonly isSendable: boolean;
  /** The first version of the list with this user, and the first one without. */
  readonly came: number;
  left: number;
}

export class PresenceRelay extends Relay {
  readonly #present = new Map<string, Entry>();
  /** In the order of the list. It also has those who have left after the version `#oldest`. */
  #entries: Entry[] = [];
  #unsendable: Entry[] = [];
  #oldest = 1;
  #version = 0;
  /** False while the parts of a change arrive. */
  #isComplete = false;
  /** The version at the last time that the relay told all members. */
  #announced = 0;
  /** The version that each member has got. 0 after it has entered. */
  readonly #seen = new Map<Member, number>();
  /** The messages for the present version, by the version that they build on. */
  readonly #frames = new Map<number, Frame | undefined>();
  #pause: TimerHandle;
  #workMs = 0;

  serve(member: Member): void {
    const { link } = member;
    if (!link.isReady || link.wanted > 0 || member.room <= 0) return;
    if (!this.#seen.has(member)) {
      this.#seen.set(member, 0);
      link.enter();
    }
    this.askForStream(member);
    const seen = this.#seen.get(member)!;
    // Each list that a reader gets has its own user.
    if (!this.#isComplete || (seen > 0 && seen >= this.#announced) || !this.#present.has(link.userId!))
      return;
    this.#seen.set(member, this.#version);
    const frame = this.#frameFor(seen < this.#oldest ? 0 : seen);
    const missed = this.#unsendable.reduce((sum, { came }) => sum + Number(came > seen), 0);
    link.pass(PROGRESS, missed + Number(frame === undefined));
    if (frame === undefined) this.#seen.set(member, 0);
    else member.give(frame);
    this.#workMs += 1 / MESSAGES_PER_MS + (frame?.bytes ?? 0) / BYTES_PER_MS;
  }

  #frameFor(since: number): Frame | undefined {
    if (this.#frames.has(since)) return this.#frames.get(since);
    const [left, came]: [number[], unknown[]] = [[], []];
    let index = 0;
    for (const entry of this.#entries) {
      if (!entry.isSendable || entry.left <= since) continue;
      const isPresent = entry.left > this.#version;
      if (entry.came <= since) {
        if (!isPresent) left.push(index);
        index += 1;
      } else if (isPresent) came.push(entry.user);
    }
    const frame = frameOrSkip(this.system, this.what, [
      'users',
      0,
      since === 0 ? null : left,
      came,
      PROGRESS,
    ]);
    this.#frames.set(since, frame);
    return frame;
  }

  override leave(member: Member): void {
    this.#seen.delete(member);
    super.leave(member);
  }

  protected override close(): void {
    this.system.clock.clearTimeout(this.#pause);
    super.close();
  }

  /** The stream begins with the whole list. */
  protected opened(link: Link): void {
    this.#apply([[...this.#present.keys()], [], false]);
    link.more(WINDOW);
  }

  protected received(item: { readonly value: unknown } | undefined): void {
    const link = this.link!;
    if (link.wanted <= WINDOW / 2) link.more(WINDOW - link.wanted);
    this.#apply(item!.value as UsersChange);
    if (!this.#isComplete) return;
    if (this.#pause === undefined) this.#announce();
    else for (const [member, seen] of this.#seen) if (seen === 0) this.serve(member);
  }

  #apply([left, came, isComplete]: UsersChange): void {
    const version = this.#version + 1;
    for (const id of left) {
      this.#present.get(id)!.left = version;
      this.#present.delete(id);
    }
    for (const [id, ...users] of came) {
      const isSendable =
        users.length > 0 && frameOrSkip(this.system, this.what, ['item', 0, users]) !== undefined;
      const entry = { user: users[0], isSendable, came: version, left: Number.POSITIVE_INFINITY };
      this.#present.set(id, entry);
      this.#entries.push(entry);
      if (!isSendable) this.#unsendable.push(entry);
    }
    this.#unsendable = this.#unsendable.filter((entry) => entry.left > version);
    if (this.#entries.length > 2 * this.#present.size + WINDOW) {
      this.#entries = [...this.#present.values()];
      this.#oldest = version;
    }
    this.#version = version;
    this.#isComplete = isComplete;
    this.#frames.clear();
  }

  #announce(): void {
    this.#pause = undefined;
    if (!this.#isComplete || this.#announced === this.#version) return;
    this.#announced = this.#version;
    this.#workMs = 0;
    this.serveAll();
    if (this.#workMs >= 1 && this.members.size > 0)
      this.#pause = this.system.clock.setTimeout(
        () => this.#announce(),
        Math.min(this.#workMs, LONGEST_PAUSE_MS),
      );
  }
}
