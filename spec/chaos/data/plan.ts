/** What the programs, the faults and the check have in common. */

export type StorageName = 'files' | 'sqlite' | 'postgres' | 'copies' | 'none';

/** The folders of the storages that use a disk. Each is a small disk, which can be filled. */
export const DISKS = { files: '/run/beamish-files', sqlite: '/run/beamish-sqlite' } as const;

/** The entities refuse some numbers, which must never be in their lists. */
export const isRefused = (number: number): boolean => number % 20 === 0;

/** A program prints this word and the milliseconds if it has stood still for longer than `STALL_MS`. */
export const STALLED = 'stalled ';
export const STALL_MS = 1_000;

/** A program prints this, and the whole key, when the handler of an alarm succeeds. */
export const RANG = 'rang: ';
