import { describe, expect, it } from 'vitest';
import { survivor } from '../../../../src/durable/entity/key/survivor.ts';
import { type Envelope, ONLY_IF_STORED } from '../../../../src/durable/storage/formats/envelope.ts';

const of = (state: string, marks = {}): Envelope => ({ state, version: 1, alarms: {}, ...marks });
const rules = (options = {}) => ({ key: 'k', options, report: () => {} });
const MERGES = rules({ merge: (mine: string, theirs: string) => `${mine}+${theirs}` });
const inStorage = (state?: string) => ({ state: state === undefined ? state : of(state), isCopy: false });

describe('the state that survives', () => {
  const three = [of('fenced', { isFenced: true }), of('stored', { isStored: true })];

  it('contains what a third process has saved after one of the two', () => {
    expect(survivor(three, MERGES, inStorage('third'))!.state).toBe('fenced+third');
    expect(survivor(three, rules(), inStorage('third'))!.state).toBe('third');
  });

  it('also if the two were merged on the way', () => {
    expect(survivor([survivor(three, MERGES)], MERGES, inStorage('third'))!.state).toBe(
      'fenced+stored+third',
    );
  });

  it('is one that could not be saved, and not the older one of the storage', () => {
    expect(survivor([of('unsaved')], rules(), inStorage('older'))!.state).toBe('unsaved');
  });

  it('is none if a later process has removed the key', () => {
    for (const states of [three, three.slice(0, 1), three.slice(1), [ONLY_IF_STORED]])
      expect(survivor(states, MERGES, inStorage())).toBe(ONLY_IF_STORED);
  });
});
