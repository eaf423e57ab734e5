/**
 * The committed messages of one outbox, by number, and what the storage must know of them. `outbox.ts` adds
 * messages, and `dispatcher.ts` changes and removes them. No change here can be undone, so make changes only
 * during a commit, or in a handler that cannot throw.
 *
 * Before a send's first attempt, the storage must have its `sinceMs`. To spare writes, one write stores that
 * time *ahead* for the next sends to the same receiver. They still leave one at a time. After a crash they
 * are all repeated, so their receipts must be held.
 */
import type { StoredSend } from '../../storage/formats/stored-sends.ts';
import type { KeyParts } from '../state/index.ts';
import type { KeptList } from '../state/kept-lists.ts';
import { beforeAttempt, receiptIdOf } from './delivery.ts';
import { isSend, Lanes } from './lanes.ts';
import { asAttempted, unattempted } from './message-changes.ts';

/** Never lower this: `openIdsTo` must see each send that an earlier release has stored ahead. */
const SENDS_PER_WRITE = 32;
/** A stored time must be about that of the first attempt, so it is used only for this long. */
const AHEAD_MS = 5_000;

export interface Sender extends KeyParts {
  readonly dueQuestions: { came(count: number): void } | undefined;
}

export class Messages {
  /** The next commit point stores each change of this list. */
  readonly list: KeptList<StoredSend>;
  readonly lanes: Lanes;
  readonly #parts: Sender;
  /** The sends that have stored their `sinceMs`, and have had no attempt. */
  readonly #ahead = new Set<number>();
  /** The receivers of the sends that have arrived since the last write began, by the ids of the receipts. */
  #arrived: Map<string, string> | undefined;
  /** The same for the sends whose arrival is in the write that is in flight. */
  #arrivedInWrite: Map<string, string> | undefined;
  /** When the changes since the last commit point must be written. An arrival alone is not urgent. */
  #write: 'now' | 'soon' | undefined;

  constructor(parts: Sender, list: KeptList<StoredSend>, release: (number: number) => void) {
    this.#parts = parts;
    this.list = list;
    this.lanes = new Lanes(list.entries, release);
  }

  get(number: number): StoredSend {
    return this.list.entries.get(number)!;
  }

  store(number: number, message: StoredSend): void {
    this.list.set(number, message);
    this.#write = 'now';
  }

  remove(number: number): void {
    this.#delete(number);
    this.#write = 'now';
  }

  /** Removes a message that has arrived. The tools list a failed message, so its removal is urgent. */
  acknowledge(number: number): void {
    const { failures, id, to } = this.get(number);
    if (id !== undefined) {
      this.#arrived ??= new Map();
      this.#arrived.set(receiptIdOf(id), to);
    }
    if (failures !== undefined) this.#write = 'now';
    else this.#write ??= 'soon';
    this.#delete(number);
  }

  #delete(number: number): void {
    const message = this.get(number);
    this.list.delete(number);
    if (isSend(message)) this.lanes.removeSend(number, message.to);
  }

  requestWrite(): void {
    if (this.#write === 'now') this.#parts.write();
    else if (this.#write === 'soon') this.#parts.writeSoon();
    this.#write = undefined;
  }

  /** Asks for the write of an arrival between commit points. An urgent change waits for its commit point. */
  writeArrival(): void {
    if (this.#write === 'soon') this.#write = undefined;
    this.#parts.writeSoon();
  }

  // ---- Sends that are stored ahead ----

  /** Stores that an attempt begins. Returns whether no earlier attempt can have reached the receiver. */
  storeAttempt(number: number): boolean {
    if (this.#ahead.has(number) && !this.#isRecent(this.get(number))) this.#takeBack(number);
    const message = this.get(number);
    const isFirst = this.#ahead.delete(number) || (isSend(message) && message.sinceMs === undefined);
    const attempted = isSend(message) ? beforeAttempt(this.#parts.life.system, message) : undefined;
    const next = asAttempted(message, attempted);
    if (next !== message) this.store(number, next);
    if (next.isHeld && !message.isHeld && next.failures === undefined) this.#storeAhead(next);
    return isFirst;
  }

  #storeAhead({ to, sinceMs }: StoredSend): void {
    if (this.lanes.countSends(to) === 1) return;
    for (const number of this.lanes.firstSends(to, SENDS_PER_WRITE)) {
      const send = this.get(number);
      if (send.sinceMs !== undefined) continue;
      this.store(number, asAttempted(send, { sinceMs: sinceMs!, isHeld: true }));
      this.#ahead.add(number);
    }
  }

  #isRecent({ sinceMs }: StoredSend): boolean {
    return Math.abs(this.#parts.nowMs - sinceMs!) < AHEAD_MS && this.#parts.life.system.router!.holdsReceipts;
  }

  /** Undoes `#storeAhead` for a send that must wait, so that no process takes it for one that has left. */
  #takeBack(number: number): void {
    if (this.#ahead.delete(number)) this.store(number, unattempted(this.get(number)));
  }

  /** Call this after a failed attempt to this receiver. */
  takeBackTo(to: string): void {
    for (const number of this.lanes.firstSends(to, SENDS_PER_WRITE)) this.#takeBack(number);
  }

  takeBackAll(): void {
    for (const number of this.#ahead) this.#takeBack(number);
  }

  // ---- For the receipts that receivers hold (`../stateful/held-receipts.ts`) ----

  /** Returns the ids of the receipts for the sends that a receiver may have committed, and may get again. */
  openIdsTo(to: string): string[] {
    const sends = this.lanes.firstSends(to, SENDS_PER_WRITE).map((number) => this.get(number));
    return sends.flatMap(({ id, sinceMs }) => (sinceMs === undefined ? [] : receiptIdOf(id!)));
  }

  /** Whether the send with this receipt has arrived, and no write with that news has begun. */
  hasArrived(receiptId: string): boolean {
    return this.#arrived?.has(receiptId) === true;
  }

  /** Called when a write begins. */
  taken(): void {
    this.#arrivedInWrite = this.#arrived;
    this.#arrived = undefined;
  }

  /** No process will repeat the sends that this write has removed, so their receivers need not ask. */
  written(): void {
    if (this.#arrivedInWrite === undefined) return;
    const { owner, dueQuestions } = this.#parts;
    for (const [id, to] of this.#arrivedInWrite) if (owner.sendEnded(to, id)) dueQuestions?.came(1);
    this.#arrivedInWrite = undefined;
  }
}
