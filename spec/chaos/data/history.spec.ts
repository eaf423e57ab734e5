import { describe, expect, it } from 'vitest';
import { type Call, type Excuse, problemsOf } from './history.ts';

const STRICT: Excuse = { keeps: 'always', mayBeOld: () => false };

let lastId = 0;
/** Calls in a history get their ids in the order of this list, from 1. */
const call = (startMs: number, endMs: number, rest: Partial<Call>): Call => {
  lastId += 1;
  return { id: lastId, key: 'files/1', from: 'a', add: undefined, startMs, endMs, ...rest };
};
const add = (number: number, startMs: number, endMs: number, numbers?: readonly number[]): Call =>
  call(startMs, endMs, { add: number, ...(numbers !== undefined && { numbers }) });
const read = (startMs: number, endMs: number, numbers: readonly number[]): Call =>
  call(startMs, endMs, { numbers });
const texts = (calls: readonly Call[], excuse = STRICT) => problemsOf(calls, excuse).map(({ text }) => text);

describe('the check of a history', () => {
  it('accepts calls that overlap, and a call without an answer that has added its number', () => {
    const history = [
      add(1, 0, 10, [1]),
      add(2, 5, 30, [1, 2]),
      read(6, 12, [1]),
      add(3, 31, Number.POSITIVE_INFINITY),
      read(40, 45, [1, 2]),
      read(50, 55, [1, 2, 3]),
      add(4, 51, 70, [1, 2, 3, 4]),
      read(52, 60, [1, 2, 3, 4]),
    ];
    expect(texts(history)).toEqual([]);
  });

  it('finds an acknowledged number that a later call does not see', () => {
    expect(texts([add(1, 0, 1, [1]), add(2, 2, 3, [1, 2]), read(4, 5, [1])])).toEqual(['2 missing']);
    expect(texts([add(1, 0, 1, [1]), read(4, 5, [])])).toEqual(['1 missing']);
  });

  it('finds a number that a read has seen, and a later read does not', () => {
    const history = [add(1, 0, Number.POSITIVE_INFINITY), read(1, 2, [1]), read(3, 4, [])];
    expect(texts(history)).toEqual(['1 missing']);
  });

  it('finds a number that another one has replaced', () => {
    const history = [add(1, 0, 9, [1]), add(2, 0, 9, [2])];
    expect(texts(history)).toEqual(['two histories: number 1 of the list was 1 and 2']);
  });

  it('finds a number that is there twice, was refused, was never added, or is missing in its own answer', () => {
    expect(texts([add(1, 0, 1, [1, 1])])).toEqual(['1 is there twice']);
    expect(texts([call(0, 1, { add: 1, isRefused: true }), read(2, 3, [1])])).toEqual([
      '1 is there, but was refused',
    ]);
    expect(texts([read(0, 1, [7])])).toEqual(['7 is there, but was never added']);
    expect(texts([add(1, 0, 1, [])])).toEqual(['the answer to add(1) does not contain it']);
  });

  it('accepts old reads after a split, but no old list in the answer to a save', () => {
    const excuse: Excuse = { keeps: 'always', mayBeOld: () => true };
    const saved = [add(1, 0, 1, [1]), add(2, 2, 3, [1, 2])];
    expect(texts([...saved, read(4, 5, [1])], excuse)).toEqual([]);
    expect(texts([...saved, add(3, 4, 5, [1, 3])], excuse)).toEqual([
      'two histories: number 2 of the list was 2 and 3',
    ]);
  });

  it('accepts different lists in the parts of a split, but no number that is missing after it', () => {
    const excuse: Excuse = { keeps: 'in the end', mayBeOld: () => true };
    const parts = [add(1, 0, 1, [1]), add(2, 2, 3, [1, 2]), add(3, 4, 5, [1, 3])];
    expect(texts([...parts, read(6, 7, [1, 3, 2])], excuse)).toEqual([]);
    expect(texts([...parts, read(6, 7, [1, 3])], excuse)).toEqual(['2 missing in the end']);
  });

  it('accepts lost numbers where nothing else is promised, but no number that is there twice', () => {
    const excuse: Excuse = { keeps: 'nothing', mayBeOld: () => true };
    expect(texts([add(1, 0, 1, [1]), read(2, 3, [])], excuse)).toEqual([]);
    expect(texts([add(1, 0, 1, [1, 1])], excuse)).toEqual(['1 is there twice']);
  });
});
