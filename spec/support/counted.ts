/** Counts allocated memory and system calls. Unlike a duration, these numbers do not depend on the speed of the machine. */
import { setFlagsFromString } from 'node:v8';
import type { Stream, Streams } from '../../src/core/platform/streams.ts';
import { watchedStreams } from './watched-streams.ts';

/**
 * Returns how many bytes of heap one operation allocates, garbage included. A garbage collection or the compiler of V8 can disturb a
 * measurement, so the result is the smallest of three medians.
 * @param perStep - operations between two measurements. Keep it small, so that the garbage collector rarely runs between them
 */
export async function bytesMade(work: (count: number) => Promise<void>, perStep = 200): Promise<number> {
  // Otherwise V8 compiles in another thread. On a busy machine that takes so long that we would measure code that is not optimized.
  setFlagsFromString('--no-concurrent-recompilation');
  for (let i = 0; i < WARM_STEPS; i++) await work(perStep);
  const medians: number[] = [];
  for (let round = 0; round < 3; round++) {
    const steps: number[] = [];
    for (let i = 0; i < STEPS; i++) {
      const before = process.memoryUsage().heapUsed;
      await work(perStep);
      steps.push((process.memoryUsage().heapUsed - before) / perStep);
    }
    const made = steps.filter((bytes) => bytes > 0).sort((a, b) => a - b);
    medians.push(made[made.length >> 1] ?? 0);
  }
  return Math.min(...medians);
}

const WARM_STEPS = 150;
const STEPS = 60;

export interface SystemCalls {
  writes: number;
  writtenBytes: number;
  reads: number;
  readBytes: number;
}

export function countedStreams(streams: Streams): { readonly streams: Streams; readonly calls: SystemCalls } {
  const calls: SystemCalls = { writes: 0, writtenBytes: 0, reads: 0, readBytes: 0 };
  const count = (stream: Stream): Stream => {
    const { write, writeAll } = stream;
    stream.write = (bytes) => {
      calls.writes += 1;
      calls.writtenBytes += bytes.length;
      return write.call(stream, bytes);
    };
    stream.writeAll = (pieces) => {
      calls.writes += 1;
      for (const piece of pieces) calls.writtenBytes += piece.length;
      return writeAll.call(stream, pieces);
    };
    return stream;
  };
  const watched = watchedStreams(streams, (bytes) => {
    calls.reads += 1;
    calls.readBytes += bytes;
  });
  return {
    calls,
    streams: {
      ...watched,
      listen: (options, onStream) => watched.listen(options, (stream) => onStream(count(stream))),
      connect: async (options) => count(await watched.connect(options)),
    },
  };
}
