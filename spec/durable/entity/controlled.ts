import { memory, type Storage } from '../../../src/index.ts';

/** A user's storage, whose writes a test can hold back and fail. */
export function controlled() {
  const real = memory();
  let held: (() => void)[] | undefined;
  const failures: ('before' | 'after' | 'open')[] = [];
  const failIf = (when: string) => {
    if (failures[0] !== when) return;
    failures.shift();
    throw new Error('the disk is gone');
  };
  const storage: Storage = {
    ...real,
    open: async (key) => {
      failIf('open');
      return await real.open(key);
    },
    save: async (...args) => {
      disk.writes += 1;
      if (held !== undefined) await new Promise<void>((resolve) => held!.push(resolve));
      failIf('before');
      await real.save(...args);
      failIf('after');
    },
    remove: async (...args) => {
      if (held !== undefined) await new Promise<void>((resolve) => held!.push(resolve));
      await real.remove(...args);
    },
  };
  const disk = {
    storage,
    writes: 0,
    hold: () => {
      held = [];
    },
    release: () => {
      for (const resume of held ?? []) resume();
      held = undefined;
    },
    /** The next calls fail: an `open`, or a write before or after the storage has it. */
    fail: (...when: typeof failures) => failures.push(...when),
  };
  return disk;
}

/** Shows whether a promise has settled yet. */
export function outcome<T>(promise: Promise<T>): { value?: T; error?: unknown } {
  const seen: { value?: T; error?: unknown } = {};
  promise.then(
    (value) => Object.assign(seen, { value }),
    (error) => Object.assign(seen, { error }),
  );
  return seen;
}
