/** The options of `serve()`, and their checks. */
import type { IncomingMessage } from 'node:http';
import { checkFunction, checkInteger, checkOptions, checkPlain, show, wrongOption } from '../checks.ts';
import { type AnyEntity, definitionOf } from '../entity/interface/entity.ts';
import { type AnyDestination, EntityAddress, isDestination } from '../process/index.ts';

/**
 * What `authorize` gets: the HTTP request that opens the WebSocket. It is an `IncomingMessage` of Node.js.
 */
export type PageRequest = IncomingMessage;

/** The limits of `serve()`. Each node counts for itself. Without a user, each connection counts by itself. */
export interface PageLimits {
  /** The longest message from a page. @default 262_144 */
  readonly messageBytes?: number;
  /** How many calls of one user may wait for their answers. @default 200 */
  readonly callsPerUser?: number;
  /** How many streams one user may have open. @default 100 */
  readonly streamsPerUser?: number;
  /** How many connections one user may have. @default 20 */
  readonly connectionsPerUser?: number;
  /** A page that reads so slowly that more bytes wait for it loses its connection. @default 16_777_216 */
  readonly unsentBytes?: number;
}

/** Options of `serve()`. */
export interface ServeOptions<Actors, User> {
  /** The path at which pages connect. @default '/live' */
  readonly path?: string;
  /**
   * What pages can call, by the names that they use: entities, singletons, and addresses of actors such as a
   * pid or `global(name)`. Pages reach nothing else.
   */
  readonly actors: Actors;
  /**
   * Returns the user of a page that connects, for example from its cookie: a JSON value. To refuse the page,
   * return undefined, null or false. Methods get the user as `self.context.user`. Users count as the same if
   * they have the same `id`, or are equal. `true` lets a page in without a user.
   *
   * Leaving it out is deprecated, and logs a warning. The server then admits every request that looks local,
   * which includes any script behind a reverse proxy on this machine, such as nginx.
   */
  readonly authorize?: (
    request: PageRequest,
  ) => User | undefined | null | false | PromiseLike<User | undefined | null | false>;
  /**
   * Returns true if a user may make a call. `key` is empty unless the actor is an entity with keys.
   * @default all methods of all keys
   */
  readonly allow?: (
    user: User,
    actor: keyof Actors & string,
    key: string,
    method: string,
  ) => boolean | PromiseLike<boolean>;
  /**
   * Other sites whose scripts may connect from a browser, such as `https://app.example.com`. This is no
   * login: other clients can send any `Origin` header, or none. @default only the server's own
   */
  readonly origins?: readonly string[];
  /** Limits for each page and each user. */
  readonly limits?: PageLimits;
}

/** What `actors` can list. */
export type ServedActors = Readonly<Record<string, AnyEntity | AnyDestination>>;

type Given = ServeOptions<ServedActors, unknown>;

export interface Settings extends Pick<Given, 'authorize' | 'allow'> {
  readonly path: string;
  /** For each name, a function that returns the address. Undefined if the key does not fit. */
  readonly actors: ReadonlyMap<string, (key: string) => AnyDestination | undefined>;
  readonly origins: readonly string[];
  readonly limits: Required<PageLimits>;
}

const LIMITS: Required<PageLimits> = {
  messageBytes: 262_144,
  callsPerUser: 200,
  streamsPerUser: 100,
  connectionsPerUser: 20,
  unsentBytes: 16_777_216,
};

export function settingsOf(options: Given): Settings {
  const known = ['path', 'actors', 'authorize', 'allow', 'origins', 'limits'];
  const {
    path = '/live',
    actors,
    authorize,
    allow,
    origins = [],
    limits: given = {},
  } = checkOptions('', options, known);
  if (typeof path !== 'string' || !/^\/[^?#]*$/.test(path))
    throw wrongOption('path', "a path such as '/live'", show(path));
  if (!Array.isArray(origins)) throw wrongOption('origins', 'a list of sites', show(origins));
  const limits = { ...LIMITS, ...checkOptions('limits', given, Object.keys(LIMITS)) };
  for (const [name, limit] of Object.entries(limits)) checkInteger(`limits.${name}`, limit, 1, 2 ** 31 - 1);
  return {
    path,
    actors: new Map(
      Object.entries(checkPlain('actors', actors)).map(([name, to]) => [name, addressing(name, to)]),
    ),
    origins: origins.map(checkOrigin),
    limits,
    ...(authorize !== undefined && { authorize: checkFunction('authorize', authorize) }),
    ...(allow !== undefined && { allow: checkFunction('allow', allow) }),
  };
}

function checkOrigin(origin: string): string {
  if (typeof origin === 'string' && URL.canParse(origin) && /^[\w+.-]+:\/\/[^/*]+\/?$/.test(origin))
    return origin.toLowerCase().replace(/\/$/, '');
  throw wrongOption('origins', "sites such as 'https://app.example.com'", show(origin));
}

function addressing(name: string, to: unknown): (key: string) => AnyDestination | undefined {
  const option = `actors.${name}`;
  if (['close', 'then', 'toJSON'].includes(name) || name in {} || name.startsWith('$'))
    throw wrongOption(option, 'another name, because the object of connect() needs this one', show(name));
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
