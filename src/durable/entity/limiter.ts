/** `limiter()`. `limiters/index.ts` tells how it works. */
import { checkInteger, checkOptions, wrongOption } from '../../core/checks.ts';
import type { EntityAddress } from '../../core/process/index.ts';
import { entity } from './entity.ts';
import type { AnyEntity, EntityOptions } from './key/definition.ts';
import { AS_LIMITER, LIMITER_STATE } from './limiters/limiter.ts';
import type { StateSelf } from './stateful/state-self.ts';
import type { LimiterKey } from './tasks/interface.ts';

/** The limits of each key of a `limiter()`. It needs at least one of the two. */
export interface LimiterOptions {
  /** How many attempts may run at a time. @default no limit */
  readonly concurrency?: number | undefined;
  /** No period of `per` milliseconds has more than `count` starts. @default no limit */
  readonly rate?: { readonly count: number; readonly per: number } | undefined;
}

/** The methods of one key of a limiter, as in `node.client(Model('acme')).pause()`. */
export interface LimiterMethods {
  /**
   * Lets no further attempts begin until `resume()`. Running attempts finish. Steps go on queueing, and their
   * wait uses no attempt. The pause is stored, so it outlasts restarts. A step whose permit was granted in
   * the last three seconds may still begin.
   */
  pause(): void;
  /** Ends the pause. Returns false if the key was not paused. */
  resume(): boolean;
}

/** A limiter. Call it with a key to get the option `limiter` of a step: `Model('acme')`. */
export interface Limiter extends AnyEntity {
  (key: string): LimiterKey & EntityAddress<LimiterMethods>;
  /** Returns the same limiter with options of an entity, such as its own `storage`. */
  with(options: Pick<EntityOptions, 'storage' | 'idleTimeout' | 'onPartition' | 'members'>): Limiter;
}

/**
 * Defines a concurrency limit and a rate limit for the steps of tasks, in the whole cluster. It is an entity:
 * list it in the option `entities` of some nodes. Each key counts by itself, by the numbers of its host.
 *
 * ```ts
 * import { entity, limiter, memory, startNode } from 'beamish';
 *
 * const Mails = limiter('mails', { concurrency: 10, rate: { count: 50, per: 1_000 } });
 * const Job = entity('job', { state: {} }, (self, id) => {
 *   const send = self.task('send', ({ step }) => step('send', () => `sent ${id}`, { limiter: Mails('acme') }));
 *   return { send: () => send.run() };
 * });
 *
 * const node = await startNode({ entities: [Mails, Job], storage: memory() });
 * console.log(await node.client(Job('1')).send()); // sent 1
 * await node.stop();
 * ```
 *
 * Attempts get their permits in the order in which their requests arrive, and a retry queues again. So a
 * job's second step waits behind the first steps of later jobs. A step keeps its permit while it waits for a
 * slot of `perNode`.
 *
 * A permit counts against `rate` until `per` after the limiter has heard that its attempt began, so the real
 * rate is a few milliseconds per period below the limit.
 *
 * A holder renews its permit while its function runs. If the limiter does not answer for 20 s, the attempt is
 * aborted and repeated. Only from the second time on does that count as a failure of the step. After 30 s,
 * the permit goes to the next step. So only a frozen node, a function that ignores its `signal`, or clocks
 * that disagree exceed a limit. With a storage backend that allows split brain, each side of a network
 * partition counts by itself.
 *
 * `concurrency: 1` is no mutex: other steps can run between the attempts of a step, also after a crash.
 *
 * A deploy may change the numbers. `cancel()` of a task ends its wait for a permit. Only a step whose attempt
 * was interrupted still gets its turn, because its outcome is unknown. If a deploy gives a step another
 * limiter, keep the old one in `entities` until its queue is empty. Otherwise the steps in that queue can
 * wait for an hour or more.
 *
 * A key that has no waiters, permits, counted starts or pause is removed from the storage after a minute.
 *
 * A step that hangs keeps its permit, so give limited steps a `timeout`, and pass their `signal` to your I/O.
 * If a limiter loses its storage, waiting steps ask again after an hour, and whenever their wait has doubled.
 *
 * @throws OptionsError if the name is empty, or an option is wrong
 */
export function limiter(name: string, options: LimiterOptions): Limiter {
  const { concurrency = Infinity, rate: given } = checkOptions('', options, ['concurrency', 'rate']);
  if (options.concurrency === undefined && given === undefined)
    throw wrongOption('options', 'a concurrency or a rate, as in { concurrency: 10 }', 'neither');
  if (concurrency !== Number.POSITIVE_INFINITY)
    checkInteger('concurrency', concurrency, 1, Number.MAX_SAFE_INTEGER);
  if (given !== undefined) checkOptions('rate', given, ['count', 'per']);
  const rate = given && {
    count: checkInteger('rate.count', given.count, 1, Number.MAX_SAFE_INTEGER),
    per: checkInteger('rate.per', given.per, 1, 366 * 86_400_000),
  };
  const setup = (self: StateSelf<typeof LIMITER_STATE>) => self[AS_LIMITER]({ concurrency, rate });
  return entity(
    name,
    { state: LIMITER_STATE },
    Object.assign(setup, { [AS_LIMITER]: true }),
  ) as unknown as Limiter;
}
