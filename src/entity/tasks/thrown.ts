/**
 * What the record of a step keeps of the error of its last attempt, and the error that a body gets from that.
 */
import { isError, messageOf, nameOf, StepFailedError, stackOf } from '../../errors.ts';
import { labelOf, type StepRecord, type Thrown } from '../../storage/stored-tasks.ts';
import { cut } from '../../term/print.ts';
import { short, textOf } from '../outbox/retry.ts';
import type { AttemptPlan } from './definition.ts';
import { exhaustionOf } from './results.ts';

const FRAMES = 5;
const LINE_CHARACTERS = 200;
const FRAME = /^\s+at /;

const line = (text: string): string => cut(text.trim(), LINE_CHARACTERS).toWellFormed();

/** Reads no getter, which might throw. */
function codeOf(error: Error): Thrown['code'] {
  const code: unknown = Object.getOwnPropertyDescriptor(error, 'code')?.value;
  return typeof code === 'string' ? line(code) : typeof code === 'number' ? code : undefined;
}

/** Returns what is stored of an error beside its text. The stack of a call's error has only our own code. */
export function thrownOf(error: unknown, { kind }: AttemptPlan): Thrown | undefined {
  if (!isError(error)) return undefined;
  const lines = kind === 'step' ? stackOf(error).split('\n') : [];
  const frames = lines.filter((one) => FRAME.test(one)).slice(0, FRAMES);
  const [message, code] = [short(messageOf(error)), codeOf(error)];
  return {
    name: line(nameOf(error)),
    ...(code !== undefined && { code }),
    ...(message !== textOf(error) && { message }),
    ...(frames.length > 0 && { stack: frames.map(line).join('\n') }),
  };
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
