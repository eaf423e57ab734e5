/** What `states().show()` returns and `beamish states show` prints. */
import { type Envelope, exists } from '../../../storage/formats/envelope.ts';
import { ALARMS, entriesOf, fromKept } from '../../../storage/formats/stored-alarms.ts';
import { isTaskFeed } from '../../../storage/formats/stored-tasks.ts';
import { toJson } from '../../../storage/formats/tagged-json.ts';
import { RESERVED } from '../../state/rows.ts';
import { countEvents, keptEntries, keptListsIn, type Value } from '../stored-value.ts';

/** What a storage backend holds for one key. */
export interface StoredState {
  /** As it was saved, without `upgrade` and without the defaults of the option `state`. */
  readonly state: unknown;
  /** The option `version` of the entity that has saved it. */
  readonly version: number;
  /** The alarms, each with its next time in milliseconds since 1970, and its schedule if it repeats. */
  readonly alarms: readonly {
    readonly name: string;
    readonly at: number;
    readonly cron?: string;
    readonly timeZone?: string;
  }[];
  /** The last run of each task, with its error if it is stuck or has failed. Absent if there are none. */
  readonly tasks?: readonly {
    readonly name: string;
    readonly status: 'running' | 'waiting' | 'stuck' | 'done' | 'failed';
    readonly error?: string;
  }[];
  /** The feeds, each with the number of events that it keeps. */
  readonly feeds: readonly { readonly name: string; readonly events: number }[];
  /** The tables, each with its number of rows. Absent if there are none. */
  readonly tables?: readonly { readonly name: string; readonly rows: number }[];
  /** How many idempotency keys are stored. */
  readonly idempotencyKeys: number;
}

export const keepsAlarms = (envelope: Envelope | undefined): boolean =>
  keptListsIn(envelope?.lists).includes(ALARMS);

/** The value must have its rows if it `keepsAlarms`. */
export async function alarmsOf(value: Value | undefined): Promise<StoredState['alarms']> {
  if (value === undefined) return [];
  const saved = keepsAlarms(value.envelope)
    ? fromKept((await Array.fromAsync(keptEntries(value, ALARMS))) as string[])
    : value.envelope;
  const schedules = new Map(
    saved.schedules?.map(([name, cron, timeZone]) => [JSON.parse(name), { cron, timeZone }]),
  );
  return entriesOf(saved).map(([name, at]) => ({ name, at, ...schedules.get(name) }));
}

/** `value` must come from a look for `rows`. */
export async function shown(value: Value | undefined): Promise<StoredState | undefined> {
  if (value === undefined || !exists(value.envelope)) return undefined;
  const { envelope } = value;
  const { state, version, lists: { receipts = [], tasks = [] } = {} } = envelope;
  const feeds: { name: string; events: number }[] = [];
  for (const [at, { name, first, paged }] of envelope.lists?.feeds.entries() ?? [])
    if (!isTaskFeed(name))
      feeds.push({ name, events: paged ? first - paged.first : await countEvents(value, at) });
  const tables: { name: string; rows: number }[] = [];
  const count = (id: string): number | Promise<number> =>
    envelope.lists!.rows?.filter(([table]) => table === id).length ?? value.count!(id);
  for (const { name, id } of envelope.lists?.tables ?? [])
    if (!name.startsWith(RESERVED)) tables.push({ name, rows: await count(id) });
  return {
    state,
    version,
    alarms: await alarmsOf(value),
    ...(tasks.length > 0 && {
      tasks: tasks.map(({ name, status, error }) => ({
        name,
        status,
        ...(error !== undefined && { error }),
      })),
    }),
    feeds,
    ...(tables.length > 0 && { tables }),
    idempotencyKeys: (await value.lists?.countReceipts()) ?? receipts.length,
  };
}

/** `beamish states put` reads this back, and refuses a field that `src/tools/cli/states.ts` does not list. */
export function documentOf(stored: StoredState): Record<string, unknown> {
  const { version, feeds, idempotencyKeys, tasks, tables } = stored;
  const alarms = stored.alarms.map((alarm) => ({ ...alarm, at: new Date(alarm.at).toJSON() }));
  const state = toJson(stored.state);
  return {
    state,
    version,
    alarms,
    feeds,
    idempotencyKeys,
    ...(tasks && { tasks }),
    ...(tables && { tables }),
  };
}
