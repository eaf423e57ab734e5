/**
 * The functions for entities in the module `beamish`, which other nodes, the command line and the dashboard
 * call with `rpc`. Each function checks its arguments, and asks a view in `entity/operations/`. Nodes of
 * other releases call them too, so keep their names and the order of their arguments.
 * Callers name a function by a string, which the compiler does not check. Make a new argument optional.
 */

import { badarg } from '../core/erlang/erlang-error.ts';
import { messageOf } from '../core/errors.ts';
import { EntityAddress } from '../core/process/index.ts';
import type { Entities } from './entity/index.ts';

const STATUSES = ['running', 'waiting', 'stuck', 'failed'] as const;
const COMMANDS = ['retry', 'repeat', 'confirm', 'cancel', 'end'] as const;

const text = (value: unknown): string => (typeof value === 'string' ? value : badarg());
const optionalText = (value: unknown): string | undefined => (value === undefined ? value : text(value));
const count = (value: unknown): number =>
  Number.isSafeInteger(value) && (value as number) >= 0 ? (value as number) : badarg();
const oneOf = <T>(known: readonly T[], value: unknown): T => known.find((one) => one === value) ?? badarg();

/** A failure is a value, so that a person gets its message alone. */
const told = (answer: Promise<unknown>): Promise<unknown> =>
  answer.then(
    (value) => ({ value }),
    (error: unknown) => ({ failure: messageOf(error).toWellFormed() }),
  );

export function remoteFunctions({ view, keys, tasks }: Entities) {
  return {
    entities: () => view.snapshots(),
    /** One page of the keys that contain `search`. `after` is the last key of the previous page. */
    entityKeys: (name: unknown, after: unknown, limit: unknown, search: unknown = '') =>
      view.keys(String(name), String(after), Number(limit), String(search)),
    /** `key` is empty for a singleton. */
    locate: (name: unknown, key: unknown) => view.locate(new EntityAddress(String(name), String(key))),

    // The other functions answer only for entities that this node hosts.
    storedKey: (entity: unknown, key: unknown) => told(keys.stored(text(entity), text(key))),
    keyEntries: (entity: unknown, key: unknown, query: unknown) =>
      told(keys.entries(text(entity), text(key), query as never)),
    keyDocument: (entity: unknown, key: unknown) => told(keys.document(text(entity), text(key))),
    indexes: (entity: unknown) => ({ value: keys.indexes(text(entity)) }),
    indexedKeys: (entity: unknown, query: unknown) => told(keys.indexed(text(entity), query as never)),

    tasks: (entity: unknown, statuses: unknown, limit: unknown, after?: unknown) => {
      const wanted = Array.isArray(statuses) ? statuses.map((one) => oneOf(STATUSES, one)) : badarg();
      return tasks.list(text(entity), wanted, optionalText(after), count(limit));
    },
    latestFailures: (entity: unknown, limit: unknown) => tasks.latestFailures(text(entity), count(limit)),
    stuckAlarms: (entity: unknown) => tasks.stuckAlarms(text(entity)),
    stuckSends: (entity: unknown, limit: unknown, after?: unknown) =>
      tasks.stuckSends(text(entity), optionalText(after), count(limit)),
    queuedTasks: (entity: unknown, wanted: unknown) =>
      tasks.queued(text(entity), Array.isArray(wanted) ? wanted.map(text) : badarg()),
    taskTimelines: (entity: unknown, key: unknown, limit: unknown) =>
      tasks.timelines(text(entity), text(key), count(limit)),
    commandTask: (entity: unknown, key: unknown, task: unknown, command: unknown, run?: unknown) =>
      tasks.command(text(entity), text(key), text(task), oneOf(COMMANDS, command), optionalText(run)),
    rerunTask: (
      entity: unknown,
      key: unknown,
      task: unknown,
      force: unknown,
      run?: unknown,
      seen?: unknown,
    ) =>
      tasks.rerun(text(entity), text(key), text(task), {
        run: optionalText(run),
        isForced: force === true,
        seen: optionalText(seen),
      }),
    describeRerun: (entity: unknown, key: unknown, task: unknown, run: unknown) =>
      tasks.rerun(text(entity), text(key), text(task), { run: text(run), isForced: false, isDryRun: true }),
    limiters: (only: unknown, limit: unknown) => view.limiters(text(only), count(limit)),
    sendEntities: () => tasks.inbox.entities(),
    taskCounts: () => tasks.counts(),
  };
}
