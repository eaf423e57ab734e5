/**
 * What `postgres()` does with the keys of hosts, on top of `memory()`: it opens a new key by a read, and its
 * first write checks the claim of its shard (`../../durable/storage/contract/new-keys.ts`). Each request is
 * atomic here, so keys need no locks.
 */
import { FencedError } from '../../core/errors.ts';
import { abilitiesOf } from '../../durable/storage/contract/abilities.ts';
import type { AppendingStorage, OpenedToAppend } from '../../durable/storage/contract/appending.ts';
import type { Renewal } from '../../durable/storage/contract/arbiter.ts';
import { NewKeys, type Opening, type Owner } from '../../durable/storage/contract/new-keys.ts';
import { entityOf, type Reader } from '../../durable/storage/contract/reader.ts';
import type { Blank, Sweeper } from '../../durable/storage/contract/sweeper.ts';
import type { ArbiterTable } from './arbiter-table.ts';

/** The token of a host. */
class OwnedToken {
  /** Set by the node, from an open that has only read until the answer to the first write. */
  opening: Opening | undefined;
  /** How many writes the node has sent meanwhile. */
  sent = 0;
  /** Undefined until the key has a row. */
  row: OpenedToAppend | undefined;
  readonly owner: Owner;
  readonly claim: string | undefined;

  constructor(owner: Owner, claim: string | undefined) {
    this.owner = owner;
    this.claim = claim;
  }
}

/** The part of the server. */
export class OwnedKeys {
  readonly #states: AppendingStorage;
  readonly #reader: Reader;
  readonly #table: ArbiterTable;
  /** The keys that have got a row. That of a removed key stays, as it does for a day in `postgres()`. */
  readonly #rows = new Set<string>();
  /** How often each run has released each shard. */
  readonly #releases = new Map<string, number>();

  constructor(states: AppendingStorage, table: ArbiterTable) {
    this.#states = states;
    this.#reader = abilitiesOf(states).inspection!.reader();
    this.#table = table;
  }

  renewed({ run, change }: Renewal): void {
    if (change?.type !== 'release') return;
    for (const [entity, shards] of change.shards)
      for (const name of shards.map((shard) => `${run} ${entity} ${shard}`))
        this.#releases.set(name, (this.#releases.get(name) ?? 0) + 1);
  }

  readonly storage = (): AppendingStorage => ({
    ...this.#states,
    open: (key, toAppend, owner) => this.#open(key, toAppend, owner),
    save: (key, state, given, details) =>
      this.#write(key, given, (token) => this.#states.save(key, state, token, details)),
    remove: (key, given) =>
      // A removal needs no row if no earlier write can be on its way.
      given instanceof OwnedToken && given.row === undefined && given.sent === 1
        ? this.#noteValue(key).then(() => this.#checkClaim(key, given))
        : this.#write(key, given, (token) => this.#states.remove(key, token)),
    readRows: (key, given, range) =>
      this.#states.readRows!(key, given instanceof OwnedToken ? given.row?.token : given, range),
  });

  /** Makes a blank row again that the sweep has deleted, if the host still owns the shard. */
  async restore([key, token]: Blank): Promise<void> {
    if (!(token instanceof OwnedToken) || token.row === undefined) return;
    if (this.#claimOf(key, token.owner) !== undefined)
      await abilitiesOf(this.#states).sweeper!.restore!([key, token.row.token]);
  }

  /** Adds the row of a key that was only read. @throws FencedError if a first write would be refused */
  async keep([key, token]: Blank): Promise<void> {
    await this.#write(key, token, async () => {});
  }

  #claimOf(key: string, { run, shard }: Owner): string | undefined {
    const name = `${entityOf(key)} ${shard}`;
    if (this.#table.owners.get(name) !== run) return undefined;
    return `${run} ${this.#releases.get(`${run} ${name}`) ?? 0}`;
  }

  /** A test may have stored a value without this server. */
  async #noteValue(key: string): Promise<void> {
    if (!this.#rows.has(key) && (await this.#reader.head(key)).value !== undefined) this.#rows.add(key);
  }

  #addRow(key: string, toAppend: boolean | undefined): Promise<OpenedToAppend> {
    this.#rows.add(key);
    return this.#states.open(key, toAppend);
  }

  async #open(key: string, toAppend: boolean | undefined, owner: Owner | undefined): Promise<OpenedToAppend> {
    if (owner === undefined) return await this.#addRow(key, toAppend);
    await this.#noteValue(key);
    const token = new OwnedToken(owner, this.#claimOf(key, owner));
    if (token.claim === undefined || this.#rows.has(key)) {
      token.row = await this.#addRow(key, toAppend);
      return { ...token.row, token };
    }
    const findReceipt = (id: string) => token.row?.findReceipt?.(id);
    return { state: undefined, token, ...(toAppend && { findReceipt, keepsApart: true }) };
  }

  #checkClaim(key: string, { owner, claim }: OwnedToken): void {
    if (this.#rows.has(key) || this.#claimOf(key, owner) !== claim) throw new FencedError(key);
  }

  async #write(key: string, given: unknown, write: (token: unknown) => Promise<void>): Promise<void> {
    if (!(given instanceof OwnedToken)) return await write(given);
    if (given.row === undefined) {
      await this.#noteValue(key);
      this.#checkClaim(key, given);
      given.row = await this.#addRow(key, true);
    }
    await write(given.row.token);
  }
}

/** The part of one node. `server` reaches the storage of `OwnedKeys`. */
export function withNewKeys(
  server: AppendingStorage,
  sweeper: Sweeper,
  nowMs: () => number,
): [AppendingStorage, Sweeper] {
  const newKeys = new NewKeys(nowMs);
  const write = async (key: string, token: unknown, send: () => Promise<void>): Promise<void> => {
    if (!(token instanceof OwnedToken) || token.opening === undefined) return await send();
    const { opening } = token;
    if (!newKeys.writes(opening)) throw new FencedError(key);
    token.sent += 1;
    await send();
    newKeys.stored(opening);
    token.opening = undefined;
  };
  const storage: AppendingStorage = {
    ...server,
    open: async (key, toAppend, owner) => {
      if (owner === undefined) return await server.open(key, toAppend);
      const opening = newKeys.opens(key, owner);
      // No run has this name, and the open of a run without the shard writes.
      const opened = await server.open(key, toAppend, opening.mustWrite ? { ...owner, run: '' } : owner);
      const token = opened.token as OwnedToken;
      if (token.row === undefined) token.opening = opening;
      else newKeys.stored(opening);
      return opened;
    },
    save: (key, state, token, details) => write(key, token, () => server.save(key, state, token, details)),
    remove: (key, token) => write(key, token, () => server.remove(key, token)),
  };
  // The blank rows of hosts are left to the sweep.
  const release: Sweeper['release'] = async (blanks) => {
    for (const [, token] of blanks)
      if (token instanceof OwnedToken && token.opening !== undefined) newKeys.ended(token.opening);
  };
  const keep: Sweeper['keep'] = ([key, token]) =>
    write(key, token, () => sweeper.keep!([key, token])).catch((error: unknown) => {
      if (!(error instanceof FencedError)) throw error;
    });
  return [storage, { ...sweeper, release, keep }];
}
