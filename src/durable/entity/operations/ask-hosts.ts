/** Asks the hosts of an entity. Any Beamish node says who they are. */
import { CallTimeoutError } from '../../../core/errors.ts';
import { newestFirst } from '../placement/release.ts';
import type { EntitiesSnapshot, NodeAnswer } from './entity-view.ts';

/** The node that asks, and how long it waits for each answer. */
export interface Asker {
  readonly node: {
    rpc<T>(
      node: string,
      module: string,
      fn: string,
      args: readonly unknown[],
      options: { timeout: number },
    ): Promise<T>;
  };
  readonly timeoutMs: number;
}

/** @param preferred - the node that comes first among those of its release */
export async function snapshotsAt(
  { node, timeoutMs: timeout }: Asker,
  peer: string,
  preferred?: string,
): Promise<NodeAnswer<EntitiesSnapshot>[]> {
  const answers = await node.rpc<NodeAnswer<EntitiesSnapshot>[]>(peer, 'beamish', 'entities', [], {
    timeout,
  });
  return newestFirst(answers.toSorted((a, b) => Number(b.node === preferred) - Number(a.node === preferred)));
}

export function checkKey(entity: string, key: string, isSingleton: boolean): void {
  if (isSingleton && key !== '') throw new Error(`${entity} is a singleton, so leave out /${key}`);
  if (!isSingleton && key === '') throw new Error(`${entity} has keys. Name one, such as ${entity}/42`);
}

export async function askHost<T>(
  { node, timeoutMs }: Asker,
  host: string,
  fn: string,
  args: readonly unknown[],
): Promise<T> {
  try {
    return await node.rpc<T>(host, 'beamish', fn, args, { timeout: timeoutMs });
  } catch (cause) {
    if (!(cause instanceof CallTimeoutError)) throw cause;
    throw new Error(`${host} has not answered within ${timeoutMs} ms`, { cause });
  }
}

/** Whether an error of `askHost` means that the host has not answered in time. */
export const isLate = (error: unknown): boolean =>
  (error as Error | undefined)?.cause instanceof CallTimeoutError;

/** Asks one host after the other, so use it only for reads. A slow storage is not asked twice. */
export async function askAny<T>(hosts: readonly string[], ask: (host: string) => Promise<T>): Promise<T> {
  let failure: unknown;
  for (const host of hosts) {
    try {
      return await ask(host);
    } catch (error) {
      failure ??= error;
      if (isLate(error)) break;
    }
  }
  throw failure;
}
