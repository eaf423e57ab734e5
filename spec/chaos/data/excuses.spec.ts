import { expect, it } from 'vitest';
import { excuseFor, mayFail } from './excuses.ts';
import type { Fault, FaultKind } from './faults.ts';
import type { Call } from './history.ts';

const fault = (kind: FaultKind, startMs: number, endMs: number, host = 0): Fault => ({
  kind,
  text: `${kind} p${host}`,
  hits: [host],
  startMs,
  endMs,
});
const read = (startMs: number): Call => ({
  id: 1,
  key: 'files/1',
  from: 'p0',
  add: undefined,
  startMs,
  endMs: startMs + 10,
});

it('a killed program excuses lost states only without a storage, and two at once also with copies()', () => {
  const one = [fault('kill', 0, 1_000)];
  const two = [...one, fault('kill', 2_000, 3_000, 1)];
  expect(excuseFor('none', one).keeps).toBe('nothing');
  expect(excuseFor('copies', one).keeps).toBe('always');
  expect(excuseFor('copies', two).keeps).toBe('nothing');
  expect(excuseFor('files', two).keeps).toBe('always');
});

it('a split excuses old reads until it has healed, and separate lists without a common storage', () => {
  const faults = [fault('cut', 0, 10_000)];
  expect(excuseFor('copies', faults).keeps).toBe('in the end');
  expect(excuseFor('sqlite', faults).keeps).toBe('always');
  expect(excuseFor('sqlite', faults).mayBeOld(read(15_000))).toBe(true);
  expect(excuseFor('sqlite', faults).mayBeOld(read(40_000))).toBe(false);
});

it('a planned restart excuses only failed calls of the program that restarts', () => {
  expect(mayFail(read(500), [fault('restart', 0, 1_000, 1)])).toBe(false);
  expect(mayFail(read(500), [fault('restart', 0, 1_000, 0)])).toBe(true);
  expect(mayFail(read(500), [fault('kill', 0, 1_000, 1)])).toBe(true);
});
