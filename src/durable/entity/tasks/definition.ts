/**
 * What the user's code says about a task and its steps, with checked options and their defaults, which
 * `interface.ts` documents. None of this is stored, so a new default also applies to open runs.
 */
import {
  checkBoolean,
  checkFunction,
  checkInteger,
  checkMs,
  checkOneOf,
  checkOptions,
  wrongOption,
} from '../../../core/checks.ts';
import type { Message } from '../../storage/formats/messages.ts';
import { DEFAULT_POLICY, type RetryPolicy } from '../outbox/retry.ts';
import type { RetryOptions, StepContext, TaskContext, TaskOptions } from './interface.ts';

export const RETRY_OPTIONS = ['retries', 'backoff', 'maxBackoff', 'timeout', 'onExhausted'] as const;
/** `run/history.ts` also uses it for a task that the code no longer has. */
export const DEFAULT_KEEP = 10;
const MAX_KEEP = 1_000;

export interface Retry extends RetryPolicy {
  readonly timeout: number;
  readonly onExhausted: 'stuck' | 'throw';
}

const DEFAULT_RETRY: Retry = { ...DEFAULT_POLICY, timeout: Number.POSITIVE_INFINITY, onExhausted: 'stuck' };

/** The arguments of `self.task()`. A stored run can outlive these, because a deploy may remove the task. */
export interface TaskCode {
  readonly name: string;
  readonly body: (context: TaskContext<object>, ...args: unknown[]) => unknown;
  readonly retry: Retry;
  /** The option `context`. */
  readonly keepsContext: boolean;
  readonly overlap: NonNullable<TaskOptions['overlap']>;
  /** Set without the option `overlap`: a start that would lose its arguments is refused, and not skipped. */
  readonly refusesOthers: boolean;
  readonly keep: number;
  readonly keepInput: boolean;
  readonly perNode: number | undefined;
}

/** Plans are not stored: each process gets them from its replay. */
export type Plan =
  | AttemptPlan
  | { readonly kind: 'until'; readonly condition: (state: object) => unknown }
  | { readonly kind: 'sleep' };

export type AttemptPlan = CallPlan | StepPlan;

export interface CallPlan extends Message {
  readonly kind: 'call';
  readonly retry: Retry;
  /** Whether the body handles the end of its own timeout. The call then waits for no busy receiver. */
  readonly hasDeadline: boolean;
}

interface StepPlan {
  readonly kind: 'step';
  readonly run: (context: StepContext) => unknown;
  readonly retry: Retry;
  /** The address of the limiter whose permit each attempt needs. */
  readonly limiter: string | undefined;
}

/** @throws OptionsError */
export function retryOf(options: RetryOptions, defaults: Retry): Retry {
  if (RETRY_OPTIONS.every((name) => options[name] === undefined)) return defaults;
  const { retries = defaults.retries, backoff = defaults.backoff, timeout = defaults.timeout } = options;
  const { maxBackoff = Math.max(defaults.maxBackoff, options.backoff ?? 0) } = options;
  if (retries !== Number.POSITIVE_INFINITY) checkInteger('retries', retries, 0, Number.MAX_SAFE_INTEGER);
  return {
    retries,
    backoff: checkMs('backoff', backoff),
    maxBackoff: checkMs('maxBackoff', maxBackoff),
    timeout: checkMs('timeout', timeout, Number.POSITIVE_INFINITY),
    onExhausted: checkOneOf('onExhausted', options.onExhausted ?? defaults.onExhausted, ['stuck', 'throw']),
  };
}

/** @throws OptionsError */
export function codeOf(name: string, body: TaskCode['body'], options: TaskOptions): TaskCode {
  checkOptions('', options, [...RETRY_OPTIONS, 'context', 'overlap', 'keep', 'keepInput', 'perNode']);
  const keepInput = checkBoolean('keepInput', options.keepInput ?? false);
  if (keepInput && options.keep === 0)
    throw wrongOption('keep', 'at least 1, because keepInput keeps the input in the history of runs', '0');
  const { perNode = Number.POSITIVE_INFINITY } = options;
  const hasLimit = perNode !== Number.POSITIVE_INFINITY;
  return {
    name,
    retry: retryOf(options, DEFAULT_RETRY),
    overlap: checkOneOf('overlap', options.overlap ?? 'skip', ['skip', 'queue', 'replace']),
    refusesOthers: options.overlap === undefined,
    keep: checkInteger('keep', options.keep ?? DEFAULT_KEEP, 0, MAX_KEEP),
    keepInput,
    perNode: hasLimit ? checkInteger('perNode', perNode, 1, Number.MAX_SAFE_INTEGER) : undefined,
    keepsContext: checkBoolean('context', options.context ?? false),
    body: checkFunction('body', body),
  };
}
