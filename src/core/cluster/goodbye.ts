/**
 * A socket closes in the same way whether its node has stopped or was killed. So a node that closes a
 * connection on purpose first sends a message to the name `GOODBYE`.
 *
 * The goodbye of `disconnect()` can be lost, or find no connection. So the node also remembers the peer as
 * *dismissed*, until the two are connected again. If that peer repairs the connection, the handshake tells it
 * the goodbye, and neither node uses the new connection.
 */
import { atom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import type { Connection } from './connection.ts';
import type { ConnectionSettings } from './connection-settings.ts';

export const GOODBYE = atom('beamish_goodbye');
/** The message of a node whose processes have ended. */
const STOPPED = atom('stopped');
/**
 * How a node has stopped. `overdue`: its drain has reached its time limit with work left. `failed`: it has
 * stopped itself, because it cannot work. Each but the first is a message before `STOPPED`, so that a peer
 * that does not know it still learns of the stop.
 */
const ENDINGS = ['stopped', 'drained', 'overdue', 'failed'] as const;
export type Ending = (typeof ENDINGS)[number];
/** The message of a name server that wants a new connection. Any other goodbye is `GOODBYE`. */
const AGAIN = atom('again');
/** How long the stream of a closed connection may take to deliver its goodbye. */
const GOODBYE_MS = 1_000;

/** Erlang nodes say no goodbye. A hidden node, such as the command line, is no member of the cluster. */
const usesGoodbye = ({ peer, isBeamish }: Connection): boolean => isBeamish && !peer.hidden;

function sayGoodbye(connection: Connection, { name, creation }: ConnectionSettings, message = GOODBYE): void {
  if (!connection.isUp || !usesGoodbye(connection)) return;
  connection.sendToName(new Pid(name, 0, 0, creation), GOODBYE, message);
  connection.flush();
}

export function sayStopped(connection: Connection, settings: ConnectionSettings, ending: Ending): void {
  if (ending !== 'stopped') sayGoodbye(connection, settings, atom(ending));
  sayGoodbye(connection, settings, STOPPED);
}

export function hearGoodbye(connection: Connection, message: unknown): void {
  connection.comesBack = message === AGAIN;
  const ending = ENDINGS.find((one) => atom(one) === message);
  connection.goodbye = ending === undefined ? 'disconnected' : 'stopped';
  if (ending !== undefined && message !== STOPPED) connection.ending = ending;
}

/** @param comesBack - whether both nodes should repair the connection, if they watch each other */
export function closeOnPurpose(
  connection: Connection,
  settings: ConnectionSettings,
  comesBack = false,
): void {
  const { isBetweenFrames } = connection;
  connection.comesBack = comesBack;
  if (isBetweenFrames) sayGoodbye(connection, settings, comesBack ? AGAIN : undefined);
  const abandon = (): void => {
    connection.isGoodbyeLost = true;
    connection.close(undefined, 'disconnect');
  };
  if (isBetweenFrames && connection.isBeamish) {
    // A reset could overtake the goodbye, and the peer would repair the connection. TLS may not even have
    // passed the goodbye to the system yet.
    connection.end('disconnect');
    const timer = settings.clock.setTimeout(abandon, GOODBYE_MS);
    void connection.closed.then(() => settings.clock.clearTimeout(timer));
  } else abandon();
}

/** For a connection that has ended. False if that cannot be known. */
export const isLost = (connection: Connection): boolean =>
  usesGoodbye(connection) && connection.goodbye === undefined;
