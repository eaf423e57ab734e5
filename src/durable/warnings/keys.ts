/** The warning codes about the user's code in one key: handlers, state, tables, feeds and alarms. */
import type { WarningRule } from '../../core/platform/warnings/rule.ts';

export const KEY_WARNINGS = {
  // ---- Handlers and streams ----

  /**
   * A handler of an entity with the option `state` has thrown an error that is not a `ReplyError`. Its
   * uncommitted changes are undone, and the key goes on. Fix the error, whose stack is in the line. To refuse
   * a call on purpose, throw a `ReplyError`.
   */
  HANDLER_ROLLED_BACK: ['error', 'process', 'always'],
  /**
   * A handler has thrown a `ReplyError`, but no caller waits for the answer, for example after a one-way
   * message. The handler's uncommitted changes are undone. If the sender must learn of the refusal, let it
   * use a call.
   */
  REPLY_ERROR_WITHOUT_CALLER: ['warn', 'process', 'always'],
  /**
   * A handler has waited for a feed or a `self.latest()` of its own key. No other handler runs meanwhile, so
   * nothing came, and the wait has failed with a `ReplyError`. Return the stream for the caller to loop over,
   * or answer later with `self.deferReply()`.
   */
  HANDLER_WAITS_FOR_OWN_KEY: ['warn', 'process', 'hour'],
  /**
   * A message waited until the changes before it were durable, and sending it has then thrown an error. The
   * changes stay, and the message is not sent again. Fix the cause that the line gives. For a message to an
   * entity that must arrive, use the outbox.
   */
  COMMITTED_MESSAGE_LOST: ['error', 'process', 'always'],
  /**
   * A stream that a method has returned has thrown an error that is not a `ReplyError`. The stream ends with
   * an error for its reader, and the key goes on. Fix the error, whose stack is in the line.
   */
  ENTITY_STREAM_FAILED: ['error', 'process', 'always'],
  /**
   * The function of `self.latest()` has thrown, has changed the state, or has returned a promise or a value
   * that cannot be sent. Its reader gets a `ReplyError`. Let the function select plain data synchronously,
   * and copy whatever it sorts or changes.
   */
  LATEST_FUNCTION_FAILED: ['warn', 'process', 'minute'],

  // ---- Code that is not a handler ----

  /**
   * Code has changed the state through a reference that a handler had got, after the end of that handler. The
   * change is undone. Write `self.commit(() => …)`, and use `self.state` inside that function. If a failed
   * handler has started that code, let the handler wait for it, for example with `Promise.allSettled()`. A
   * strict node and a simulation look for such a change before each handler, and other nodes only after a
   * handler has failed. A strict node names the last line that used `self.state`, which may not be the faulty
   * one, so look for kept objects near that line. Each node also reports a write to bytes that code outside
   * of handlers has read from `self.state`. They are a copy, so the write is not stored.
   */
  CHANGE_OUTSIDE_HANDLER: ['warn', 'process', 'hour'],
  /**
   * A handler, or code that it has started, has called `self.commit()`, and the handler has then failed. That
   * commit has stored the handler's earlier changes too, so they stay. If that is meant, let the handler call
   * `self.save()` first. If the commit belongs to a listener, wrap the listener in `AsyncResource.bind()` in
   * the setup.
   */
  ROLLBACK_RACE: ['warn', 'process', 'hour'],
  /**
   * Code has waited five seconds for a running handler, in order to commit, save or set an alarm. Or it has
   * read that handler's changes, so its message waits for the handler's commit. If the handler awaits this
   * code, the key is in a deadlock. Wrap the code in `AsyncResource.bind()` in the handler, or let the
   * handler answer with `self.deferReply()`. Independent code reads the state in `self.commit(() => …)`. If
   * the handler is only slow, the code goes on when the handler ends.
   */
  COMMIT_BLOCKED: ['warn', 'process', 'hour'],

  // ---- Removal of a key ----

  /**
   * Code has tried to save while a running handler had removed the key, so nothing was saved. If that code is
   * the handler's own callback, wrap it in `AsyncResource.bind()` in the handler, after `self.remove()`.
   */
  SAVE_AFTER_REMOVAL: ['warn', 'process', 'hour'],

  // ---- Writes ----

  /**
   * The storage has failed for a key with the option `state`. The key's process restarts from the stored
   * state, which may or may not have the last write. Check the storage: the line ends with its error.
   */
  STATE_WRITE_FAILED: ['warn', 'process', 'minute'],
  /**
   * The last save of a key has failed, or has not ended before its node stopped, so changes since the
   * previous save may be lost. An idle process stays and tries again. Fix the error in the line, which comes
   * from the storage or from your state. If time ran out, give slow I/O in methods a timeout, and check the
   * latency of the storage.
   */
  STATE_NOT_SAVED: ['warn', 'process', 'always'],
  /**
   * A write was refused, because another program has opened the key, or because the key's file was replaced
   * or deleted. That is expected after a failover or the restore of a backup. Otherwise, two programs share
   * the files without being one cluster. Let them join, or give each its own storage.
   */
  STORAGE_FILE_CONFLICT: ['warn', 'process', 'hour'],

  // ---- Tables, feeds and queries ----

  /**
   * One commit writes more than 1 MB of rows. They stay in memory until they are written, and other writes
   * wait. Change fewer rows in one call, or call `await self.save()` between batches.
   */
  TABLE_WRITE_LARGE: ['warn', 'process', 'hour'],
  /**
   * The writes of a key have waited a second for an earlier read of a table, which must not see them. In
   * steps and generators, read in pages with `list({ after, limit })`.
   */
  TABLE_READ_BLOCKS_WRITES: ['warn', 'process', 'hour'],
  /**
   * An entity with `self.onSave()` has saved a state that lacks its feed. Readers get only saved events, so
   * they get none. Let the function of `self.onSave()` return `feed.state()` too.
   */
  FEED_NOT_SAVED: ['warn', 'process', 'hour'],
  /**
   * A feed was stored with a `keep` above 1,000, and is now opened without that option. In order to lose no
   * events, the feed drops none, and grows in memory. Give `self.feed()` the option `keep`.
   */
  FEED_GROWS_UNBOUNDED: ['warn', 'process', 'hour'],
  /**
   * A field by which queries sort has a value of an unusual type. Values are sorted by type first, and a
   * query with `from` or `to` fails at such a value. One that cannot be sorted, such as `NaN`, counts as
   * `null`. Store one sortable type in that field for all keys.
   */
  ORDERED_FIELD_WRONG_TYPE: ['warn', 'process', 'hour'],

  // ---- Alarms ----

  /**
   * The handler of an alarm has thrown an error. The key goes on, and the alarm is repeated. Fix the error,
   * whose stack is in the line. `beamish entities` lists the failing alarms. If the line says that the key
   * has no handler, call `self.onAlarm()` in the setup.
   */
  ALARM_FAILED: ['error', 'process', 'always'],
  /**
   * Code has set a single time for an alarm that had a cron schedule, so the alarm no longer repeats. Give
   * each alarm its own name, as in `self.alarm(at, name)`. To end a schedule on purpose, set `undefined`
   * first.
   */
  ALARM_SCHEDULE_REPLACED: ['warn', 'process', 'hour'],
  /**
   * A key has more than 1,000 alarms, and each write of the key stores all of them. With the option `state`
   * and without `merge`, SQLite and PostgreSQL store only the changes. Otherwise set one alarm for the
   * earliest time.
   */
  TOO_MANY_ALARMS: ['warn', 'process', 'hour'],

  // ---- Crash loops ----

  /**
   * Code that a step or an alarm has started has an uncaught error, or ends the OS process. Fix that code.
   * After five such crashes, the step or alarm is stuck. Crashes do not count once it has succeeded, or if it
   * began over a minute ago.
   */
  CRASH_IN_STEP_OR_ALARM: ['warn', 'process', 'minute'],
  /**
   * The OS process has crashed repeatedly within a minute of the start of these steps or alarms. To find the
   * one that causes it, Beamish now starts them in groups, and then one at a time. Look for an uncaught
   * error, an exit or too much memory in them. A restart without `node.stop()` counts too, so use the option
   * `stopOnSignals`.
   */
  CRASH_LOOP_SUSPECTED: ['warn', 'process', 'always'],
  /**
   * The OS process has crashed five times within a minute of the start of this step or alarm, so Beamish no
   * longer starts it. Look for an uncaught error, an exit or too much memory there. A restart without
   * `node.stop()` counts too, so use the option `stopOnSignals`. A deploy does not resume the work: run
   * `beamish tasks retry`. The log names the first 100, and `beamish tasks --status stuck` lists all.
   */
  CRASH_LOOP_STUCK: ['warn', 'process', 'minute'],
} as const satisfies Readonly<Record<string, WarningRule>>;
