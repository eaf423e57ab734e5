/**
 * Stores the *stamps* by which a caller recognises a storage that a host has written. A stamp is a number, a
 * space and its writer's name. `entity/host/sharing/storage-stamps.ts` makes and checks them.
 */

import { FencedError } from '../../../../core/errors.ts';
import type { Storage } from '../../index.ts';
import { placeMarkOf } from '../shards.ts';

/** Its state has one stamp on each line, the latest first. */
export const STAMPS = placeMarkOf('beamish', 'stamps');
/** The storage keeps the last stamps of so many starts of hosts. */
const MAX_STAMPS = 100;
/** A copy brings only so many, and leaves the other places to the stamps of its target. */
export const COPIED_STAMPS = MAX_STAMPS / 2;
/** All hosts write one key, so a write can lose against another one. */
const ATTEMPTS = 3;

export const stampsIn = (state: unknown): string[] => (typeof state === 'string' ? state.split('\n') : []);
const writerOf = (stamp: string): string => stamp.slice(stamp.indexOf(' ') + 1);

/** A stamp stands for all lower ones of its writer. */
function contains(state: unknown, stamp: string): boolean {
  const found = stampsIn(state).find((one) => writerOf(one) === writerOf(stamp));
  return found !== undefined && Number.parseInt(found, 10) >= Number.parseInt(stamp, 10);
}

/** Like each `open`, this read fences off a running `addStamps`. */
export async function hasStamp(storage: Storage, stamp: string): Promise<boolean> {
  return contains((await storage.open(STAMPS)).state, stamp);
}

export async function addStamps(
  storage: Storage,
  stamps: readonly string[],
  isClosed = (): boolean => false,
  attempts = ATTEMPTS,
): Promise<void> {
  const { state, token } = await storage.open(STAMPS);
  // Two objects can stand for one storage, and the other may have stored a higher stamp.
  const added = stamps.filter((stamp) => !contains(state, stamp));
  if (added.length === 0 || isClosed()) return;
  const writers = added.map(writerOf);
  const all = [...added, ...stampsIn(state).filter((one) => !writers.includes(writerOf(one)))];
  try {
    await storage.save(STAMPS, all.slice(0, MAX_STAMPS).join('\n'), token, { shard: 0, alarm: undefined });
  } catch (error) {
    if (!(error instanceof FencedError) || attempts === 1 || isClosed()) throw error;
    await addStamps(storage, stamps, isClosed, attempts - 1);
  }
}
