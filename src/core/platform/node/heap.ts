/**
 * Tells how full V8's old space is. An OS process dies when that space is full, which can be far below
 * `heap_size_limit`: that limit includes the young generation, which can be large.
 *
 * Only the size after a full collection counts, because the rest may be garbage. Watching collections makes
 * each of them slower, so that begins only when much of the space is used.
 */
import v8 from 'node:v8';
import { resourceLimits } from 'node:worker_threads';
import type { Heap, HeapWatch } from '../index.ts';

const MIB = 1024 * 1024;
/** Above this share of the limit, collections are watched. */
const WATCHED = 0.5;
/**
 * Above this one, half of the gaps in pages count. V8 limits the pages, and large objects do not fit into
 * gaps.
 */
const FRAGMENTED = 0.65;
/** Without flags, the young generation has less than this share of `heap_size_limit`, */
const YOUNG_SHARE = 0.1;
/** and never more than this. */
const MAX_YOUNG_BYTES = 384 * MIB;
/** Bun has no old space, and its statistics walk the whole heap. */
const BUN_BYTES = 512 * MIB;

/**
 * No function of Node.js returns this limit, so it follows from the options.
 * @param flags - `NODE_OPTIONS`, followed by the options of the command line
 * @param threadMb - the limit of a worker thread
 */
export function oldSpaceLimit(heapLimit: number, flags: string, threadMb?: number): number {
  const bytesOf = (name: string): number | undefined => {
    const last = [...flags.replaceAll('_', '-').matchAll(new RegExp(`--${name}=(\\d+)`, 'g'))].at(-1);
    return Number(last?.[1]) * MIB || undefined;
  };
  const semiSpace = bytesOf('max-semi-space-size');
  const given = bytesOf('max-old-space-size') ?? (threadMb && threadMb * MIB);
  // The program may have changed `NODE_OPTIONS` for its children.
  const fits =
    given && given <= heapLimit && heapLimit - given <= Math.max(MAX_YOUNG_BYTES, 6 * (semiSpace ?? 0));
  if (fits) return given;
  return semiSpace && 3 * semiSpace < heapLimit ? heapLimit - 3 * semiSpace : heapLimit * (1 - YOUNG_SHARE);
}

const isOld = (space: string): boolean => !space.startsWith('new_');

class V8Heap implements Heap {
  #limitBytes: number | undefined;
  #profiler: v8.GCProfiler | undefined;
  /** Made at the last reading without a profiler. A full collection clears it. */
  #witness: WeakRef<object> | undefined;

  get limitBytes(): number {
    this.#limitBytes ??= oldSpaceLimit(
      v8.getHeapStatistics().heap_size_limit,
      [process.env.NODE_OPTIONS, ...process.execArgv].join(' '),
      resourceLimits?.maxOldGenerationSizeMb,
    );
    return this.#limitBytes;
  }

  liveBytes(): number | undefined {
    const collections = this.#profiler?.stop()?.statistics;
    let usedBytes = 0;
    for (const { space_name: name, space_used_size: bytes } of v8.getHeapSpaceStatistics())
      if (isOld(name)) usedBytes += bytes;
    if (usedBytes < WATCHED * this.limitBytes) {
      this.#profiler = undefined;
      this.#witness = new WeakRef({});
      return usedBytes;
    }
    this.#profiler ??= new v8.GCProfiler();
    this.#profiler.start();
    if (collections === undefined) {
      const hasCollected = this.#witness !== undefined && this.#witness.deref() === undefined;
      return hasCollected ? usedBytes : undefined;
    }
    const last = collections.findLast(({ gcType }) => gcType === 'MarkSweepCompact');
    if (last === undefined) return undefined;
    let liveBytes = 0;
    let gapBytes = 0;
    for (const { spaceName, spaceSize, spaceUsedSize } of last.afterGC.heapSpaceStatistics) {
      if (!isOld(spaceName)) continue;
      liveBytes += spaceUsedSize;
      gapBytes += spaceSize - spaceUsedSize;
    }
    return liveBytes > FRAGMENTED * this.limitBytes ? liveBytes + gapBytes / 2 : liveBytes;
  }

  watch(): HeapWatch {
    return new V8HeapWatch(this.limitBytes);
  }

  stop(): void {
    this.#profiler?.stop();
    this.#profiler = this.#witness = undefined;
  }
}

/** Shares of the heap's limit. Above this one, V8 soon gives up. */
const FULL = 0.93;
/** Work that has taken less is not the cause of a full heap, and goes on. */
const HARMLESS = 0.1;
/** So little earlier content counts without a collection, because the first one may already be fatal. */
const BASELINE = 0.4;
/** Watching collections makes them slower, so that begins only when the work has taken this much. */
const NOTABLE = 0.02;

/**
 * V8 limits the pages of old objects, with their gaps. The young objects of the work will move there. Gaps
 * count in full, although some work would fit into them: V8 can run out of memory first.
 */
function occupiedBytes(): number {
  let bytes = 0;
  for (const space of v8.getHeapSpaceStatistics())
    bytes += isOld(space.space_name) ? space.space_size : space.space_used_size;
  return bytes;
}

/**
 * Notices that one synchronous piece of work, the decoding of a long message, is about to fill the heap.
 *
 * The length of a message does not tell that: one byte can become an object of 56 bytes. So the heap is
 * measured during the work. A full heap alone proves nothing either, because it may hold the garbage of
 * earlier work, and no documented function starts a collection. Much earlier content therefore counts only
 * after a full collection, which V8 starts by itself as the heap nears its limit.
 */
class V8HeapWatch implements HeapWatch {
  readonly #limitBytes: number;
  /** The lowest reading. All above it belongs to the work. */
  #leastBytes = occupiedBytes();
  #profiler: v8.GCProfiler | undefined;
  #hasCollected = false;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  hasRoom(bytes: number): boolean {
    const used = occupiedBytes();
    this.#leastBytes = Math.min(this.#leastBytes, used);
    const all = (used + bytes) / this.#limitBytes;
    const earlier = this.#leastBytes / this.#limitBytes;
    const own = all - earlier;
    if (all > FULL && own > HARMLESS) {
      // A profiler reports its collections only when it stops.
      this.stop();
      if (this.#hasCollected || own > FULL || earlier < BASELINE) return false;
    }
    if (own > NOTABLE && this.#profiler === undefined) {
      this.#profiler = new v8.GCProfiler();
      this.#profiler.start();
    }
    return true;
  }

  stop(): void {
    const collections = this.#profiler?.stop()?.statistics ?? [];
    this.#hasCollected ||= collections.some(({ gcType }) => gcType === 'MarkSweepCompact');
    this.#profiler = undefined;
  }
}

function heapOf({ bun, deno }: NodeJS.ProcessVersions): Heap {
  if (bun !== undefined) return { limitBytes: BUN_BYTES };
  // Deno has no `GCProfiler`.
  if (deno !== undefined) return { limitBytes: oldSpaceLimit(v8.getHeapStatistics().heap_size_limit, '') };
  return new V8Heap();
}

export const heap = heapOf(process.versions);
