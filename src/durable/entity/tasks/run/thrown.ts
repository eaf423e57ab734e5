/**
 * What is stored of the error of an attempt or a run, and the error that a body gets from that record. The
 * callers are in the middle of changes that nothing can undo, so nothing here may throw, whatever the user's
 * code has thrown. Each stored text must be short and well-formed, which `line` and `short` ensure.
 */
import { isError, messageOf, nameOf, ReplyError, StepFailedError, stackOf } from '../../../../core/errors.ts';
import { cut } from '../../../../core/term/print.ts';
import { showData } from '../../../../core/term/value-text.ts';
import { labelOf, type StepRecord, type Thrown } from '../../../storage/formats/stored-tasks.ts';
import { isUndone, short, textOf } from '../../outbox/retry.ts';
import type { AttemptPlan } from '../definition.ts';
import { isCancellation } from '../scopes/cancellation.ts';
import { exhaustionOf } from './results.ts';
import type { Run } from './run.ts';
import type { RunEnd } from './run-machine.ts';

const FRAMES = 5;
const LINE_CHARACTERS = 200;
const OBJECT_CHARACTERS = 1_000;
const FRAME = /^\s+at /;
/** A frame of Node.js or of the installed package. In a bundle, our frames look like the user's, and stay. */
const INTERNAL = /[ (]node:|[\\/]node_modules[\\/]beamish[\\/]/;

const line = (text: string): string => cut(text.trim(), LINE_CHARACTERS).toWellFormed();

/** Reads no getter, which might throw. */
function codeOf(error: Error): Thrown['code'] {
  const code: unknown = Object.getOwnPropertyDescriptor(error, 'code')?.value;
  return typeof code === 'string' ? line(code) : typeof code === 'number' ? code : undefined;
}

/** Returns the text to store for what the user's code has thrown. Some libraries throw plain objects. */
export function textOfThrown(thrown: unknown): string {
  const text = textOf(thrown);
  return text === '[object Object]' && !isError(thrown) ? short(showData(thrown, OBJECT_CHARACTERS)) : text;
}

/** Returns the first frames of the user's code and its libraries, one in each line. Undefined without any. */
export function framesOf(error: Error): string | undefined {
  const lines = stackOf(error).split('\n');
  const frames = lines.filter((one) => FRAME.test(one) && !INTERNAL.test(one));
  return frames.slice(0, FRAMES).map(line).join('\n') || undefined;
}

/** Returns what is stored of an error beside its text. The stack of a call's error has only our own code. */
export function thrownOf(error: unknown, { kind }: AttemptPlan): Thrown | undefined {
  if (!isError(error)) return undefined;
  const stack = kind === 'step' ? framesOf(error) : undefined;
  const message = short(messageOf(error));
  const code = codeOf(error);
  return {
    name: line(nameOf(error)),
    ...(code !== undefined && { code }),
    ...(message !== textOf(error) && { message }),
    ...(stack && { stack }),
    ...(kind === 'call' && isUndone(error) && { isUndone: true }),
  };
}

export type RunFailure = RunEnd & { readonly stack: string | undefined };

/** For the error with which a body has ended. `label` names the last step that has thrown into it. */
export function failureOf(run: Run, error: Error, label: string | undefined): RunFailure {
  // The tools know a cancelled run by this code, also if its body has wrapped the cancellation.
  const isCancelled = run.cancelPhase !== 'none' || isCancellation(error);
  const code = isCancelled ? 'TaskCancelledError' : codeOf(error)?.toString();
  return { error: short(messageOf(error)), code, step: label, stack: stackOfFailure(run, error, label) };
}

function stackOfFailure({ steps }: Run, error: Error, label: string | undefined): string | undefined {
  if (error instanceof StepFailedError) return isError(error.cause) ? framesOf(error.cause) : undefined;
  // The body gets the error of a step from that step's record, so only the record has the user's frames.
  const isSource = (step: StepRecord): boolean =>
    labelOf(step) === label &&
    step.end?.outcome === 'error' &&
    (step.end.value as Error)?.message === error.message;
  const source = steps.findLast(isSource);
  if (source !== undefined) return source.end?.stack;
  // We make cancellations and timeouts, so they have only our frames.
  return error instanceof ReplyError && error.code !== 'ScopeTimeout' ? framesOf(error) : undefined;
}

/** Returns what a step with `onExhausted: 'throw'` throws. Each replay must get the same from the record. */
export function stepFailedError(step: StepRecord): StepFailedError {
  const { name = 'Error', message = step.error, code, stack } = step.thrown ?? {};
  const frames = stack?.split('\n').map((frame) => `    ${frame}`) ?? [];
  const cause = Object.assign(new Error(message), {
    name,
    ...(code !== undefined && { code }),
    stack: [`${name}: ${message}`, ...frames].join('\n'),
  });
  const text = `${exhaustionOf(step)}: ${step.error}`;
  return new StepFailedError(text, labelOf(step), step.failures!, { cause });
}
