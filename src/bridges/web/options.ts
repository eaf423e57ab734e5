import type { IncomingMessage } from 'node:http';
import {
  checkFunction,
  checkInteger,
  checkOptions,
  checkPlain,
  isPlain,
  show,
  showName,
  wrongOption,
} from '../../core/checks.ts';
import {
  type AnyDestination,
  describeDestination,
  EntityAddress,
  isDestination,
  type MethodArgs,
  type MethodName,
} from '../../core/process/index.ts';
import { tidyOptions } from '../../core/settings.ts';
import { type AnyEntity, definitionOf } from '../../durable/entity/key/definition.ts';
import { METHOD } from './messages.ts';
import { type Entry, refuseOmissions } from './omissions.ts';
import { type ArgumentSchema, isSchema } from './schemas.ts';

/**
 * What `authorize` gets: the HTTP request that opens the WebSocket. It is an `IncomingMessage` of Node.js.
 */
export type PageRequest = IncomingMessage;

/**
 * The limits of `serve()`. Each node counts for itself. Without a user, each connection counts by itself.
 * Above a limit, a call fails with a `LimitError`. Refusals are logged at the level `info`.
 */
export interface PageLimits {
  /** The maximum size of a client's message, in bytes. @default 262_144 */
  readonly messageBytes?: number;
  /** How many calls of one user may wait for their answers. @default 200 */
  readonly callsPerUser?: number;
  /**
   * The rate limit and burst size of one user, over all connections. The error has `retryAfterMs`.
   * @default no limit
   */
  readonly callsPerSecond?: number | undefined;
  /** How many streams one user may have open. A further one fails after its method has run. @default 100 */
  readonly streamsPerUser?: number;
  /** How many connections one user may have. The calls of a further one fail. @default 20 */
  readonly connectionsPerUser?: number;
  /**
   * The send buffer of a connection, in bytes. Above it, the connection is closed. Feeds pause before that.
   * @default 16_777_216
   */
  readonly unsentBytes?: number;
}

/** Options of `serve()`. */
export interface ServeOptions<Actors, User> {
  /** The path at which clients connect. @default '/live' */
  readonly path?: string;
  /**
   * What clients can call, by the names that they use. Each entry is `{ actor, methods }`, as in
   * `{ room: { actor: Room, methods: { say: [z.string()] } } }`. Clients reach nothing else.
   *
   * `serve()` refuses the names that the client itself needs: `close`, `reconnect`, `then`, `toJSON`, the
   * names in `Object.prototype`, and all names that begin with `$`.
   */
  readonly actors: Actors & NoInfer<{ readonly [Name in keyof Actors]: Existing<Actors[Name]> }>;
  /**
   * Authenticates a connection by its cookie or the `credentials` of `connect()`, and returns its user: a
   * JSON value of at most 64 levels. After undefined, null, false, `''` or NaN, also as the `id` of an
   * object, the client's calls fail with `unauthorized`. If the function throws or takes more than 10
   * seconds, the client retries.
   *
   * Methods get the user as `self.context.user`. Users count as the same if they have the same `id`, or are
   * equal. `true` admits a client without a user. If a lost connection comes back as another user, its calls
   * fail and its hooks begin again, so return `{ id }` for a login, and keep it stable.
   */
  readonly authorize: (
    request: PageRequest,
    credentials: unknown,
  ) => User | undefined | null | false | '' | PromiseLike<User | undefined | null | false | ''>;
  /**
   * Authorizes a call. Unless it returns true, the call fails with `forbidden`. `key` is empty unless the
   * actor is an entity with keys, and `args` are what the schemas have parsed. It runs again whenever the
   * call of a feed is repeated. If it throws or takes more than 10 seconds, the call fails, and an open feed
   * tries again. A `ReplyError` refuses the call with its text.
   *
   * A call that waits for the run of a task goes on after a reconnect, and passes `allow` again.
   *
   * `(user, _actor, key) => key === user.id` gives each user one key. For public data, pass `() => true`.
   */
  readonly allow: (
    user: User,
    actor: keyof Actors & string,
    key: string,
    method: string,
    args: readonly unknown[],
  ) => boolean | PromiseLike<boolean>;
  /**
   * Other sites whose scripts may connect from a browser, such as `https://app.example.com`. A refused
   * browser only fails to connect. This is no authentication: other clients can send any `Origin` header, or
   * none. @default only the server's own
   */
  readonly origins?: readonly string[];
  /** Limits for each connection and each user. */
  readonly limits?: PageLimits;
}

/** What `actors` can list. */
export type ServedActors = Readonly<Record<string, ServedMethods>>;

/** An actor, and the methods of it that clients can call. */
export interface ServedMethods {
  /** An entity, a singleton, or the address of an actor, such as a pid or `global(name)`. */
  readonly actor: AnyEntity | AnyDestination;
  /**
   * These methods, each with one schema for each argument, as in `{ sell: [z.number()], left: [] }`. To
   * clients, the others look as if they did not exist.
   *
   * The schemas run before `allow`, and again whenever the call of a feed is repeated. The method gets the
   * parsed values, and the compiler checks that they fit it. A missing argument is parsed as `undefined`. A
   * wrong or further one fails the call with `invalid`, and the client gets its number, and the path and the
   * message of its first issue. Async schemas keep the order of a client's calls to a key. One that throws or
   * hangs has the same effect as in `allow`. `retry` and `idempotencyKey` compare the parsed values, so a
   * default that changes, such as a random id or the time, fails a repeat: make it in the method instead.
   *
   * With a list of names, such as `['sell']`, the methods get whatever a client sends, so they must check
   * their arguments.
   */
  readonly methods: readonly string[] | { readonly [method: string]: readonly ArgumentSchema[] };
}

/**
 * Lets an entry have only methods that its actor has, and schemas that fit them. Without `as const`, the
 * names in a list are not known.
 */
type Existing<Entry> = Entry extends { readonly actor: infer To; readonly methods: infer Methods }
  ? Methods extends readonly (infer Name)[]
    ? string extends Name
      ? unknown
      : { readonly methods: readonly MethodName<Answering<To>>[] }
    : string extends keyof Methods
      ? unknown
      : { readonly methods: { readonly [Name in keyof Methods]: Fitting<Answering<To>, Name> } }
  : unknown;

type Fitting<Actor, Name> =
  Name extends MethodName<Actor> ? SchemasOf<MethodArgs<Actor, Name>> : 'the actor has no such method';

type SchemasOf<Args> = { readonly [At in keyof Args]: ArgumentSchema<Args[At]> };

type Answering<To> = (To extends (key: never) => infer Address ? Address : To) extends {
  readonly __answers?: (type: never) => infer T;
}
  ? T
  : unknown;

interface Served {
  /** Returns undefined if the key does not fit. */
  readonly addressOf: (key: string) => AnyDestination | undefined;
  /** The methods of a list have no schemas. */
  readonly methods: ReadonlyMap<string, readonly ArgumentSchema[] | undefined>;
}

type Given = ServeOptions<ServedActors, unknown>;

export interface Settings extends Pick<Given, 'authorize' | 'allow'> {
  readonly path: string;
  readonly actors: ReadonlyMap<string, Served>;
  readonly origins: readonly string[];
  readonly limits: Required<PageLimits>;
}

const LIMITS: Required<PageLimits> = {
  messageBytes: 262_144,
  callsPerUser: 200,
  callsPerSecond: undefined,
  streamsPerUser: 100,
  connectionsPerUser: 20,
  unsentBytes: 16_777_216,
};

export function settingsOf(options: Given): Settings {
  const entries = Object.entries(checkPlain('actors', options?.actors ?? {})).map((entry) =>
    entryOf(...entry),
  );
  refuseOmissions(options?.authorize, options?.allow, entries);
  const known = ['path', 'actors', 'authorize', 'allow', 'origins', 'limits'];
  const {
    path = '/live',
    actors,
    authorize,
    allow,
    origins = [],
    limits: given = {},
  } = checkOptions('', tidyOptions(options), known);
  checkPlain('actors', actors);
  if (typeof path !== 'string' || !/^\/[^?#]*$/.test(path))
    throw wrongOption('path', "a path such as '/live'", show(path));
  if (!Array.isArray(origins)) throw wrongOption('origins', 'a list of sites', show(origins));
  const limits = { ...LIMITS, ...checkOptions('limits', given, Object.keys(LIMITS)) };
  for (const [name, limit] of Object.entries(limits))
    if (name !== 'callsPerSecond' || limit !== undefined)
      checkInteger(`limits.${name}`, limit!, 1, 2 ** 31 - 1);
  return {
    path,
    actors: new Map(
      entries.map(({ name, addressOf, methods }) => [
        name,
        { addressOf, methods: methodsOf(`actors.${name}.methods`, methods) },
      ]),
    ),
    origins: origins.map(checkOrigin),
    limits,
    authorize: checkFunction('authorize', authorize),
    allow: checkFunction('allow', allow),
  };
}

/** Writes a site as browsers do: without a default port, and in punycode. Apps have schemes of their own. */
export const normalOrigin = (origin: string): string =>
  /^https?:/i.test(origin) && URL.canParse(origin)
    ? new URL(origin).origin
    : origin.toLowerCase().replace(/\/$/, '');

function checkOrigin(origin: string): string {
  if (typeof origin === 'string' && URL.canParse(origin) && /^[\w+.-]+:\/\/[^/*]+\/?$/.test(origin))
    return normalOrigin(origin);
  throw wrongOption('origins', "sites such as 'https://app.example.com'", showName(origin));
}

function entryOf(name: string, given: unknown): Entry & Pick<Served, 'addressOf'> {
  const option = `actors.${name}`;
  if (['close', 'reconnect', 'then', 'toJSON'].includes(name) || name in {} || name.startsWith('$'))
    throw wrongOption(option, 'another name, because the object of connect() needs this one', show(name));
  const { actor, methods } = (isPlain(given) ? given : {}) as Partial<ServedMethods>;
  // Without `actor`, the entry is the actor alone, or a mistake such as the definition of an actor.
  if (actor === undefined) return { name, actor: given, methods, addressOf: addressing(option, given) };
  checkOptions(option, given as ServedMethods, ['actor', 'methods']);
  return { name, actor, methods, addressOf: addressing(`${option}.actor`, actor) };
}

function methodsOf(option: string, given: unknown): Served['methods'] {
  if (!Array.isArray(given) && !isPlain(given))
    throw wrongOption(
      option,
      "a list such as ['say'], or schemas such as { say: [z.string()] }",
      show(given),
    );
  for (const name of Array.isArray(given) ? given : Object.keys(given))
    if (typeof name !== 'string' || !METHOD.test(name))
      throw wrongOption(option, 'names of methods', show(name));
  if (Array.isArray(given)) return new Map(given.map((name) => [name, undefined]));
  return new Map(
    Object.entries(given).map(([name, list]) => [name, checkSchemas(`${option}.${name}`, list)]),
  );
}

function checkSchemas(option: string, list: unknown): readonly ArgumentSchema[] {
  if (!Array.isArray(list)) {
    const got = isSchema(list) ? 'a schema without a list' : show(list);
    throw wrongOption(option, 'a list with one schema for each argument, such as [z.string()] or []', got);
  }
  for (const [at, schema] of list.entries())
    if (!isSchema(schema))
      throw wrongOption(`${option}[${at}]`, 'a Standard Schema, such as z.string() of Zod', show(schema));
  return [...list];
}

/** Returns the key with its entity, for the log. Undefined if the call does not go to an entity. */
export function fullKeyOf({ actors }: Settings, actor: string, key: string): string | undefined {
  const to = actors.get(actor)?.addressOf(key);
  return to instanceof EntityAddress ? describeDestination(to) : undefined;
}

function addressing(option: string, to: unknown): Served['addressOf'] {
  const entity = definitionOf(to);
  if (entity !== undefined)
    return (key) => ((key === '') === entity.isSingleton ? new EntityAddress(entity.name, key) : undefined);
  if (isDestination(to)) return (key) => (key === '' ? to : undefined);
  throw wrongOption(
    option,
    'an entity, a singleton, or the address of an actor, such as the result of spawn()',
    show(to),
  );
}
