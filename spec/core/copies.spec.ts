import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { sendTo, setup } from 'xstate';
import { ErrorReason } from '../../src/core/term/error-reason.ts';
import * as first from '../../src/index.ts';
import { world } from '../durable/entity/tasks/world.ts';
import { Nodes } from '../support/nodes.ts';
import { slowExcept } from '../support/slow.ts';

let second: typeof first;
let nodes: Nodes;
let a: first.Node;
let b: first.Node;
let etf: first.Node;

beforeAll(async () => {
  vi.resetModules();
  second = await import('../../src/index.ts');
  nodes = await Nodes.open();
  [a, b] = await nodes.pair();
  etf = await nodes.start({ payload: 'etf' });
  await a.connect(b.name);
  await a.connect(etf.name);
});
afterAll(() => nodes.close());

describe('a second copy of the package', () => {
  it('has its own classes', () => {
    expect(second.Tuple).not.toBe(first.Tuple);
  });

  it('does not slow down `instanceof` of the first copy', () => {
    for (const later of [second.Tuple, second.Pid, second.EncodeError]) {
      // Test files share a process. If an earlier one has reset the modules, `first` is a later copy too.
      const type = Object.getPrototypeOf(later.prototype).constructor;
      expect(type.name).toBe(later.name);
      expect(type[Symbol.hasInstance]).toBe(Function.prototype[Symbol.hasInstance]);
    }
  });

  it('shares all atoms with the first copy', () => {
    expect(second.atom('made by the first')).toBe(first.atom('made by the first'));
    const late = second.atom('made by the second');
    expect(first.atom('made by the second')).toBe(late);
    expect(first.decodeTerm(first.encodeTerm(late))).toBe(late);
  });

  it('recognises the values and errors of the first copy, and vice versa', () => {
    for (const [one, other] of [
      [first, second],
      [second, first],
    ] as const) {
      const values = {
        Atom: one.atom('a'),
        AtomMap: one.atoms({ a: 1 }),
        BitString: new one.BitString(Uint8Array.of(128), 1),
        ExternalFun: new one.ExternalFun(one.atom('m'), one.atom('f'), 1),
        Float: one.float(1.5),
        ImproperList: new one.ImproperList([1], 2),
        Tuple: one.tuple(1),
        Ref: new one.Ref('a@b', 1, [1]),
        BeamishError: new one.EncodeError('x'),
        EncodeError: new one.EncodeError('x'),
      };
      for (const [name, value] of Object.entries(values)) {
        expect(value).toBeInstanceOf(other[name as 'Atom']);
        expect(value instanceof other.Pid).toBe(false);
        expect(value instanceof other.ConnectionError).toBe(false);
      }
      const terms = Object.values(values).slice(0, 8);
      expect(other.inspectTerm(terms)).toBe(one.inspectTerm(terms));
      expect(other.encodeTerm(terms)).toEqual(one.encodeTerm(terms));
      expect(other.equalTerms(other.decodeTerm(one.encodeTerm(terms)), terms)).toBe(true);
    }
  });

  it('distinguishes subclasses from its own classes', () => {
    class Pair extends second.Tuple {}
    expect(second.tuple(1, 2)).not.toBeInstanceOf(Pair);
    expect(first.tuple(1, 2)).not.toBeInstanceOf(Pair);
    expect(new Pair([1, 2])).toBeInstanceOf(first.Tuple);
  });

  it.each(['on the same node', 'on another node', "on a node with payload: 'etf'"])(
    'makes values that nodes of the first copy can send to an actor %s',
    async (where) => {
      const Echo = first.actor('echo', () => ({
        is: (value: unknown) => value === first.atom('x'),
        say: (value: unknown) => value,
      }));
      const node = where === 'on the same node' ? a : where === 'on another node' ? b : etf;
      const pid = node.spawn(Echo, [], { name: 'echo' });
      expect(await a.call(second.at<typeof Echo>(node.name, 'echo'), 'is', second.atom('x'))).toBe(true);
      const value = second.tuple(second.atom('ok'), pid, second.atoms({ id: 1 }), second.float(2.5));
      const back = await a.call(pid, 'say', value);
      expect(back).toBeInstanceOf(second.Tuple);
      expect(second.equalTerms(back, value)).toBe(true);
      expect((back as first.Tuple).at(1)).toBe(pid);
    },
  );

  it('makes actors that nodes of the first copy can run', async () => {
    const Kid = second.actor('kid', (self) => {
      self.onMessage(
        (message) => message instanceof second.Tuple,
        () => {},
      );
      return {
        add: (x: number, y: number) => x + y,
        fail: () => {
          throw new second.ConnectionError('lost');
        },
      };
    });
    const Top = second.supervisor('top', {}, () => [second.child(Kid, [])]);
    const top = a.spawn(Top);
    for (const node of [a, b]) {
      const [child] = await a.call(top, 'whichChildren');
      const kid = child!.pid as first.Pid<typeof Kid>;
      expect(await node.call(kid, 'add', 1, 2)).toBe(3);
      const error = (await node.call(kid, 'fail').catch((failure) => failure)) as Error;
      expect(error).toBeInstanceOf(second.ExitError);
      expect(error.cause).toBeInstanceOf(second.ConnectionError);
    }
    a.exit(top, 'shutdown');
  });

  it('makes statecharts that nodes of the first copy can run', async () => {
    const received = new Promise((resolve) => {
      a.spawn(async (self) => resolve(await self.receive()), [], { name: 'ear' });
    });
    const machine = setup({}).createMachine({
      context: { depot: first.actorRef('ear') },
      on: { ring: { actions: sendTo(({ context }) => context.depot, { type: 'rung' }) } },
    });
    const pid = a.spawn(second.statechart('bell', machine));
    expect(await b.call(pid, 'snapshot')).toMatchObject({ context: { depot: { id: 'ear' } } });
    b.send(pid, { type: 'ring' });
    expect(await received).toEqual({ type: 'rung' });
  });

  it('has nodes that can connect to nodes of the first copy', async () => {
    await using other = await second.startNode({ ...nodes.options(), discovery: first.hosts([a.name]) });
    const Echo = second.actor('echo', () => ({ say: (value: unknown) => value }));
    const pid = other.spawn(Echo);
    expect(await a.call(pid, 'say', [pid, first.atom('x')])).toEqual([pid, first.atom('x')]);
    expect(((await a.call(pid, 'say', [pid])) as unknown[])[0]).toBe(pid);
    expect(await other.call(pid, 'say', first.tuple(1))).toEqual(first.tuple(1));
    expect(await a.call(pid, 'say', new second.ConnectionError('lost'))).toBeInstanceOf(
      first.ConnectionError,
    );
  });

  it('has errors that keep their names and are recognised if it is minified', async () => {
    const { outputFiles } = await build({
      entryPoints: ['src/core/errors.ts'],
      bundle: true,
      minify: true,
      format: 'esm',
      platform: 'node',
      write: false,
    });
    const code = Buffer.from(outputFiles[0]!.contents).toString('base64');
    const minified = (await import(`data:text/javascript;base64,${code}`)) as typeof first;
    const error = new minified.LimitError('frameBytes', 'too long');
    expect(String(error)).toBe('LimitError: too long');
    expect(error).toBeInstanceOf(first.LimitError);
    expect(error).not.toBeInstanceOf(first.EncodeError);
  });
});

slowExcept(describe, 0).each([
  ['first', 'second'],
  ['second', 'first'],
  ['second', 'second'],
] as const)('an entity on a node of the %s copy, with terms of the %s,', (host, maker) => {
  /** Where each term of the state has a list that begins with its count. */
  const places = {
    map: (term) => term.constructor,
    pair: (term) => term.at(0),
    head: (term) => term.elements[0],
    tail: (term) => term.tail.at(0),
    bits: (term) => term.bytes,
  };

  function open() {
    const { entity, memory, ReplyError, startNode } = { first, second }[host];
    const { atoms, BitString, ImproperList, tuple } = { first, second }[maker];
    const state = {
      map: atoms({ constructor: [0] }),
      pair: tuple([0]),
      head: new ImproperList([[0]], 0),
      tail: new ImproperList([0], tuple([0])),
      bits: new BitString(Uint8Array.of(0, 0), 1),
    };
    const Counts = entity('counts', { state }, (self) => ({
      add(field, amount, fails = false) {
        const list = places[field](self.state[field]);
        list[0] += amount;
        if (fails) throw new ReplyError('refused');
        return list[0];
      },
      say: (value) => value,
      keep: (value) => void Object.assign(self.state, { kept: value }),
      kept: () => self.state.kept,
    }));
    const storage = memory();
    return { Counts, start: () => startNode({ ...nodes.options(), entities: [Counts], storage }) };
  }

  it.each(Object.keys(places))('stores and undoes changes in `%s`, for that key only', async (field) => {
    const { Counts, start } = open();
    {
      await using node = await start();
      await node.call(Counts('a'), 'add', field, 1);
      await node.call(Counts('a'), 'add', field, 1);
      await expect(node.call(Counts('a'), 'add', field, 1, true)).rejects.toThrow('refused');
      expect(await node.call(Counts('a'), 'add', field, 0)).toBe(2);
      expect(await node.call(Counts('b'), 'add', field, 0)).toBe(0);
    }
    await using node = await start();
    expect(await node.call(Counts('a'), 'add', field, 0)).toBe(2);
  });

  it('passes instances of their subclasses on as they are, and refuses to store them', async () => {
    const { AtomMap, Tuple } = { first, second }[maker];
    class Pair extends Tuple {}
    class Struct extends AtomMap {}
    const { Counts, start } = open();
    await using node = await start();
    for (const value of [new Pair([1, 2]), new Struct()]) {
      expect(await node.call(Counts('a'), 'say', value)).toBe(value);
      await expect(node.call(Counts('a'), 'keep', value)).rejects.toThrow('cannot be stored');
    }
  });

  it('takes an exit reason as a plain tuple, without its error', async () => {
    const { Counts, start } = open();
    await using node = await start();
    const reason = new ErrorReason(new Error('lost'));
    const options = { idempotencyKey: 'once' };
    await node.client(Counts('a'), options).keep(reason);
    await node.client(Counts('a'), options).keep({ first, second }[maker].tuple(...reason));
    const kept = await node.call(Counts('a'), 'kept');
    expect([kept.elements, kept.error]).toEqual([reason.elements, undefined]);
  });
});

it('a task may recognize its cancellation by the class of the second copy', async () => {
  const isCancelled = (error: unknown) => error instanceof second.TaskCancelledError;
  using w = await world(({ sleep }) => sleep('long', 60_000).catch(isCancelled), { nodeOptions: {} });
  await w.call('start');
  await w.call('cancel');
  expect([(await w.look()).status, w.lines]).toEqual(['done', []]);
});
