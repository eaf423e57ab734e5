/**
 * Answers the calls of name servers, also of this node's own: they set and free locks, change names under the
 * lock, and ask questions. `machine.ts` passes them on, and returns the actions that they cause.
 */
import { Atom, atom } from '../../term/atom.ts';
import { Pid } from '../../term/identifiers.ts';
import { isTerm } from '../../term/term-map.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import type { JoinsOptions } from './joins.ts';
import type { LockTable } from './locks.ts';
import { GLOBAL, HELD, type Lock, readLock, VSN, WAIT } from './messages.ts';
import type { Registrar } from './registrar.ts';

export const MALFORMED: unique symbol = Symbol('malformed');

const YES = atom('yes');
const OK = atom('ok');

interface Parts extends Pick<JoinsOptions, 'members' | 'table' | 'writer' | 'actions'> {
  readonly locks: LockTable;
  readonly registrar: Registrar;
}

export class Requests {
  readonly #o: Parts;
  /**
   * For each process of another node that holds the lock on names, the names that it has changed. Some
   * members may not have these changes yet.
   */
  readonly #changes = new Map<Pid, unknown[]>();

  constructor(parts: Parts) {
    this.#o = parts;
  }

  serve(request: unknown, from: Pid): unknown {
    if (request instanceof Atom) return this.#query(request.name);
    if (!(request instanceof Tuple) || !(request.elements[0] instanceof Atom)) return MALFORMED;
    const [{ name: type }, ...args] = request.elements as readonly [Atom, ...unknown[]];
    switch (`${type}/${args.length}`) {
      case 'register/3':
        return this.#register(args, from) ? YES : MALFORMED;
      case 'register_ext/4': {
        const [name, pid, , node] = args;
        if (!(node instanceof Atom) || !this.#register(args, from)) return MALFORMED;
        if (this.#o.table.get(name)?.pid === pid)
          this.#o.table.external.set(name, tuple(name, pid as Pid, node));
        return YES;
      }
      case 'unregister/1':
        if (!isTerm(args[0])) return MALFORMED;
        this.#change(args[0], from, () => this.#o.writer.delete(args[0]));
        return OK;
      case 'beamish_held/1': {
        const [names] = args;
        if (!Array.isArray(names) || !names.every(isTerm)) return MALFORMED;
        return names.map((name) => this.#holderFor(from.node, name));
      }
      case 'beamish_keep/1':
      case 'set_lock/1': {
        const lock = readLock(args[0]);
        return lock === undefined ? MALFORMED : this.#setLock(lock, from, type === 'beamish_keep');
      }
      case 'del_lock/1': {
        const lock = readLock(args[0]);
        if (lock === undefined) return MALFORMED;
        if (this.#o.locks.delete(lock, from)) this.#o.actions.demonitor(from);
        if (!this.#o.locks.holdsGlobal(from)) this.#changes.delete(from);
        return true;
      }
      default:
        return MALFORMED;
    }
  }

  /** A node without a majority keeps the names of silent nodes. They hold up no node that has a majority. */
  #holderFor(asker: string, name: unknown): Pid | false {
    const { whereis, isUnreached, isUninformed } = this.#o.members.watched;
    const pid = whereis(name);
    return pid !== undefined && (!isUnreached(pid.node) || isUninformed(asker)) && pid;
  }

  #setLock(lock: Lock, from: Pid, isRenewal: boolean): unknown {
    const { watched } = this.#o.members;
    const [resource] = lock.elements;
    if (resource === GLOBAL && watched.isCutOff(from.node)) return false;
    if (resource !== GLOBAL && !isRenewal && watched.isUninformed(from.node)) return WAIT;
    const outcome = this.#o.locks.set(lock, from);
    if (outcome === 'set') this.#o.actions.monitor(from);
    if (!isRenewal || outcome === 'set') return outcome !== 'refused';
    return outcome === 'held' ? HELD : this.#o.locks.holderOf(resource);
  }

  #query(type: string): unknown {
    switch (type) {
      case 'get_known':
        return [...this.#o.members.known.keys()].map(atom);
      case 'get_synced':
        return [...this.#o.members.synced].map(atom);
      case 'get_protocol_version':
        return VSN;
      case 'get_names_ext':
        return [...this.#o.table.external.values()];
      default:
        return MALFORMED;
    }
  }

  #register([name, pid, resolver]: readonly unknown[], from: Pid): boolean {
    if (!isTerm(name) || !(pid instanceof Pid) || !isTerm(resolver)) return false;
    this.#change(name, from, () => this.#o.writer.insert(name, pid, resolver, from));
    return true;
  }

  #isMember(node: string): boolean {
    return node === this.#o.members.self || this.#o.members.known.has(node);
  }

  /**
   * A node can count this node as a member by mistake, for example from before a restart. It has not seen the
   * names of our partition, so it can neither take them away nor bring in members, which would take them for
   * free. The join that follows compares the names, and resolves conflicts.
   */
  heeds(sender: string): boolean {
    if (this.#isMember(sender)) return true;
    this.#o.actions.count('global.ignored.late');
    return false;
  }

  #change(name: unknown, from: Pid, apply: () => void): void {
    if (!this.#hasLock(from)) return;
    const holder = this.#o.table.get(name)?.pid;
    const isOurs = holder !== undefined && this.#isMember(holder.node);
    if (!isOurs || this.heeds(from.node)) apply();
    this.#remember(from, name);
    // The sender may have lost a member. Witnesses tell that member the names of the sender's processes. This
    // node passes on the changes of all other names.
    const entry = this.#o.table.get(name);
    const isOfOthers = [holder, entry?.pid].some((pid) => pid !== undefined && pid.node !== from.node);
    if (entry?.pid !== holder && isOfOthers && from.node !== this.#o.members.self)
      if (this.#o.members.watched.isIncomplete(from.node)) this.#o.registrar.repair(name, entry, true);
  }

  /**
   * A change whose sender no longer has the lock is ignored: it has waited for a connection, and another
   * process may have got the name meanwhile. The next join tells the sender which process has the name.
   */
  #hasLock(from: Pid): boolean {
    if (this.#o.locks.holdsGlobal(from)) return true;
    this.#o.actions.count('global.ignored.late');
    return false;
  }

  #remember(registrar: Pid, name: unknown): void {
    if (registrar.node === this.#o.members.self) return;
    // The sender counts this node as a member, but is none of ours. It may not reach our members, and
    // those that still count it as a member accept a change that this node has ignored.
    if (!this.#o.members.known.has(registrar.node)) this.#o.registrar.repair(name, this.#o.table.get(name));
    this.#changes.getOrInsert(registrar, []).push(name);
  }

  /**
   * If the process that changes names ends before it has told all members about a change, each member that
   * has the change sends the change to the other members.
   */
  repairChangesOf(registrar: Pid): void {
    const names = this.#changes.get(registrar);
    this.#changes.delete(registrar);
    for (const name of names ?? []) this.#o.registrar.repair(name, this.#o.table.get(name));
  }
}
