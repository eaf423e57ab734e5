/** What the options of the core mean. `resolve-options.ts` has their defaults and checks. */

import type { TlsOptions } from '../cluster/tls.ts';
import type { Strategy, Topology } from '../discovery/strategy.ts';
import type { ExportOptions } from '../erlang/exports.ts';
import type { AppLogger, Env, LogLevel } from '../platform/index.ts';
import type { Limits } from '../platform/limits.ts';
import type { AroundCall } from '../process/around-call.ts';
import type { AnyActor } from '../process/index.ts';
import type { Authentication } from '../wire/handshake/handshake.ts';
import type { StopOptions } from './stop-options.ts';

/**
 * Where a node listens for other nodes.
 *
 * Node.js reads faster from sockets that it has opened. So after 8 MiB of long messages on an accepted
 * socket, a node opens one to the sender and moves the connection there. Processes notice nothing; the
 * counter `connection.reversed` counts it. The connection stays if that socket cannot be opened, with TLS,
 * with Erlang nodes, and if the sender used `connect(name, { port })` or another host, such as a tunnel.
 */
export interface ListenOptions {
  /** The address to listen on. @default the address in the node's name; if it has none, all interfaces */
  readonly host?: string;
  /** The port to listen on; 0 lets the system choose. @default `epmd.nodePort`, else 0 */
  readonly port?: number;
}

/**
 * How a node uses the port mapper (EPMD). Each machine has one. It tells other nodes on which port a node
 * listens. A starting node waits 20 seconds for its answer.
 */
export interface EpmdOptions {
  /**
   * - `auto`: register with the port mapper of this machine. If there is none, this node starts one. It moves
   *   to its own OS process when an Erlang node registers, or after a second if Erlang is installed and
   *   `port` is not set, because Erlang nodes must always reach it. That process exits after 10 to 20 seconds
   *   without a registered node. The port mapper cannot move on Bun and Deno, in a bundle, or if the app may
   *   not spawn OS processes.
   * - `external`: use a port mapper that is already running. The start fails if there is none.
   * - `embedded`: run the port mapper in this node until the node stops. The start fails if there is a port
   *   mapper already.
   * - `off`: do not register. Other nodes must then learn the port in another way: from
   *   `connect(name, { port })`, `hosts([{ name, port }])`, their own option `nodePort`, `db.discovery()` or
   *   `gossip({ secret, seal })`. This node still asks the port mappers of other machines.
   *
   * The port mapper's own OS process is `beamish-epmd.js`, and outlives your app. If Erlang nodes share the
   * machine and the port mapper cannot move, run `epmd -daemon` first. systemd stops the children of a
   * service too, so there run `epmd` as a separate service, such as the one in Debian's `erlang-base`.
   *
   * @default "auto"
   */
  readonly mode?: 'auto' | 'external' | 'embedded' | 'off';
  /** The port of the port mapper. @default `ERL_EPMD_PORT`, else 4369 */
  readonly port?: number;
  /**
   * The addresses where a port mapper of this node listens besides loopback, separated by commas or spaces.
   * @default `ERL_EPMD_ADDRESS`, else all interfaces as soon as a node of this machine has an address that is
   * not loopback
   */
  readonly host?: string;
  /**
   * The port where all nodes listen, each on its own host. No port mapper is asked then. This node listens
   * there too, unless `listen.port` is set or the port is taken. The same as Erlang's `-erl_epmd_port`.
   * @default none
   */
  readonly nodePort?: number;
}

/** The options of `startNode()` for actors and clusters. @inline */
export interface CoreOptions {
  /**
   * `name@host`, or `name` alone for this machine's short host name. Use letters, digits, `_` and `-` before
   * the `@`. A host with a dot or an IP address makes a long name; nodes with long and short names cannot
   * connect to each other. If the host is an IP address, the node listens only there.
   *
   * Without this option the name is random. Its host is `BEAMISH_HOST`, else `POD_IP`, else the address of
   * the interface that `discovery` uses, else 127.0.0.1. @default a random name
   */
  readonly name?: string;
  /**
   * Another node that gives this node its name, as with Erlang's `-name undefined`. This node connects to the
   * other node first, is hidden, and does not listen. `name` may set the host: `"undefined@host"`.
   *
   * The name is lost when the connection to the other node ends. Then all other connections end too, and this
   * node cannot connect any more: start another one. @default none
   */
  readonly namedBy?: string;
  /**
   * The shared secret of a cluster: 1 to 255 Latin-1 characters. An attacker can guess a short cookie from a
   * handshake or from the signatures in feeds, but cannot recover a long random one.
   *
   * Without this option and without `BEAMISH_COOKIE`, the cookie comes from the file `~/.erlang.cookie`,
   * which is created if it does not exist. If the project's `package.json` has
   * `"beamish": { "cluster": "shop-1f9a" }`, as `beamish new` writes it, this file and this name give the
   * project a cookie of its own. So several projects on one machine stay apart. If they formed one cluster,
   * their entities of the same name would share their keys, and calls would fail with `has no such method`.
   * If the file cannot be created, a node without `discovery` gets a random cookie, which no other program
   * knows.
   *
   * To rotate the cookie, give this option a list of up to four. The node accepts each of them. When it
   * connects, it tries them in this order. `BEAMISH_COOKIE` holds only one cookie. See also
   * `node.setCookie()`.
   *
   * Erlang and Elixir nodes take no list. If a rolling deploy changes their cookie, `global` disconnects the
   * cluster again and again, so change it with `set_cookie` on all nodes at once (OTP 24.1 or later). A
   * Beamish node that restarts with `[old, new]` meanwhile makes them log a harmless rejection of
   * `beamish_probe_…`.
   *
   * That is a hidden node, which Erlang nodes sometimes see for a moment while a Beamish node checks their
   * cookie. If they refuse it, as with `:net_kernel.allow`, one join in 256 can make `:global` disconnect the
   * cluster.
   *
   * @default `BEAMISH_COOKIE`, else the cookie of the
   * project, else the file `~/.erlang.cookie`
   */
  readonly cookie?: string | readonly string[];
  /**
   * The cookies of nodes whose cookie differs from the cookie of this node, by full node name. @default none
   */
  readonly cookies?: Readonly<Record<string, string>>;
  /**
   * How other nodes must prove that they know the cookie.
   *
   * - `"cookie"`: with the proof that every node can give, also an Erlang or Elixir node. An attacker can
   *   relay the proof of an Erlang or Elixir node: if such a node connects to the attacker, the attacker can
   *   join the cluster under any name.
   * - `"bound"`: with a proof that is valid for this one connection, as all Beamish nodes give, or with a
   *   verified certificate (`tls` with `ca` or `checkNodeName`). Erlang and Elixir nodes without such a
   *   certificate are refused.
   *
   * You can change it node by node while the cluster runs. @default "cookie"
   */
  readonly authentication?: Authentication;
  /**
   * The only nodes that may connect to this node, and to which this node may connect: `a@host`, `host` (all
   * nodes there) or `a@` (on any host), as in Erlang's `net_kernel:allow/1`. List every member of the
   * cluster: with `preventOverlappingPartitions`, the other members disconnect from a node that cannot reach
   * all members. @default all
   */
  readonly allow?: readonly string[];
  /**
   * Allows only encrypted connections. Without this option, connections with Erlang nodes, Bun and Deno are
   * plain. Two Beamish nodes on Node.js, including those of commands and the dashboard, still switch to TLS
   * after the handshake. In the handshake, each node appends an offer of TLS to its name, where Erlang nodes
   * ignore it. The proofs of the cookie cover both offers, so an attacker cannot remove one. Such nodes stay
   * plain only as the two ends of one loopback socket, with no tunnel or proxy between them. Lookups at the
   * port mapper are never encrypted.
   *
   * All nodes of a cluster need the same kind of TLS:
   *
   * - An object: TLS with certificates, compatible with Erlang's `-proto_dist inet_tls`.
   * - `'cookie'`: TLS 1.3 with a key computed from the cookie, without certificates. Only for Beamish nodes
   *   on Node.js, not on Bun or Deno. Use a long random cookie, because an attacker who relays a connection
   *   can guess a short one. Each cookie costs 0.1 s and 32 MiB at the start.
   *
   * ```ts
   * import { randomBytes } from 'node:crypto';
   * import { startNode } from 'beamish';
   *
   * const cookie = randomBytes(24).toString('hex'); // in production: BEAMISH_COOKIE
   * const options = { cookie, tls: 'cookie', authentication: 'bound' } as const;
   *
   * const shop = await startNode(options);
   * const office = await startNode(options);
   * await office.connect(shop.name);
   * console.log(office.nodes().length);
   *
   * await office.stop();
   * await shop.stop();
   * ```
   *
   * ```text
   * 1
   * ```
   *
   * @default none
   */
  readonly tls?: TlsOptions | 'cookie';
  /**
   * Whether this node is hidden. Other nodes do not list a hidden node in `nodes()`. It is not connected with
   * the whole cluster automatically, and takes no part in global names and groups. @default false; true with
   * `listen: false`
   */
  readonly hidden?: boolean;
  /** `false`: other nodes cannot connect to this node, but this node can connect to them. @default `{}` */
  readonly listen?: ListenOptions | false;
  /** How the node uses the port mapper of its machine. By default, it starts one if none runs. */
  readonly epmd?: EpmdOptions;
  /**
   * How this node finds other nodes: a strategy such as `gossip()`, or several strategies by name. In place
   * of a strategy, you can give `{ strategy, connect, disconnect, listNodes }`. Then your functions connect
   * and disconnect the nodes that this strategy finds, and list the connected nodes.
   *
   * Given only an address, discovery asks the port mapper there, and skips hidden nodes, except Erlang's. A
   * node that returns is reconnected within about 5 seconds. One that refuses the handshake is retried with a
   * backoff of up to a minute.
   *
   * A starting node waits up to 30 seconds for the first answer of each strategy. After a failure that may
   * pass (a timeout, a refused connection, `SERVFAIL`, HTTP 429 or 5xx), it asks again within 2 seconds, or
   * after `Retry-After`. After a lasting one (`NXDOMAIN`, HTTP 401 or 403, a refused certificate or
   * password), it stops waiting for that strategy. On Linux, a node without a `name` also waits up to 40
   * seconds for the address of its network interface.
   *
   * Before it runs a key, a starting node also waits for the nodes that it has found: up to 2 seconds for
   * addresses that stay silent, and 200 ms for further answers to gossip. If gossip finds nobody for 2
   * seconds, the node goes on alone. In case the network blocks gossip, add a strategy that lists the nodes,
   * such as `hosts()`. The node also goes on alone if discovery finds only nodes without entities, or if the
   * other hosts are paused or busy for 5 to 7 seconds. So avoid long synchronous work.
   *
   * @default none
   */
  readonly discovery?: Strategy | Readonly<Record<string, Strategy | Topology>>;
  /**
   * The actors that other nodes may start here: with `spawnOn()`, or with the supervisors of Elixir.
   * @default none
   */
  readonly actors?: readonly AnyActor[];
  /**
   * The functions that other nodes may call with `rpc:call` and `erpc:call`, by module:
   * `{ math: { add: (a, b) => a + b } }`. `erlang: true` adds the functions that the shells of Erlang and
   * Elixir call, such as `processes/0` and `process_info/2`. `tools: true` adds these too, and the functions
   * that observer, LiveDashboard and other monitoring tools call. Nothing else can be called, except the
   * module `beamish`, with which the command line inspects and stops nodes, and a few questions that every
   * node answers, such as `Process.alive?/1`. Elixir can also run the functions as tasks, with the supervisor
   * `{Beamish.Tasks, node}`: `async`, `async_nolink`, `async_stream` and `start_child` take a module, a
   * function and arguments, but no anonymous function. Tasks are tested from Elixir 1.14 on, and fail with
   * 1.10. As in Elixir, a task exits with `:timeout` if its arguments take over 5 seconds to arrive. `json()`
   * marks functions that exchange JSON values with Elixir. @default none
   */
  readonly exports?: ExportOptions;
  /**
   * Whether this node takes part in global names and groups. With `false`, also set `hidden: true`:
   * `global:sync()` on Erlang and Elixir nodes waits without end for a visible node that takes no part.
   * @default true
   */
  readonly registry?: boolean;
  /**
   * What happens when two nodes lose the connection to each other in a cluster with Erlang nodes. With
   * `true`, all other members disconnect from both, as in Erlang/OTP 25 and later, so that all members have
   * the same global names. Discovery then connects them again. Two Beamish nodes first have 11 seconds to
   * reconnect. Without Erlang nodes, nobody is disconnected. All nodes of a cluster need the same value.
   * @default true
   */
  readonly preventOverlappingPartitions?: boolean;
  /**
   * Failure detection: milliseconds until a node that sends nothing counts as lost, or up to a quarter more.
   * It is also how long a silent node keeps its locks. Global names wait only 11 seconds for it, and less if
   * this is under 10 seconds. All Beamish nodes of a cluster need the same value.
   *
   * The `net_ticktime` of an Erlang or Elixir node may differ: each sets how soon its own node detects a
   * silent peer.
   *
   * @default 60_000
   */
  readonly netTickTime?: number;
  /**
   * How many times per `netTickTime` a silent connection is checked, from 4 to 1000, as Erlang's
   * `net_tickintensity`. With more checks a loss is noticed closer to `netTickTime`. @default 4
   */
  readonly netTickIntensity?: number;
  /**
   * Milliseconds that the node spins while it waits for the next bytes of a connection, instead of sleeping;
   * 0 to 1,000. It spins only while reads follow each other within 0.25 ms on average. On a machine with idle
   * cores, a value such as 0.25 makes sequential calls faster. It costs CPU time, and makes calls slower on a
   * busy machine. Ignored with one core. @default 0
   */
  readonly busyWait?: number;
  /**
   * How binaries arrive from Erlang and Elixir nodes. A binary can contain text or bytes. With `"text"`, it
   * arrives as a string if it is valid UTF-8. With `"bytes"`, it always arrives as a `Uint8Array`.
   * @default "text"
   */
  readonly binaries?: 'text' | 'bytes';
  /**
   * The serialization format of messages to other Beamish nodes. With `"msgpack"`, all plain data arrives
   * unchanged; `"etf"` is the format of Erlang and Elixir nodes. Two nodes use `"etf"` if one of them has
   * this value. With `"etf"` and `binaries: 'bytes'`, entities do not work across nodes.
   *
   * Getters and iterators in a message may run twice, so avoid side effects in them.
   *
   * @default "msgpack"
   */
  readonly payload?: 'msgpack' | 'etf';
  /**
   * Whether messages between processes of this node are serialized, as if they went to another node. Then no
   * two actors share an object, and a value that cannot be sent fails here too. It makes local messages
   * several times slower, so use it in tests.
   *
   * Without this option, the address decides whether two processes of one node share an object. With a pid or
   * a local name, they share arguments, results, messages, the items of streams and the `data` of a
   * `ReplyError`. With an entity, a global name or a topic, the receiver gets a copy, so the result is the
   * same wherever it runs. A `URL` is copied too, but functions and instances of other classes stay shared.
   *
   * @default false; true in a `SimCluster`
   */
  readonly encodeLocal?: boolean;
  /**
   * How large messages and queues may be, and how many connections others may open. Past a limit, the node
   * refuses or delays what is too much, and goes on.
   */
  readonly limits?: Partial<Limits>;
  /**
   * Milliseconds, from 10 to 3,600,000. If code blocks the event loop for longer, another thread writes a
   * line to standard error. The line names the process whose code it is, unless that code has already passed
   * an `await`. All nodes of an OS process share the thread and the shortest value. Has no effect in
   * simulations.
   * @default none
   */
  readonly watchdog?: number;
  /**
   * Whether SIGTERM, SIGINT and SIGHUP stop this node, as `node.stop()` does with these options; `true` means
   * without `drain`. When all such nodes of the OS process have stopped, it exits by the same signal. A
   * second signal ends it at once. If the OS process has several nodes, set this option on all of them.
   *
   * Without this option, PID 1 of a container ignores these signals, unless it listens for them. With the
   * option it exits, and its exit code stands for the signal, such as 143 for SIGTERM.
   *
   * If the node stops itself because it has the wrong storage, the OS process exits with the code 1.
   *
   * If your app listens for SIGTERM or SIGINT, Beamish stops the nodes but does not exit. If it listens for
   * SIGHUP, Beamish does nothing at this signal. Not available in simulations and in worker threads.
   *
   * With this option, an HTTP server would accept requests while the node stops, and their calls would fail.
   * So to finish requests or other work first, omit the option and choose the order yourself:
   *
   * ```ts
   * import { once } from 'node:events';
   * import { createServer } from 'node:http';
   * import { Server } from 'node:net';
   * import { setTimeout as sleep } from 'node:timers/promises';
   * import { startNode } from 'beamish';
   *
   * const node = await startNode();
   * const server = createServer((_request, response) => response.end('hello')).listen();
   * process.once('SIGTERM', async () => {
   *   server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'));
   *   await sleep(1_000); // busy keep-alive connections end after their next response
   *   Server.prototype.close.call(server); // stops listening, and keeps the connections
   *   setTimeout(() => server.closeIdleConnections(), 1_000);
   *   await Promise.race([once(server, 'close'), sleep(4_000)]);
   *   await node.stop({ drain: 20_000 });
   *   process.exit();
   * });
   * process.kill(process.pid, 'SIGTERM'); // as a container platform does
   * ```
   *
   * This handler gives requests five seconds in all. If yours take longer, raise the `4_000`. Let pm2's
   * `kill_timeout` allow that wait, the drain, and ten seconds more. `/ready` answers 200 until `node.stop()`
   * begins. So let the load balancer probe the app's own port, or remove the instance from it before the
   * signal.
   *
   * @default false
   */
  readonly stopOnSignals?: boolean | StopOptions;
  /**
   * Whether an unhandled rejection ends the process that caused it, and not the whole app. A failed call
   * without `await` causes such a rejection, for example. Errors of handlers end only their process in any
   * case. An exception in a callback of `setTimeout()` or `setInterval()` always ends the app, so catch
   * errors there.
   *
   * With `true`, Beamish runs each process in a context of `AsyncLocalStorage`. With `false`, start work that
   * you do not await with `self.spawn(work, [], { link: true })`. If `work` fails, this ends the actor, and
   * not the app. An actor must then also call through `self`, because a node that stops refuses calls through
   * `node`.
   *
   * Unhandled rejections outside of all processes end the app as usual, but `uncaughtException` listeners
   * get the origin `"uncaughtException"` instead of `"unhandledRejection"`. That also holds without this
   * option once a task has run.
   *
   * All nodes of an OS process need the same value. On Bun, it needs version 1.5 or later.
   * @default true, where it is available
   */
  readonly asyncContext?: boolean;
  /**
   * Middleware for each call and cast to the actors, supervisors, entities and pools of this node, from
   * wherever it comes. It returns `next()` to run the method. If it throws, the caller gets a `ReplyError`,
   * and the actor goes on. A browser gets the message only if the middleware has thrown a `ReplyError`
   * itself. It may be async; the actor handles nothing else meanwhile.
   *
   * ```js
   * aroundCall: ({ actor, method, context }, next) => {
   *   if (actor === 'account' && context.user === undefined) throw new ReplyError('log in first');
   *   return next();
   * }
   * ```
   */
  readonly aroundCall?: AroundCall;
  /**
   * Where the log lines of this node go.
   *
   * - A level: lines of this level and above go to standard error, as text. `"silent"` writes no lines.
   * - A logger such as pino, winston or `console`: it gets all lines from `info` up, and the `debug` lines
   *   too if its own level is `debug`.
   *
   * A line at `warn` or `error` asks somebody to act. `node.debug(area, true)` adds the `debug` lines of one
   * area, at any level.
   *
   * @default "warn"; if `env.log` is given, it gets all lines from `info` up
   */
  readonly log?: LogLevel | 'silent' | AppLogger;
  /**
   * The clock, network and other functions of the platform; simulations replace them. Parts that are missing
   * come from Node.js. If you give a `clock`, the options `asyncContext`, `watchdog` and `stopOnSignals` work
   * only if you also give the parts `rejections`, `watchdog` and `stopSignals`. @default Node.js
   */
  readonly env?: Partial<Env>;
}
