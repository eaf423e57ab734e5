/**
 * Limiters: a concurrency limit and a rate for the steps of tasks, in the whole cluster. A limiter is an
 * entity with tables, an alarm and an outbox (`limiter.ts`). This folder knows nothing of runs: a step is
 * only a `Holder` (`protocol.ts`). `../tasks/admission/step-permits.ts` connects a run with it.
 *
 * Each attempt of a step needs one *permit*. A rate allows `count` starts of attempts in `per` milliseconds.
 *
 * **Normal operation.** A step that is due *asks* through its outbox (`requests.ts`), and needs no process
 * while it waits. The limiter *grants* permits in order, through its own outbox. The step stores that it has
 * used the grant, so that no second attempt runs with that grant, and then begins. The step's node *renews*
 * the permit while the function runs, and *releases* it at the end (`permit.ts`).
 *
 * **A holder dies.** A permit that nobody renews expires after 30 s. A holder whose renewals go unanswered
 * aborts its attempt 10 s before that.
 *
 * **A step cannot use its permit**, because its key is about to move. The step releases the permit, asks
 * again later, and gets its old place in the queue back.
 *
 * **A pause** stops the grants. A holder that has not begun learns of the pause at its next renewal, and
 * gives its permit back.
 *
 * **Nothing is left to remember.** A key without waiters, permits, counted starts or a pause removes itself.
 *
 * **The limiter restarts.** Renewals are not stored, so a new process gives each permit its full time again.
 *
 * **Requests and grants may come twice or late.** A step releases a grant that it does not want, unless an
 * attempt may be running with that grant.
 *
 * **The rate counts starts, not grants.** Otherwise many old grants would begin together after a pause. So a
 * permit counts until `per` after the limiter has heard of its start, or has taken the permit back.
 */
export { Permit } from './permit.ts';
export { GRANTED, type Grant, type Holder, permitIdOf } from './protocol.ts';
export { LIMITER_MESSAGES, releaseUnwanted, requestPermit, withdrawRequest } from './requests.ts';
