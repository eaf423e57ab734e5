/** What a call asks for: the copy of its arguments, and the reading of its blobs. */
import { checkObject, partsOfView, viewFrom } from './protocol.ts';

export type Request = readonly [actor: string, key: string, method: string, args: readonly unknown[]];

/**
 * Returns a copy in which `swap` has replaced each blob. `structuredClone` would refuse the proxies of
 * reactive state, and would make plain data of class instances, which must fail.
 * @throws TypeError if an object in it cannot be sent
 */
function swapped(value: unknown, swap: (blob: Blob) => unknown, depth = 0): unknown {
  const inner = (one: unknown): never => swapped(one, swap, depth + 1) as never;
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Blob) return swap(value);
  if (value instanceof Uint8Array) return new Uint8Array(value);
  const view = partsOfView(value);
  if (view) return viewFrom(view);
  checkObject(value, depth);
  if (Array.isArray(value)) return value.map(inner);
  if (value instanceof Date) return new Date(value.getTime());
  if (value instanceof Map) return new Map(inner([...value]));
  if (value instanceof Set) return new Set(inner([...value]));
  if (value instanceof ArrayBuffer) return inner(new Uint8Array(value));
  const copy = Object.fromEntries(Object.entries(value).map(([key, one]) => [key, inner(one)]));
  return Object.getPrototypeOf(value) ? copy : Object.setPrototypeOf(copy, null);
}

/** The app may change its arguments while the call waits to be sent, or to be sent again. */
export const copyOf = (request: Request): Request => swapped(request, (blob) => blob) as Request;

export function blobsIn(request: Request): Blob[] {
  const blobs: Blob[] = [];
  swapped(request, (blob) => blobs.push(blob));
  return blobs;
}

export async function withoutBlobs(request: Request, blobs: readonly Blob[]): Promise<Request> {
  const contents = new Map(
    await Promise.all(blobs.map(async (blob) => [blob, await blob.arrayBuffer()] as const)),
  );
  return swapped(request, (blob) => contents.get(blob)) as Request;
}
