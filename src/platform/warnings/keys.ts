/**
 * The warning codes about the user's code in one key: state, alarms, feeds, tasks, the outbox and limiters.
 */
import type { WarningRule } from './rule.ts';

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
   * A key runs a method for a send or call that was first tried over a day ago. If `idempotencyTtl` was
   * shorter at that time, the key may have committed the call and forgotten it. If you have raised that
   * option since, check whether the change was made twice. Otherwise there is nothing to do.
   */
  OLD_CALL_MAY_REPEAT: ['warn', 'process', 'hour'],
  /**
   * A stream that a method has returned has thrown an error that is not a `ReplyError`. The stream ends with
   * an error for its reader, and the key goes on. Fix the error, whose stack is in the line.
   */
  ENTITY_STREAM_FAILED: ['error', 'process', 'always'],
  /**
   * A method has changed or sent something, and has returned a stream that resumes, such as `self.latest()`.
   * That method runs again after each move or lost connection, and may then repeat the change. Let it only
   * return the stream, and make the change in another method.
   */
  RESUMING_STREAM_CHANGES_STATE: ['warn', 'process', 'hour'],
  /**
   * A method has started a task, and has returned a stream that resumes. That method runs again after each
   * move or lost connection, and may then start the task again. Start the task in one method, and return
   * `self.latest(() => task.status)` from another.
   */
  RESUMING_STREAM_STARTS_TASK: ['warn', 'process', 'hour'],
  /**
   * The function of `self.latest()` has thrown, has changed the state, or has returned a promise or a value
   * that cannot be sent. Its reader gets a `ReplyError`. Let the function select plain data synchronously,
   * and copy whatever it sorts or changes.
   */
  LATEST_FUNCTION_FAILED: ['warn', 'process', 'minute'],

  // ---- Code that is not a handler ----

  /**
   * Code that is not a handler, such as a timer or a listener, has changed the state, a table, a feed or a
   * task. Beamish commits the change by itself, but that code does not learn whether it was stored. Wrap the
   * change in `self.commit(() => …)`. If a failed handler has started that code, let the handler wait for it,
   * for example with `Promise.allSettled()`.
   */
  CHANGE_OUTSIDE_HANDLER: ['warn', 'process', 'hour'],
  /**
   * Code that is not a handler has made a change that could not be committed, so the change is lost. The line
   * gives the reason, such as a value that is not plain data. Make the change in `self.commit(() => …)`,
   * which rejects in that case.
   */
  CHANGE_OUTSIDE_HANDLER_LOST: ['warn', 'process', 'hour'],
  /**
   * A step or a generator has changed `self.state` while a handler ran. If it has changed a copy of the
   * state, the change is lost, and a step is repeated. Wrap the change in `self.commit(() => …)`. If the code
   * is really the handler's own callback, in a pool that a step has opened, wrap it in `AsyncResource.bind()`
   * in the handler.
   */
  CHANGE_IN_STEP_OR_STREAM: ['warn', 'process', 'hour'],
  /**
   * A handler has failed, and work that it had started has changed the key afterwards. That change is undone,
   * like all later changes of that work. Let the handler wait for the work, for example with
   * `Promise.allSettled()`, or use `self.commit(() => …)` if the work is independent of the handler. If the
   * code is really a later handler's own callback, wrap it in `AsyncResource.bind()` in that handler.
   */
  CHANGE_AFTER_ROLLBACK: ['warn', 'process', 'hour'],
  /**
   * A handler has failed, and work that it had started has changed `self.state` while a later handler ran.
   * The change is committed or undone with that later handler. Let the first handler wait for the work, for
   * example with `Promise.allSettled()`, or use `self.commit(() => …)` if the work is independent. If the
   * code is really the later handler's own callback, wrap it in `AsyncResource.bind()` in that handler.
   */
  CHANGE_JOINS_LATER_HANDLER: ['warn', 'process', 'hour'],
  /**
   * A handler has failed, and work that it had started has then sent a message, set an alarm or removed the
   * key. That stays in effect, although the handler's changes are undone. Let the handler wait for the work,
   * for example with `Promise.allSettled()`, or use `self.commit(() => …)` if the work is independent. If the
   * code is really a later handler's own callback, wrap it in `AsyncResource.bind()` in that handler.
   */
  EFFECT_AFTER_ROLLBACK: ['warn', 'process', 'hour'],
  /**
   * Code has used `self` while a handler awaited, and that handler has then failed. Beamish cannot always
   * tell whether such code belongs to the handler, so the line says what was undone or has stayed. If the
   * code is independent, as a timer is, use `self.commit(() => …)` there. If it is the handler's own
   * callback, wrap it in `AsyncResource.bind()` in the handler.
   */
  ROLLBACK_RACE: ['warn', 'process', 'hour'],
  /**
   * While a handler awaited, code has changed the state through a reference that it had kept from earlier.
   * The change is committed or undone with that handler. If the code is independent of the handler, use
   * `self.commit(() => …)` there, and otherwise write `self.state` instead of the reference. If a failed
   * handler has started the code, let that handler wait for it.
   */
  KEPT_REFERENCE_CHANGED: ['warn', 'process', 'hour'],
  /**
   * While a handler awaited, code has changed the state through a kept reference, such as a variable of the
   * setup. The handler has then failed, so that change is undone too. If the code is independent of the
   * handler, use `self.commit(() => …)` there. Otherwise write `self.state` instead of the reference.
   */
  KEPT_REFERENCE_CHANGE_UNDONE: ['warn', 'process', 'hour'],
  /**
   * Code has waited five seconds for a running handler, in order to commit, save or set an alarm. If that
   * handler awaits this code, the key is in a deadlock. Wrap the code in `AsyncResource.bind()` in the
   * handler, or let the handler answer with `self.deferReply()`. If the handler is only slow, the code goes
   * on when the handler ends.
   */
  COMMIT_BLOCKED: ['warn', 'process', 'hour'],
  /**
   * Code has used the state while a handler awaited, so its message leaves only with that handler's commit.
   * The message has now waited five seconds. If the code is independent of the handler, use
   * `self.commit(() => …)` there. If it is the handler's own callback, wrap it in `AsyncResource.bind()` in
   * the handler.
   */
  MESSAGE_BLOCKED: ['warn', 'process', 'hour'],
  /**
   * A handler's message waits for its commit, and other code has meanwhile sent a message or made a call to
   * the same receiver. The later one arrives first. If that code is independent of the handler, use
   * `self.commit(() => …)` there. If it is the handler's own callback, wrap it in `AsyncResource.bind()` in
   * the handler.
   */
  MESSAGE_OVERTAKEN: ['warn', 'process', 'hour'],

  // ---- Removal of a key ----

  /**
   * A handler and other code ran at the same time. One of them has removed the key, and the other has saved,
   * set an alarm or started a task; the line says which has won. If the other code is independent of the
   * handler, use `self.commit(() => …)` there. If it is the handler's own callback, wrap it in
   * `AsyncResource.bind()` in the handler.
   */
  REMOVAL_RACE: ['warn', 'process', 'hour'],
  /**
   * After `self.remove()`, the same handler has saved, set an alarm or started a task. That takes the removal
   * back, so the key keeps its old data. Call `self.remove()` last. To begin with an empty key, use the next
   * call.
   */
  REMOVAL_TAKEN_BACK: ['warn', 'process', 'hour'],
  /**
   * A handler has removed its key inside `self.commit()`, and has changed it afterwards. Those changes are
   * not stored. Call `self.remove()` outside of `self.commit()`, or last.
   */
  CHANGE_AFTER_REMOVAL: ['warn', 'process', 'hour'],
  /**
   * Code has tried to save while a running handler had removed the key, so nothing was saved. If that code is
   * the handler's own callback, wrap it in `AsyncResource.bind()` in the handler, after `self.remove()`.
   */
  SAVE_AFTER_REMOVAL: ['warn', 'process', 'hour'],

  // ---- What the state holds ----

  /**
   * The state of a key is larger than 1 MB. Each call compares all of it, and each change writes all of it.
   * Put large collections into `self.table()` and growing lists into `self.feed()`, or divide the state among
   * more keys. A node logs this once for each entity.
   */
  STATE_LARGE: ['warn', 'process', 'always'],
  /**
   * An object in the state has a getter. Beamish stores the getter's current value, so after a restart the
   * field is a constant. Compute the value in a function instead.
   */
  STATE_HAS_GETTER: ['warn', 'process', 'hour'],
  /**
   * An object in the state inherits fields from another object. Inherited fields are not stored, so a restart
   * loads the object without them. Store a plain object.
   */
  STATE_HAS_INHERITED_FIELDS: ['warn', 'process', 'hour'],
  /**
   * The state holds an instance of a subclass of an Erlang term. Beamish does not copy it, so keys and
   * callers may share it, and a restart loads it without its class. Store plain data, or a term from
   * `atoms()` or `tuple()`.
   */
  STATE_HAS_CLASS_INSTANCE: ['warn', 'process', 'hour'],
  /**
   * Code has changed an `Error` that the state holds. Keys and callers may share that object, and then see
   * the change too. Replace the error with a new one, or store plain data.
   */
  STATE_ERROR_CHANGED: ['warn', 'process', 'hour'],
  /**
   * The states of two keys hold the same object, such as a constant of a module, and one key has changed it
   * for both. Store a `structuredClone()` of the object.
   */
  STATE_OBJECT_SHARED: ['warn', 'process', 'hour'],
  /**
   * The result of the option `upgrade` lacks fields that the stored state had. They get their defaults, and
   * the next write makes that final. Return `{ ...saved, … }`. To reset a field on purpose, return its
   * default.
   */
  UPGRADE_RESETS_FIELDS: ['warn', 'process', 'hour'],
  /**
   * The option `upgrade` has not read some stored fields that the state no longer has, and has given no value
   * to some new fields. If a field was renamed, its value is lost with the next write, so let `upgrade` copy
   * it. Otherwise, return the defaults of the new fields.
   */
  UPGRADE_DROPS_FIELDS: ['warn', 'process', 'hour'],

  // ---- Writes ----

  /**
   * The storage has failed for a key with the option `state`. The key's process restarts from the stored
   * state, which may or may not have the last write. Check the storage: the line ends with its error.
   */
  STATE_WRITE_FAILED: ['warn', 'process', 'minute'],
  /**
   * The state of a key with `self.onSave()` could not be saved when its process was about to end. Fix the
   * error in the line, which comes from the storage or from your state. An idle process stays and tries
   * again. In other cases, the changes since the last save may be lost.
   */
  STATE_NOT_SAVED: ['warn', 'process', 'always'],
  /**
   * A write was refused, because another program has opened the key, or because the key's file was replaced
   * or deleted. That is expected after a failover or the restore of a backup. Otherwise, two programs share
   * the files without being one cluster. Let them join, or give each its own storage.
   */
  STORAGE_FILE_CONFLICT: ['warn', 'process', 'hour'],
  /**
   * A key has moved to a host with another storage, and its state could not be read from the old storage. The
   * new host does not get that state. Give all hosts of the entity the same storage, and fix the error in the
   * line.
   */
  KEY_MOVED_WITHOUT_STATE: ['error', 'process', 'always'],
  /**
   * An entity without the option `state` has called `self.save()`, but has not said what to save. So no
   * change of its state was saved. Call `self.onSave()` first.
   */
  SAVE_WITHOUT_ON_SAVE: ['warn', 'process', 'hour'],
  /**
   * The function of `self.onSave()` has returned `undefined`, so the key's next process starts without a
   * state. Check that the function returns the state.
   */
  ON_SAVE_RETURNS_UNDEFINED: ['warn', 'process', 'hour'],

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
   * Code has listed a table with `reverse` and `after: null`. `null` is the lowest key of a table, so the
   * list is empty. For the first page, write `after: cursor ?? undefined`.
   */
  TABLE_LIST_AFTER_NULL: ['warn', 'process', 'hour'],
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
   * Code has read a feed from a position that the feed has dropped or lost, for example in a removal or a
   * restore. So the page lacks events. With `before`, let the reader begin again without it. With `after`,
   * use `feed.since()`, which tells its reader of a gap, or raise `keep`.
   */
  FEED_PAGE_INCOMPLETE: ['warn', 'process', 'hour'],
  /**
   * The `from` or `to` of a query has another type than the field's default in the option `state`. Values are
   * sorted by type first, so this bound may keep all rows or none. Convert the bound to the type of the
   * field.
   */
  QUERY_BOUND_WRONG_TYPE: ['warn', 'process', 'hour'],
  /**
   * A query has read a state that code with a higher `version` has stored. The state is returned as it is
   * stored, so its fields and its place in the order may be wrong. Update the node that makes the query.
   */
  QUERY_READS_NEWER_VERSION: ['warn', 'process', 'hour'],
  /**
   * A field by which queries sort has a value of an unusual type. Values are sorted by type first, and a
   * value that cannot be sorted counts as `null`. Store one sortable type in that field for all keys.
   */
  ORDERED_FIELD_WRONG_TYPE: ['warn', 'process', 'hour'],

  // ---- Alarms ----

  /**
   * The handler of an alarm has thrown an error. The key goes on, and the alarm is repeated. Fix the error,
   * whose stack is in the line.
   */
  ALARM_FAILED: ['error', 'process', 'always'],
  /**
   * An alarm has failed, and is repeated after a pause. Another line of the log has the error.
   * `beamish entities` lists the failing alarms.
   */
  ALARM_RETRIED: ['warn', 'process', 'minute'],
  /**
   * An alarm has fired, but its key has no handler for alarms, so nothing ran. Call `self.onAlarm()` in the
   * setup of the entity.
   */
  ALARM_HANDLER_MISSING: ['error', 'process', 'always'],
  /**
   * A key has called `self.onAlarm()` again, which replaces the first handler. Set one handler for all
   * alarms, and tell them apart by its argument, the name of the alarm.
   */
  ALARM_HANDLER_REPLACED: ['warn', 'process', 'hour'],
  /**
   * Code has set a single time for an alarm that had a cron schedule, so the alarm no longer repeats. Give
   * each alarm its own name, as in `self.alarm(at, name)`. To end a schedule on purpose, set `undefined`
   * first.
   */
  ALARM_SCHEDULE_REPLACED: ['warn', 'process', 'hour'],
  /**
   * Code has passed a timestamp to `self.alarm({ in })`, which takes a delay. So the alarm fires only after
   * decades. For a point in time, write `self.alarm(time)`.
   */
  ALARM_DELAY_IS_TIMESTAMP: ['warn', 'process', 'hour'],
  /**
   * `self.alarm()` has got a small number, which means milliseconds since 1970, so the alarm fires at once.
   * For a delay, write `self.alarm({ in: ms })`. If the number is in seconds since 1970, multiply it by
   * 1,000.
   */
  ALARM_IN_1970: ['warn', 'process', 'hour'],
  /**
   * A key has more than 1,000 alarms, and each write of the key stores all of them. Keep the times in a
   * table, and set one alarm for the earliest.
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
   * The OS process has died repeatedly within a minute of the start of these steps or alarms. To find the one
   * that causes it, Beamish now starts them in groups, and then singly. Look for an uncaught error, an exit
   * or too much memory in them. A restart without `node.stop()` counts too, so use the option
   * `stopOnSignals`.
   */
  CRASH_LOOP_SUSPECTED: ['warn', 'process', 'always'],
  /**
   * The OS process has died five times within a minute of the start of this step or alarm, so Beamish no
   * longer starts it. Look for an uncaught error, an exit or too much memory there. A restart without
   * `node.stop()` counts too, so use the option `stopOnSignals`. A deploy does not resume the work: run
   * `beamish tasks retry`.
   */
  CRASH_LOOP_STUCK: ['warn', 'process', 'minute'],
  /**
   * Crash loops have made more than 100 steps and alarms stuck, and the log names only the first 100.
   * `beamish tasks --status stuck` lists all of them. For the cure, see `CRASH_LOOP_STUCK`.
   */
  CRASH_LOOP_MANY_STUCK: ['warn', 'process', 'minute'],

  // ---- Runs of tasks ----

  /**
   * A run cannot go on, and keeps its record. The line says why: a step has no attempts left, or the body has
   * thrown, has broken a rule, or no longer fits its record. Fix the cause, and deploy or run
   * `beamish tasks retry`. To give the run up, use `beamish tasks cancel`.
   */
  TASK_STUCK: ['warn', 'process', 'minute'],
  /**
   * An attempt of a step or a `call()` has failed, and the run goes on: the step is retried, or it throws a
   * `StepFailedError` into the body. The line has the original error and its stack. After a short outage of a
   * service, nothing needs to be done. Otherwise fix the cause: `beamish tasks` lists the runs that wait.
   */
  STEP_FAILED: ['warn', 'process', 'minute'],
  /**
   * A running step was aborted, and will run again, perhaps while the first attempt still runs. Its node has
   * stopped without a drain, or the drain has reached its limit. Give `stop()` a drain time that is longer
   * than your steps, or split long steps. Steps are also aborted if two nodes have run their key, if new code
   * is loaded in development, or if their shard has a key that only newer code can read.
   */
  STEP_ABORTED: ['warn', 'process', 'minute'],
  /**
   * An attempt has run for over an hour, and its step has no `timeout`. If the attempt hangs, its run never
   * ends, and later starts of the task are skipped or wait. Give the step a `timeout`, and pass its `signal`
   * to your I/O. A step that rightly takes so long gets no line if it has a longer `timeout`.
   */
  STEP_HANGS: ['warn', 'process', 'hour'],
  /**
   * A step has returned a value that cannot be stored, such as the result of `pg` or `fetch`. The step is
   * done, and is not repeated. If the run uses that value, the run is stuck, and only `beamish tasks retry`
   * repeats the step. Return nothing, or the plain data that you need, as in `async () => (await
   * db.query(…)).rows`.
   */
  STEP_RESULT_NOT_STORED: ['warn', 'process', 'hour'],
  /**
   * The storage has runs, sends or alarms that are ten minutes overdue, and no connected node hosts their
   * entity. Most likely, a deploy has dropped or renamed the entity. Host it again until its work has ended,
   * or copy its keys to the new name. If the work is no longer wanted, remove those keys with `beamish
   * states`.
   */
  WORK_WITHOUT_HOST: ['warn', 'process', 'hour'],
  /**
   * A run has ended as failed, because its body has thrown a `ReplyError` or a `StepFailedError`. No caller
   * waits for the run, and it is not repeated. If the error is expected, catch it in the body. Otherwise fix
   * its cause, and start the task again.
   */
  TASK_FAILED: ['warn', 'process', 'always'],
  /**
   * A run has ended as failed, because its body has thrown a `ReplyError` or a `StepFailedError`. The run has
   * a caller, which gets an error too. If this is an everyday refusal, there is nothing to do. Otherwise fix
   * the cause that the line gives.
   */
  TASK_FAILED_WITH_CALLER: ['warn', 'process', 'minute'],
  /**
   * A new run is skipped or has to wait, because the task's last run is stuck, keeps failing, or is cancelled
   * and has not ended yet. Retry or cancel that run with `beamish tasks`. To start a run right after a
   * cancellation, give the task `overlap: 'replace'` or `overlap: 'queue'`.
   */
  TASK_START_BLOCKED: ['warn', 'process', 'minute'],
  /**
   * A `start()` was skipped, because a run with other arguments has not ended, or because the run itself has
   * called it. To run it afterwards, give the task `overlap: 'queue'`. To drop it without this warning, check
   * the task's status first.
   */
  TASK_START_SKIPPED: ['warn', 'process', 'minute'],
  /**
   * A handler has started a task and has then removed its key, so the new run never begins. Call
   * `self.remove()` in the last `update()` of that run instead.
   */
  TASK_STARTED_BEFORE_REMOVAL: ['warn', 'process', 'hour'],
  /**
   * A method awaits `task.run()`, which does not wait for the run. Write `return task.run(…)`, and move the
   * code that needs the outcome into the task.
   */
  TASK_RUN_AWAITED: ['warn', 'process', 'hour'],
  /**
   * Queued runs of a task were dropped before they began. Either the key has called `self.remove()`, or a
   * task with `overlap: 'replace'` was cancelled while several runs were queued. If these runs matter, start
   * them again, and remove a key only when its queue is empty.
   */
  QUEUED_RUNS_DROPPED: ['warn', 'process', 'always'],
  /**
   * An async function that the body of a task had not awaited has thrown after the run's end. The outcome of
   * the run stays as it is. Await that function in the body, and fix the error.
   */
  TASK_REJECTION_AFTER_END: ['warn', 'process', 'minute'],

  // ---- Steps, waits and updates ----

  /**
   * A body has returned while one of its steps was open, so that step was aborted. That is harmless if the
   * step has lost a race. Otherwise await it: write `await Promise.all(items.map(…))` instead of
   * `forEach(async …)`.
   */
  STEP_NOT_AWAITED: ['warn', 'process', 'hour'],
  /**
   * A run is done, although a step or an async function of its body has failed while nothing awaited it. So
   * the body may have missed that error. Add `await` or `catch()`, or use `Promise.allSettled()`.
   */
  STEP_ERROR_NOT_AWAITED: ['warn', 'process', 'hour'],
  /**
   * `aroundCall` has refused a call from a step whose run has no context. To give steps the context of
   * `start()`, give the task the option `context: true`. If the task has that option, this run was started
   * without a context, or before the task had the option. Then use `withContext()` around `start()`, or in
   * the step.
   */
  STEP_WITHOUT_CONTEXT: ['warn', 'process', 'minute'],
  /**
   * A step has called one receiver twice with the same `idempotencyKey`. So the method ran only once, and
   * both calls got its first reply. Make each call a step of its own, or add a suffix to the key, such as the
   * number of the call.
   */
  IDEMPOTENCY_KEY_REUSED: ['warn', 'process', 'minute'],
  /**
   * A run is done, but its body has never awaited one of its calls of `sleep()` or `until()`. Add `await`, or
   * make the call only where the wait is needed.
   */
  WAIT_NOT_AWAITED: ['warn', 'process', 'hour'],
  /**
   * `sleep()` or `until()` has got a timestamp instead of a duration, so the run waits for decades. Cancel
   * this run. In the code, subtract the current time in an `update()`, and pass its result. If a
   * `RetryAfterError` has got the timestamp, subtract the current time there, and use `beamish tasks retry`.
   */
  WAIT_DURATION_IS_TIMESTAMP: ['warn', 'process', 'hour'],
  /**
   * An update has changed an object that an earlier update has stored, through a variable of the body. That
   * works now, but would change nothing after a restart. Change the state through the argument of the update,
   * as in `update(name, (state) => …)`.
   */
  UPDATE_CHANGES_BODY_VARIABLE: ['warn', 'process', 'hour'],
  /**
   * An update has stored a copy of an object, and code has later changed the original. That change does not
   * reach the state. Look the object up in `self.state`, and keep only its id or index in variables.
   */
  UPDATE_ORIGINAL_CHANGED: ['warn', 'process', 'hour'],

  // ---- Cancellation ----

  /**
   * A cancelled run has ended as done, or still goes on after ten minutes, and its body has not recognized
   * the cancellation. `Promise.allSettled()` and a `catch` for all errors can swallow it. Test the error with
   * `instanceof TaskCancelledError`, and then rethrow it or return.
   */
  CANCELLATION_SWALLOWED: ['warn', 'process', 'hour'],
  /**
   * The function of a step still runs a minute after its cancellation, and the run cannot end before it. Pass
   * the step's `signal` to your I/O, or give the step a `timeout`. The signal may be aborted from the start,
   * so call `signal.throwIfAborted()` first.
   */
  STEP_IGNORES_CANCELLATION: ['warn', 'process', 'minute'],
  /**
   * A cancelled run must first repeat an interrupted step, whose outcome is unknown, and that step waits for
   * a permit of a limiter. The cancellation goes on after that attempt. To end the run at once, without
   * compensation, use `beamish tasks cancel --force`.
   */
  CANCELLATION_WAITS_FOR_PERMIT: ['warn', 'process', 'hour'],
  /**
   * A cancellation has ended a run at a step that began after the error of another step. If the cancelled
   * step is a compensation, it may not have done its work. Catch the `TaskCancelledError` there, and repeat
   * the step.
   */
  COMPENSATION_CANCELLED: ['warn', 'process', 'hour'],
  /**
   * The body of a cancelled run has run to its end, but its result could not be stored or given to its
   * caller. The run counts as cancelled, although its steps have done their work. Let the body return plain
   * data of a size that the storage accepts.
   */
  CANCELLED_RUN_RESULT_LOST: ['warn', 'process', 'minute'],

  // ---- Calls and child runs ----

  /**
   * A run has ended while one of its `call()` steps had no answer. The receiver may have committed that call,
   * and nothing takes it back. If that matters, wait for all calls, for example with `Promise.allSettled()`.
   */
  CALL_OUTCOME_UNKNOWN: ['warn', 'process', 'minute'],
  /**
   * A run has ended after the error of one step, and so cancels a child run that may be half done.
   * `Promise.all()` has this effect. Unless you want it, let all children end, for example with
   * `Promise.allSettled()`.
   */
  CHILD_CANCELLED_BY_ERROR: ['warn', 'process', 'hour'],
  /**
   * A run waits for a child run, and could not ask the child's key about it. The run goes on waiting. Check
   * that a node hosts that entity, and that the key can start: the line ends with the error.
   */
  CHILD_UNREACHABLE: ['warn', 'process', 'minute'],
  /**
   * A run is stuck, because the key of its child has no record of the child run. That key was removed by a
   * tool or was not copied to a new storage, or one of the two keys comes from a backup. The child may
   * already have done its work. Restore its key, or run `beamish tasks retry`, which runs the methods of all
   * missing children again.
   */
  CHILD_RUN_MISSING: ['warn', 'process', 'minute'],
  /**
   * A run is stuck, because its child has ended, and the child's key no longer has the outcome. The outcome
   * was dropped by force, or the parent's key comes from a backup or an older copy. `beamish tasks retry`
   * runs the methods of all missing children again. If the work must not happen twice, cancel the run
   * instead.
   */
  CHILD_OUTCOME_MISSING: ['warn', 'process', 'minute'],
  /**
   * A run is stuck, because the outcome of its child cannot be delivered to it. The line ends with the error.
   * If the outcome is too large, raise `limits.frameBytes` or the limit of the parent's storage. Otherwise
   * fix that error, or cancel the run.
   */
  CHILD_OUTCOME_UNDELIVERABLE: ['warn', 'process', 'minute'],
  /**
   * A cancelled run has waited for a child run whose record or outcome is missing, or cannot be delivered.
   * The cancellation goes on without that outcome. The child may have done its work, so check its key, and
   * undo the work if needed.
   */
  CANCELLED_CHILD_MISSING: ['warn', 'process', 'hour'],

  // ---- The outbox and limiters ----

  /**
   * Beamish no longer retries a message of the outbox, and later messages to that receiver wait behind it.
   * The receiver has refused the message, or its retries have failed. Fix the cause, and use
   * `beamish tasks retry`, or drop the message with `beamish tasks cancel`. If the message is older than the
   * receiver's `idempotencyTtl`, first check whether it has already arrived.
   */
  OUTBOX_MESSAGE_STUCK: ['warn', 'process', 'minute'],
  /**
   * An attempt to deliver a message of the outbox has failed, and is retried. If the receiver's method has
   * thrown, the receiver's node logs that error too. Fix the cause within about five minutes, or the message
   * becomes stuck.
   */
  OUTBOX_MESSAGE_FAILED: ['warn', 'process', 'minute'],
  /**
   * A message that Beamish sends for a task, to a parent, a child or a limiter, has failed more than 20
   * times. Beamish goes on repeating it. Fix the error in the line, for example by starting a host of the
   * receiver. Only if that key is gone for good, drop the message with `beamish tasks cancel --force`.
   */
  TASK_MESSAGE_UNDELIVERED: ['warn', 'process', 'minute'],
  /**
   * A limiter has granted no permit for ten minutes, because all permits are held, and steps are waiting. A
   * permit returns only when the step's function ends, even after a timeout or the removal of its key. Unless
   * the steps just take that long, give them a `timeout`, and make their functions end when their `signal`
   * aborts. A step that holds a permit must not wait for work that needs the same limiter.
   */
  LIMITER_STALLED: ['warn', 'process', 'hour'],
  /**
   * A step waits for a limiter that no connected node hosts. Add the limiter to the option `entities` of a
   * node. If a node already has it, check that this node runs and is connected.
   */
  LIMITER_NOT_HOSTED: ['warn', 'process', 'minute'],
  /**
   * A step waits for a limiter, but the entity of that name is not a limiter on its host. Define it with
   * `limiter()`, and give no other entity the same name.
   */
  NOT_A_LIMITER: ['warn', 'process', 'minute'],
  /**
   * A step has asked a limiter again after waiting for an hour or more, and the limiter had no record of it.
   * The limiter queues the step now. If the limiter had a host all that time, its stored key was lost, so
   * check its storage.
   */
  LIMITER_WAITER_UNKNOWN: ['warn', 'process', 'hour'],
  /**
   * A running step has lost its permit, because the limiter has taken the permit back or has not answered for
   * 20 seconds. The attempt is aborted and repeated. From the second loss on, it counts as failed. Check the
   * limiter's host and the connection to it, and look for code that blocks the event loop.
   */
  PERMIT_LOST: ['warn', 'process', 'minute'],
} as const satisfies Readonly<Record<string, WarningRule>>;
