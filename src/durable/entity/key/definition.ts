/** What `entity()` and `singleton()` take and return. `../entity.ts` has these functions. */

import type { Actor, AnyActor, EntityAddress, MailboxOptions } from '../../../core/process/index.ts';
import type { TableKey } from '../../storage/formats/key-order.ts';
import type { Storage } from '../../storage/index.ts';

/** Options of `entity()` and `singleton()`. */
// biome-ignore lint/suspicious/noExplicitAny: the state of any entity
export interface EntityOptions<State = any> {
  /**
   * The storage backend. An entity with `state` needs one. Without one, the state of `onSave` survives only
   * planned moves, must fit into one message, and cannot move unless it is serializable.
   *
   * All nodes need the same backend. If two differ, planned moves carry only the states of running processes.
   * @default the option `storage` of the node
   */
  readonly storage?: Storage;
  /**
   * The process stops after this many milliseconds without a message. The next message starts it again.
   * Without `storage`, its state is lost when it stops.
   *
   * With `state`, an idle key may stop earlier: when such keys take a third of the heap, those that were used
   * longest ago are evicted, and `onStop` gets `'idle'`. An eviction ends the key's timers, subscriptions and
   * variables. `Infinity` prevents evictions, and so do an open stream and a waiting `sendAfter()`.
   * Singletons are never evicted. The budget is shared by all nodes of an OS process, and shrinks while the
   * heap is tight. It is fixed at 64 MiB in a simulation, and 171 MiB on Bun.
   *
   * While the heap stays over 80 % full, calls to keys without a process fail with `mayHaveRun: false`. Casts
   * are never refused, and Bun and Deno refuse nothing. In a burst, a node expects each key to be as large as
   * the entity's recent ones, so hundreds of much larger states at once can exhaust the heap. The heap can
   * also run out if hundreds of keys have step results of megabytes, if a key of half the heap runs beside
   * another large key, or if a stored key is too large to be decoded. Move large data into tables. A key that
   * moves is never refused, because that could lose data, so give all hosts enough heap for the largest key.
   *
   * If a node runs over 1,000 keys of the entity, a key may stop late by a tenth of this time, up to 10 s.
   *
   * @default 300_000 for an entity with `state`, otherwise Infinity
   */
  readonly idleTimeout?: number;
  /** The limit of the mailbox of each key, as for `spawn()`. @default no limit */
  readonly mailbox?: MailboxOptions;
  /**
   * Merges the two states of a key that ran on both sides of a network partition, with `copies()` or without
   * a storage backend. Without `merge`, only one state survives: with `copies()`, that of the process that
   * started last; otherwise that of the larger side, or of the side that has run longer if the two were never
   * one cluster.
   *
   * ```js
   * merge: (mine, theirs) => ({ items: [...new Set([...mine.items, ...theirs.items])] }),
   * ```
   *
   * The key keeps the alarms of both sides, with the later time for each name, but the feeds of only one
   * side. A key that one side removed can come back. A balance cannot be merged, because nobody knows which
   * changes both sides contain: store a list of deposits with ids, or use `onPartition: 'stop'`.
   */
  readonly merge?: (mine: State, theirs: State) => State;
  /**
   * What happens during a network partition. `'run'`: each side runs all keys. `'stop'`: only a side that has
   * more than half of `members` runs keys.
   *
   * With `'run'`, split brain ends within 10 seconds after the sides reconnect. If another node is lost
   * meanwhile, it ends within 15 seconds of that loss.
   *
   * With `'stop'`, a node stops its keys when it loses that majority, or freezes for 10 seconds. A restarted
   * node waits up to 11 seconds before it restores a lost quorum, unless all members are connected. Keys can
   * wait as long to move while a node is silent or the quorum is lost.
   *
   * Two processes of a key can still overlap for up to 10 seconds, in four cases. A node restarts and forms a
   * quorum in which no node has been part of one for more than 11 seconds. More than `members` nodes host the
   * entity. A message from before a node's restart arrives late, and the coordinator has restarted too, or
   * reaches that node only through another one. Or a firewall rejects connections to a running node, which
   * then seems to have ended.
   *
   * @default 'run'
   */
  readonly onPartition?: 'run' | 'stop';
  /**
   * The number of nodes that host this entity when all are connected. Needed for `onPartition: 'stop'`, and
   * only allowed there.
   */
  readonly members?: number;
  /**
   * The schema version of the state. Raise it when the schema changes, and add `upgrade`. Older code cannot
   * read a newer state, so a draining node hands its keys to nodes with the same or newer code. If there are
   * none, or after a crash, older nodes get upgraded keys, and calls to them fail. Such a key stays intact,
   * and moves to a node with newer code within seconds, if there is one.
   *
   * The same holds during an upgrade of Beamish, because a new node upgrades each key that it writes. While a
   * new node runs, no key moves back to an old one. Keep at least one new node running, because old nodes
   * refuse the upgraded keys that they cannot read.
   * @default 1
   */
  readonly version?: number;
  /**
   * Migrates a state that older code stored. `version` is the version of that state. If it throws or returns
   * nothing, calls to the key fail, and the stored state stays intact.
   */
  // biome-ignore lint/suspicious/noExplicitAny: only the older version knows the type
  readonly upgrade?: (saved: any, version: number) => State;
  /**
   * How the values of Elixir and Erlang nodes are converted: as Erlang terms, or as JSON. See the same option
   * of `actor()`. @default 'terms'
   */
  readonly values?: 'terms' | 'json';
  /**
   * What an error in a method, a generator or a message handler does. Only for a setup function without
   * `state`: with `state`, an error always fails just its own call.
   *
   * - `'exit'`: it ends the process, with all its calls and streams. Only a `ReplyError` does not end it.
   * - `'reply'`: only that call or stream fails, and what the handler has changed until then stays. A caller
   *   on a node gets a `ReplyError` with the error as its `cause`. A browser gets the code `ExitError`, and
   *   the message goes to the log. Errors in the setup and in alarms, and `self.exit()`, act as with
   *   `'exit'`. @default 'exit'
   */
  readonly onThrow?: 'exit' | 'reply';
}

/** Options of an entity with `state`. They come before the setup function. */
export interface StateOptions<State extends object, Field extends keyof State = never>
  extends Omit<EntityOptions, 'merge' | 'upgrade' | 'onThrow'> {
  /**
   * The state of a new key: an object of plain data. It defines the type of `self.state`, and fills in the
   * top-level fields that a stored state lacks. For `[]` and `null`, give it a type: `{ items: [] } as Cart`.
   * The state is a tree. One object in two places is an error, because a restart would make two of it, and so
   * is a getter. A handler that writes `map[key] = value` to a `Map` fails too, because a restart would lose
   * that property. A restart loads what was committed, so a deleted field stays deleted. The end of a handler
   * replaces each object that came from outside the state by a copy, so no two keys share one.
   *
   * If the entity has stored keys, a host refuses a state that has lost a field and gained one of the same
   * type, until `upgrade` handles that rename. `startNode()` then rejects, and a hot reload keeps the old
   * code. If the storage is down at the start, the node loads no key, and stops once it can read the storage
   * and finds the rename. A default of `null` or `undefined` counts as any type, as in a rename from
   * `email: null` to `mail: ''`, unless the stored values of the old field show another type. The storage
   * remembers each set of fields that a host has accepted, so this check never refuses a rollback. It skips
   * `copies()`.
   *
   * Only handlers may change the state. A handler includes all code that its function awaits or starts while
   * it runs. Beamish tracks that code with `AsyncLocalStorage`. For all other code, `self.state` is a
   * read-only proxy, and a change of the state, a feed, a table, a task or the outbox throws a `TypeError`.
   * Such code needs `self.commit()`, or `AsyncResource.bind()` if it is a handler's own callback.
   *
   * - **A step or a generator of this key** reads the committed state. So does the callback of a pool that a
   *   running step has opened, until you bind it.
   * - **Any other code** also reads the changes of a handler that is awaiting. What it then sends waits for
   *   that handler's commit point, and is dropped by a rollback. What it sends without reading the state
   *   leaves even if the handler throws.
   * - `self.save()`, `self.alarm()` and `self.remove()` wait for the running handler, like `commit()`.
   *
   * Native functions such as `structuredClone()` refuse a proxy, so give them a copy:
   * `await self.commit(() => self.state)`. Bytes are read as copies. Inside `commit()`, `indexOf()` finds an
   * object that was read outside, but `===` does not, so compare ids.
   *
   * A handler gets the objects themselves. A reference that outlives it, such as `const { items } =
   * self.state`, can show changes that are rolled back, and a change through it can be lost.
   */
  readonly state: State;
  /**
   * The top-level fields of `state` by which `entityKeys()` and `entityStates()` can find and sort keys, at
   * most 32. They hold strings, numbers, bigints, booleans, dates or null. Give an optional field the default
   * `null`. Not for singletons.
   *
   * An array of fields is a composite index: `[['status', 'createdAt']]` serves `where` with its first
   * fields, and `orderBy` with the next one. Its last field may also hold an array.
   *
   * You can add an index at any time: hosts index the older keys in the background. The index follows a
   * change of `version` or of the source of `upgrade`. After a change of a function that `upgrade` calls, run
   * `beamish states reindex`.
   */
  readonly index?: readonly ((Field & IndexField<State>) | readonly Field[])[];
  /**
   * For how many milliseconds each key remembers the `idempotencyKey` of a call, even after `self.remove()`.
   * A key from `retry` is stored only if the call changed something, and is kept for the call's timeout plus
   * two minutes. That is also the minimum for an `idempotencyKey`. For a message of an outbox, a `call()` or
   * a send from SQL, the time begins when the sender has stored the outcome. After that time, a sender that
   * is restored from a backup can commit its message again, without an error.
   *
   * A browser's repeat is refused if its key has expired, or if it finds no key and is a day old. For that,
   * the key of a browser stays in the storage, with its answer, for at least a day.
   *
   * The items of a generator are not remembered. Once it has begun, duplicates fail with `mayHaveRun: true`.
   * @default 86_400_000
   */
  readonly idempotencyTtl?: number;
  /** Merges the two states of a key after a network partition: see `EntityOptions`. */
  readonly merge?: (mine: NoInfer<State>, theirs: NoInfer<State>) => NoInfer<State>;
  /**
   * Migrates a state of an older `version`. If it omits a field of `state` whose stored value is not the
   * default, the key refuses to load, and stays intact. Other omitted fields get their defaults. With
   * `index`, run `beamish states reindex` after you have changed a function that it calls.
   *
   * A field that `upgrade` makes `undefined` counts as omitted, unless that is its default. So
   * `points: old.points` gives the default to a key that is older than that field, and the typo `old.point`
   * loses nothing. A field that `upgrade` makes `NaN` is refused. So is a new field that it makes `undefined`
   * while it ignores an old one, as in `balance: old.credt`.
   *
   * A nested value that `upgrade` forgets is lost, so test the function with a real old state. A strict node
   * checks the nested fields that the option `state` has. That check skips arrays, maps, sets, and each
   * nested object in which this function changes a string.
   *
   * This function does not see the rows of tables. To migrate rows, store a version in each row, or let a
   * task move the rows to a new table.
   */
  // biome-ignore lint/suspicious/noExplicitAny: only the older version knows the type
  readonly upgrade?: (saved: any, version: number) => Partial<NoInfer<State>> & NoPromise;
}

/** A promise has this member. Unlike `then`, no index signature of a state matches it. */
type NoPromise = { readonly [Symbol.toStringTag]?: 'The option upgrade must not be async' };

export interface Definition {
  readonly name: string;
  readonly isSingleton: boolean;
  readonly program: ((self: never, ...rest: readonly unknown[]) => unknown) | AnyActor;
  readonly options: EntityOptions &
    Partial<Pick<StateOptions<object>, 'state' | 'idempotencyTtl'>> & {
      readonly index?: readonly (string | readonly string[])[];
    };
  readonly usesJson: boolean;
  /** The stack of the call that has defined the entity, for the errors of `strict`. */
  readonly site?: Error;
}

export const DEFINITION: unique symbol = Symbol.for('beamish.entity') as never;

declare const INDEXED: unique symbol;
declare const STATE: unique symbol;

/** One text for both kinds, so that a `Singleton` stays assignable to an `Entity`. */
type CallIt = "Call it to get an address: Room('42') for an entity, Queue() for a singleton";

/**
 * An entity. Call it with a key to get the address of that key's process: `Room('42')`. `Indexed` has the
 * fields of its option `index`.
 */
export interface Entity<Name extends string, Handlers, Indexed = unknown, State = unknown> {
  (key: string): EntityAddress<Actor<Name, readonly [], Handlers>>;
  /**
   * Returns the same entity with other options, for tests:
   * `startNode({ entities: [Stock.with({ storage: memory() })] })`. Options that are not given stay.
   * `Stock('tea')` reaches it too, because both have the same name.
   */
  with(
    options: EntityOptions & Pick<StateOptions<object>, 'idempotencyTtl'>,
  ): Entity<Name, Handlers, Indexed, State>;
  readonly [DEFINITION]: Definition;
  /** Never set. Holds the types of the indexed fields, for `where`. */
  readonly [INDEXED]?: Indexed;
  /** Never set. Holds the type of the state, for `entityStates()`. */
  readonly [STATE]?: State;
  /** Never set. The compiler shows this text if the entity stands where an address must. */
  readonly __address?: CallIt;
}

/** An entity that exists once. Call it to get its address: `Queue()`. */
export interface Singleton<Name extends string, Handlers> {
  (): EntityAddress<Actor<Name, readonly [], Handlers>>;
  /** Returns the same singleton with other options, for tests. Options that are not given stay. */
  with(options: EntityOptions & Pick<StateOptions<object>, 'idempotencyTtl'>): Singleton<Name, Handlers>;
  readonly [DEFINITION]: Definition;
  /** Never set. The compiler shows this text if the singleton stands where an address must. */
  readonly __address?: CallIt;
}

/** Any entity or singleton. */
export interface AnyEntity {
  (key: never): unknown;
  readonly [DEFINITION]: Definition;
}

/** The options of `entityKeys()`. `E` is the type of the entity, as in `KeyQuery<typeof Order>`. */
export interface KeyQuery<E extends AnyEntity = AnyEntity> {
  /**
   * The values that a key's state must all have, in fields of the entity's option `index`. They are compared
   * without conversion, so `1` is not `'1'`. Dates are compared by their time, and `null` also finds
   * `undefined`. A state counts as its process would see it: after `upgrade`, and with the defaults of
   * `state`.
   */
  readonly where?: WhereOf<E> | undefined;
  /**
   * How many keys are returned at most. A shorter batch is the last one. Batches are not a snapshot, but each
   * sees all acknowledged writes. A handler does not find its own change before it is durable.
   * @default Infinity
   */
  readonly limit?: number | undefined;
  /** The last key of the previous batch, `keys.at(-1)`. It need not match or exist any more. */
  readonly after?: string | null | undefined;
}

/**
 * The options of `entityStates()`. `E` is the type of the entity, and `Field` that of `orderBy`, as in
 * `StateQuery<typeof Order, 'createdAt'>`.
 */
export interface StateQuery<E extends AnyEntity = AnyEntity, Field extends OrderByOf<E> = OrderByOf<E>> {
  /** The values that a state must all have, as in `KeyQuery`. */
  readonly where?: WhereOf<E> | undefined;
  /**
   * The field to sort by. It needs an index that has the fields of `where`, and then this one. The order is:
   * null, booleans, numbers, bigints, dates, strings by code point, and arrays of these. NaN and any other
   * value are sorted as null. Equal values are sorted by key, by code point, and so are all rows without this
   * option. A page reads all keys whose values begin with the same 1 KB as one of its rows.
   */
  readonly orderBy?: Field | undefined;
  /**
   * The lowest value of the field of `orderBy`. It is included, also with `reverse`. A query fails if a bound
   * has another type than the default or a stored value, unless that is `null`. `from: 0` suits dates and
   * strings too.
   */
  readonly from?: BoundOf<E, NoInfer<Field>> | undefined;
  /** The values are below this one, also with `reverse`. To get `null` too, add `from: null`. */
  readonly to?: BoundOf<E, NoInfer<Field>> | undefined;
  /** Whether the highest row comes first. @default false */
  readonly reverse?: boolean | undefined;
  /**
   * How many rows are returned at most. A shorter page is the last one. Pages are not a snapshot: a key whose
   * sorted value changes meanwhile can appear in two of them, or in none. @default Infinity
   */
  readonly limit?: number | undefined;
  /**
   * The `cursor` of the last row of the previous page, from a query with the same `where` and `orderBy`. That
   * row need not exist any more. With the opposite `reverse`, you get the rows before it.
   */
  readonly after?: string | null | undefined;
}

/** A row of `entityStates()`. `E` is the type of the entity. */
export interface StateRow<E extends AnyEntity = AnyEntity> {
  /** Without the name of the entity. */
  readonly key: string;
  /** A copy of the stored state, after `upgrade` and with the defaults of the option `state`. */
  readonly state: E extends { readonly [STATE]?: infer State } ? State : unknown;
  /**
   * For the option `after`. It is safe in a URL, and checked when it comes back. It is not encrypted: it
   * contains the key and the sorted value.
   */
  readonly cursor: string;
}

/** The fields by which the states of an entity can be sorted. */
export type OrderByOf<E> = typeof INDEXED extends keyof E
  ? keyof NonNullable<E[typeof INDEXED]> & string
  : string;

type BoundOf<E, Field> = typeof INDEXED extends keyof E
  ? Bound<NonNullable<E[typeof INDEXED]>[Field & keyof NonNullable<E[typeof INDEXED]>]>
  : TableKey;

/** The first elements of an array are a bound too. */
type Bound<Value> = unknown extends Value
  ? TableKey
  : Value extends readonly (infer Element)[]
    ? readonly Element[]
    : Value extends undefined
      ? null
      : Extract<Value, Comparable>;

type Comparable = string | number | bigint | boolean | Date | null;

/** The fields of a state that can be indexed. */
export type IndexField<State, Value = Comparable> = keyof State &
  string &
  {
    [Field in keyof State]-?: [
      Extract<State[Field], Value> | (unknown extends State[Field] ? 1 : never),
    ] extends [never]
      ? never
      : Field;
  }[keyof State];

/** The fields that a composite index can have. */
export type OrderedField<State> = IndexField<State, TableKey>;

type WhereOf<E> = typeof INDEXED extends keyof E
  ? [keyof NonNullable<E[typeof INDEXED]>] extends [never]
    ? Readonly<Record<string, never>>
    : Values<NonNullable<E[typeof INDEXED]>>
  : Readonly<Record<string, Comparable>>;

type Values<Indexed> = {
  readonly [Field in keyof Indexed]?:
    | (unknown extends Indexed[Field] ? Comparable : Extract<Indexed[Field], Comparable>)
    | (undefined extends Indexed[Field] ? null : never);
};

export function definitionOf(value: unknown): Definition | undefined {
  return typeof value === 'function' ? (value as Partial<AnyEntity>)[DEFINITION] : undefined;
}
