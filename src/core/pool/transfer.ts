import { isPlain } from '../checks.ts';
import { shared } from '../copies.ts';

/** The buffers that are moved when a value is sent to or from a worker. */
const lists = shared('transfers', () => new WeakMap<object, readonly ArrayBuffer[]>());

/**
 * Lets a large value move between a pool and its workers without being copied. The sender cannot use its
 * buffers any more. Works anywhere in the arguments of a task, and in its result. Copy bytes from an entity's
 * `state` before you transfer them, or calls to that key fail. In a step, transfer a copy too, because all
 * attempts share the body's variables, and a retry would find the buffer empty.
 *
 * ```ts
 * import { actor, transfer } from 'beamish';
 *
 * export default actor('pixels', () => ({
 *   invert: (pixels: Uint8Array) => transfer(pixels.map((value) => 255 - value)),
 * }));
 * ```
 *
 * A value that also contains Erlang terms, such as pids, is copied, but its sender may still lose the
 * buffers. Nothing moves in a generator's item, in a message to a worker's pid or to another node, or with
 * `isolation: 'process'`.
 *
 * @param buffers - the buffers to move. @default those in the plain objects, arrays, maps and sets of
 *   `value`, except where a view shows only a part
 * @returns `value` itself
 */
export function transfer<T extends object>(value: T, buffers: readonly ArrayBuffer[] = buffersIn(value)): T {
  lists.set(value, buffers);
  return value;
}

function buffersIn(root: object): readonly ArrayBuffer[] {
  const found = new Set([root]);
  for (const value of found) {
    const isList = Array.isArray(value) || value instanceof Map || value instanceof Set;
    for (const inner of isList ? value.values() : isPlain(value) ? Object.values(value) : [])
      if (typeof inner === 'object' && inner !== null) found.add(inner);
  }
  return [...new Set([...found].flatMap(ownBuffers))];
}

export function ownBuffers(value: object): readonly ArrayBuffer[] {
  if (value instanceof ArrayBuffer) return [value];
  if (!ArrayBuffer.isView(value) || !(value.buffer instanceof ArrayBuffer)) return [];
  return value.byteLength === value.buffer.byteLength ? [value.buffer] : [];
}

/**
 * Returns the buffers that `transfer` has marked in these values or their list, and spends the marks.
 * @param inner - the objects inside the values, as `pack` has seen them
 */
export function takeTransfers(values: readonly unknown[], inner: Iterable<object>): ArrayBuffer[] {
  const found: ArrayBuffer[] = [];
  for (const value of [values, ...values, ...inner]) {
    const buffers = markedIn(value as object);
    if (buffers === undefined) continue;
    lists.delete(value as object);
    found.push(...buffers);
  }
  return found.length > 1 ? [...new Set(found)] : found;
}

/** Returns the buffers that `transfer` has marked in a value, and leaves the mark. */
export const markedIn = (value: object): readonly ArrayBuffer[] | undefined => lists.get(value);
