import { once } from 'node:events';
import { createReadStream, writeFileSync } from 'node:fs';
import { PassThrough } from 'node:stream';
import { signal } from 'beamish/elixir';

/** Returns a stream that has one chunk and then stays open. Writes the file when the stream is closed. */
export const quiet = (kind, file, chunk = 'first') => {
  const closed = () => writeFileSync(file, '');
  if (kind === 'web')
    return new ReadableStream({ start: (controller) => controller.enqueue(chunk), cancel: closed });
  if (kind === 'pipeable') return { pipe: (destination) => destination.write(chunk), abort: closed };
  const stream = new PassThrough({ objectMode: true }).on('close', closed);
  stream.write(chunk);
  return stream;
};

export const afterAbort = async (kind, file, started) => {
  writeFileSync(started, '');
  await once(signal(), 'abort');
  return quiet(kind, file);
};

export const unsendable = (kind, file) =>
  quiet(kind, file, {
    toJSON() {
      throw new RangeError('unsendable');
    },
  });

export const failed = async () => new PassThrough().destroy(new RangeError('failed at once'));

export const missingAfterAbort = async (file, started) => {
  writeFileSync(started, '');
  await once(signal(), 'abort');
  return createReadStream(`${file}/none`).on('close', () => writeFileSync(file, ''));
};

export function* failsToClose() {
  try {
    for (;;) yield 1;
  } finally {
    Symbol.keyFor('no symbol');
  }
}
