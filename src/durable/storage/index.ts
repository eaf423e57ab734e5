/**
 * Where entities keep their state. This file has the public interface `Storage`, which users can implement
 * for any database. The folder imports nothing of entities: hosts and tools call it.
 *
 * The process of a key calls `open`, and gets the stored value and a token. Each commit calls `save` with
 * that token. After a crash or a move, the next process calls `open` again, which fences the earlier token
 * off. A host asks `due` for the keys that must wake up, and a periodic *sweep* deletes what has expired.
 *
 * Each of the first three folders imports only those above it:
 *
 * - `formats/`: the stored shapes and bytes. Releases have written them, so they must stay readable.
 * - `contract/`: what a built-in storage can do beyond `Storage`. Begin with `contract/abilities.ts`.
 * - `backends/`: `memory()`, `files()`, `sqlite()`, `local()`, `copies()` and `postgres()`.
 * - `earlier/`: what only reads or migrates the data of earlier releases.
 * - `backup/`: backup and restore of the backends on disk.
 *
 * `../entity/index.ts` defines keys, hosts and shards. All these folders also use these terms:
 *
 * - A *tool*, such as `beamish states`, runs no entities.
 * - An *arbiter* is a storage that decides who owns each shard.
 * - A *token* is the fencing token of one `open`. The storage accepts only the latest one of a key.
 * - A *receipt* records that the call with an idempotency key has committed, and has its answer.
 * - The *lists* of a key are the events of its feeds, and its receipts.
 * - The *head* of a key is its stored value without its lists and rows. Each write replaces the head whole.
 * - An *absent* key does not exist for users, but still has a head, because it has receipts or an outbox.
 * - A *blank* row has only the token of a key without a value.
 * - A *stem* is the beginning of a value. An index keeps only the stem, because it cannot hold long values.
 * - A *journal* is a value as an append-only log of bytes (`formats/journal.ts`).
 * - A *run* is one run of a task. Around an arbiter, it is one membership of a host, from its join to its
 *   end.
 */

/** A saved state, and the token with which it can be changed. */
export interface Opened {
  /** The state that was saved last. Undefined if none was saved. */
  readonly state: unknown;
  /** Any value by which `save` and `remove` recognise this call of `open`. */
  readonly token: unknown;
}

/** What a storage backend needs to know about a state, besides the state itself. */
export interface SaveDetails {
  /** The shard of the key: the number of a group of keys. `due` asks for the keys of one shard. */
  readonly shard: number;
  /** When the next alarm of the key is due, in milliseconds since 1970. Undefined if it has none. */
  readonly alarm: number | undefined;
}

/**
 * A storage backend, which keeps the states of entities. Implement it for another database. Here, a key is
 * the name of the entity and the key in it, as in `room/42`, or the name of a singleton. Hosts also write
 * and remove keys that begin with `beamish.place.`, to prove that they share a storage. A backend must accept
 * these keys, whose states are strings, and scripts that read the backend should skip them.
 * The keys `beamish.copy/ENTITY` mark unfinished copies, and `beamish.fields/ENTITY` has a string with the
 * fields that the entity's code has declared.
 *
 * Each `open` gives a new token and makes earlier tokens invalid (fencing). So a process that was replaced,
 * but does not know it yet, cannot overwrite the state of its successor.
 *
 * In a database, `open` writes the token into the key's row, and `save` changes the row only if it still has
 * that token. Let the token also count saves, so that a delayed save cannot overwrite a newer one. Test your
 * backend with `storageCases` from `beamish/testing`.
 *
 * A call that has no result after 30 s fails. If it was a `save` or `remove`, the next one of this token
 * waits until it has ended. So an older state never replaces a newer one. A `save` that has failed must not
 * change the state later, so set a statement timeout in the database too.
 *
 * Each `save` contains all feeds and idempotency keys of the key, and `keys` lists a key that has only
 * idempotency keys until they expire. The built-in backends append these; `files()` and `copies()` rewrite
 * them at the first write of each process, and when they have tripled. Each `save` also contains the
 * arguments of the open runs, so each step writes them again. Let a task's first step load large data
 * instead.
 *
 * You can edit a row while its key has no process. A running process does not see the edit, and overwrites it
 * at its next save, or after a network partition or a pause. Queries with `where` read through the hosts: in
 * a partition, such a read can end the key's process on the other side, as a call would.
 */
export interface Storage {
  /** Names the place of the states in log lines, such as a folder or a server. */
  readonly place?: string;
  /** Returns the state of a key, and makes all earlier tokens of the key invalid, in one atomic step. */
  open(key: string): Promise<Opened>;
  /** Resolves when the state is written. @throws FencedError if the token is invalid */
  save(key: string, state: unknown, token: unknown, details: SaveDetails): Promise<void>;
  /** Removes the state, and makes the token invalid. @throws FencedError if the token is invalid */
  remove(key: string, token: unknown): Promise<void>;
  /** Returns the keys of a shard that have an alarm before `until`, in milliseconds since 1970. */
  due(shard: number, until: number): Promise<readonly string[]>;
  /**
   * Returns the shards for which `due` may return keys. Without it, a node calls `due` once a minute for each
   * of its shards, up to 1,024 times. If you wrap a built-in backend and let `due` return more keys, set
   * `dueShards: undefined`.
   */
  dueShards?(until: number): Promise<readonly number[]>;
  /** Returns the keys of one entity that have a state, without the name of the entity. */
  keys(name: string): Promise<readonly string[]>;
  /**
   * Closes files and connections. A node that has stopped calls this. Other nodes of the OS process may still
   * use the backend, so a later call of another method opens them again.
   */
  close?(): Promise<void>;
}
