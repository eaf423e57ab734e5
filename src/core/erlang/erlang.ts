/**
 * The functions of Erlang's module `erlang` that other nodes may call with `exports: { erlang: true }`.
 * Shells and monitoring tools use them to look at a node. None of these functions changes the node. As in
 * Erlang, a wrong argument causes `badarg`, and a wrong number of them `undef`.
 */
import { type Atom, atom } from '../term/atom.ts';
import { AtomMap, atoms } from '../term/atom-map.ts';
import { Pid, Port, Ref } from '../term/identifiers.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { atomName, badarg } from './erlang-error.ts';
import { memory } from './erlang-memory.ts';
import { isProcessItem, ProcessInfo } from './erlang-process-info.ts';
import type { Statistics } from './erlang-statistics.ts';
import { type SystemView, systemInfo } from './erlang-system-info.ts';
import type { ExportedModules } from './exports.ts';
import { otpModule } from './otp-module.ts';

interface ErlangView extends SystemView {
  /** The connected nodes. Each connection has its own object. */
  readonly peers: () => Iterable<ConnectedNode>;
  readonly statistics: Statistics;
}

interface ConnectedNode {
  readonly name: string;
  readonly hidden: boolean;
}

export function erlangModule(view: ErlangView): ExportedModules[string] {
  const { processes, host, peers, statistics } = view;
  const info = new ProcessInfo(processes);
  const nodes = new Nodes(atom(processes.node), peers);

  const local = (pid: unknown): Pid => (pid instanceof Pid && processes.isLocal(pid) ? pid : badarg());

  const processInfo = (subject: unknown, ...args: readonly unknown[]): unknown => {
    const pid = local(subject);
    if (args.length === 0) return info.all(pid);
    const [items] = args;
    const one = (item: unknown, isListed: boolean): unknown => {
      if (item instanceof Tuple && item.length === 2 && item.at(0) === atom('dictionary'))
        return info.dictionaryEntry(pid, item.at(1));
      const name = atomName(item);
      // Erlang checks the item before it looks for the process.
      if (!isProcessItem(name)) return badarg();
      const found = info.one(pid, name);
      return isListed && Array.isArray(found) ? tuple(item, []) : found;
    };
    if (!Array.isArray(items)) return one(items, false);
    const all = items.map((item) => one(item, true));
    return processes.isAlive(pid) ? all : undefined;
  };

  return otpModule({
    node: [[0, 1], (...args) => (args.length === 0 ? atom(processes.node) : nodeOf(args[0]))],
    nodes: [[0, 1, 2], (...args) => nodes.list(...args)],
    processes: [[0], () => processes.processes()],
    registered: [[0], () => processes.registered().map((name) => atom(name))],
    whereis: [[1], (name) => processes.whereis(atomName(name))],
    is_process_alive: [[1], (pid) => processes.isAlive(local(pid))],
    process_info: [[1, 2], processInfo],
    ports: [[0], () => []],
    memory: [[0, 1], (...args) => memory(host, ...args)],
    statistics: [[1], (item) => statistics.of(item)],
    system_info: [[1], (item) => systemInfo(view, item)],
  });
}

function nodeOf(what: unknown): Atom {
  return what instanceof Pid || what instanceof Ref || what instanceof Port ? atom(what.node) : badarg();
}

class Nodes {
  readonly #here: Atom;
  readonly #peers: ErlangView['peers'];
  /** A number for each connection whose `connection_id` was asked for. */
  readonly #ids = new WeakMap<ConnectedNode, number>();
  #lastId = 0;

  constructor(here: Atom, peers: ErlangView['peers']) {
    this.#here = here;
    this.#peers = peers;
  }

  /** Returns names, or `{Name, Info}` tuples if a second argument, a map, names the wanted information. */
  list(...args: readonly unknown[]): readonly unknown[] {
    const types = args.length === 0 ? [atom('visible')] : Array.isArray(args[0]) ? args[0] : [args[0]];
    const wanted = new Set(
      types.map((type) => atomName(type, ['visible', 'hidden', 'connected', 'this', 'known'])),
    );
    const all = wanted.has('connected') || wanted.has('known');
    const peers = [...this.#peers()].filter(({ hidden }) => all || wanted.has(hidden ? 'hidden' : 'visible'));
    const withHere = wanted.has('this') || wanted.has('known');
    if (args.length < 2) return [...peers.map(({ name }) => atom(name)), ...(withHere ? [this.#here] : [])];
    const items = infoItems(args[1]);
    const info = (type: string, id: () => unknown) =>
      atoms({
        ...(items.has('connection_id') && { connection_id: id() }),
        ...(items.has('node_type') && { node_type: atom(type) }),
      });
    const listed = peers.map((peer) =>
      tuple(
        atom(peer.name),
        info(peer.hidden ? 'hidden' : 'visible', () => this.#idOf(peer)),
      ),
    );
    const here = info('this', () => undefined);
    return withHere ? [...listed, tuple(this.#here, here)] : listed;
  }

  #idOf(peer: ConnectedNode): number {
    const id = this.#ids.get(peer) ?? ++this.#lastId;
    this.#ids.set(peer, id);
    return id;
  }
}

/** Reads the map `#{connection_id => true, node_type => true}`. Each key may be missing or false. */
function infoItems(map: unknown): ReadonlySet<string> {
  const wanted = new Set<string>();
  // An empty map arrives as a plain object, because it has no keys that could be atoms.
  const isPlainObject =
    typeof map === 'object' && map !== null && Object.getPrototypeOf(map) === Object.prototype;
  if (!(map instanceof AtomMap || isPlainObject)) return badarg();
  for (const [name, value] of Object.entries(map)) {
    if (!(map instanceof AtomMap) || (name !== 'connection_id' && name !== 'node_type')) return badarg();
    if (value === true) wanted.add(name);
    else if (value !== false) return badarg();
  }
  return wanted;
}
