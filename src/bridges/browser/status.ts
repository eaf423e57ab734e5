/** How `beamish/react` observes a client. The key is a symbol, because strings are the names of actors. */
import type { LiveStatus } from './socket.ts';

export const STATUS: unique symbol = Symbol.for('beamish.status');

/** Stands for the `id` of a user, which the page need not learn. It is empty without a user. */
export function markOf(id: unknown): string {
  if (id === undefined) return '';
  // FNV-1a, because the hashes of browsers are async, and missing without HTTPS.
  let hash = 0x811c9dc5;
  for (const letter of String(id)) hash = Math.imul(hash ^ letter.codePointAt(0)!, 0x01000193);
  return String(hash);
}

export interface UserChanges {
  /** How often the user has changed, or may have. */
  userChanges: number;
  /** The mark of the user. Undefined until a server has answered, and null while there is no known user. */
  mark?: string | null | undefined;
  /** True from the back/forward cache until a server has answered, because anybody may have logged in. */
  isAway?: boolean;
  /** A new object after each `close()`, so that a hook can tell whether one has come since its call. */
  closing?: object;
}

/** The promise of each call has this, in place of a `StatusSource`. */
export interface CallStatus {
  readonly client: UserChanges;
  readonly call: { readonly isAwaited: boolean; readonly isGenerator: boolean };
}

/** A client has it. */
export interface StatusSource extends UserChanges {
  /** Undefined until the client is first needed. */
  readonly status: LiveStatus | undefined;
  /** Connects, and calls `watcher` after each change. Returns the function that ends this. */
  readonly watch: (watcher: () => void) => () => void;
}

const ALL: unique symbol = Symbol.for('beamish.users');
type AllClients = UserChanges & { readonly watchers: Set<() => void> };
const shared = globalThis as { [ALL]?: AllClients };

/** The changes of all clients. It is global, because the hooks and the client are bundled apart. */
export function allClients(): AllClients {
  shared[ALL] ??= { userChanges: 0, watchers: new Set() };
  return shared[ALL];
}
