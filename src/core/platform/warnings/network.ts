/** The warning codes about the port mapper, discovery, handshakes and connections. */
import type { WarningRule } from './rule.ts';

export const NETWORK_WARNINGS = {
  /**
   * Too many handshakes from one address have failed, so this node refuses that address for a minute. Check
   * the cookie of the nodes there. `limits.failedHandshakes` sets how many failures are allowed.
   */
  ADDRESS_BLOCKED: ['warn', 'connection', 'minute'],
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
   * A peer has connected to this node, and the handshake has failed. The line gives the stage and the reason.
   * If the peer is one of your nodes, `beamish doctor` with its name checks each step of connecting. Programs
   * that are not nodes, such as port scanners, also cause this.
   */
  HANDSHAKE_FAILED: ['warn', 'handshake', 'minute'],
  /**
   * A message waited for a connection, and could not be encoded for that node when the connection opened. The
   * call fails, or the process that has sent the message. Either it has a value that only Beamish nodes
   * understand and the peer is an Erlang node, or it is too large. Send plain data, or smaller messages.
   */
  MESSAGE_NOT_SERIALIZABLE: ['error', 'connection', 'minute'],
  /**
   * Another node has sent a message or an exit reason that this node cannot decode, or that exceeds one of
   * its `limits`. The connection stays open, but the receiver does not get that value. The line says what is
   * wrong: change what the other node sends, or raise the limit.
   */
  MESSAGE_UNREADABLE: ['warn', 'connection', 'hour'],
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
} as const satisfies Readonly<Record<string, WarningRule>>;
