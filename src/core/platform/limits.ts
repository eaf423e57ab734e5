import { checkInteger, checkOptions, wrongOption } from '../checks.ts';

/**
 * The limits of a node. The end of each name says what is counted, such as bytes or messages. If a message is
 * malformed or exceeds a limit, the node keeps running. At most, it closes the connection with this peer.
 *
 * On Node.js, a node also refuses a message whose values would fill its heap (`--max-old-space-size`). If the
 * heap was nearly full a moment ago, a message that needs over a tenth of it can be refused although it would
 * fit, because the gaps between old objects count as used.
 *
 * Peers can still exhaust the heap with many messages, with one that a handler copies or keeps, or with a
 * very large one while the heap is over half full. Against that, lower `frameBytes` and use bounded
 * mailboxes. A node never refuses the messages of entities' hosts, which tools use too, or another node's
 * lists of global names and groups. If these do not fit, raise `--max-old-space-size`.
 *
 * The counter `connection.unreadable` counts the messages that cannot be decoded.
 *
 * Built-in processes such as `rex` drop messages that they cannot handle, and a caller exits with
 * `{badarg, Why}`. The counter `process.bad_message` counts these messages. Exit signals, `sys:terminate` and
 * `supervisor:terminate_child` still terminate these processes.
 */
export interface Limits {
  /**
   * Longest message on a connection. A longer one is not sent, and a longer one from another node is dropped.
   * If it is a call, the call fails. To raise the limit, set it on both nodes.
   *
   * On Node.js, a node also stops reading a shorter message that is about to fill its heap, and keeps the
   * connection. A call then fails with an error that names the message's size. On Bun and Deno, the node runs
   * out of memory instead.
   *
   * A message can take far more heap than its length suggests: five million objects such as `{ a: 1, b: 2 }`
   * travel as 35 MB, and need over 300 MB. Send large data as a stream, or raise the receiver's
   * `--max-old-space-size`.
   *
   * @default 134_217_728 (128 MiB)
   */
  readonly frameBytes: number;
  /**
   * Deepest nesting of a received message. A deeper one is dropped, or its call fails. For sent messages, the
   * limit is always 1,024. @default 1024
   */
  readonly termDepth: number;
  /** Longest handshake message. @default 65_536 */
  readonly handshakeBytes: number;
  /**
   * Accepted connections on which the other side has not yet proven that it knows the cookie. If there are
   * more, the node takes the address with the most such connections, and closes the oldest of them. The
   * embedded port mapper has the same limit for connections without a registered name. @default 128
   */
  readonly unauthenticatedSockets: number;
  /**
   * Failed handshakes from one address (IPv6: one /64 network) within a minute. After this number, the node
   * refuses connections from this address until the minute is over. Addresses from which a node with the
   * right cookie has connected are never refused. @default 100
   */
  readonly failedHandshakes: number;
  /** Nodes that discovery has found and that are not connected yet. @default 1024 */
  readonly connectQueueNames: number;
  /**
   * Nodes that discovery tries to connect to at the same time. If none of these attempts ends within half a
   * second, further attempts may begin. @default 16
   */
  readonly connectAttempts: number;
  /**
   * Milliseconds that another node may take for each step of a new connection: to tell its port, to accept
   * the connection, and to answer each message of the handshake. The same as `net_setuptime` of Erlang, which
   * counts seconds. Raise it if connections time out on a slow network. With `copies()`, a key that starts
   * waits 3 s longer than this for a host that only other nodes reach. @default 7_000
   */
  readonly setupMs: number;
  /** Longest gossip datagram that is read. @default 1500 */
  readonly datagramBytes: number;
  /** How many nodes discovery tries to connect to for the first time, per second. @default 200 */
  readonly newNamesPerSecond: number;
  /**
   * Backpressure: `send` returns false if more bytes than this wait to be sent on the connection. @default
   * 1_048_576 (1 MiB)
   */
  readonly highWaterBytes: number;
  /**
   * While more bytes than this are unsent on a connection, calls and long messages fail with an
   * `EncodeError`. The longest message does not count. Replies count too, so ask for only a few replies of
   * many megabytes at once. At twice as many bytes the connection is closed, to protect the node's memory.
   * @default 67_108_864 (64 MiB)
   */
  readonly unsentBytes: number;
  /**
   * Incomplete messages of one connection that arrive in fragments. If there are more, the node drops those
   * that have got no fragment for a long time. If this is not enough, it closes the connection.
   * @default 16_384
   */
  readonly fragmentedMessages: number;
  /**
   * Bytes of all incomplete messages of one connection. Above this limit, the next one is dropped.
   * @default 536_870_912 (512 MiB)
   */
  readonly fragmentedBytes: number;
  /**
   * Messages and other signals that wait until a connection is made. Further messages are dropped.
   * @default 100_000
   */
  readonly waitingSignals: number;
  /**
   * Messages in the mailbox of one process after which a warning names the process and its main sender. No
   * message is dropped. Does not apply to bounded mailboxes. At least 128. @default 100_000
   */
  readonly mailboxMessages: number;
  /**
   * Estimated size of the messages in the mailbox of one process, in bytes, after which the same warning is
   * logged as for `mailboxMessages`. Applies to bounded mailboxes too. @default 134_217_728 (128 MiB)
   */
  readonly mailboxBytes: number;
}

export const DEFAULT_LIMITS: Limits = {
  frameBytes: 128 * 1024 * 1024,
  termDepth: 1024,
  handshakeBytes: 65_536,
  unauthenticatedSockets: 128,
  failedHandshakes: 100,
  connectQueueNames: 1024,
  // Enough for dozens of nodes that start together. An attempt without an answer ends after `setupMs`, and 16
  // more may begin each half second. So a flood of forged names uses only about 200 sockets.
  connectAttempts: 16,
  setupMs: 7_000,
  datagramBytes: 1500,
  newNamesPerSecond: 200,
  highWaterBytes: 1024 * 1024,
  unsentBytes: 64 * 1024 * 1024,
  fragmentedMessages: 16_384,
  fragmentedBytes: 512 * 1024 * 1024,
  waitingSignals: 100_000,
  mailboxMessages: 100_000,
  mailboxBytes: 128 * 1024 * 1024,
};

/**
 * The lowest values with which a node works. A handshake message must have space for a name, and a frame for
 * the longest control message. From half of `mailboxMessages` on, a node counts who sends the messages. It
 * begins with that at 64 messages at the earliest.
 */
const LEAST: Partial<Limits> = { handshakeBytes: 2048, frameBytes: 8192, mailboxMessages: 128 };

export function checkLimits(option: string, given: Partial<Limits>): Limits {
  const known = Object.keys(DEFAULT_LIMITS) as (keyof Limits)[];
  const options = checkOptions(option, given, known);
  const limits: { -readonly [K in keyof Limits]: number } = { ...DEFAULT_LIMITS };
  for (const name of known) {
    const value = options[name];
    if (value !== undefined)
      limits[name] = checkInteger(`${option}.${name}`, value, LEAST[name] ?? 1, 2 ** 31 - 1);
  }
  if (limits.unsentBytes < limits.highWaterBytes)
    throw wrongOption(
      `${option}.unsentBytes`,
      `at least ${option}.highWaterBytes (${limits.highWaterBytes})`,
      limits.unsentBytes,
    );
  return limits;
}
