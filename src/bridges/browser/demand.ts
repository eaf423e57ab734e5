/**
 * Decides when a client has a connection, and tells the app its status.
 *
 * A client connects when it is first needed. A hot reload makes a new client, and nobody closes the old one.
 * So in a page, a client that connects for the first time *replaces* the others of its address: each of them
 * closes its connection as soon as nothing uses it. The app may still need such a client, so it is not told,
 * and the next call connects again.
 */
import type { Session } from './call.ts';
import { page } from './dial.ts';
import type { LiveStatus } from './socket.ts';
import { allClients, type StatusSource, type UserChanges } from './status.ts';

interface Demand extends StatusSource {
  status: LiveStatus | undefined;
  /** Somebody needs a connection. */
  open(): void;
  /** Closes the connection of a replaced client, unless the code that runs now makes another call. */
  ended(): void;
  tell(status: LiveStatus): void;
  /** Tells the hooks about the user. @param hasChanged - makes them drop their data */
  tellUser(news: Omit<UserChanges, 'userChanges'>, hasChanged?: boolean): void;
}

/** A hot reload may load this module again too, so the page keeps the clients, with their addresses. */
const CLIENTS: unique symbol = Symbol.for('beamish.clients');
const shared = page as { [CLIENTS]?: Map<() => void, string> };

export function demandOf(
  { socket, queue, calls, mistake }: Pick<Session, 'socket' | 'queue' | 'calls' | 'mistake'>,
  address: string,
  onStatus: ((status: LiveStatus) => void) | undefined,
  onError: (error: unknown) => void,
): Demand {
  const watchers = new Set<() => void>();
  let isReplaced = false;
  const isUnused = (): boolean =>
    // An app with `onStatus` may wait for `open` before its first call.
    isReplaced && !calls.size && !watchers.size && (!onStatus || socket.status === 'open');
  const ended = (): void => {
    if (!isUnused()) return;
    setTimeout(() => {
      if (!isUnused()) return;
      queue.lost();
      socket.close();
    });
  };
  const replace = (): void => {
    shared[CLIENTS]!.delete(replace);
    isReplaced = true;
    ended();
  };
  const open = (): void => {
    if (mistake) return;
    // A program outside a browser may have many clients on purpose.
    if (socket.status === 'closed' && page.document) {
      shared[CLIENTS] ??= new Map();
      if (!demand.status)
        for (const [replaceOther, its] of shared[CLIENTS]) if (its === address) replaceOther();
      shared[CLIENTS].set(replace, address);
      isReplaced = false;
    }
    socket.open();
  };
  const tell = (status: LiveStatus): void => {
    if (status === 'closed') shared[CLIENTS]?.delete(replace);
    if (demand.status === status) return;
    demand.status = status;
    ended();
    for (const watcher of watchers) watcher();
    onStatus?.(status);
  };
  const watch = (watcher: () => void): (() => void) => {
    watchers.add(watcher);
    open();
    if (mistake) {
      tell('closed');
      onError(mistake);
    }
    return () => {
      watchers.delete(watcher);
      ended();
    };
  };
  const tellUser: Demand['tellUser'] = (news, hasChanged) => {
    for (const users of [demand, allClients()]) Object.assign(users, news).userChanges += hasChanged ? 1 : 0;
    for (const watcher of allClients().watchers) watcher();
  };
  const demand: Demand = { status: undefined, userChanges: 0, open, ended, tell, watch, tellUser };
  return demand;
}
