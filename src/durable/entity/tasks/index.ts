/**
 * Tasks: work of an entity with `state` that lasts for days. They are built on its commit points
 * (`../state/`), its outbox and limiters. They know nothing of shards or storages.
 *
 * A *key* is one instance of an entity. Its *process* is an actor that runs one *handler* at a time, such as
 * a method. A *commit point* is the end of a handler: all its changes are applied, and then stored together.
 *
 * **A run** (`run.ts`) is the record of one start: a *head* with its status, and its *steps*, one for each
 * `step`, `call`, `update`, `sleep` or `until`. Only `run-machine.ts` and `step-machine.ts` change these. **A
 * body** (`body.ts`) is the user's function in one process. It gets the results of its steps one at a time,
 * in the recorded order. So a new process reaches the same place with the same variables.
 *
 * **A start.** `start()` (`task-api.ts`) adds to the changes of its handler (`changes.ts`). The commit point
 * applies those, and the task (`task.ts`) begins or queues the run.
 *
 * **A turn** (`turn.ts`) is a handler that gives the body a result, and lasts until the body waits again. The
 * result, the updates and the new steps are one commit point. `tasks.ts` schedules the turns.
 *
 * **Each commit point** checks the conditions and times of the steps that have not ended (`open-steps.ts`),
 * and prepares an *attempt*, one call of a step's function, for those that are due (`attempts.ts`). That
 * function runs only when the commit point is durable.
 *
 * **A planned move** of the key to another node waits for the running steps. Meanwhile, new ones are held
 * back (`held-steps.ts`).
 *
 * **A crash.** The stored key has a time at which a task needs a process. While a step runs, that
 * time is in the past. The next process repeats the attempts that have no recorded end.
 *
 * **Runs compose.** A run may have a caller, who gets its outcome (`callers.ts`). A `call()` is a step that
 * its receiver commits once. If the receiver's method returns a run, that run is a child (`children.ts`,
 * `child-messages.ts`). Ended runs go to the history (`history.ts`), from which an operator can start a
 * failed one anew (`rerun.ts`, `repeats.ts`).
 *
 * **A scope** (`scopes.ts`, `scope-machine.ts`) owns the steps that begin in its function. At its timeout or
 * its end, it cancels them in the same way as `cancel()` does for the whole run (`cancelled-steps.ts`). A
 * *shield* is safe from that, comes last after an error (`compensations.ts`), and gets its time
 * (`shield-timeouts.ts`).
 *
 * **A step with a limiter** waits for a permit before each attempt (`step-permits.ts`, `grants.ts`). With
 * the option `perNode`, it then waits for a slot of its node (`step-slots.ts`).
 *
 * **A row** that other code has changed since a step read it is safe from that step's run (`row-guard.ts`).
 *
 * **The context** of a start is stored with the run, if the task has that option. The body and each attempt
 * run in exactly that context, never in that of the handler which has woken them.
 *
 * **A run is stuck** if a step has no attempts left, or if the body breaks a rule or no longer fits its
 * record. The turn is undone, and the record stays. An operator (`commands.ts`) lets the run go on. So does
 * each other start of a node, because that node may have new code. But a step that keeps ending its OS
 * process (`../key/deaths/`) waits for the operator.
 */
export type { TaskCode } from './definition.ts';
export { declareTask } from './task-api.ts';
export { Tasks } from './tasks.ts';
