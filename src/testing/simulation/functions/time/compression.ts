/**
 * The streams of `node:zlib`. Each has an undocumented native handle, which compresses a chunk in another
 * thread and then calls back. For simulated code it does that at once, and calls back in its turn.
 *
 * Waiting for `_transform` would not do: it ends only when somebody reads, which may need virtual time.
 */
import zlib from 'node:zlib';
import { type AnyFunction, put, type Replacement, type Simulated } from '../replace.ts';

interface Handle {
  init: AnyFunction;
  onerror: (...error: unknown[]) => void;
  writeSync(...args: unknown[]): void;
  close(): void;
}

const KINDS = ['Gzip', 'BrotliCompress', 'BrotliDecompress', 'ZstdCompress', 'ZstdDecompress'];

function newHandle(kind: string): Handle {
  const { _handle: handle } = Reflect.get(zlib, `create${kind}`)() as { _handle: Handle };
  handle.close();
  return handle;
}

function findReplacements(): Replacement[] {
  const prototypes: Handle[] = KINDS.filter((kind) => kind in zlib).map((kind) =>
    Object.getPrototypeOf(newHandle(kind)),
  );
  // All handles get the same callback, as an argument of `init`.
  let written: AnyFunction;
  const { init } = prototypes[0]!;
  const restore = put(prototypes[0]!, 'init', function (this: Handle, ...args: never[]) {
    written = args.find((arg) => typeof arg === 'function')!;
    return init.apply(this, args);
  });
  newHandle('Gzip');
  restore();

  const simulated: Simulated = ({ guest, self, args }) => {
    const handle = self as Handle;
    const { onerror } = handle;
    let deliver = (): unknown => written.call(handle);
    handle.onerror = (...error) => {
      deliver = () => onerror.apply(handle, error);
    };
    handle.writeSync(...args);
    handle.onerror = onerror;
    guest.work.begin('a compression stream')(() => guest.run(deliver));
  };
  return prototypes.map((object) => ({ object, name: 'write', simulated }));
}

let found: readonly Replacement[] | undefined;

export function compressionStreams(): readonly Replacement[] {
  found ??= findReplacements();
  return found;
}
