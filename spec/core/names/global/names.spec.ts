import { describe, expect, it } from 'vitest';
import { Actions } from '../../../../src/core/names/global/actions.ts';
import { LockTable } from '../../../../src/core/names/global/locks.ts';
import { NameTable, NameWriter } from '../../../../src/core/names/global/names.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { internPid } from '../../../../src/core/term/identifiers.ts';
import { tuple } from '../../../../src/core/term/tuple.ts';
import { RANDOM_EXIT } from './world.ts';

const pid = (id: number) => internPid('a@h', id, 0, 1);

function parts() {
  const table = new NameTable();
  const locks = new LockTable();
  const actions = new Actions(
    'a@h',
    () => undefined,
    () => true,
  );
  return { table, locks, actions, writer: new NameWriter(table, locks, actions) };
}

describe('a change of a name', () => {
  it('that arrives late, when another process has the lock, frees the name, unless the process that should get it has it already', () => {
    const { table, locks, actions, writer } = parts();
    const [holder, other, registrar] = [pid(1), pid(2), pid(3)];
    const lock = tuple(atom('global'), registrar);
    locks.set(lock, registrar);
    writer.insert('x', holder, RANDOM_EXIT, registrar);
    locks.delete(lock, registrar);
    locks.set(tuple(atom('global'), other), other);
    actions.take();
    writer.insert('x', holder, RANDOM_EXIT, { lock });
    expect(table.get('x')?.pid).toBe(holder);
    expect(actions.take()).toEqual([]);
    writer.insert('y', holder, RANDOM_EXIT, { lock });
    expect(table.get('y')).toBeUndefined();
    writer.insert('x', other, RANDOM_EXIT, { lock });
    expect(table.get('x')).toBeUndefined();
  });

  it('is ignored if the process that requests it has no lock, except in a join of two nodes, which may have freed its lock already', () => {
    const { table, locks, writer } = parts();
    const [holder, registrar, other] = [pid(1), pid(2), pid(3)];
    const lock = tuple(atom('global'), registrar);
    writer.insert('early', holder, RANDOM_EXIT, registrar);
    expect(table.get('early')).toBeUndefined();
    locks.set(lock, registrar);
    writer.insert('x', holder, RANDOM_EXIT, registrar);
    writer.insert('y', holder, RANDOM_EXIT, other);
    locks.delete(lock, registrar);
    writer.insert('late', holder, RANDOM_EXIT, registrar);
    expect([...table.all()].map(({ name }) => name)).toEqual(['x']);
    writer.insert('joined', holder, RANDOM_EXIT, { lock });
    expect(table.get('joined')?.pid).toBe(holder);
  });

  it('by a join of two nodes is ignored if the last holder of the lock has ended without releasing it', () => {
    const { table, locks, writer } = parts();
    const [holder, locker, registrar] = [pid(1), pid(2), pid(3)];
    const lock = tuple(atom('global'), [locker, holder]);
    locks.set(lock, locker);
    locks.processEnded(locker);
    expect(locks.isGlobalSet).toBe(false);
    writer.insert('x', holder, RANDOM_EXIT, { lock });
    expect(table.get('x')).toBeUndefined();
    // Locks on other resources make no difference.
    locks.set(tuple('other', registrar), registrar);
    locks.delete(tuple('other', registrar), registrar);
    writer.insert('x', holder, RANDOM_EXIT, { lock });
    expect(table.get('x')).toBeUndefined();
    locks.set(tuple(atom('global'), registrar), registrar);
    locks.delete(tuple(atom('global'), registrar), registrar);
    writer.insert('x', holder, RANDOM_EXIT, { lock });
    expect(table.get('x')?.pid).toBe(holder);
  });
});
