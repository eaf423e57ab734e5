import { describe, expect, it } from 'vitest';
import { KeptNames } from '../../../../src/core/names/global/kept-names.ts';
import { NameTable } from '../../../../src/core/names/global/names.ts';
import { internPid, type Pid } from '../../../../src/core/term/identifiers.ts';
import { RANDOM_EXIT } from './world.ts';

const [ON_B, ALSO_ON_B, ON_C] = [
  internPid('b@h', 1, 0, 1),
  internPid('b@h', 2, 0, 1),
  internPid('c@h', 1, 0, 1),
];

/** The name `x` of `ON_B` is kept. `events` has what the program was told since. */
function afterLoss() {
  const table = new NameTable();
  const events: unknown[] = [];
  const kept = new KeptNames(table, {
    registered: (name, pid) => events.push(['registered', name, pid]),
    unregistered: (name, pid) => events.push(['unregistered', name, pid]),
  });
  const add = (name: string, pid: Pid) => {
    table.add({ name, pid, resolver: RANDOM_EXIT });
    kept.registered(name, pid);
  };
  const remove = (name: string, isKept: boolean) => kept.unregistered(name, table.delete(name)!.pid, isKept);
  add('x', ON_B);
  events.length = 0;
  remove('x', true);
  return { kept, events, add, remove };
}

describe('the name of a lost node', () => {
  it('stays visible, without an event', () => {
    const { kept, events } = afterLoss();
    expect([kept.whereis('x'), kept.names(), [...kept.nodes], events]).toEqual([ON_B, ['x'], ['b@h'], []]);
  });

  it('returns to the table without an event, and ends as any name does', () => {
    const { kept, events, add, remove } = afterLoss();
    add('x', ON_B);
    kept.drop('b@h');
    expect([kept.names(), events]).toEqual([['x'], []]);
    remove('x', false);
    expect([kept.names(), events]).toEqual([[], [['unregistered', 'x', ON_B]]]);
  });

  it('is unregistered before another process gets it', () => {
    const { kept, events, add } = afterLoss();
    add('x', ON_C);
    expect(kept.names()).toEqual(['x']);
    expect(events).toEqual([
      ['unregistered', 'x', ON_B],
      ['registered', 'x', ON_C],
    ]);
  });

  it('ends when its own node is dropped', () => {
    const { kept, events } = afterLoss();
    kept.drop('c@h');
    expect(events).toEqual([]);
    kept.drop('b@h');
    expect([kept.whereis('x'), kept.nodes.size, events]).toEqual([
      undefined,
      0,
      [['unregistered', 'x', ON_B]],
    ]);
  });

  it('follows what a witness tells', () => {
    const { kept, events } = afterLoss();
    kept.replace('b@h', [{ name: 'x', pid: ON_B }]);
    expect(events).toEqual([]);
    kept.replace('b@h', [{ name: 'x', pid: ALSO_ON_B }]);
    expect(events).toEqual([
      ['unregistered', 'x', ON_B],
      ['registered', 'x', ALSO_ON_B],
    ]);
  });

  it('does not hide a name of the table', () => {
    const { kept, add } = afterLoss();
    add('y', ON_C);
    kept.replace('b@h', [{ name: 'y', pid: ON_B }]);
    expect([kept.whereis('y'), kept.names()]).toEqual([ON_C, ['y']]);
  });
});
