/** Pids, references and ports. Equal pids are one object, so `===` compares them: `internPid` finds it. */
import { recognise, shared } from '../copies.ts';
import { INSPECT, PRINT } from './print.ts';
import { WeakTable } from './weak-table.ts';

interface LocalProcess {
  /** The object that manages all processes of its node. Each node of a program has its own. */
  readonly system: object;
  /**
   * Whether the float 1.0 in its messages arrives as `float(1)`, and not as the number 1. The processes that
   * keep names and groups need this, because 1.0 and 1 are two different names.
   */
  readonly keepsFloats: boolean;
}

/**
 * The address of a process. Equal pids are the same object, also when they arrive from another node, so `===`
 * and `Map` keys work.
 *
 * @typeParam T - the actor behind the pid, or an interface with its methods; used by the type checker only
 */
export class Pid<T = unknown> {
  /** The name of its node, `name@host`. */
  readonly node: string;
  /** Unsigned 32-bit. */
  readonly id: number;
  /** Unsigned 32-bit. */
  readonly serial: number;
  /** Tells apart nodes that were started one after the other with the same name. Unsigned 32-bit. */
  readonly creation: number;
  // Private, so that `JSON.stringify` and test libraries see only the four parts above. For old targets,
  // esbuild breaks private methods of other classes that have the same name as a field in `#field in this`.
  // So the fields `#pidWire`, `#refKey` and `#slot` have names that occur only once.
  #pidWire: Uint8Array | undefined = undefined;
  /** Null if a node of this program has made the pid, and no process runs with it. */
  #process: LocalProcess | null | undefined = undefined;
  /** Never set. It only carries the type. */
  declare readonly __answers?: (type: T) => T;

  /** @internal decoders use `internPid` */
  constructor(node: string, id: number, serial: number, creation: number) {
    this.node = node;
    this.id = id;
    this.serial = serial;
    this.creation = creation;
  }

  /**
   * False for a proxy around a pid and for an object that inherits from a pid. These have the public
   * properties, but no private fields.
   * @internal
   */
  get isGenuine(): boolean {
    return #pidWire in this;
  }

  /** The pid as an encoded term (NEW_PID_EXT). The encoder sets it on first use. @internal */
  get wire(): Uint8Array | undefined {
    return #pidWire in this ? this.#pidWire : undefined;
  }

  /** @internal */
  set wire(wire: Uint8Array) {
    if (#pidWire in this) this.#pidWire = wire;
  }

  /**
   * The process with this pid while it runs in this program. Check its `system`: it may belong to another
   * node of the program, or to a stopped node with the same name. @internal
   */
  get process(): LocalProcess | undefined {
    return #pidWire in this ? (this.#process ?? undefined) : undefined;
  }

  /** @internal */
  set process(process: LocalProcess | undefined) {
    this.#process = process ?? null;
  }

  /** Whether the pid's own node has made this object, which it shows by setting `process`. @internal */
  get isOriginal(): boolean {
    return #pidWire in this && this.#process !== undefined;
  }

  [PRINT](): string {
    return `#Pid<${this.node}.${this.id}.${this.serial}>`;
  }

  toString(): string {
    return this[PRINT]();
  }

  [INSPECT](): string {
    return this[PRINT]();
  }
}

recognise(Pid, 'Pid');

interface LocalNode {
  pidOf(id: number, serial: number, creation: number): Pid | undefined;
}

/** A restarted node replaces the earlier node with its name. */
const localNodes = shared('localNodes', () => new WeakTable<string, LocalNode>());

/** Makes the pids of a node's running processes known to `internPid`. */
export function addLocalNode(name: string, node: LocalNode): void {
  localNodes.set(name, node);
}

const pids = shared('pids', () => new WeakTable<string, Pid>());

const pidKey = (node: string, id: number, serial: number, creation: number): string =>
  `${id}.${serial}.${creation}.${node}`;

/**
 * Returns the only `Pid` object with these parts: the object of a running process of this program, the object
 * from an earlier call, or a new object.
 */
export function internPid(node: string, id: number, serial: number, creation: number): Pid {
  const key = pidKey(node, id, serial, creation);
  const known = pids.get(key);
  if (known !== undefined) return known;
  const made = localNodes.get(node)?.pidOf(id, serial, creation) ?? new Pid(node, id, serial, creation);
  pids.set(key, made);
  return made;
}

/**
 * Makes a pid of this program known to `internPid`. Encoders call it when a pid is sent for the first time.
 * Only a pid that was sent can come back, so other pids need no entry in the table.
 */
export function publishPid(pid: Pid): void {
  if (!pid.isGenuine) return;
  const { node, id, serial, creation } = pid;
  const key = pidKey(node, id, serial, creation);
  // The original replaces any other object with the same parts, even after its process has ended. Such an
  // object can be left from an earlier simulation, whose seed gave its nodes the same creations.
  if (pid.isOriginal) pids.set(key, pid);
  else if (pids.get(key) === undefined)
    pids.set(key, localNodes.get(node)?.pidOf(id, serial, creation) ?? pid);
}

const refKey = ({ words, creation, node }: Ref): string => `${words.join('.')}.${creation}.${node}`;

/** An Erlang reference: a unique value. For example, a call and its reply carry the same reference. */
export class Ref {
  /** The name of the node that made the reference. */
  readonly node: string;
  /** Tells apart nodes that were started one after the other with the same name. Unsigned 32-bit. */
  readonly creation: number;
  /** 0 to 5 unsigned 32-bit numbers, in the order in which they are sent. */
  readonly words: readonly number[];
  #refKey: string | undefined;

  constructor(node: string, creation: number, words: readonly number[]) {
    this.node = node;
    this.creation = creation;
    this.words = words;
  }

  /** A string that is equal for equal references. Use it as the key of a `Map`. */
  get key(): string {
    // A proxy around a reference has no private fields.
    if (!(#refKey in this)) return refKey(this);
    this.#refKey ??= refKey(this);
    return this.#refKey;
  }

  [PRINT](): string {
    return `#Ref<${this.node}.${this.words.toReversed().join('.')}>`;
  }

  toString(): string {
    return this[PRINT]();
  }

  [INSPECT](): string {
    return this[PRINT]();
  }
}

recognise(Ref, 'Ref');

/**
 * An Erlang port: a node's handle for a file, a socket or an external program. Beamish cannot use a port, but
 * can send it back unchanged.
 */
export class Port {
  /** The name of the node that has the port. */
  readonly node: string;
  /** Unsigned 64-bit. */
  readonly id: bigint;
  /** Tells apart nodes that were started one after the other with the same name. Unsigned 32-bit. */
  readonly creation: number;

  constructor(node: string, id: bigint, creation: number) {
    this.node = node;
    this.id = id;
    this.creation = creation;
  }

  [PRINT](): string {
    return `#Port<${this.node}.${this.id}>`;
  }

  toString(): string {
    return this[PRINT]();
  }

  [INSPECT](): string {
    return this[PRINT]();
  }
}

recognise(Port, 'Port');
