/**
 * What each key of an entity has, whichever kind of state it keeps: `../stateful/` for the option `state`, or
 * `../on-save/`. Those two and `../host/` call this folder, which imports none of them.
 *
 * - A *key* is one instance of an entity, such as `Room('42')`. Its *full key* also has the entity's name.
 * - Its *process* is the actor that runs it now, and never the OS process. `Life` is that process.
 * - A *host* is a node that runs keys. A key sees its host as `owner` (`StateOwner`).
 * - The *setup* is the user's function that returns the methods. It runs at each start of a process.
 * - A *handler* is one run of the setup, a method, an alarm or a hook. A key runs one at a time.
 * - An *origin* is an async context that tells which handler has started the running code (`origins.ts`).
 * - An *order* is the reason for which a process must leave. A `Due` is a function that it posts to itself.
 * - The *envelope*, or *head*, is the stored value of a key, which each write replaces whole.
 * - *Fencing*: a process gets a *token* when it opens its key, and the storage accepts only the latest one.
 * - A *rival* is a second process that has run the same key, as during a network partition.
 *
 * | Topic | Files |
 * |---|---|
 * | What users declare and use | `definition`, `self`, `feed-interface`, `presence` |
 * | Between a process and its state | `key-state`, `life`, `steps`, `task-commands`, `strict-hooks` |
 * | The phases of a key on a host | `key-machine`, `keys` |
 * | With which state a process starts | `survivor`, `upgrade`, `newer-keys` |
 * | The alarms of one process | `key-alarms`, `alarms`, `timetable`, `cron`, and `deaths/` for crash loops |
 * | The alarms of all keys of a host | `alarm-starts`, `failing-alarms`, `pacer`, `background-messages` |
 * | Queries | `index-checks`, `indexed-fields`, `indexed-failures`, `null-bounds`, `peeks` |
 */

export type { KeyState } from './key-state.ts';
export { type Life, mayHaveRival, type StateOwner } from './life.ts';
