import { PassThrough } from 'node:stream';

/** What React's `renderToPipeableStream` returns. */
interface Pipeable {
  pipe(destination: NodeJS.WritableStream): unknown;
  abort?(reason?: unknown): void;
}

type Parts = Iterable<unknown> | AsyncIterable<unknown>;

/**
 * Returns the parts of a result, if it is an iterable, a generator, or a stream of Node.js, of the web
 * standard or of React. Any other value is the only part, and so is a string or a `Uint8Array`.
 */
export function partsOf(result: unknown, signal: AbortSignal): Parts {
  if (typeof result !== 'object' || result === null) return [result];
  if (Symbol.asyncIterator in result) return result as AsyncIterable<unknown>;
  if ('pipe' in result && typeof result.pipe === 'function') {
    const pipeable = result as Pipeable;
    const through = new PassThrough();
    signal.addEventListener('abort', () => pipeable.abort?.(signal.reason));
    pipeable.pipe(through);
    return through;
  }
  if (Symbol.iterator in result && !(result instanceof Uint8Array)) return result as Iterable<unknown>;
  return [result];
}
