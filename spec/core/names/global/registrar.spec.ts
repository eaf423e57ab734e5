import { describe, expect, it } from 'vitest';
import { atom } from '../../../../src/core/term/atom.ts';
import { internPid } from '../../../../src/core/term/identifiers.ts';
import { tuple } from '../../../../src/core/term/tuple.ts';
import { SingleServer } from './single-server.ts';
import { RANDOM_EXIT } from './world.ts';

describe('a registrar', () => {
  it('locks the node with the greatest name first, then all members, and starts again if a member was added meanwhile', () => {
    const a = new SingleServer('b@h', 'z@h');
    a.register('x');
    expect(a.call()).toBe('set_lock on z@h');
    a.answer();
    expect(a.call()).toBe('set_lock on b@h,z@h');
    a.addMembers('b@h', ['c@h']);
    a.step({ type: 'nodeup', node: 'c@h' });
    a.inSync('c@h');
    a.answer();
    expect(a.call()).toBe('del_lock on b@h');
    expect(a.table.size).toBe(0);
    a.answer();
    expect(a.call()).toBe('del_lock on z@h');
    a.answer();
    a.wait();
    expect(a.call()).toBe('set_lock on z@h');
    a.answer();
    expect(a.call()).toBe('set_lock on b@h,z@h,c@h');
    a.answer();
    expect(a.call()).toBe('register on b@h,z@h,c@h');
    expect(a.settled).toBeUndefined();
    a.answer();
    expect(a.settled).toBe(true);
  });

  /** `c` may not know of the join that has made it a member, and have names that it has not sent here. */
  function withUnconfirmedMember(): SingleServer {
    const a = new SingleServer('b@h');
    a.addMembers('b@h', ['c@h']);
    a.step({ type: 'nodeup', node: 'c@h' });
    a.register('x');
    a.sent();
    return a;
  }

  it('changes no name until each member has confirmed that it knows this node', () => {
    const a = withUnconfirmedMember();
    expect(a.call()).toBe('nothing');
    a.inSync('c@h');
    expect(a.call()).toBe('set_lock on c@h');
  });

  it('disconnects a member that never confirms, and goes on without it', () => {
    const a = withUnconfirmedMember();
    a.wait(25_000);
    expect(a.sent()).toContain('disconnect c@h');
    a.step({ type: 'nodedown', node: 'c@h' });
    expect(a.call()).toBe('set_lock on b@h');
  });

  it('sends no change to a member that was lost after it was locked, even if it is connected again', () => {
    const a = new SingleServer('b@h', 'z@h');
    a.register('x');
    a.answer();
    a.step({ type: 'nodedown', node: 'b@h' });
    a.step({ type: 'nodeup', node: 'b@h' });
    a.answer();
    expect(a.call()).toBe('register on z@h');
    a.answer();
    expect(a.settled).toBe(true);
  });
});

describe('a name server', () => {
  it('accepts the changes of another registrar only while that registrar has the lock', () => {
    const a = new SingleServer('b@h', 'z@h');
    const lock = tuple(atom('global'), internPid('b@h', 3, 0, 1));
    const [pid, yes] = [internPid('b@h', 9, 0, 1), atom('yes')];
    expect(a.serve(atom('set_lock'), lock)).toBe(true);
    expect(a.serve(atom('register'), 'x', pid, RANDOM_EXIT)).toBe(yes);
    expect(a.serve(atom('register'), 'y', pid, RANDOM_EXIT)).toBe(yes);
    expect(a.serve(atom('unregister'), 'y')).toBe(atom('ok'));
    expect(a.serve(atom('del_lock'), lock)).toBe(true);
    const names = () => [...a.table.all()].map((entry) => `${entry.name} ${entry.pid.node}`);
    expect(names()).toEqual(['x b@h']);
    // These requests come too late: the registrar has released its lock.
    expect(a.serve(atom('register'), 'x', internPid('z@h', 9, 0, 1), RANDOM_EXIT)).toBe(yes);
    expect(a.serve(atom('register'), 'z', pid, RANDOM_EXIT)).toBe(yes);
    expect(a.serve(atom('register_ext'), 'c', pid, RANDOM_EXIT, atom('b@h'))).toBe(yes);
    expect(a.serve(atom('unregister'), 'x')).toBe(atom('ok'));
    expect(names()).toEqual(['x b@h']);
  });

  it('sends a change to all members again if the registrar that made the change ends before it has freed its lock', () => {
    const a = new SingleServer('b@h', 'z@h');
    const registrar = internPid('b@h', 3, 0, 1);
    const lock = tuple(atom('global'), registrar);
    const other = tuple('other', registrar);
    a.serve(atom('set_lock'), lock);
    a.serve(atom('set_lock'), other);
    a.serve(atom('register'), 'x', internPid('z@h', 9, 0, 1), RANDOM_EXIT);
    a.serve(atom('del_lock'), other);
    a.step({ type: 'down', pid: registrar });
    a.wait();
    a.answer();
    expect(a.call()).toBe('set_lock on b@h,z@h');
    a.answer();
    expect(a.call()).toBe('register on b@h,z@h');
  });

  it('lists a name as external if an Erlang node has registered it for a program in C, until the name changes', () => {
    const a = new SingleServer('b@h', 'z@h');
    const lock = tuple(atom('global'), internPid('b@h', 3, 0, 1));
    const pid = internPid('c@h', 9, 0, 1);
    a.serve(atom('set_lock'), lock);
    expect(a.serve(atom('register_ext'), 'x', pid, RANDOM_EXIT, atom('b@h'))).toBe(atom('yes'));
    expect([...a.table.external.values()]).toEqual([tuple('x', pid, atom('b@h'))]);
    a.serve(atom('unregister'), 'x');
    expect(a.table.external.size).toBe(0);
    a.serve(atom('register'), 'x', pid, RANDOM_EXIT);
    expect(a.table.external.size).toBe(0);
  });
});
