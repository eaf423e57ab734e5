/** The warning codes about tasks, the outbox and limiters. */
import type { WarningRule } from '../../core/platform/warnings/rule.ts';

export const TASK_WARNINGS = {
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
   * is loaded in development, or if their shard has a key that only newer code can read. Two nodes can run a
   * key after they have lost contact, as under overload, so look for `CONNECTION_LOST` or a `LEASE_` warning
   * just before.
   */
  STEP_ABORTED: ['warn', 'process', 'minute'],
  /**
   * An attempt has run for over an hour, and its step has no `timeout`. If the attempt hangs, its run never
   * ends, and later starts of the task are skipped or wait. Give the step a `timeout`, and pass its `signal`
   * to your I/O. A step that rightly takes so long gets no line if it has a longer `timeout`.
   */
  STEP_HANGS: ['warn', 'process', 'hour'],
  /**
   * The storage has runs, sends or alarms that are ten minutes overdue, and no connected node hosts their
   * entity. Most likely, a deploy has dropped or renamed the entity. Host it again until its work has ended,
   * or copy its keys to the new name. If the work is no longer wanted, remove those keys with
   * `beamish states`. This line and the metric `beamish_entity_old_work` miss work in a custom backend, and
   * in a storage that no other entity with keys uses. So check `beamish tasks` before you remove an entity.
   */
  WORK_WITHOUT_HOST: ['warn', 'process', 'hour'],
  /**
   * A run has ended as failed, because its body has thrown a `ReplyError` or a `StepFailedError`. No caller
   * waits for the run, and it is not repeated. If the error is expected, catch it in the body. Otherwise fix
   * its cause, and start the task again. A run also fails if its body awaits a step outside of the scope that
   * has cancelled that step. Begin such a step before the scope.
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
   * cancellation, or from the task's own run, give the task `overlap: 'queue'`. After a cancellation,
   * `overlap: 'replace'` works too.
   */
  TASK_START_BLOCKED: ['warn', 'process', 'minute'],
  /**
   * A method awaits `task.run()`, which does not wait for the run. Write `return task.run(…)`, and move the
   * code that needs the outcome into the task.
   */
  TASK_RUN_AWAITED: ['warn', 'process', 'hour'],
  /**
   * Queued runs of a task were dropped before they began. Either code outside of that task has called
   * `self.remove()`, or a task with `overlap: 'replace'` was cancelled while several runs were queued. If
   * these runs matter, start them again, and remove a key only when its tasks have ended.
   */
  QUEUED_RUNS_DROPPED: ['warn', 'process', 'always'],

  // ---- Steps, waits and updates ----

  /**
   * A run has ended, but its body has not awaited a step, a `sleep()`, an `until()`, a `scope()` or an async
   * function. An open step was aborted, which is harmless if it has lost a race. An error of such work has
   * not changed the run's outcome. Add `await` or `catch()`, and write `await Promise.all(items.map(…))`
   * instead of `forEach(async …)`. To see the errors of all parallel steps, use `Promise.allSettled()`.
   */
  STEP_NOT_AWAITED: ['warn', 'process', 'hour'],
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
   * A run goes on after an `until()` whose condition no longer holds. One change wakes all tasks and branches
   * that wait for it, so two of them can spend the same deposit. Check the condition again in the `update()`
   * that relies on it. If the condition is false, change nothing there, or wait again under the same name. If
   * the condition only marks an event, let the state keep a counter instead of a flag that a task resets.
   */
  CONDITION_STALE: ['warn', 'process', 'hour'],

  // ---- Scopes ----

  /**
   * A step or a wait has begun in a scope that was cancelled or had ended, or after the end of a body with
   * open scopes, so it has thrown a `TaskCancelledError` without running. Put cleanup into a scope with
   * `shield: true`. In a loop with a `catch`, rethrow the cancellation. Jobs that waited in a queue such as
   * `p-limit` are rightly skipped.
   */
  WAIT_IN_CANCELLED_SCOPE: ['warn', 'process', 'hour'],
  /**
   * The timeout of a scope has come, but the scope has no open step to cancel, and goes on waiting. Its
   * function awaits a promise that began outside, as in `scope('book', () => booking)`. Call `step()` and
   * `call()` inside of the function. A scope also waits for its place in a `p-limit` that other scopes fill,
   * so share a `limiter()` instead.
   */
  SCOPE_AWAITS_OUTER_PROMISE: ['warn', 'process', 'hour'],

  // ---- Cancellation ----

  /**
   * A cancelled run has ended as done, or still goes on after ten minutes, and its body has not recognized
   * the cancellation. `Promise.allSettled()` and a `catch` for all errors can swallow it. Test the error with
   * `instanceof TaskCancelledError` or by its `code`, and then rethrow it or return. The time in a scope with
   * `shield: true` does not count.
   */
  CANCELLATION_SWALLOWED: ['warn', 'process', 'hour'],
  /**
   * The function of a step still runs a minute after its cancellation, its timeout or the end of its run. A
   * cancelled run cannot end before that function. The function also keeps its slot of the option `perNode`,
   * so such functions can stop the task on this node until a restart. Pass the step's `signal` to your I/O.
   * The signal may be aborted from the start, so call `signal.throwIfAborted()` first. A `timeout` of the
   * step lets a cancelled run end.
   */
  STEP_IGNORES_CANCELLATION: ['warn', 'process', 'minute'],
  /**
   * A cancellation, or the timeout of a scope, has reached an interrupted step, whose outcome is unknown.
   * That step must first be repeated, and waits for a permit of a limiter. If the limiter is paused, resume
   * it. To end the run at once, without compensation, use `beamish tasks cancel --force`.
   */
  CANCELLATION_WAITS_FOR_PERMIT: ['warn', 'process', 'hour'],
  /**
   * A cancellation has ended a run at a step that began after the error of another step. If the cancelled
   * step is a compensation, it may not have done its work. Put each compensation into a scope with
   * `shield: true`.
   */
  COMPENSATION_CANCELLED: ['warn', 'process', 'hour'],
  /**
   * The body of a cancelled run has run to its end, but its result could not be stored or given to its
   * caller. The run counts as cancelled, although its steps have done their work, and a parent gets a dropped
   * result. Let the body return plain data of a size that the storage accepts.
   */
  CANCELLED_RUN_RESULT_LOST: ['warn', 'process', 'minute'],

  // ---- Calls and child runs ----

  /**
   * A `call()` was cancelled or has no retries left, and its receiver does not say how the call has ended.
   * The run waits for that answer, because a compensation could otherwise undo what never happened. Start a
   * node that hosts the receiver, end the method that blocks it, or let the method give its deferred reply.
   * `beamish tasks cancel --force` ends the run without the answer.
   */
  CALL_AWAITS_CONFIRMATION: ['warn', 'process', 'hour'],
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
   * A run is stuck, because the receiver of its `call()` has no record of that call, its child run or its
   * outcome. The record was removed by a tool or was not copied, one of the two keys comes from a backup, or
   * the method has committed without an answer. The call may have had its effect, so check the receiver, or
   * restore it and retry. `beamish tasks retry --committed` goes on after the call. `--force` runs the
   * methods of all such calls again, or lets the cancellation of a cancelled call go on.
   */
  CHILD_RUN_MISSING: ['warn', 'process', 'minute'],
  /**
   * A run is stuck, because the outcome of its child cannot be delivered to it. The line ends with the error.
   * If the outcome is too large, raise `limits.frameBytes` or the limit of the parent's storage. Otherwise
   * fix that error. `beamish tasks cancel --force` ends the run without compensation.
   */
  CHILD_OUTCOME_UNDELIVERABLE: ['warn', 'process', 'minute'],

  // ---- The outbox and limiters ----

  /**
   * Beamish no longer retries a message of the outbox or of `beamish.send()` in SQL, and later messages to
   * that receiver wait behind it. The receiver has refused the message, or its retries have failed. Fix the
   * cause, and use `beamish tasks retry`, or drop the message with `beamish tasks cancel`. For a send from
   * SQL, add `ENTITY/KEY inbox:sql`.
   */
  OUTBOX_MESSAGE_STUCK: ['warn', 'process', 'minute'],
  /**
   * An attempt to deliver a message of the outbox or of `beamish.send()` in SQL has failed, and is retried.
   * If the receiver's method has thrown, the receiver's node logs that error too. Fix the cause within about
   * five minutes, or the message becomes stuck. A task's message to a parent, a child or a limiter is
   * repeated for ever, and logged after 20 failures. Only if that key is gone for good, drop the message with
   * `beamish tasks cancel --force`.
   */
  OUTBOX_MESSAGE_FAILED: ['warn', 'process', 'minute'],
  /**
   * A limiter has granted no permit for ten minutes, because all permits are held, and steps are waiting. A
   * permit returns only when the step's function ends, even after a timeout or the removal of its key. Unless
   * the steps just take that long, give them a `timeout`, and make their functions end when their `signal`
   * aborts. A step that holds a permit must not wait for work that needs the same limiter.
   */
  LIMITER_STALLED: ['warn', 'process', 'hour'],
  /**
   * A step waits for a limiter that no connected node hosts. Add the limiter to the option `entities` of a
   * node, and check that this node runs and is connected. Define it with `limiter()`, and give no other
   * entity the same name.
   */
  LIMITER_NOT_HOSTED: ['warn', 'process', 'minute'],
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
