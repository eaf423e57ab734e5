/** Turns opens into calls of the SQL function `open_owned` for a host, and of `open` for anybody else. */
import type { Owner } from '../../../contract/new-keys.ts';
import { type Answer, Batcher, type Request } from '../connection/batcher.ts';
import type { Database } from '../connection/database.ts';
import type { Health } from '../connection/health.ts';
import { binaryArray, idArray } from '../connection/statement.ts';
import type { Page } from './reads.ts';

export interface OwnedKey extends Owner {
  /** The name as the table `shards` has it. */
  readonly entity: string;
}

interface Open extends Request {
  readonly withReceipts: boolean;
  readonly owner: OwnedKey | undefined;
  readonly mustWrite: boolean;
}

export interface Opened extends Answer, Omit<Page, 'version'> {
  /** Null if the key was only read. */
  readonly new_token: string | null;
  /** Set if the key had no row, and the host owns its shard. `states.ts` tells null from absent (no host). */
  readonly claim?: string | null;
}

export class Opens {
  readonly #plain: Batcher<Open, Opened>;
  readonly #owned: Batcher<Open, Opened>;

  constructor(database: Database, health: Health) {
    const { schema } = database;
    const columns = 'n, new_token, head, event_list, receipt_list, rest';
    const kind = { method: 'call', isLocked: (answer?: Opened) => answer === undefined, health } as const;
    const keys = (opens: readonly Open[]) => [
      idArray(opens.map(({ subject }) => subject)),
      opens.map(({ withReceipts }) => withReceipts),
    ];
    this.#plain = new Batcher(database, {
      ...kind,
      sql: `SELECT ${columns} FROM ${schema}.open($1, $2)`,
      values: keys,
    });
    this.#owned = new Batcher(database, {
      ...kind,
      sql: `SELECT ${columns}, claim FROM ${schema}.open_owned($1, $2, $3, $4, $5, $6)`,
      values: (opens) => {
        const owners = opens.map(({ owner }) => owner!);
        const texts = (name: 'run' | 'entity'): Buffer =>
          binaryArray(
            'text',
            owners.map((owner) => owner[name]),
          );
        const shards = owners.map(({ shard }) => shard);
        return [...keys(opens), texts('run'), texts('entity'), shards, opens.map((one) => one.mustWrite)];
      },
    });
  }

  open(id: string, withReceipts: boolean, owner: OwnedKey | undefined, mustWrite: boolean): Promise<Opened> {
    const open = { subject: id, takesLock: true, withReceipts, owner, mustWrite };
    return (owner === undefined ? this.#plain : this.#owned).add(open) as Promise<Opened>;
  }

  async idle(): Promise<void> {
    await Promise.all([this.#plain.idle(), this.#owned.idle()]);
  }
}
