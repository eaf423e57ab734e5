/**
 * Alarms and removals in the plan `data`. Each of its keys is used once: it gets a number and an alarm, and every second one is then removed.
 * The handler of the alarm adds a number too, and often fails at first. Nothing calls the key meanwhile, so only the storage can start it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Call, Problem } from './history.ts';
import { RANG, type StorageName } from './plan.ts';
import type { Programs } from './programs.ts';

/** A host that cannot open a key tries it again after a minute. */
const RING_LIMIT_MS = 150_000;

export interface Errand {
  readonly storage: StorageName;
  readonly key: string;
  readonly remind: Call;
  readonly remove: Call | undefined;
}

export async function runErrand(
  programs: Programs,
  from: number,
  storage: StorageName,
  key: string,
  removes: boolean,
): Promise<Errand> {
  const remind = await programs.call(from, storage, key, 'remind');
  const mayRemove = removes && remind.error === undefined && programs.running.includes(from);
  return {
    storage,
    key,
    remind,
    remove: mayRemove ? await programs.call(from, storage, key, 'remove') : undefined,
  };
}

const mustRing = ({ remind, remove }: Errand): boolean => remind.error === undefined && remove === undefined;

/** Resolves with the problems of the alarms whose handlers have not succeeded in time. */
export async function silentAlarms(programs: Programs, errands: readonly Errand[]): Promise<Problem[]> {
  const silent = (): Errand[] => {
    const rung = new Set(programs.log.flatMap(({ text }) => text.split(RANG).slice(1)));
    return errands.filter((errand) => mustRing(errand) && !rung.has(errand.remind.key));
  };
  for (const untilMs = performance.now() + RING_LIMIT_MS; silent().length > 0 && performance.now() < untilMs;)
    await sleep(500);
  return silent().map(({ remind }) => ({ text: 'its alarm has not rung', calls: [remind] }));
}

/** The state and the end of an alarm are one write, so the number of the handler is there once, however often the handler ran. */
export function problemOf(errand: Errand, final: Call): Problem | undefined {
  const { remind, remove } = errand;
  const calls = [remind, ...(remove === undefined ? [] : [remove]), final];
  const numbers = final.numbers!.join();
  if (remove !== undefined && remove.error === undefined)
    return numbers === '' ? undefined : { text: 'it is there after its removal', calls };
  const whole = `${remind.add},${-remind.add!}`;
  const allowed = mustRing(errand) ? [whole] : [whole, `${remind.add}`, ''];
  return allowed.includes(numbers)
    ? undefined
    : { text: `it has the numbers [${numbers}], and not [${whole}]`, calls };
}
