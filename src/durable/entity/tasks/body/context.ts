/**
 * The six functions that a body gets. They check their arguments, and pass the step's plan to `Body` at once,
 * because the order of the calls identifies the steps. Each replay passes the checks again, so a stricter
 * check can make stored runs stuck.
 */
import {
  checkBoolean,
  checkFunction,
  checkMs,
  checkOptions,
  checkText,
  show,
  wrongOption,
} from '../../../../core/checks.ts';
import { addressIn, methodsAt } from '../../../storage/formats/messages.ts';
import { DELIVERY_MS } from '../../outbox/delivery.ts';
import type { KeyParts } from '../../state/index.ts';
import { type Plan, RETRY_OPTIONS, retryOf, type TaskCode } from '../definition.ts';
import type { AddedOptions, RetryOptions, ScopeOptions, StepOptions, TaskContext } from '../interface.ts';
import type { RuleBreaker } from '../run/results.ts';

/** A negative duration counts as 0, because it is often the difference of two dates. */
const checkDuration = (option: string, ms: number): number =>
  typeof ms === 'number' && ms < 0 ? 0 : checkMs(option, ms, Number.POSITIVE_INFINITY);

interface Body extends RuleBreaker {
  wait(name: string, plan: Plan, options: AddedOptions, ms?: number): Promise<unknown>;
  update(name: string, change: (state: object) => unknown, options: AddedOptions): unknown;
  enterScope(name: string, run: () => unknown, ms: number, wantsShield: boolean): Promise<unknown>;
}

export function contextOf(body: Body, code: TaskCode, parts: KeyParts): TaskContext<object> {
  const step = (name: string, run: never, options: StepOptions & AddedOptions = {}): Promise<unknown> => {
    const { limiter: given } = checkOptions('', options, [...RETRY_OPTIONS, 'oldRuns', 'limiter']);
    const limiter =
      given === undefined ? undefined : addressIn('limiter', given, "a limiter, as in Model('acme')");
    if (limiter !== undefined) parts.refuseMerge('a step with a limiter');
    const retry = retryOf(options, code.retry);
    return body.wait(name, { kind: 'step', run: checkFunction('run', run), retry, limiter }, options);
  };

  const call = (name: string, to: unknown, options: RetryOptions & AddedOptions = {}): object => {
    parts.refuseMerge('a task with call()');
    checkOptions('', options, [...RETRY_OPTIONS, 'oldRuns']);
    const retry = retryOf(options, { ...code.retry, timeout: DELIVERY_MS });
    const hasDeadline = options.timeout !== undefined && retry.onExhausted === 'throw';
    const onAwaitWithoutMethod = (): void =>
      body.fail(`call("${name}") calls no method. Write await call(name, Entity(key)).method(…)`, name);
    return methodsAt(
      to,
      (message) => body.wait(name, { ...message, kind: 'call', retry, hasDeadline }, options),
      onAwaitWithoutMethod,
    );
  };

  const sleep = (name: string, ms: number, options: AddedOptions = {}): Promise<unknown> =>
    body.wait(name, { kind: 'sleep' }, checkOptions('', options, ['oldRuns']), checkDuration('ms', ms));

  const until = (
    name: string,
    condition: never,
    options: AddedOptions & { readonly timeout?: number } = {},
  ): Promise<unknown> => {
    const { timeout = Number.POSITIVE_INFINITY } = checkOptions('', options, ['timeout', 'oldRuns']);
    const plan = { kind: 'until', condition: checkFunction('condition', condition) } as const;
    return body.wait(name, plan, options, checkDuration('timeout', timeout));
  };

  const scope = (name: string, run: () => unknown, options: ScopeOptions = {}): Promise<unknown> => {
    checkText('name', name, "a name, as in scope('book', …)");
    if (typeof run !== 'function')
      throw wrongOption('run', `a function, as in scope('${name}', () => …)`, show(run));
    const { timeout = Infinity, shield = false } = checkOptions('', options, ['timeout', 'shield']);
    const ms = checkDuration('timeout', timeout);
    return body.enterScope(name, run, ms, checkBoolean('shield', shield));
  };

  const update = (name: string, change: (state: object) => unknown, options: AddedOptions = {}): unknown =>
    body.update(name, checkFunction('change', change), checkOptions('', options, ['oldRuns']));

  return { step, update, sleep, until, call, scope } as TaskContext<object>;
}
