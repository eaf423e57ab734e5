import { CallTimeoutError, FencedError } from '../errors.ts';
import type { Clock } from '../platform/clock.ts';
import { waitFor } from '../platform/wait.ts';
import type { AppendingStorage, FindReceipt } from './appended.ts';

export const STORAGE_MS = 30_000;

/** The last `save` or `remove` of a key that the storage has not finished. */
interface Write {
  readonly token: unknown;
  readonly ended: Promise<void>;
}

/**
 * Returns a storage whose calls fail if they take too long. Otherwise one call without an answer would block
 * its key forever.
 *
 * A write that took too long may still change the storage later. So the next write with the same token waits
 * for it. If it does not end, the process ends, because the next process calls `open`, which makes the token
 * invalid.
 */
export function limited(storage: AppendingStorage, clock: Clock): AppendingStorage {
  const call = <T>(
    method: string,
    key: string,
    work: () => Promise<T>,
    late = (): Error =>
      new CallTimeoutError(
        `the storage has not answered within ${STORAGE_MS / 1_000} s: ${method} of ${key}. Check that it is reachable and not overloaded`,
        STORAGE_MS,
      ),
  ): Promise<T> =>
    // Not `within`: a storage takes no signal, and on Node.js 20 each signal is expensive.
    waitFor<T>(
      [],
      (resolve, reject) => {
        work().then(resolve, reject);
        return () => {};
      },
      { clock, timeoutMs: STORAGE_MS, late },
    );

  const writes = new Map<string, Write>();
  const write = async (
    method: string,
    key: string,
    token: unknown,
    work: () => Promise<void>,
  ): Promise<void> => {
    const earlier = writes.get(key);
    if (earlier !== undefined && earlier.token === token) {
      const why = `the storage still has not finished an earlier write of ${key}. Check that it is reachable. This process ends, and the next call starts one with the last saved state`;
      await call(
        method,
        key,
        () => earlier.ended,
        () => new FencedError(key, why),
      );
    }
    await call(method, key, () => {
      const result = work();
      const forget = (): void => {
        if (writes.get(key) === current) writes.delete(key);
      };
      const current: Write = { token, ended: result.then(forget, forget) };
      writes.set(key, current);
      return result;
    });
  };

  // Each key keeps its function. A closure would also keep the state that `open` has returned.
  const limitedFind = (key: string, find: FindReceipt, ...args: Parameters<FindReceipt>) => {
    const found = find(...args);
    return found instanceof Promise ? call('a read', key, () => found) : found;
  };

  return {
    open: async (...args) => {
      const opened = await call('open', args[0], () => storage.open(...args));
      if (!args[1] || opened.findReceipt === undefined) return opened;
      return { ...opened, findReceipt: limitedFind.bind(undefined, args[0], opened.findReceipt) };
    },
    save: (key, state, token, details) =>
      write('save', key, token, () => storage.save(key, state, token, details)),
    remove: (key, token) => write('remove', key, token, () => storage.remove(key, token)),
    readRows: (key, token, range) => call('a read', key, () => storage.readRows!(key, token, range)),
    due: (shard, until) => call('due', `shard ${shard}`, () => storage.due(shard, until)),
    ...(storage.dueShards && {
      dueShards: (until) => call('dueShards', 'the storage', () => storage.dueShards!(until)),
    }),
    keys: (name) => call('keys', name, () => storage.keys(name)),
    close: () => call('close', 'the storage', async () => storage.close?.()),
  };
}
