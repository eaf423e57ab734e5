/**
 * Opens, saves and removes keys for `../index.ts`. It keeps the tokens, and `value-codec.ts` makes the bytes.
 *
 * `open` returns a `Token`, in which each later call records what the database has for the key. From that,
 * `save` works out the smallest write. Each write gets the next number of its token, and the SQL function
 * `write` applies it if the row has a number from the last acknowledged one up to its own.
 *
 * A write that has failed may still commit. So before the `await`, `save` changes the token to what holds in
 * both cases, and only an acknowledgement makes the token exact again. Keep that order for each new field.
 *
 * The token of a new key is stored nowhere until its first write (`../../../contract/new-keys.ts`). For the
 * sweeper, `release`, `restore` and `keep` handle the tokens that have written nothing.
 */

import { randomUUID } from 'node:crypto';
import { FencedError } from '../../../../../core/errors.ts';
import type { AppendDetails, FindReceipt, OpenedToAppend } from '../../../contract/appending.ts';
import { NewKeys, type Opening, type Owner } from '../../../contract/new-keys.ts';
import {
  DamagedError,
  entityOf,
  type KeyHead,
  SMALL_LISTS_BYTES,
  withoutLists,
} from '../../../contract/reader.ts';
import { missingTable, type RowPage, type RowRange, withAllRows } from '../../../contract/rows.ts';
import { FINISHED_GRACE_MS, isFinished } from '../../../contract/sweeper.ts';
import { type Appended, isAbsent, isAppended, partsOf, tablesApart } from '../../../formats/appended.ts';
import { idsAmong, idsOf, isDeletion } from '../../../formats/stored-rows.ts';
import { termsOf } from '../../../formats/task-terms.ts';
import type { Batcher } from '../connection/batcher.ts';
import type { Database } from '../connection/database.ts';
import { Failure } from '../connection/failure.ts';
import type { Health } from '../connection/health.ts';
import { UNUSED_HOURS } from '../functions/open.ts';
import { MISSING_TABLE } from '../functions/write-lists.ts';
import { dueColumns } from '../search/due-runs.ts';
import { columnsOf, copyOf, entryText, idOf, rowText, toText } from './columns.ts';
import {
  appended,
  bitsOf,
  expiryOf,
  type KnownLists,
  knownAtOpen,
  type ListRows,
  listRows,
  NO_LISTS,
} from './inline.ts';
import { Lookups } from './lookups.ts';
import { type Opened, Opens, type OwnedKey } from './opens.ts';
import { Reads } from './reads.ts';
import { RowReads } from './row-reads.ts';
import { receiptIn } from './short-names.ts';
import { LARGE_BYTES } from './steady-head.ts';
import { ValueCodec } from './value-codec.ts';
import { type Content, type Refused, type Write, writesTo } from './writes.ts';

interface Token {
  readonly id: string;
  uuid: string;
  /** Only a host has one. */
  readonly owner: OwnedKey | undefined;
  /** Set for a new key, from its open until its first write is acknowledged. */
  unstored: { readonly opening: Opening; readonly claim: string } | undefined;
  /** Set while `keep` runs, which may replace `uuid`. It never rejects. */
  keeping?: Promise<void> | undefined;
  /** The number of the last write that was acknowledged, and of the last one that was sent. */
  acknowledged: number;
  sent: number;
  /** The key's events and receipts, whichever of the writes that were sent have committed. */
  lists: KnownLists;
  /** The ids of the tables that are kept apart, as of the last acknowledged write. */
  tables: string;
  /** Whether a write that was not acknowledged may have changed the tables. */
  hasOtherTables: boolean;
  /** When the key was opened, if nothing was stored. `restore` sets -Infinity, so `#openAgain` applies. */
  emptySinceMs: number | undefined;
  /** The terms and sort keys of the last acknowledged write. */
  terms: string | undefined;
  /** Whether its last write had a run that was about to start (`../search/due-runs.ts`). */
  isAboutToStart: boolean;
  /** The length of the last head that was loaded or sent. */
  headBytes: number;
}

/** `../functions/write-lists.ts` reads these fields by name. As JSON, a receipt has the hash of its id. */
interface ListChange extends ListRows {
  /** The number of the head's tail among `events` (`steady-head.ts`). Any other tail is deleted. */
  readonly tailAt?: number;
  /** The ids of all tables, if they have changed. */
  readonly tables?: readonly string[];
  readonly rows?: readonly (readonly [table: string, key: string, bytes?: string])[];
  /** The ids of the tables that must exist, if tables or rows change. */
  readonly needs?: readonly string[];
  /** Leaves the key to the sweep of the table `receipts`. */
  readonly isFinished?: true;
}

type RowChange = Pick<ListChange, 'tables' | 'rows' | 'needs'>;

const textOf = ({ receipts, ...change }: ListChange): string =>
  JSON.stringify({ ...change, receipts: receipts?.map(([id, ...rest]) => [idOf(id), ...rest]) });

/** After this time, the row of a key that was only read may be gone. Half of it allows for wrong clocks. */
const SWEPT_MS = (UNUSED_HOURS * 3_600_000) / 2;

export class States {
  readonly #place: string;
  readonly #values: ValueCodec;
  readonly #reads: Reads;
  readonly #opens: Opens;
  readonly #newKeys = new NewKeys(() => performance.now());
  readonly #writes: Batcher<Write, Refused>;
  readonly #lookups: Lookups;
  readonly #rowReads: RowReads;

  constructor(database: Database, health: Health) {
    this.#place = database.place;
    this.#values = new ValueCodec(database.place);
    this.#reads = new Reads(database);
    this.#opens = new Opens(database, health);
    this.#writes = writesTo(database, health);
    this.#lookups = new Lookups(database, (bytes) => receiptIn(this.#values.decode(bytes)));
    this.#rowReads = new RowReads(database);
  }

  async open(key: string, toAppend = false, host?: Owner): Promise<OpenedToAppend> {
    const id = idOf(key);
    const owner = host && { run: host.run, shard: host.shard, entity: toText(entityOf(key)) };
    const opening = this.#newKeys.opens(key, host);
    let opened: Opened;
    try {
      opened = await this.#opens.open(id, !toAppend, owner, opening.mustWrite);
    } catch (error) {
      this.#newKeys.ended(opening);
      throw error;
    }
    const hasWritten = opened.new_token !== null;
    // The open of a tool may skip the sync, so a crash of the server could let a late write in.
    if (owner === undefined) this.#newKeys.ended(opening);
    else if (hasWritten) this.#newKeys.stored(opening);
    const stored =
      opened.rest === null
        ? opened
        : await this.#reads.complete(id, { ...opened, version: `${opened.new_token}/0` }, !toAppend);
    if (stored === undefined)
      throw new FencedError(key, `${key} was opened again or deleted while this process loaded it`);
    const { head, value: state } = this.#values.decodeAll(key, stored, !toAppend);
    const token: Token = {
      id,
      uuid: opened.new_token ?? randomUUID(),
      owner,
      unstored: hasWritten ? undefined : { opening, claim: opened.claim! },
      acknowledged: 0,
      sent: 0,
      lists: knownAtOpen(this.#values.codec, head, stored.event_list !== null),
      tables: idsOf(tablesApart(state)),
      hasOtherTables: false,
      emptySinceMs: opened.head === null ? Date.now() : undefined,
      terms: undefined,
      isAboutToStart: false,
      headBytes: Buffer.byteLength(opened.head ?? '', 'base64'),
    };
    if (!toAppend)
      return { state: await withAllRows(state, (range) => this.readRows(key, token, range)), token };
    const findReceipt: FindReceipt = (one, ahead) => {
      const { receipts } = token.lists;
      if (receipts === undefined) return this.#lookups.find(id, one, ahead);
      const found = receipts.find(([known]) => known === one);
      return found && receiptIn(this.#values.decode(found[2]));
    };
    return { state, token, findReceipt, keepsApart: true };
  }

  async readRows(key: string, given: unknown, range: RowRange): Promise<RowPage> {
    const { id, uuid, acknowledged } = given as Token;
    const found = await this.#rowReads.read(id, range);
    if (found.token !== uuid || found.number! < acknowledged) throw this.#fenced(key);
    return this.#values.pageIn(key, found);
  }

  /** Returns the stored value without its lists if they are long, and changes no token. */
  async head(key: string, reads = this.#reads): Promise<KeyHead & { readonly head: unknown }> {
    const page = await reads.first(idOf(key), SMALL_LISTS_BYTES);
    const isWhole = page.rest === null;
    const stored = isWhole ? page : { ...page, event_list: null, receipt_list: null };
    const { head, value } = this.#values.decodeAll(key, stored, true);
    const hasLists = isWhole || !isAppended(value);
    return { head, value: hasLists ? value : withoutLists(value), hasLists };
  }

  async save(key: string, state: unknown, given: unknown, details: AppendDetails): Promise<void> {
    const token = given as Token;
    const { shard, appends, entry } = details;
    const hasLists = isAppended(state);
    const finishes = hasLists && isFinished(state);
    const alarm = finishes ? details.alarm! + FINISHED_GRACE_MS : details.alarm;
    // Most values have no rows, and need no copy without them.
    const parts =
      hasLists && state.rows === undefined
        ? { head: state, tables: state.tables ?? [], rows: [] }
        : partsOf(state, appends);
    const isPresent = !isAbsent(state);

    // Of the `whole` lists, which end with the `added` entries, the head takes the `inline` ones.
    const added = hasLists ? this.#values.encodeLists(state) : NO_LISTS;
    const whole = hasLists && appends ? appended(token.lists, added) : added;
    const isSteady = appends === true && isPresent && token.headBytes > LARGE_BYTES;
    const { head, inline, tail } = hasLists
      ? this.#values.encodeHead(parts.head as Appended, whole, isSteady, appends)
      : { head: this.#values.codec.encode(parts.head, appends), inline: NO_LISTS };
    token.headBytes = head.length;

    // The other entries, the tables and the tail of a steady head are rows.
    const change: ListChange = {
      ...listRows(token.lists, added, whole, inline),
      ...this.#rowsOf(parts, token),
      ...(finishes && inline.receipts === undefined && { isFinished: true }),
    };
    const all = tail ? { ...change, events: [...change.events!, tail], tailAt: tail[1] } : change;
    const lists = Object.keys(all).length === 0 ? undefined : textOf(all);

    // These columns repeat parts of the head, for people and for queries.
    const copy = isPresent ? copyOf(state, head.length) : undefined;
    const terms = entryText(termsOf(entityOf(key), state, entry, true), entry?.sortKeys);
    const bits = bitsOf(inline);
    const due =
      hasLists && isPresent ? dueColumns(state.tasks, details.queueLength, token.isAboutToStart) : undefined;

    // Until the acknowledgement, the token must be right whether the write commits or not.
    token.isAboutToStart = due?.hasSlot === false;
    token.lists = {
      events: whole.events,
      receipts: whole.receipts,
      withoutRows: token.lists.withoutRows & bits,
    };
    token.hasOtherTables = change.tables !== undefined;
    const number = token.sent + 1;
    await this.#write(key, token, {
      isPresent,
      head,
      copy,
      shard,
      alarm,
      lists,
      signature: entry?.signature,
      terms: rowText(terms, { inline: bits, expiry: expiryOf(inline), due }),
      isOnlyHead: isPresent && lists === undefined && token.acknowledged > 0 && terms === token.terms,
    });

    token.terms = terms;
    // If a later write was sent meanwhile, the lists are unsure again.
    if (token.sent === number) token.lists = hasLists ? { ...inline, withoutRows: bits } : NO_LISTS;
    token.tables = idsOf(parts.tables);
    token.hasOtherTables = false;
  }

  remove(key: string, given: unknown): Promise<void> {
    const token = given as Token;
    const hasRows =
      token.lists.withoutRows !== NO_LISTS.withoutRows || token.tables !== '' || token.hasOtherTables;
    return this.#write(key, token, { isPresent: false, lists: hasRows ? undefined : '{}' });
  }

  /** Makes the token of a key that was only read invalid. A blank row stays, to keep late inserts out. */
  release(given: unknown): void {
    const { unstored } = given as Token;
    if (unstored !== undefined) this.#newKeys.ended(unstored.opening);
  }

  /** Lets the first write of a key make its row again, if that is missing. */
  restore(given: unknown): void {
    const token = given as Token;
    if (token.emptySinceMs !== undefined) token.emptySinceMs = Number.NEGATIVE_INFINITY;
  }

  /** Stores a token that has written nothing in a blank row. That write has the number 0. */
  async keep(key: string, given: unknown): Promise<void> {
    const token = given as Token;
    if (token.emptySinceMs === undefined || token.acknowledged > 0) return;
    // This request may arrive after a removal. With the number 1, that would leave no row to keep it out.
    token.sent ||= 1;
    this.restore(token);
    const kept = this.#send(key, token, 0, { isPresent: false, lists: '{}' });
    const end = (): void => {
      token.keeping = undefined;
    };
    token.keeping = kept.then(end, end);
    await kept;
  }

  /** Resolves when the calls that have begun have ended. */
  async idle(): Promise<void> {
    await Promise.all(
      [this.#opens, this.#reads, this.#writes, this.#lookups, this.#rowReads].map((one) => one.idle()),
    );
  }

  #write(key: string, token: Token, content: Content): Promise<void> {
    const number = ++token.sent;
    const sent =
      token.keeping?.then(() => this.#send(key, token, number, content)) ??
      this.#send(key, token, number, content);
    return sent.then((isApplied) => {
      if (!isApplied) throw this.#fenced(key);
    });
  }

  /** Resolves with false if the write is refused. */
  async #send(key: string, token: Token, number: number, content: Content): Promise<boolean> {
    const { id, uuid, unstored, acknowledged: after } = token;
    if (unstored !== undefined && !this.#newKeys.writes(unstored.opening)) return false;
    const size = key.length + (content.head?.length ?? 0) + (content.lists?.length ?? 0);
    const claim = unstored?.claim;
    const takesLock = claim !== undefined;
    const columns = columnsOf(key);
    const write: Write = { subject: id, size, takesLock, columns, uuid, after, number, claim, content };
    let refused: Refused | undefined;
    try {
      refused = await this.#writes.add(write);
    } catch (cause) {
      const isDamaged = cause instanceof Failure && cause.code === MISSING_TABLE;
      throw isDamaged ? new DamagedError(missingTable(key, this.#place), { cause }) : cause;
    }
    if (refused?.refusal === 'missing' && after === 0 && (await this.#openAgain(token)))
      refused = await this.#writes.add({ ...write, uuid: token.uuid, claim: undefined });
    if (refused !== undefined) return false;
    token.acknowledged = Math.max(token.acknowledged, number);
    if (unstored !== undefined) this.#newKeys.stored(unstored.opening);
    token.unstored = undefined;
    return true;
  }

  #fenced(key: string): FencedError {
    return new FencedError(
      key,
      `a newer process of ${key} has opened the saved state, or ${this.#place} has lost or deleted it, as in a restore or a failover. This process ends, and its state was not saved`,
    );
  }

  /** A process that has only read for a long time may still make the first write, on the key's owner. */
  async #openAgain(token: Token): Promise<boolean> {
    if (token.emptySinceMs === undefined || Date.now() - token.emptySinceMs < SWEPT_MS) return false;
    const opened = await this.#opens.open(token.id, false, token.owner, true);
    if (opened.head !== null || opened.claim === null) return false;
    token.uuid = opened.new_token!;
    return true;
  }

  #rowsOf({ tables, rows }: ReturnType<typeof partsOf>, token: Token): RowChange {
    const changesTables = token.hasOtherTables || idsOf(tables) !== token.tables;
    if (!changesTables && rows.length === 0) return {};
    return {
      needs: idsAmong(tables, token.tables),
      ...(changesTables && { tables: tables.map(({ id }) => id) }),
      ...(rows.length > 0 && {
        rows: rows.map((row) =>
          isDeletion(row) ? [row[0], row[1]] : [row[0], row[1], this.#values.encode(row[2])],
        ),
      }),
    };
  }
}
