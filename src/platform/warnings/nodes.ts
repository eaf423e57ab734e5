/** The warning codes about nodes, connections, discovery, names, actors, pools and browsers. */
import type { WarningRule } from './rule.ts';

export const NODE_WARNINGS = {
  /**
   * Code of an actor has thrown an error that does not end the actor, and no caller receives the error. For
   * example, the message was a cast, or the call was already answered or aborted. Fix the cause that the line
   * shows, or catch the error in the method.
   */
  ACTOR_ERROR_UNDELIVERED: ['warn', 'process', 'always'],
  /**
   * Calls reach an actor or a key faster than it answers them. It refuses the calls that it could not answer
   * before their timeout, and these calls have not run. Make its methods faster, or divide its work among
   * more keys or actors.
   */
  ACTOR_OVERLOADED: ['warn', 'process', 'minute'],
  /**
   * Too many handshakes from one address have failed, so this node refuses that address for a minute. Check
   * the cookie of the nodes there. `limits.failedHandshakes` sets how many failures are allowed.
   */
  ADDRESS_BLOCKED: ['warn', 'connection', 'minute'],
  /**
   * The server for health checks, metrics and the dashboard could not accept or answer a request, or could
   * not show the cluster. The node itself goes on. The line gives the error. If it does not point to a limit
   * of the machine, such as open files, report it as a bug.
   */
  ADMIN_SERVER_FAILED: ['error', 'node', 'always'],
  /**
   * The cleanup of `appNode()` has thrown, or its setup has thrown after the app had stopped waiting for it.
   * The app goes on, but the rest of that function has not run. Fix the error that the line shows.
   */
  APP_HOOK_FAILED: ['error', 'node', 'always'],
  /**
   * The setup or the cleanup of `appNode()` has not finished in time, so the app goes on without waiting for
   * it. Check what it awaits. If it awaits the function that `appNode()` returns, the two wait for each
   * other.
   */
  APP_HOOK_TIMEOUT: ['warn', 'node', 'always'],
  /**
   * The program calls `appNode()` twice with different entities, but an OS process has only one such node. In
   * production the second call is ignored, and in development it replaces the first. List all entities in one
   * `appNode()`, and import it wherever you need the node.
   */
  APP_NODE_DUPLICATE: ['warn', 'node', 'always'],
  /**
   * After an edit, `appNode()` could not apply the new code to the running node. Fix the error that the line
   * shows, and save the file again.
   */
  APP_RELOAD_FAILED: ['error', 'node', 'always'],
  /**
   * You have edited something in `appNode()` that a running node cannot follow, such as an option of the
   * node. The node keeps what it had before. Restart the development server. Each such change is logged once.
   */
  APP_RESTART_NEEDED: ['warn', 'node', 'always'],
  /**
   * Your function `aroundCall` has called `next()` after it had returned, and is not an `async` function. The
   * method may then run with the call context of other code, such as another user. Declare `aroundCall` as
   * `async`.
   */
  AROUND_CALL_NOT_ASYNC: ['warn', 'process', 'always'],
  /**
   * Your function `authorize` has thrown, or has not answered in time. The server tells the browser to
   * connect again later. Fix the error that the line shows. To refuse a user, return undefined and do not
   * throw.
   */
  AUTHORIZE_FAILED: ['warn', 'node', 'always'],
  /**
   * `serve()` has no option `authorize`, which is deprecated. Behind a reverse proxy on this machine, any
   * script can then connect and call every listed actor. Pass an `authorize` that returns the user who is
   * logged in, or undefined to refuse. To admit everybody, pass `authorize: () => true`.
   */
  AUTHORIZE_MISSING: ['warn', 'node', 'always'],
  /**
   * Your function `authorize` has returned a user that cannot be part of a call's context, so the server has
   * refused the browser. Return a small, plain value, such as `{ id, role }`. The line says what is wrong
   * with the value.
   */
  AUTHORIZE_USER_INVALID: ['warn', 'node', 'always'],
  /**
   * A browser's call had `undefined` or `NaN` in its arguments, or has returned `NaN`, and no schema checks
   * the arguments of that method. A browser can send any value, whatever the types say. In `serve()`, give
   * the method a schema for each argument.
   */
  BROWSER_ARGUMENTS_UNCHECKED: ['warn', 'node', 'always'],
  /**
   * Your function `aroundCall` has failed during a browser's call. The browser gets an error without the
   * details. Fix the error that the line shows, or throw a `ReplyError` to refuse a call on purpose.
   */
  BROWSER_AROUND_CALL_FAILED: ['warn', 'node', 'always'],
  /**
   * A browser's call has failed on the server, for example because the method has thrown or its node is gone.
   * The browser gets an error without the details, which are in this line. Fix that cause. To tell the
   * browser why a call fails, throw a `ReplyError`.
   */
  BROWSER_CALL_FAILED: ['warn', 'node', 'always'],
  /**
   * A browser has called an entity that no connected node hosts, so the call waits. List the entity in the
   * option `entities` of a node, and check that this node is connected to that node.
   */
  BROWSER_CALL_WITHOUT_HOST: ['warn', 'node', 'always'],
  /**
   * Your function `allow`, or the schema of an argument, has thrown an unexpected error during a browser's
   * call, or has not answered in time. The call has not run, and the browser does not learn the error. Fix
   * the error, or throw a `ReplyError` to refuse a call on purpose.
   */
  BROWSER_CHECK_FAILED: ['warn', 'node', 'always'],
  /**
   * `disconnect()` got no confirmation from some nodes, so the user may still have open connections there.
   * Check that those nodes respond, and call `disconnect()` again. If the line says that a node's release of
   * Beamish cannot do that, update that node.
   */
  BROWSER_DISCONNECT_INCOMPLETE: ['warn', 'node', 'minute'],
  /**
   * An item of a stream or feed has a value that cannot be sent to browsers, so they miss the item. Put only
   * plain data into items; the line says what could not be encoded.
   */
  BROWSER_ITEM_NOT_SERIALIZABLE: ['warn', 'node', 'minute'],
  /**
   * Browsers have caused too many different warnings of one kind, so some of them are not logged for a
   * minute. The server writes the same warning about browsers only once a minute, and each kind has its own
   * budget. Fix the cause of the warnings before this line.
   */
  BROWSER_LOG_LIMITED: ['warn', 'node', 'always'],
  /**
   * A browser has called a method that `serve()` lists, but that the actor does not have. Correct the name in
   * `methods`. During a rolling deploy, the actor may also run on a node that does not have the method yet.
   */
  BROWSER_METHOD_MISSING: ['warn', 'node', 'always'],
  /**
   * The server has refused a browser, usually because its page belongs to another site. If that site is
   * yours, add it to the option `origins` of `serve()`. Behind a proxy, check the headers `X-Forwarded-Host`
   * and `X-Forwarded-Proto`. Without the option `authorize`, the server also refuses each request that does
   * not come directly from its own machine.
   */
  BROWSER_ORIGIN_REFUSED: ['warn', 'node', 'always'],
  /**
   * A browser reads more slowly than the server sends, and more than `limits.unsentBytes` were waiting for
   * it. The server has closed that connection. Send fewer or smaller items to browsers, or raise the limit.
   */
  BROWSER_TOO_SLOW: ['warn', 'node', 'always'],
  /**
   * A function outside of the actor's definition has read `self.callSignal` after an `await`, when Beamish no
   * longer knew its call. The function got `self.signal` instead, which does not abort when the caller gives
   * up. Read `self.callSignal` in the method, and pass the signal to the function.
   */
  CALL_SIGNAL_UNKNOWN: ['warn', 'process', 'always'],
  /**
   * An actor has dropped a cast, usually because it has no method of that name. A cast has no answer, so its
   * sender gets no error. Check the name, and that both sides run the same version of your program. The cast
   * may also name no method at all, or have too many arguments.
   */
  CAST_DROPPED: ['warn', 'process', 'hour'],
  /**
   * A supervisor's child has failed again, so the supervisor pauses before the next restart. The pause grows
   * while the child keeps failing. Fix the cause that the line gives.
   */
  CHILD_RESTART_DELAYED: ['warn', 'process', 'always'],
  /**
   * A supervisor's child has a global name, and the cluster has not decided in time who gets that name. The
   * supervisor goes on without the child, and starts it later if it gets the name. Check whether a node is
   * frozen or unreachable.
   */
  CHILD_START_DELAYED: ['warn', 'process', 'always'],
  /**
   * The connection to another node has ended with an error, for example because that node was silent for
   * longer than `netTickTime`. Messages that were on their way may be lost. Check the network, and whether
   * the other node is frozen or overloaded.
   */
  CONNECTION_FAILED: ['warn', 'connection', 'always'],
  /**
   * Another node's connection has closed, and that node had not announced it. Usually the node has crashed or
   * was killed, so read its log. A program also causes this if it exits without `await node.stop()`, or if it
   * disconnects while messages are unsent.
   */
  CONNECTION_LOST: ['warn', 'connection', 'always'],
  /**
   * The cookie has quotes, spaces or a line end around it, which usually come from a file or an environment
   * variable by mistake. This node accepts the cookie both with and without these characters. Remove them,
   * one node after the other.
   */
  COOKIE_EXTRA_CHARACTERS: ['warn', 'node', 'always'],
  /**
   * A node that has connected to this node has another cookie, so the two cannot form a cluster. If they
   * should, set the same `BEAMISH_COOKIE` for both. Otherwise the other node belongs to another cluster, and
   * you can ignore this line.
   */
  COOKIE_MISMATCH: ['warn', 'handshake', 'hour'],
  /**
   * A node that has connected to this node has another cookie. This node found no cookie when it started and
   * created its own, as happens in each new container. Set the same `BEAMISH_COOKIE` for all nodes.
   */
  COOKIE_NOT_SHARED: ['warn', 'handshake', 'minute'],
  /**
   * Discovery has found a node, and several attempts to connect to it have failed. It keeps trying, with
   * growing pauses. Run `beamish doctor` with the name of that node. Common causes are a firewall, and a host
   * name that this machine cannot resolve.
   */
  DISCOVERY_CONNECT_FAILED: ['warn', 'discovery', 'minute'],
  /**
   * A node that discovery has found has another cookie, so the two cannot form a cluster. If they should, set
   * the same `BEAMISH_COOKIE` for both. Otherwise the other node belongs to another cluster, and you can
   * ignore this line.
   */
  DISCOVERY_COOKIE_MISMATCH: ['warn', 'discovery', 'hour'],
  /**
   * A node that discovery has found has another cookie. This node found no cookie when it started and created
   * its own, as happens in each new container. Set the same `BEAMISH_COOKIE` for all nodes.
   */
  DISCOVERY_COOKIE_NOT_SHARED: ['warn', 'discovery', 'minute'],
  /**
   * A node has left a topology, and disconnecting it has failed. The node may still be connected. If the
   * topology has its own function `disconnect`, fix the error that the line shows.
   */
  DISCOVERY_DISCONNECT_FAILED: ['warn', 'discovery', 'minute'],
  /**
   * A discovery strategy could not ask the port mapper of a host for its nodes, and will ask again. Check
   * that the host is up, that a node runs there, and that no firewall blocks the port mapper's port, 4369 by
   * default.
   */
  DISCOVERY_HOST_UNREACHABLE: ['warn', 'discovery', 'minute'],
  /**
   * The function `listNodes` of a topology has thrown, or has returned something other than an array.
   * Discovery uses the node's own connections instead. Let the function return an array of node names, and
   * not a promise.
   */
  DISCOVERY_LIST_NODES_FAILED: ['warn', 'discovery', 'minute'],
  /**
   * A strategy that polls for nodes, for example in DNS, could not look them up, and will try again. While a
   * starting node waits for its first lookup, it takes no keys. The line gives the error: check the options
   * of the strategy, and that the node may use the service that it asks.
   */
  DISCOVERY_LOOKUP_FAILED: ['warn', 'discovery', 'minute'],
  /**
   * A discovery strategy has found a name that is not a node name, and discovery ignores it. Check that the
   * strategy and its source give names of the form `name@host`.
   */
  DISCOVERY_NAME_INVALID: ['warn', 'discovery', 'minute'],
  /**
   * Discovery has found more unknown nodes than `limits.connectQueueNames`, and ignores the rest for now. If
   * your cluster is that large, raise the limit. Otherwise somebody may be sending false names: with gossip,
   * set a `secret`.
   */
  DISCOVERY_QUEUE_FULL: ['warn', 'discovery', 'minute'],
  /**
   * The system process that runs discovery has ended, and cannot start again. The node keeps trying, and
   * discovers no other nodes until then. Fix the cause that the line gives.
   */
  DISCOVERY_RESTART_FAILED: ['warn', 'discovery', 'minute'],
  /**
   * A discovery strategy has failed, and is restarted after a growing pause. Until then it finds no nodes.
   * Fix the cause that the line gives. The same cause is logged at most once a minute.
   */
  DISCOVERY_STRATEGY_FAILED: ['warn', 'discovery', 'always'],
  /**
   * A starting node is not ready and takes no keys, because discovery has not yet found or connected the
   * other nodes. The line says what the node waits for, and for how long at most. If this happens at each
   * start, fix that cause.
   */
  DISCOVERY_WAITING: ['warn', 'discovery', 'always'],
  /**
   * A starting node has waited in vain for discovery to find and connect the other nodes, and goes on without
   * them. Unless `postgres()` decides on its keys, it takes keys that other nodes may run too. The line says
   * what the node has waited for. Fix that, so that the nodes connect.
   */
  DISCOVERY_WAIT_TIMEOUT: ['warn', 'discovery', 'always'],
  /**
   * A stopping node has waited for running work as long as it may, and stops although some work is not done.
   * The line names what was still busy. Give `stop()` a longer `drain` time, or make that work shorter.
   */
  DRAIN_TIMEOUT: ['warn', 'process', 'always'],
  /**
   * A pool of Node.js processes has dropped a request for which no caller waits. Either more requests were
   * waiting than `:max_waiting` allows, or the pool cannot start any Node.js process. Send fewer requests or
   * enlarge the pool, or fix why its processes do not start. The Elixir package writes this line to Elixir's
   * `Logger`.
   */
  ELIXIR_CAST_DROPPED: ['error', 'process', 'always'],
  /**
   * The folder from which a pool of Node.js processes loads its JavaScript does not exist yet. Create the
   * folder and start again, or change the option `:path`. If a build tool creates the folder later, calls may
   * work from then on. The Elixir package writes this line to Elixir's `Logger`.
   */
  ELIXIR_FOLDER_MISSING: ['warn', 'node', 'always'],
  /**
   * `Beamish.Entity` has dropped a cast or a message, because its address has a key although the entity is a
   * singleton, or lacks a key that the entity needs. Correct the address. The Elixir package writes this line
   * to Elixir's `Logger`.
   */
  ELIXIR_MESSAGE_INVALID: ['warn', 'process', 'always'],
  /**
   * `Beamish.Entity` has dropped a cast or a message, because no connected node hosts the entity. Check the
   * name of the entity, and that the Elixir node is connected to a Beamish node that hosts it. The Elixir
   * package writes this line to Elixir's `Logger`.
   */
  ELIXIR_MESSAGE_WITHOUT_HOST: ['warn', 'process', 'always'],
  /**
   * A Node.js process in a pool of the Elixir package has ended unexpectedly, or could not start. The line
   * gives the reason, and what JavaScript has printed before it often has the cause. The Elixir package
   * writes this line to Elixir's `Logger`.
   */
  ELIXIR_WORKER_FAILED: ['error', 'process', 'always'],
  /**
   * Erlang nodes use the port mapper (EPMD) that runs inside this node, and it could not move to a program of
   * its own. When this program ends, no other node finds those Erlang nodes. Run `epmd -daemon` before you
   * start this program.
   */
  EPMD_DETACH_FAILED: ['warn', 'epmd', 'hour'],
  /**
   * The port mapper (EPMD) inside this node has failed to hand its sockets to a program of its own, and has
   * ended. The nodes of this machine register again, and cannot be found until they have. If this repeats,
   * run `epmd -daemon` before you start this program.
   */
  EPMD_HANDOVER_FAILED: ['warn', 'epmd', 'always'],
  /**
   * The operating system does not list the addresses of this machine. So the port mapper (EPMD) inside this
   * node treats a client as another machine, which may not register names. Check whether a sandbox forbids
   * the listing, or the program has run out of file descriptors.
   */
  EPMD_INTERFACES_UNAVAILABLE: ['warn', 'epmd', 'minute'],
  /**
   * The port mapper (EPMD) that runs inside this node cannot listen on one of its addresses. Other machines
   * cannot find the nodes of this machine at that address. Check `epmd.host` or `ERL_EPMD_ADDRESS`, and that
   * no other program uses the port there.
   */
  EPMD_LISTEN_FAILED: ['warn', 'epmd', 'always'],
  /**
   * A starting node has not been able to register with the port mapper (EPMD) of its machine yet, and keeps
   * waiting. Check which program listens on the port mapper's port, and whether that program is suspended.
   * `epmd.port` or `ERL_EPMD_PORT` chooses another port.
   */
  EPMD_NOT_ANSWERING: ['warn', 'epmd', 'always'],
  /**
   * This node has lost its registration with the port mapper (EPMD), and keeps trying to register again.
   * Until then, other nodes cannot find it to open new connections. Check that the port mapper runs, and that
   * no other node on this machine has taken the name.
   */
  EPMD_REGISTRATION_FAILED: ['warn', 'epmd', 'minute'],
  /**
   * This node has lost its registration with the port mapper (EPMD), and has given up registering again. Its
   * connections stay, but other nodes cannot find it to open new ones. Fix the cause that the line gives, and
   * restart the node.
   */
  EPMD_REGISTRATION_LOST: ['error', 'epmd', 'always'],
  /**
   * The system process that registers this node with the port mapper (EPMD) has ended, and cannot start
   * again. The node keeps trying, and other nodes may not find it until then. Fix the cause that the line
   * gives.
   */
  EPMD_RESTART_FAILED: ['warn', 'epmd', 'minute'],
  /**
   * This node accepts several cookies, and two Erlang nodes have connected with different ones. An Erlang
   * node has only one cookie, so those two refuse each other, and `global` disconnects the cluster again and
   * again. Change the cookie of all running Erlang nodes at once, with the call that the line shows.
   */
  ERLANG_COOKIES_MIXED: ['warn', 'connection', 'minute'],
  /**
   * A process on an Erlang or Elixir node has crashed, or has logged at the level `error` or above. Its node
   * has forwarded the event, because the group leader of that process runs on this node, for example because
   * this node has spawned it. Look for the cause on the node that the line names.
   */
  ERLANG_ERROR: ['error', 'otp', 'always'],
  /**
   * A process on an Erlang or Elixir node has logged a warning. Its node has forwarded the warning, because
   * the group leader of that process runs on this node, for example because this node has spawned it. Look
   * for the cause on the node that the line names.
   */
  ERLANG_WARNING: ['warn', 'otp', 'always'],
  /**
   * Code has blocked the event loop for longer than the option `watchdog` allows, so nothing else runs on
   * this node, and new global names of the whole cluster wait. Split the work with `await setImmediate()` of
   * `node:timers/promises`, or move it to a worker thread. A node with `hidden: true` does not delay global
   * names, but has none itself, and no groups and entities. Another thread writes this line directly to
   * stderr, so your logger does not get it.
   */
  EVENT_LOOP_BLOCKED: ['warn', 'process', 'always'],
  /**
   * `global` on another node has asked for a disconnect, because a connection in the cluster was lost or
   * could not be opened. This prevents overlapping network partitions. Check that all nodes can connect to
   * each other, and that no name has a loopback address if the cluster spans machines. A node that only makes
   * calls can start with `hidden: true`.
   */
  GLOBAL_DISCONNECT_REQUESTED: ['warn', 'registry', 'minute'],
  /**
   * A starting node has waited in vain to learn the global names of the cluster, and goes on without them. It
   * may take global names and locks that other nodes hold. The line says what the node has waited for: check
   * that the other nodes run and can be reached.
   */
  GLOBAL_JOIN_TIMEOUT: ['warn', 'registry', 'always'],
  /**
   * One of your listeners for changes of global names has thrown, or its promise was rejected. The node goes
   * on, and still calls the other listeners. Fix the error that the line shows, or catch it in the listener.
   */
  GLOBAL_LISTENER_FAILED: ['error', 'registry', 'always'],
  /**
   * Two nodes have registered the same global name while they were not connected, for example during a
   * network partition. Now they have connected, and one of the two processes is killed. To decide such a
   * conflict in another way, give `register()` the option `resolve`.
   */
  GLOBAL_NAME_CONFLICT: ['warn', 'registry', 'always'],
  /**
   * Another node has held up the global names of the cluster for too long, so this node disconnects it. The
   * line says what the other node has failed to do. Check whether that node is suspended or overloaded.
   */
  GLOBAL_PEER_UNRESPONSIVE: ['warn', 'registry', 'always'],
  /**
   * Two processes had the same global name, and your function `resolve` has thrown or has not answered in
   * time. So it has not chosen which process keeps the name. Fix the function, and let it return one of the
   * two pids without waiting for long.
   */
  GLOBAL_RESOLVER_FAILED: ['error', 'registry', 'always'],
  /**
   * Two processes had the same global name, and the node that should run the name's resolver could not do
   * that. The other process gets the name. Check that the node in the line is connected and responds.
   */
  GLOBAL_RESOLVER_UNREACHABLE: ['warn', 'registry', 'always'],
  /**
   * Gossip has ignored a datagram, and the line says why. If the datagram is too old or from the future,
   * correct the clocks of both machines. Otherwise check what runs at the sender's address: it may be another
   * program on the same port, an incompatible release, or a node with the same name.
   */
  GOSSIP_DATAGRAM_IGNORED: ['warn', 'discovery', 'minute'],
  /**
   * The operating system does not list the network interfaces, so gossip does not notice when they change.
   * Gossip keeps the sockets that it has. Check whether a sandbox forbids the listing, or the program has run
   * out of file descriptors.
   */
  GOSSIP_INTERFACES_UNAVAILABLE: ['warn', 'discovery', 'always'],
  /**
   * The network interface that gossip should use is down, or has no address yet. The node starts, and gossip
   * begins when the interface is ready. If the interface stays down, bring it up or choose another one.
   */
  GOSSIP_INTERFACE_DOWN: ['warn', 'discovery', 'always'],
  /**
   * Gossip has no secret and reaches beyond this machine, so any machine on the network can make this node
   * connect to any address. Set the same `gossip({ secret })` on all nodes. If all nodes run on one machine,
   * `gossip({ multicastIf: '127.0.0.1' })` keeps gossip there.
   */
  GOSSIP_NOT_ENCRYPTED: ['warn', 'discovery', 'minute'],
  /**
   * Gossip could not open one of its UDP sockets. It works if another socket is open, and otherwise tries
   * again. Check that no other program holds the port for itself, and that the interface exists.
   */
  GOSSIP_OPEN_FAILED: ['warn', 'discovery', 'minute'],
  /**
   * Gossip does not even receive its own heartbeats, so the network or a firewall probably blocks multicast.
   * Try another `multicastIf`, the option `broadcastOnly`, or the strategies `hosts` and `dns`. On Linux, a
   * socket that `ifAddr` binds to one address receives no multicast: set `multicastIf` instead.
   */
  GOSSIP_RECEIVES_NOTHING: ['warn', 'discovery', 'always'],
  /**
   * `gossip()` has the option `secret`, but its value is undefined or empty, so gossip is not encrypted.
   * Usually an environment variable is missing. Set the same secret on all nodes.
   */
  GOSSIP_SECRET_EMPTY: ['warn', 'discovery', 'always'],
  /**
   * The operating system has refused to send a gossip heartbeat, so other nodes may not find this node. Check
   * that the machine has a route to the address in the line, and that no firewall blocks it.
   */
  GOSSIP_SEND_FAILED: ['warn', 'discovery', 'minute'],
  /**
   * An open UDP socket of gossip has failed, and gossip opens its sockets again. Connections between nodes
   * are not affected. If this repeats, check the network interface.
   */
  GOSSIP_SOCKET_FAILED: ['warn', 'discovery', 'minute'],
  /**
   * One of your listeners for changes of a process group has thrown, or its promise was rejected. The node
   * goes on, and still calls the other listeners. Fix the error that the line shows, or catch it in the
   * listener.
   */
  GROUP_LISTENER_FAILED: ['error', 'registry', 'always'],
  /**
   * A peer has connected to this node, and the handshake has failed. The line gives the stage and the reason.
   * If the peer is one of your nodes, `beamish doctor` with its name checks each step of connecting. Programs
   * that are not nodes, such as port scanners, also cause this.
   */
  HANDSHAKE_FAILED: ['warn', 'handshake', 'minute'],
  /**
   * A process handles messages more slowly than they arrive, so its mailbox takes more and more memory. Let
   * the sender that the line names wait for answers, with a call instead of a cast. Or limit the mailbox with
   * the option `mailbox` of `spawn`. The line repeats only if the mailbox has grown further, and at most once
   * a minute for each process.
   */
  MAILBOX_GROWING: ['warn', 'process', 'always'],
  /**
   * A process or the node has dropped a message, an answer or a trace event that it could not handle or pass
   * on. The line says what was dropped, and why. Usually the sender has sent something of the wrong shape, so
   * check what it sends, and that both sides run compatible versions.
   */
  MESSAGE_DROPPED: ['warn', 'process', 'minute'],
  /**
   * A message waited for a connection, and could not be encoded for that node when the connection opened. The
   * message is dropped. Either it has a value that only Beamish nodes understand and the peer is an Erlang
   * node, or it is too large. Send plain data, or smaller messages.
   */
  MESSAGE_NOT_SERIALIZABLE: ['warn', 'connection', 'minute'],
  /**
   * Another node has sent a message or an exit reason that this node cannot decode, or that exceeds one of
   * its `limits`. The connection stays open, but the receiver does not get that value. The line says what is
   * wrong: change what the other node sends, or raise the limit.
   */
  MESSAGE_UNREADABLE: ['warn', 'connection', 'hour'],
  /**
   * Elixir has named a JavaScript module without its extension, and two files fit that name. The line, which
   * goes to Elixir's `Logger`, says which file is used. Remove one of the files, or name the file with its
   * extension.
   */
  MODULE_AMBIGUOUS: ['warn', 'node', 'always'],
  /**
   * The node takes the host in its name from a network interface that has no address yet, so its start waits.
   * This is common while a machine boots. To avoid the wait, start the node after the network, or give it a
   * `name` with a host.
   */
  NETWORK_ADDRESS_AWAITED: ['warn', 'discovery', 'always'],
  /**
   * The node has waited in vain for a network interface to get an address, and starts without it. Other
   * machines may not reach the node under the name that it gets. Restart the node when the network is up.
   */
  NETWORK_ADDRESS_MISSING: ['warn', 'discovery', 'always'],
  /**
   * One of your listeners for `nodeup` or `nodedown` has thrown, or its promise was rejected. The node goes
   * on, and still calls the other listeners. Fix the error that the line shows, or catch it in the listener.
   */
  NODE_LISTENER_FAILED: ['error', 'node', 'always'],
  /**
   * Gossip has heard another node with the same name as this node, and two such nodes cannot connect. Give
   * each node its own name, for example with the address of its machine as the host.
   */
  NODE_NAME_DUPLICATE: ['warn', 'discovery', 'minute'],
  /**
   * Gossip has heard a node on another machine, but the name of this node has a loopback address, such as
   * `127.0.0.1`. The other node could not connect to that address, so this node ignores it. To connect the
   * two, start this node with the address of this machine in its name.
   */
  NODE_NAME_LOOPBACK: ['warn', 'discovery', 'minute'],
  /**
   * This node got its name from another node, and the connection to that node has ended. The other node may
   * now give the name away, so this node makes no more connections. Stop this node, and start another one.
   */
  NODE_NAME_LOST: ['warn', 'node', 'always'],
  /**
   * The node cannot listen on the port `epmd.nodePort`, and listens on another port instead. Nodes that
   * expect it at `epmd.nodePort` cannot find it. Free that port, or give each node its own machine or
   * container.
   */
  NODE_PORT_UNAVAILABLE: ['warn', 'node', 'always'],
  /**
   * A node has connected while this node still had a connection to an earlier node of the same name. So the
   * earlier node has ended without `stop()`, for example with its machine. Find out why it has ended.
   */
  NODE_RESTARTED: ['warn', 'connection', 'always'],
  /**
   * The name of this node has a loopback address, because the machine had no other address when the node
   * started. The machine has one now, but a node cannot change its name, so other machines cannot reach it.
   * Restart the node. In future, start it after the network, for example with `After=network-online.target`
   * in systemd.
   */
  NODE_STARTED_BEFORE_NETWORK: ['warn', 'discovery', 'always'],
  /**
   * Gossip has heard a node on another machine whose name has a loopback address, such as `127.0.0.1`. That
   * address leads back to this machine, so this node ignores the other node. Start the other node with the
   * address of its machine in its name.
   */
  PEER_NAME_LOOPBACK: ['warn', 'discovery', 'minute'],
  /**
   * The function `aroundCall` has refused a cast to an actor in a worker pool, or has failed. A cast has no
   * answer, so its sender gets no error. If the cast should run, change `aroundCall` or the context of the
   * sender.
   */
  POOL_CAST_REFUSED: ['warn', 'process', 'always'],
  /**
   * A worker of a pool has ended with an error, and the actors and calls that ran in it have ended with it.
   * Common causes are an uncaught exception and a full heap. Fix the error that the line shows.
   */
  POOL_WORKER_LOST: ['error', 'process', 'always'],
  /**
   * An actor, a key of an entity or another process has ended because of an error. The line shows the error:
   * fix its cause. To refuse a call without a crash, throw a `ReplyError`.
   */
  PROCESS_CRASHED: ['error', 'process', 'always'],
  /**
   * An actor waits in `self.receive()` outside of its handlers, while its handlers also take messages from
   * the mailbox. So `receive()` may miss the message that it waits for. Await `receive()` inside a method, or
   * use `self.onMessage()`.
   */
  RECEIVE_OUTSIDE_HANDLER: ['warn', 'process', 'hour'],
  /**
   * A method has returned a value that cannot be sent to the node of its caller. The method has run, and the
   * caller gets an error. Return plain data; the line says what could not be encoded.
   */
  REPLY_NOT_SERIALIZABLE: ['error', 'process', 'always'],
  /**
   * Another node has asked this node to run a function without waiting for the result, as with `:erpc.cast`,
   * and that has failed. The sender gets no error. Check that this node offers the module and the function,
   * and check the arguments.
   */
  RPC_CAST_FAILED: ['warn', 'otp', 'minute'],
  /**
   * A stopping node has killed processes that did not end in time, so their cleanup may be incomplete. If a
   * process needs more time, start it under a supervisor and set its `shutdown` time.
   */
  SHUTDOWN_TIMEOUT: ['warn', 'process', 'always'],
  /**
   * A test has injected network faults for a name under which no simulated node has started, so those faults
   * had no effect. Check the spelling, and give `cluster.network` one full name for each side. The simulator
   * writes this line directly to stderr.
   */
  SIM_FAULT_TARGET_UNKNOWN: ['warn', 'node', 'always'],
  /**
   * A program ends while a simulated cluster is still open. Usually the test awaits a promise of the
   * simulation directly, so virtual time stands still: write `await cluster.run(promise)`. If the test has
   * reached its end, call `await cluster.dispose()` there. The simulator writes this line directly to stderr.
   */
  SIM_STILL_OPEN: ['warn', 'node', 'always'],
  /**
   * A JavaScript module that Elixir calls has a source map that would take too much memory, so the map is not
   * loaded. Errors then show lines of the built file. For lines of your sources, build several smaller files.
   * This line goes to Elixir's `Logger`.
   */
  SOURCE_MAP_TOO_LARGE: ['warn', 'node', 'always'],
  /**
   * The saved state of a statechart has a child actor whose logic the machine no longer has. The statechart
   * goes on without that child. If it still needs the child, add the logic to `setup({ actors })` again, or
   * restore the `invoke`.
   */
  STATECHART_CHILD_LOST: ['warn', 'process', 'minute'],
  /**
   * The saved state of a statechart has a history for a history state that the machine no longer has. The
   * statechart goes on without that history. If you have renamed or moved the history state by mistake,
   * restore it.
   */
  STATECHART_HISTORY_LOST: ['warn', 'process', 'minute'],
  /**
   * A restored statechart is in a state with an `invoke`, but its saved state has no child for that `invoke`,
   * so the `invoke` does not run. This usually follows a deploy that has added the `invoke`: send an event
   * that enters the state again. If the `invoke` had another id or position before, restore that. Or raise
   * the entity's `version`, and let `upgrade` give the child the key and the `src` that the line names.
   */
  STATECHART_INVOKE_NOT_RUNNING: ['warn', 'process', 'minute'],
  /**
   * A function that you gave to `filter()` or `map()` of a stream has thrown. A browser misses that item, and
   * for any other reader the stream ends with an error. Fix the error that the line shows.
   */
  STREAM_CALLBACK_FAILED: ['warn', 'process', 'minute'],
  /**
   * An item of a stream cannot be sent to the node that serves its browsers, so those browsers miss the item.
   * The stream goes on. Put only plain data into items; the line says what could not be encoded.
   */
  STREAM_ITEM_NOT_SERIALIZABLE: ['warn', 'process', 'minute'],
  /**
   * A supervisor has stopped, because its children failed more often than it allows, or because a child could
   * not start. Fix the failure of the child that the line names. Nothing starts a top-level supervisor again,
   * so give it the option `onGiveUp`, for example to exit the app.
   */
  SUPERVISOR_GAVE_UP: ['error', 'process', 'always'],
  /**
   * The node's own processes have ended too often within a minute, so the node stops. Look for code or a tool
   * that kills processes that it has not started. If earlier lines show a crash inside Beamish, report it as
   * a bug.
   */
  SYSTEM_PROCESSES_GAVE_UP: ['error', 'otp', 'always'],
  /**
   * The supervisor of the node's own processes has ended, and the node starts them again. Look for code or a
   * tool that kills processes that it has not started. If earlier lines show a crash inside Beamish, report
   * it as a bug.
   */
  SYSTEM_PROCESSES_RESTARTED: ['warn', 'otp', 'always'],
  /**
   * A peer has connected to this node, and the TLS handshake has failed. Check that all nodes have the same
   * kind of `tls` option, and that their certificates are valid and come from an authority that the others
   * trust. A port scanner or a health check on the node's port can also cause this.
   */
  TLS_HANDSHAKE_FAILED: ['warn', 'handshake', 'minute'],
  /**
   * A peer's certificate does not fit the node name that the peer gave, so this node has refused the peer.
   * Give the peer a certificate for its name, or correct the name.
   */
  TLS_NAME_MISMATCH: ['warn', 'handshake', 'minute'],
  /**
   * The node could not load its changed TLS files, and keeps the previous ones. Check that the files can be
   * read, and that the key belongs to the certificate. Do that before the previous certificate expires.
   */
  TLS_RELOAD_FAILED: ['error', 'connection', 'always'],
  /**
   * More sockets than `limits.unauthenticatedSockets` are open and have not proven the cookie yet. The node
   * closes sockets of the address that has the most. If that address is not yours, block it in your firewall.
   * If very many of your nodes connect at once, raise the limit.
   */
  TOO_MANY_HANDSHAKES: ['warn', 'connection', 'minute'],
  /**
   * A promise that a process had created was rejected after the process had ended, and nothing handled the
   * rejection. The node goes on. Await or catch that promise, or pass `self.signal` to the work so that it
   * ends with the process.
   */
  UNHANDLED_REJECTION_AFTER_EXIT: ['warn', 'process', 'always'],
  /**
   * The plugin in `beamish/vite` could not offer your sources to Elixir through Vite's development server.
   * Fix the error that the line shows, check that the plugin can write to its output folder, and restart
   * Vite. This line goes to Vite's log.
   */
  VITE_SOURCES_UNAVAILABLE: ['error', 'node', 'always'],
  /**
   * The thread of the option `watchdog` has failed, so the log no longer reports code that blocks the event
   * loop. The node itself goes on. Check that the program may start worker threads, and restart it.
   */
  WATCHDOG_FAILED: ['error', 'node', 'always'],
} as const satisfies Readonly<Record<string, WarningRule>>;
