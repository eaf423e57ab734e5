/** `backup` and `restore` of `states()`. */
import { OptionsError } from '../../../errors.ts';
import type { Storage } from '../../../storage/index.ts';
import type { Hooks } from './access.ts';

export async function backup(storage: Storage, path: string): Promise<void> {
  throw new OptionsError('storage', `${storage.place} cannot be backed up to ${path}`);
}

export async function restore(storage: Storage, path: string, _hooks: Hooks): Promise<void> {
  throw new OptionsError('storage', `${storage.place} cannot be restored from ${path}`);
}
