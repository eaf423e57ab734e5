/** Reads the list of hosts, decides which of them live, and deletes the entries of the others. */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import {
  boolean,
  fields,
  integer,
  listOf,
  number,
  optional,
  positions,
  type Shape,
  string,
} from '../../../../core/term/shape.ts';
import { isCode } from '../files/disk.ts';
import { whyNotLocal } from '../sqlite/sharing.ts';
import { attempt, isLockHeld, isRunning, type OsProcess, thisProcess } from './life.ts';

/** A living host answers a knock within a second. */
const KNOCK_MS = 2_500;
const ID = /^\d{1,15}_[0-9a-f]{16}$/;

/** What a node says about itself. */
export interface ListedNode {
  readonly node: string;
  readonly creation: number;
  /** Undefined if the node listens on all interfaces. */
  readonly address?: string | undefined;
  /** 0 if the node does not listen. */
  readonly port: number;
  readonly entities: readonly string[];
  /** The `storageIdOf` of all entities of the node, also of those that are stored elsewhere. */
  readonly storages: readonly (readonly [entity: string, id: string])[];
  readonly join: boolean;
}

/**
 * The JSON in a host's file. A reader deletes an entry that fails `faultOfEntry`, also that of a living host
 * of another release. So a new field must be optional, and no field may go.
 */
export interface Entry extends ListedNode, OsProcess {
  /** The device and inode of the list's folder. A copy of the folder has others. */
  readonly folder: string;
  readonly isOnNetwork: boolean;
  /** Whether the host lives exactly as long as its lock is held. */
  readonly hasLock: boolean;
  /**
   * Whether it has a lock that can prove its life, but not its end. A network volume may hide the lock from
   * another mount, and an app that copies its plain files drops the lock for a moment.
   */
  readonly hasWeakLock?: boolean | undefined;
}

const faultOfEntry = fields<Record<keyof Entry, Shape>>({
  node: string,
  creation: number,
  address: optional(string),
  port: integer(0, 0xffff),
  entities: listOf(string),
  storages: listOf(positions(string, string)),
  join: boolean,
  pid: integer(1, 2 ** 31 - 1),
  thread: number,
  machine: string,
  boot: optional(string),
  startTime: optional(string),
  pidNamespace: optional(string),
  networkNamespace: optional(string),
  folder: string,
  isOnNetwork: boolean,
  hasLock: boolean,
  hasWeakLock: optional(boolean),
});

/** `unproven`: a knock awaits its answer. The host may be dead, or use the original of this folder. */
type Life = 'alive' | 'unproven' | 'dead';

export interface ListedHost extends Entry {
  readonly id: string;
  readonly life: Exclude<Life, 'dead'>;
  readonly sharesLoopback: boolean;
  /** Whether its pid is the only proof of its life, and its port can be tested from here. */
  readonly livesByPid: boolean;
  readonly isThisThread: boolean;
}

export const identityOf = ({ dev, ino }: { dev: bigint; ino: bigint }): string => `${dev} ${ino}`;

export class HostList {
  readonly folder: string;
  readonly process: OsProcess = thisProcess();
  readonly isOnNetwork: boolean;
  readonly #knocks = new Map<string, { readonly name: string; readonly atMs: number; readonly life: Life }>();

  /** @param data - the database, or the folder `keys` */
  constructor(data: string) {
    const real = attempt(() => realpathSync(data)) ?? data;
    // Without the dot, `pm2 --watch` would restart the program for ever.
    this.folder = join(dirname(real), `.${basename(real)}-hosts`);
    this.isOnNetwork = whyNotLocal(this.folder) !== undefined;
  }

  /** Unlike a lookup of one name, this makes an NFS client ask its server. */
  #names(): string[] {
    try {
      return readdirSync(this.folder);
    } catch (error) {
      if (isCode(error, 'ENOENT', 'ENOTDIR')) return [];
      throw error;
    }
  }

  ids(names: readonly string[] = this.#names()): string[] {
    return names.filter((name) => ID.test(name));
  }

  identity(): string {
    return identityOf(statSync(this.folder, { bigint: true }));
  }

  /**
   * Returns those of the hosts that may live, and deletes the files of the others.
   *
   * @throws the error of the file system if it says nothing about a host, such as `EMFILE`
   */
  examine(ids: readonly string[]): ListedHost[] {
    return ids.flatMap((id) => {
      try {
        const host = this.#examine(id);
        if (host !== undefined) return [host];
        this.remove(id);
      } catch (error) {
        // A mount with a stale cache can fail like this for a living host.
        if (!isCode(error, 'ENOENT') || this.#names().includes(id)) throw error;
      }
      return [];
    });
  }

  #examine(id: string): ListedHost | undefined {
    const text = readFileSync(join(this.folder, id), 'utf8');
    const entry = attempt(() => JSON.parse(text)) as Entry;
    // An entry appears whole, so only a power failure leaves a damaged one.
    if (faultOfEntry(entry) !== undefined) return undefined;
    const life = this.#lifeOf(id, entry);
    if (life === 'dead') return undefined;
    const { pid, thread, networkNamespace } = this.process;
    const sharesLoopback = this.#isOnThisMachine(entry) && entry.networkNamespace === networkNamespace;
    const livesByPid = sharesLoopback && this.#sharesPids(entry);
    const isThisThread = livesByPid && entry.pid === pid && entry.thread === thread;
    return { ...entry, id, life, sharesLoopback, livesByPid, isThisThread };
  }

  #isOnThisMachine({ boot, machine, isOnNetwork }: Entry): boolean {
    if (boot !== undefined && this.process.boot !== undefined) return boot === this.process.boot;
    // A laptop changes its name with its network, so the name counts only if machines can share the disk.
    return !(isOnNetwork || this.isOnNetwork) || machine === this.process.machine;
  }

  /** A permission model can hide the namespace, and then an equal pid may be one of another container. */
  #sharesPids({ pidNamespace }: Entry): boolean {
    if (pidNamespace === undefined && globalThis.process.platform === 'linux') return false;
    return pidNamespace === this.process.pidNamespace;
  }

  #lifeOf(id: string, entry: Entry): Life {
    const isOnNetwork = entry.isOnNetwork || this.isOnNetwork;
    // Another boot id may be that of a reboot, or of a living sandbox with its own locks and device numbers.
    // A file server can keep the lock of a machine that has crashed.
    if (!this.#isOnThisMachine(entry)) return isOnNetwork ? this.#knock(id) : this.#lifeFromAfar(id, entry);
    // A network volume has another identity at each mount. On a local disk, this entry has come with a copy.
    if (entry.folder !== this.identity()) return isOnNetwork ? this.#lifeFromAfar(id, entry) : 'dead';
    if (this.#sharesPids(entry)) return isRunning(entry) ? 'alive' : 'dead';
    return this.#lifeByLock(id, entry) ?? this.#knock(id);
  }

  /** For a host whose lock this process may not see. */
  #lifeFromAfar(id: string, entry: Entry): Life {
    return this.#lifeByLock(id, entry) === 'alive' ? 'alive' : this.#knock(id);
  }

  /** Returns undefined if the lock proves nothing. */
  #lifeByLock(id: string, { hasLock, hasWeakLock }: Entry): Life | undefined {
    const isHeld = hasLock || hasWeakLock ? isLockHeld(join(this.folder, `${id}.lock`)) : undefined;
    if (isHeld) return 'alive';
    return hasLock && isHeld === false ? 'dead' : undefined;
  }

  /** Knocks again after each answer, so that the host's end is noticed too. */
  #knock(id: string): Life {
    const nowMs = performance.now();
    const last = this.#knocks.get(id);
    const names = this.#names();
    // Another reader may have deleted our knock together with the entry. That is no answer.
    if (!names.includes(id)) return 'dead';
    if (last !== undefined && names.includes(last.name))
      return nowMs - last.atMs < KNOCK_MS ? last.life : 'dead';
    // With a shared name, one reader would hide the answer from another. With the name of the last knock, a
    // mount that still caches that file fails with ENOENT.
    const name = `${id}.knock-${randomBytes(4).toString('hex')}`;
    writeFileSync(join(this.folder, name), '');
    const life = last === undefined ? 'unproven' : 'alive';
    this.#knocks.set(id, { name, atMs: nowMs, life });
    return life;
  }

  /** Deletes the entry first, and then the other files of the host, as far as this process may. */
  remove(id: string): void {
    this.#knocks.delete(id);
    const others = attempt(() => this.#names().filter((name) => name.startsWith(`${id}.`))) ?? [];
    for (const name of [id, ...others]) attempt(() => rmSync(join(this.folder, name)));
  }
}
