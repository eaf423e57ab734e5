/**
 * Copies the keys of `files()` as they are at one moment, while hosts write them.
 *
 * Files are copied again until a whole pass finds no change. Each copy was then made before that pass, and
 * was still current during it. So all copies were current when the pass began.
 *
 * A file may change once the pass has checked it. So a pass checks the busiest files first, then looks for
 * new keys, and checks the quiet files last. The first of these stages that finds a change ends the pass.
 */
import { existsSync, mkdirSync, opendirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { isCode } from '../backends/files/disk.ts';
import { isName } from '../backends/files/names.ts';
import { parseFile } from '../backends/files/state-file.ts';
import { whyNotLocal } from '../backends/sqlite/sharing.ts';
import { HeldFiles } from './held-files.ts';
import { type Content, hasState, isUnchanged, readKey, type Version } from './key-file.ts';

/** A copy gives up when it has tried for so long, and has also made `MIN_PASSES`. */
const PATIENCE_MS = 30_000;
const MIN_PASSES = 10;
/** How long the copy keeps the event loop at a time. */
const SLICE_MS = 4;
/** How many files each tier holds. A changed file enters the first tier, and pushes older ones down. */
const TIER_SIZES = [16, 512, Number.POSITIVE_INFINITY];
/** Copies wait in memory up to this size, because a write would make the pass longer. */
const BUFFER_BYTES = 16 * 2 ** 20;
/** What a waiting copy counts at least. A small `Buffer` keeps a part of its pool alive. */
const MIN_COPY_BYTES = 4_096;

/**
 * Counts the keys, including removed ones, and the bytes of their files. A restore compares this JSON as text
 * with that of an older backup, so the fields, their order and the way of counting must stay.
 */
export interface Totals {
  readonly keys: number;
  readonly bytes: number;
}

/**
 * The copy has no `.origin`, so its first host rebuilds `alarms/` and `removed/`. The caller syncs the copy.
 *
 * @param root - the folder that contains `keys`
 * @param to - the new folder `keys`
 * @throws Error if a file is damaged, or no pass is free of changes
 */
export async function copyFiles(root: string, to: string): Promise<Totals> {
  mkdirSync(to);
  const isLocal = whyNotLocal(join(root, 'keys')) === undefined;
  const held = new HeldFiles(isLocal);
  return await new FilesCopy(root, to, isLocal, held).run().finally(() => held.close());
}

class FilesCopy {
  readonly #root: string;
  readonly #to: string;
  readonly #isLocal: boolean;
  readonly #held: HeldFiles;
  /** The version of each copy, by its path below `keys`. */
  readonly #tiers = TIER_SIZES.map(() => new Map<string, Version>());
  /** Undefined stands for a file that has been deleted. */
  readonly #unwritten = new Map<string, Content | undefined>();
  #unwrittenBytes = 0;
  #yieldedMs = performance.now();

  constructor(root: string, to: string, isLocal: boolean, held: HeldFiles) {
    this.#root = root;
    this.#to = to;
    this.#isLocal = isLocal;
    this.#held = held;
  }

  async run(): Promise<Totals> {
    await this.#copyNew();
    await this.#write();
    const startMs = performance.now();
    for (let passes = 1; await this.#findsChange(); passes += 1)
      if (passes >= MIN_PASSES && performance.now() - startMs > PATIENCE_MS)
        throw new Error(
          `the files kept changing for ${PATIENCE_MS / 1_000} s, so no copy of them was consistent. Try again under less load, stop the nodes, or back up a snapshot of the volume. SQLite and PostgreSQL can be backed up under any load`,
        );
    await this.#write();
    const totals = { keys: 0, bytes: 0 };
    for (const tier of this.#tiers)
      await this.#each(tier.keys(), (name) => {
        const copy = statSync(join(this.#to, name));
        totals.keys += 1;
        if (copy.isFile()) totals.bytes += copy.size;
      });
    return totals;
  }

  async #findsChange(): Promise<boolean> {
    for (const tier of this.#tiers.slice(0, -1)) if (await this.#copyChanged(tier)) return true;
    return (await this.#copyNew()) || (await this.#copyChanged(this.#tiers.at(-1)!));
  }

  async #copyChanged(tier: Map<string, Version>): Promise<boolean> {
    const changed: string[] = [];
    await this.#each(tier, ([name, version]) => {
      if (!isUnchanged(this.#root, name, version, this.#isLocal)) changed.push(name);
    });
    for (const name of changed) tier.delete(name);
    await this.#each(changed, (name) => {
      if (!this.#copy(name)) this.#unwritten.set(name, undefined);
    });
    return changed.length > 0;
  }

  async #copyNew(): Promise<boolean> {
    let hasFound = false;
    await this.#each(keyNamesIn(this.#root), (name) => {
      if (!this.#tiers.some((tier) => tier.has(name)) && this.#copy(name)) hasFound = true;
    });
    return hasFound;
  }

  /** Returns false if the key has no file. */
  #copy(name: string): boolean {
    const found = readKey(this.#root, name, { holder: this.#held });
    if (found === undefined || !hasState(found.content)) return false;
    this.#unwrittenBytes += sizeOf(found.content) - sizeOf(this.#unwritten.get(name));
    this.#unwritten.set(name, found.content);
    let entry: readonly [string, Version] = [name, found.version];
    for (const [index, tier] of this.#tiers.entries()) {
      if (tier.set(...entry).size <= TIER_SIZES[index]!) break;
      entry = tier.entries().next().value!;
      tier.delete(entry[0]);
    }
    return true;
  }

  async #write(): Promise<void> {
    this.#unwrittenBytes = 0;
    await this.#each(this.#unwritten, ([name, content]) => {
      // Throws if the file is damaged.
      if (Buffer.isBuffer(content)) parseFile(join(this.#root, 'keys', name), content);
      const path = join(this.#to, name);
      if (existsSync(path)) rmSync(path, { recursive: true });
      for (const [inner, bytes] of filesOf(content)) {
        mkdirSync(dirname(join(path, inner)), { recursive: true });
        writeFileSync(join(path, inner), bytes);
      }
    });
    this.#unwritten.clear();
  }

  /** Loops without exhausting the memory, or starving the rest of the program. */
  async #each<T>(items: Iterable<T>, work: (item: T) => void): Promise<void> {
    for (const item of items) {
      work(item);
      if (this.#unwrittenBytes > BUFFER_BYTES) await this.#write();
      if (performance.now() - this.#yieldedMs < SLICE_MS) continue;
      await setImmediate();
      this.#yieldedMs = performance.now();
    }
  }
}

const filesOf = (content: Content | undefined): (readonly [path: string, bytes: Buffer])[] =>
  Buffer.isBuffer(content) ? [['', content]] : [...(content ?? [])];

const sizeOf = (content: Content | undefined): number =>
  filesOf(content).reduce((sum, [, bytes]) => sum + Math.max(bytes.length, MIN_COPY_BYTES), 0);

/**
 * Lists the keys that may have a file, most of them twice. Some file systems leave a file out of a listing
 * if a save replaces it meanwhile. The folder of such a key in `open` is never renamed.
 */
export function* keyNamesIn(root: string): Generator<string> {
  for (const folder of ['open', 'migrating', 'keys'])
    for (const entity of namesIn(join(root, folder))) {
      // Throws for a link to a volume that is not mounted, whose keys would be missing in the copy.
      if (folder === 'keys') statSync(join(root, folder, entity));
      for (const name of namesIn(join(root, folder, entity))) yield `${entity}/${name}`;
    }
}

/** Lists the entries that belong to the storage. A missing folder has none. */
export function* namesIn(folder: string): Generator<string> {
  try {
    const entries = opendirSync(folder, { bufferSize: 1_024 });
    try {
      for (let entry = entries.readSync(); entry !== null; entry = entries.readSync())
        if (isName(entry.name)) yield entry.name;
    } finally {
      entries.closeSync();
    }
  } catch (error) {
    if (!isCode(error, 'ENOENT', 'ENOTDIR')) throw error;
  }
}
