import { PassThrough, type Readable } from 'node:stream';

/** What React's `renderToPipeableStream` returns. */
interface Pipeable {
  pipe(destination: NodeJS.WritableStream): unknown;
  abort?(reason?: unknown): void;
}

interface Parts {
  next(): IteratorResult<unknown> | Promise<IteratorResult<unknown>>;
  /** A stream ends at once, even while `next()` waits; a generator at its next `yield`. */
  close(reason: unknown): Promise<unknown>;
}

/**
 * Returns the parts of a result, if it is an iterable, a generator, or a stream of Node.js, of the web
 * standard or of React. Any other value is the only part, and so is a string or a `Uint8Array`.
 */
export function partsOf(result: unknown): Parts {
  if (typeof result !== 'object' || result === null) return ofIterator([result].values());
  if (Symbol.asyncIterator in result) {
    if (has(result, 'getReader')) return ofWebStream(result as ReadableStream);
    if (has(result, 'pipe') && has(result, 'on') && has(result, 'destroy'))
      return ofNodeStream(result as Readable);
    return ofIterator((result as AsyncIterable<unknown>)[Symbol.asyncIterator]());
  }
  if (has(result, 'pipe')) return ofPipeable(result as Pipeable);
  if (Symbol.iterator in result && !(result instanceof Uint8Array))
    return ofIterator((result as Iterable<unknown>)[Symbol.iterator]());
  return ofIterator([result].values());
}

function has(object: object, method: string): boolean {
  return typeof (object as Record<string, unknown>)[method] === 'function';
}

function ofIterator(iterator: Iterator<unknown> | AsyncIterator<unknown>): Parts {
  return { next: () => iterator.next(), close: async () => iterator.return?.() };
}

/** The stream's own iterator would cancel it only after its next chunk has arrived. */
function ofWebStream(stream: ReadableStream): Parts {
  const reader = stream.getReader();
  return {
    next: () => reader.read() as Promise<IteratorResult<unknown>>,
    close: (reason) => reader.cancel(reason),
  };
}

/** The stream's own iterator would destroy it only after its next chunk has arrived. */
function ofNodeStream(stream: Readable): Parts {
  const iterator = stream[Symbol.asyncIterator]();
  return {
    next: () => iterator.next(),
    close: async () => {
      // A stream that was never read has no listener for errors, and may still fail to open.
      stream.on('error', () => {});
      stream.destroy();
      await iterator.return?.();
    },
  };
}

function ofPipeable(pipeable: Pipeable): Parts {
  const through = new PassThrough();
  pipeable.pipe(through);
  const { next, close } = ofNodeStream(through);
  return {
    next,
    close: async (reason) => {
      pipeable.abort?.(reason);
      await close(reason);
    },
  };
}
