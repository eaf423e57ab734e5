/** The options of `startNode()` that only entities read, with their checks. `layer.ts` gets the results. */

import { checkBoolean, checkNumber, show, showWord, wrongOption } from '../core/checks.ts';
import { OptionsError } from '../core/errors.ts';
import { type Checked, optional, type Start, type Table } from '../core/runtime/option-table.ts';
import type { CoreOptions } from '../core/runtime/options.ts';
import { isHidden, listens } from '../core/runtime/resolve-ports.ts';
import { tidy } from '../core/settings.ts';
import { type AnyEntity, type Definition, definitionOf } from './entity/key/definition.ts';
import { abilitiesOf, checkStorage } from './storage/contract/abilities.ts';
import type { Storage } from './storage/index.ts';

/** The options of `startNode()` for entities. @inline */
export interface DurableOptions {
  /**
   * The entities whose processes this node may run. Any node can call them. A starting node runs no key until
   * the nodes that it has discovered have answered. It waits 2 seconds for an address without any sign of
   * life.
   * @default none
   */
  readonly entities?: readonly AnyEntity[];
  /**
   * The storage backend of each entity that has none of its own, such as `local('data')`.
   *
   * Before two nodes share keys, one writes a mark into its storage, and the other must find it there. So a
   * copy of a database does not pass for the original. A starting node takes no keys until then, and stops if
   * it reaches only hosts with another storage. A node that has run a key, or has been ready for keys for a
   * minute, does not stop: it refuses the other node as a host, and logs an error. If a storage is down, only
   * its entities wait for this check, and the node runs its other entities.
   *
   * A node that only calls an entity stays with the storage that it has met first, and so does an Elixir node
   * with `Beamish.Entity`. It recognizes that storage by a stamp, which the hosts store within a second after
   * each write, and when they stop. So it goes on if you move the folder or the database, but refuses an
   * earlier copy, and logs an error.
   * @default none
   */
  readonly storage?: Storage;
  /**
   * How many keys of entities this node runs, compared with other nodes: with 2, twice as many as a node with
   * 1. A node that finds the others only through `local()`, `sqlite()` or `files()` takes its share only if
   * you set this option or `discovery`, or call `connect()`:
   * node_modules/beamish/docs/operations/processes.md. Do not let a script take a share, because steps that
   * outlast the script's drain are repeated.
   *
   * Keys move only inside their cluster. A rebalance aborts no step, so a shard that stays busy does not
   * move. To let it move, its runs begin no new steps for up to 15 seconds, at most once in five minutes.
   * @default 1
   */
  readonly entityWeight?: number;
  /**
   * Whether likely mistakes in entities fail their handler or make their task stuck, such as an HTTP request
   * or a call of a fake from `remote()` outside of a step. Restarts then do not count as crash loops. Use
   * this only in development and in tests.
   *
   * On a strict node, a body that catches a cancellation must test the error, by its `code` or with
   * `instanceof TaskCancelledError`. Otherwise its next step or wait outside a shield makes the run stuck.
   * The exception is a step from a line of code that has started a step before, so that a queue such as
   * `p-limit` can still start its waiting steps in a cancelled scope.
   *
   * A strict node also finds these mistakes:
   *
   * - A method writes `await task.run()` instead of `return task.run()`. The method fails, and is rolled
   *   back.
   * - Code, such as a timer, changes the state through a reference that has outlived its handler. The key's
   *   next call, message, alarm or task fails.
   * - A handler changes an object of which the state has a copy, as with `cart.total = 5` after
   *   `self.state.cart = cart` in an earlier call. That handler fails.
   * - A handler stores and changes an object that another key has recently stored, as with
   *   `(self.state.cart ??= EMPTY).items.push(item)`. The handler of the second key fails.
   * - An `upgrade` forgets a nested field, as `(old) => ({ place: { town: old.place.city } })` does if
   *   `place` also has a `zip`. Each load of the key fails, and the stored state stays as it is.
   *
   * @default the environment variable `BEAMISH_STRICT` (`1`, `true`, `0` or `false`), else false
   */
  readonly strict?: boolean;
}

export const DURABLE_OPTIONS = {
  entities: { check: checkEntities },
  storage: { check: optional(checkStorage) },
  entityWeight: { check: optional((option, weight: number) => checkNumber(option, weight, 0.01, 100)) },
  strict: { check: (_, given, { env }) => resolveStrict(given, env.host.variable('BEAMISH_STRICT')) },
} as const satisfies Table<DurableOptions>;

export type ResolvedDurableOptions = Checked<typeof DURABLE_OPTIONS>;

function checkEntities(
  _: string,
  given: readonly AnyEntity[] = [],
  { options, env }: Start<CoreOptions & DurableOptions>,
): readonly Definition[] {
  const defaultStorage = options.storage;
  if (!Array.isArray(given)) throw wrongOption('entities', 'an array of entities', showWord(given));
  // `options` is still unchecked here, and the table checks `storage` only after `entities`.
  if (defaultStorage !== undefined) checkStorage('storage', defaultStorage);
  if (isHidden(options) && given.length > 0) {
    const cause = listens(options) ? 'hidden: true' : 'listen: false';
    const expected = `none, because other nodes cannot reach entities of a node with ${cause}`;
    throw wrongOption('entities', expected, `${given.length}`);
  }
  const definitions = new Map<string, Definition>();
  for (const [index, value] of given.entries()) {
    const definition = definitionOf(value);
    if (definition === undefined)
      throw wrongOption(`entities[${index}]`, 'the result of entity() or singleton()', show(value));
    if (definitions.has(definition.name))
      throw wrongOption(`entities[${index}]`, 'a name that no other entity has', show(definition.name));
    const { storage = defaultStorage, state } = definition.options;
    if (state !== undefined && storage === undefined)
      throw new OptionsError(
        'storage',
        `storage: ${definition.name} has the option state, and no storage for it. Give startNode() or the entity one of: local('data') for the disk of one machine (it chooses files() or sqlite()), postgres() for several, copies() for the memory of several nodes, memory() for tests, or your own`,
      );
    const real = abilitiesOf(storage).realName;
    if (env.isSimulated === true && real !== undefined)
      throw new OptionsError(
        `entities[${index}]`,
        `entities: ${definition.name} has the storage ${real}, which uses the real disk. Use memory() in simulations: ` +
          (storage === defaultStorage
            ? 'give it to the node as its option storage'
            : 'add .with({ storage: memory() }) to the entity'),
      );
    definitions.set(
      definition.name,
      storage === undefined ? definition : { ...definition, options: { ...definition.options, storage } },
    );
  }
  return [...definitions.values()];
}

/** Simulations resolve their option `strict` with this too. @param variable - that of `BEAMISH_STRICT` */
export function resolveStrict(given: boolean | undefined, variable = ''): boolean {
  if (given !== undefined) return checkBoolean('strict', given);
  const text = tidy(variable).toLowerCase();
  if (text === '1' || text === 'true') return true;
  if (text === '' || text === '0' || text === 'false') return false;
  throw wrongOption('BEAMISH_STRICT', '1, true, 0 or false', showWord(variable));
}
