/**
 * What each key of an entity has, whichever kind of state it keeps: `../stateful/` for the option `state`, or
 * `../on-save/`. Those two and `../host/` call this folder, which imports none of them.
 *
 * `../index.ts` has the terms. In the code, `Life` is a key's process, a `Due` is a function that the process
 * posts to itself, and a key sees its host as `owner` (`StateOwner`).
 *
 * | Topic | Files |
 * |---|---|
 * | What users declare and use | `definition`, `self`, `feed-interface`, `presence` |
 * | Between a process and its state | `key-state`, `life`, `steps`, `task-commands`, `strict-hooks` |
 * | The phases of a key on a host | `key-machine`, `keys` |
 * | With which state a process starts | `survivor`, `upgrade`, `newer-keys` |
 * | The alarms of one process | `key-alarms`, `alarms`, `timetable`, `cron`, and `deaths/` for crash loops |
 * | The alarms of all keys of a host | `alarm-starts`, `failing-alarms`, `pacer`, `background-messages` |
 * | Queries | `index-checks`, `indexed-fields`, `indexed-failures`, `ranges`, `peeks` |
 */

export type { KeyState } from './key-state.ts';
export { type Life, mayHaveRival, type StateOwner } from './life.ts';
