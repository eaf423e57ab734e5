/** The warning codes about the port mapper, discovery, handshakes and connections. */
import type { WarningRule } from './rule.ts';

export const NETWORK_WARNINGS = {
  /**
   * Too many handshakes from one address have failed, so this node refuses that address for a minute. Check
   * the cookie of the nodes there. `limits.failedHandshakes` sets how many failures are allowed.
   */
  ADDRESS_BLOCKED: ['warn', 'connection', 'minute'],
  /**
   * The connection to another node has ended unannounced, and messages that were on their way may be lost. If
   * that node has crashed or was killed, read its log. If it was silent for longer than `netTickTime`, check
   * the network, and whether the node is frozen or overloaded. A program also causes this if it exits without
   * `await node.stop()`, or if it disconnects while messages are unsent.
   */
  CONNECTION_LOST: ['warn', 'connection', 'always'],
  /**
   * Another node has another cookie, so the two cannot form a cluster. If they should, set the same
   * `BEAMISH_COOKIE` for both: a node that finds no cookie creates its own, as happens in each new container.
   * Otherwise the other node belongs to another cluster, and you can ignore this line.
   */
  COOKIE_MISMATCH: ['warn', 'handshake', 'hour'],
  /**
   * Discovery has found a node, and several attempts to connect to it have failed. It keeps trying, with
   * growing pauses. Run `beamish doctor` with the name of that node. Common causes are a firewall, and a host
   * name that this machine cannot resolve.
   */
  DISCOVERY_CONNECT_FAILED: ['warn', 'discovery', 'minute'],
  /**
   * A strategy that polls for nodes, for example in DNS or at the port mappers of hosts, could not look them
   * up, and will try again. While a starting node waits for its first lookup, it takes no keys. Check the
   * options of the strategy, that the service or host is up, and that no firewall blocks it.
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
   * A discovery strategy, or discovery as a whole, has failed, and finds no nodes until it has restarted. Or
   * the function `disconnect` or `listNodes` of a topology has failed; `listNodes` must return an array, not
   * a promise. Fix the cause that the line gives.
   */
  DISCOVERY_STRATEGY_FAILED: ['warn', 'discovery', 'minute'],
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
   * Nodes of this machine cannot register with the port mapper (EPMD), or other nodes cannot find them there,
   * now or once this program ends. Open connections stay. Check that the port mapper's port (`epmd.port`) and
   * address (`epmd.host`) are free, that the program on that port is not suspended, and that no other node
   * has this node's name. If the line is about the embedded port mapper, run `epmd -daemon` before you start
   * this program.
   */
  EPMD_REGISTRATION_FAILED: ['warn', 'epmd', 'minute'],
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
   * Gossip has no secret, so any machine on the network can make this node connect to any address. Set the
   * same `gossip({ secret })` on all nodes, and check that its environment variable is set. If all nodes run
   * on one machine, `gossip({ multicastIf: '127.0.0.1' })` keeps gossip there.
   */
  GOSSIP_NOT_ENCRYPTED: ['warn', 'discovery', 'minute'],
  /**
   * Gossip does not even receive its own heartbeats, so the network, a firewall or a VPN probably blocks
   * multicast. Try another `multicastIf`, the option `broadcastOnly`, or the strategies `hosts` and `dns`. On
   * Linux, a socket that `ifAddr` binds to one address receives no multicast: set `multicastIf` instead.
   */
  GOSSIP_RECEIVES_NOTHING: ['warn', 'discovery', 'always'],
  /**
   * Gossip cannot open or use a UDP socket, or cannot list the network interfaces, so nodes may not find each
   * other. It keeps trying, and open connections stay. Check that the interface is up and has a route, that
   * no other program holds the port for itself, and that no firewall or sandbox is in the way.
   */
  GOSSIP_SOCKET_FAILED: ['warn', 'discovery', 'minute'],
  /**
   * A peer has connected to this node, and the handshake has failed. The line gives the stage and the reason.
   * If the peer is one of your nodes, `beamish doctor` with its name checks each step of connecting. With
   * TLS, all nodes need the same kind of `tls` option, and valid, trusted certificates that fit their names.
   * Port scanners and health checks on the node's port also cause this.
   */
  HANDSHAKE_FAILED: ['warn', 'handshake', 'minute'],
  /**
   * A message or a reply cannot be sent to another node, or an item of a stream to browsers. It is too large,
   * or has a value that the receiver does not understand, as an Erlang node does not understand a `Date`.
   * Send plain data, or smaller messages; the line says what is wrong. For a reply, the caller gets an error
   * although the method has run. A reply also fails if the waiting replies exceed `limits.unsentBytes`.
   */
  MESSAGE_NOT_SERIALIZABLE: ['error', 'process', 'minute'],
  /**
   * Another node has sent a message or an exit reason that this node cannot decode, or that exceeds one of
   * its `limits`. The connection stays open, but the receiver does not get that value. The line says what is
   * wrong: change what the other node sends, or raise the limit.
   */
  MESSAGE_UNREADABLE: ['warn', 'connection', 'hour'],
  /**
   * The node takes the host in its name from a network interface that had no address when the node started.
   * The start waits for the address, which is common while a machine boots. If the address comes too late,
   * the node has a name that other machines may not reach, so restart it. To avoid both, start the node after
   * the network (systemd: `After=network-online.target`), or give it a `name` with a host.
   */
  NETWORK_ADDRESS_MISSING: ['warn', 'discovery', 'always'],
  /**
   * Gossip has heard another node with the same name as this node, and two such nodes cannot connect. Give
   * each node its own name, for example with the address of its machine as the host.
   */
  NODE_NAME_DUPLICATE: ['warn', 'discovery', 'minute'],
  /**
   * Gossip has heard a node on another machine, but the name of that node or of this one has a loopback
   * address, such as `127.0.0.1`. The two could not connect, so this node ignores the other. Start each node
   * with the address of its machine in its name.
   */
  NODE_NAME_LOOPBACK: ['warn', 'discovery', 'minute'],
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
