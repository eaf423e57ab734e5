/** The entry of one host in the list: its place in the order, its lock, and its answers to knocks. */
import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { OnDisk } from '../../contract/abilities.ts';
import { isCode } from '../files/disk.ts';
import { attempt, type Lock, takeLock, tryLock } from './life.ts';
import { type Entry, HostList, identityOf, type ListedNode } from './list.ts';

/** The last host that stops removes the folder, perhaps just as another host writes into it. */
const WRITE_ATTEMPTS = 3;

/** A copy of the folder can spoil an attempt to take a weak lock. Some volumes fail every attempt. */
const LOCK_ATTEMPTS = 10;

const numberOf = (id: string): number => Number.parseInt(id, 10);

const isBefore = (one: string, other: string): boolean =>
  numberOf(one) === numberOf(other) ? one < other : numberOf(one) < numberOf(other);

export class OwnEntry {
  readonly list: HostList;
  /** The ids of the hosts that came earlier, as of the last `refresh`. */
  earlier: readonly string[] = [];
  /** Why this host is not listed. Each `refresh` tries again. */
  failure: unknown;
  /** False until this host is listed and has read the list. Until then, any host may have come earlier. */
  knowsEarlier = false;
  readonly #node: ListedNode;
  readonly #hasLock: boolean;
  #id = '';
  #folderIdentity = '';
  #lock: Lock | undefined;
  /** The attempts in a row that have not got the weak lock. */
  #failedLocks = 0;
  #isClosed = false;

  /** Lists the host behind all others. An error goes into `failure`, which the caller reports. */
  constructor({ backend, path }: OnDisk, node: ListedNode) {
    if (backend === 'files') attempt(() => mkdirSync(dirname(path), { recursive: true }));
    this.list = new HostList(path);
    this.#node = node;
    const usesSqlite = backend === 'sqlite' || attempt(() => statSync(path).isFile()) === true;
    this.#hasLock = usesSqlite && process.platform === 'linux' && !this.list.isOnNetwork;
    this.#enter();
  }

  #enter(): void {
    try {
      // Repeats if a host with a higher number has appeared, which may have missed our entry.
      while (!this.knowsEarlier) {
        this.#withdraw();
        this.#id = `${Math.max(0, ...this.list.ids().map(numberOf)) + 1}_${randomBytes(8).toString('hex')}`;
        this.#write();
        this.earlier = this.list.ids().filter((id) => id !== this.#id);
        // A later host would not find this one, so this one must count as the later.
        if (this.failure !== undefined) return;
        this.knowsEarlier = this.earlier.every((id) => isBefore(id, this.#id));
      }
    } catch (error) {
      this.failure = error;
    }
  }

  #write(): void {
    for (let attempts = 0; attempts < WRITE_ATTEMPTS; attempts += 1) {
      try {
        this.#writeOnce();
        this.failure = undefined;
        return;
      } catch (error) {
        // Without the folder of the data, no other host can use the data either.
        this.failure = isCode(error, 'ENOENT', 'ENOTDIR') ? undefined : error;
      }
    }
  }

  #writeOnce(): void {
    const { folder, process, isOnNetwork } = this.list;
    const file = join(folder, this.#id);
    const hasLock = this.#hasLock;
    createLikeParent(folder);
    // From here on, the folder is not empty, so nobody removes it.
    writeFileSync(`${file}.new`, '');
    this.#unlock();
    if (hasLock) this.#lock = takeLock(`${file}.lock`);
    else if (globalThis.process.platform === 'linux') {
      this.#lock = tryLock(`${file}.lock`);
      this.#failedLocks = this.#lock === undefined ? this.#failedLocks + 1 : 0;
    }
    const locks = { hasLock, hasWeakLock: !hasLock && this.#lock !== undefined };
    const entry: Entry = { ...this.#node, ...process, folder: this.list.identity(), isOnNetwork, ...locks };
    writeFileSync(`${file}.new`, JSON.stringify(entry));
    attempt(() => chmodSync(`${file}.new`, 0o644));
    renameSync(`${file}.new`, file);
    this.#folderIdentity = entry.folder;
  }

  /**
   * Answers knocks, and lists the host again if its entry or its lock is gone. Call this each second. Unless
   * somebody has touched the folder, nothing is written, and a volume that hangs blocks no other code.
   */
  async refresh(): Promise<void> {
    const { folder } = this.list;
    const [names, stats] = await Promise.all([readdir(folder), stat(folder, { bigint: true })]).catch(
      (error: unknown): [string[], undefined] => {
        if (isCode(error, 'ENOENT', 'ENOTDIR')) return [[], undefined];
        throw error;
      },
    );
    if (this.#isClosed) return;
    if (!this.knowsEarlier) return this.#enter();
    const isListed = stats && identityOf(stats) === this.#folderIdentity && names.includes(this.#id);
    const triesAgain = this.#failedLocks > 0 && this.#failedLocks < LOCK_ATTEMPTS;
    if (!isListed || triesAgain || this.#lock?.isHeld() === false || this.failure !== undefined)
      this.#write();
    for (const name of names)
      if (name.startsWith(`${this.#id}.knock`)) attempt(() => rmSync(join(folder, name)));
    this.earlier = this.list.ids(names).filter((id) => isBefore(id, this.#id));
  }

  #unlock(): void {
    this.#lock?.release();
    this.#lock = undefined;
  }

  #withdraw(): void {
    this.#unlock();
    if (this.#id !== '') this.list.remove(this.#id);
  }

  close(): void {
    this.#isClosed = true;
    this.#withdraw();
    attempt(() => rmdirSync(this.list.folder));
  }
}

/** Gives a new folder the owner and mode of its parent, so that a script under sudo locks no server out. */
function createLikeParent(folder: string): void {
  const { mode, uid, gid } = statSync(dirname(folder));
  try {
    mkdirSync(folder);
  } catch (error) {
    if (isCode(error, 'EEXIST')) return;
    throw error;
  }
  attempt(() => chownSync(folder, uid, gid));
  attempt(() => chmodSync(folder, mode));
}
