/**
 * Tasks: work of an entity with `state` that lasts for days. They are built on its commit points
 * (`../`), and know nothing of shards.
 *
 * **A run** (`run.ts`) is the record of the steps of one start. **A body** (`body.ts`) is the user's function
 * in one process. It gets the results of its steps one at a time, in the recorded order. So a new process
 * reaches the same place with the same variables, and a replay needs no code of its own.
 *
 * **A turn** (`task.ts`) is a handler that gives the body a result, and lasts until the body waits again. The
 * result, the updates and the new steps are one commit point. Turns go before the messages in the mailbox
 * (`tasks.ts`), so the body sees the state that has fulfilled its condition.
 *
 * **Each commit point** applies the starts and cancellations of its handler (`changes.ts`), checks the
 * conditions and times of the open steps, and passes the attempts that are due to the output gate
 * (`open-steps.ts`). So a function runs only when all before it is durable.
 *
 * **A crash or a move.** The stored key has an alarm for the time when a task needs a process, which is in
 * the past while a step runs. The next process repeats the attempts that have no recorded end.
 *
 * **Runs compose.** A run may have a caller, who gets its outcome (`callers.ts`), and may wait in the queue
 * of its task. A `call()` is a step that is delivered once (`delivery.ts`). If its method returns a run, that
 * is a child (`children.ts`): its last commit point puts the outcome into its outbox (`outbox.ts`), which
 * also carries cancellations, the questions of a parent that has waited for long, and the sends of
 * `self.outbox()`. Ended runs go to the history (`history.ts`).
 *
 * **A limiter** (`limiter.ts`) is an entity. A step asks it through the outbox, and holds a permit
 * (`permit.ts`).
 *
 * **The context** of a start is stored with the run, if the task has the option. The body and each attempt
 * run in exactly that one, never in that of the handler which has woken them.
 *
 * **A task is stuck** if a step has no attempts left, or the body breaks a rule or no longer fits its record.
 * The turn is undone, and the record stays. A command (`command.ts`) lets it go on. So does each other start
 * of a node, because that may have new code. But a step that keeps ending its OS process
 * (`../../key/deaths/`) waits for the command.
 */
export { Tasks } from './tasks.ts';
