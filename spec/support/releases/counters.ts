import type { EntityOptions, EntitySelf } from '../../../src/index.ts';

type Release = typeof import('../../../src/index.ts');

function counter(self: EntitySelf<number>, _key: string, saved = 0) {
  let count = saved;
  self.onSave(() => count);
  self.onAlarm(() => {
    count += 100;
  });
  return {
    add: async (isSaved: boolean) => {
      count += 1;
      if (isSaved) await self.save();
      return count;
    },
    remind: async () => {
      self.alarm(new Date(Date.now() + 2_000), 'late');
      await self.save();
    },
    read: () => count,
  };
}

/** Entities that nodes of two releases host together. Each has another storage. @param folder - for the states of `files()` */
export function counters({ copies, entity, files }: Release, folder: string) {
  const define = (name: string, options: EntityOptions<number> = {}) => entity(name, counter, options);
  return {
    none: define('none'),
    copies: define('copies', { storage: copies(2) }),
    files: define('files', { storage: files(folder) }),
  };
}
