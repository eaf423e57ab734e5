/** The part of `list.ts` that removes each rule of limiters in turn. */
import type { Mutant } from './list.ts';

const LIMITER = 'durable/entity/limiters/limiter.ts';
const PERMIT = 'durable/entity/limiters/permit.ts';

export const LIMITER_MUTANTS: readonly Mutant[] = [
  {
    bug: 'a limiter grants one permit too many',
    file: LIMITER,
    find: 'return this.#held.size < this.#limits.concurrency &&',
    replace: 'return this.#held.size <= this.#limits.concurrency &&',
    caughtBy: 'limitsHold',
    likelySeed: 16,
  },
  {
    bug: 'a permit whose attempt has not begun does not count against the rate',
    file: LIMITER,
    find: 'this.#unbegun + this.#counting.size >=',
    replace: 'this.#counting.size >=',
    caughtBy: 'limitsHold',
    likelySeed: 48,
  },
  {
    bug: 'a new process of a limiter forgets the starts of the last period',
    file: LIMITER,
    find: "if (typeof value === 'number') this.#counting.set(key, value);",
    replace: "if (typeof value === 'number') continue;",
    caughtBy: 'limitsHold',
    likelySeed: 48,
  },
  {
    bug: 'a new process of a limiter forgets the held permits',
    file: LIMITER,
    find: 'else this.#hold(key, value);',
    replace: 'else continue;',
    caughtBy: 'limitsHold',
    likelySeed: 25,
  },
  {
    bug: 'a limiter serves its last waiter first',
    file: LIMITER,
    find: 'const { key, value } = this.#front[0]!;',
    replace: 'const { key, value } = this.#front.at(-1)!;',
    caughtBy: 'limitsHold',
    likelySeed: 16,
  },
  {
    bug: 'the permit of a dead holder never returns',
    file: LIMITER,
    find: 'this.#takeBack(permitId, true);',
    replace: 'this.renew(permitId, false); break;',
    caughtBy: 'limitsHold',
    likelySeed: 19,
  },
  {
    bug: 'a renewal does not extend a permit',
    file: LIMITER,
    find: 'Object.assign(held, { heardMs: this.#clock.nowMs() })',
    replace: 'held',
    caughtBy: 'limitsHold',
    likelySeed: 16,
  },
  {
    bug: 'a limiter with held permits stops when it is idle',
    file: LIMITER,
    find: 'limiter.load.permits > 0',
    replace: 'false',
    caughtBy: 'limitsHold',
    likelySeed: 19,
  },
  {
    bug: 'a permit is not released when its function ends',
    file: PERMIT,
    find: 'this.#release(true);',
    replace: "this.#phase = 'released'; this.#clearTimer();",
    caughtBy: 'limitsHold',
    likelySeed: 16,
  },
  {
    bug: 'a permit is released when its attempt is given up, although its function still runs',
    file: PERMIT,
    find: "if (this.#phase === 'granted' && this.#isStored) this.#release(false);",
    replace: "if (this.#isStored) this.#release(this.#phase === 'running');",
    caughtBy: 'limitsHold',
    likelySeed: 16,
  },
  {
    bug: 'a holder goes on when its limiter does not answer',
    file: PERMIT,
    find: 'const LOST_MS = 20_000;',
    replace: 'const LOST_MS = 200_000;',
    caughtBy: 'lostPermitsEnd',
  },
  {
    bug: 'an old grant is used without a renewal',
    file: PERMIT,
    find: 'const ageMs = system.clock.wallMs() - grant.atMs;',
    replace: 'const ageMs = 0;',
    caughtBy: 'lostPermitsEnd',
  },
  {
    bug: 'an attempt that loses its permit counts as a failure',
    file: 'durable/entity/tasks/steps/attempt.ts',
    find: "{ error: reason, kind: 'revoked' }",
    replace: "{ error: reason, kind: 'transient' }",
    caughtBy: 'lostPermitsEnd',
  },
];
