import { describe, expect, it } from 'vitest';
import { DistFlag } from '../../../src/core/wire/handshake/flags.ts';
import {
  atom,
  CallTimeoutError,
  EncodeError,
  ExitError,
  type NodeOptions,
  NotSpawnableError,
  OptionsError,
  type Self,
  tuple,
} from '../../../src/index.ts';
import { once, useNodes } from '../../support/nodes.ts';
import { RawPeer } from '../../support/raw-peer.ts';

const nodes = useNodes();

const exports = {
  sums: {
    add: (a: number, b: number) => a + b,
    boom: () => {
      throw new RangeError('too far');
    },
    leave(this: Self) {
      this.exit(tuple(atom('done'), 1));
    },
    toss: () => {
      throw 'a text';
    },
    never: () => new Promise<never>(() => {}),
    die(this: Self) {
      this.spawn((other) => other.exit(this.pid, 'kill'));
      return new Promise<never>(() => {});
    },
    trapping(this: Self, fails: boolean) {
      this.trapExit = true;
      return fails ? this.exit(atom('failed')) : 'done';
    },
    nothing: () => undefined,
    unsendable: () => Symbol('no term'),
  },
} satisfies NodeOptions['exports'];

const rejection = (promise: Promise<unknown>): Promise<ExitError> =>
  promise.then(
    (value) => expect.fail(`resolved to ${String(value)}`),
    (error) => error,
  );

describe.each([
  ['another node', true],
  ['the same node', false],
])('node.rpc to %s', (_where, other) => {
  const pair = async () => {
    const [a, b] = await nodes.pair({ exports });
    return { node: a, there: other ? b.name : a.name };
  };

  it('rpc returns the result of an exported function', async () => {
    const { node, there } = await pair();
    expect(await node.rpc(there, 'sums', 'add', [2, 3])).toBe(5);
    expect(await node.rpc(there, 'sums', 'nothing')).toBeUndefined();
  });

  it('rpc rejects with an ExitError if the function fails, and the reason has the form that Erlang uses', async () => {
    const { node, there } = await pair();
    const boom = await rejection(node.rpc(there, 'sums', 'boom'));
    expect(boom).toBeInstanceOf(ExitError);
    expect(String(boom.reason)).toBe('{{js_error,<<"RangeError">>,<<"too far">>},[{sums,boom,0,[]}]}');
    expect(boom.cause).toMatchObject({ name: 'RangeError', message: 'too far' });
    expect(boom.cause).toBeInstanceOf(RangeError);
    expect(boom.message).toBe(`sums:boom/0 on ${there} failed: RangeError: too far`);
    expect(boom.destination).toBe(`sums:boom/0 on ${there}`);
    expect((await rejection(node.rpc(there, 'sums', 'leave'))).reason).toEqual(tuple(atom('done'), 1));
    expect((await rejection(node.rpc(there, 'sums', 'toss'))).reason).toEqual(
      tuple(atom('nocatch'), 'a text'),
    );
    expect((await rejection(node.rpc(there, 'sums', 'die'))).reason).toBe(atom('killed'));
  });

  it('rpc gets the result or the failure of a function that has set trapExit', async () => {
    const { node, there } = await pair();
    expect(await node.rpc(there, 'sums', 'trapping', [false])).toBe('done');
    expect((await rejection(node.rpc(there, 'sums', 'trapping', [true]))).reason).toBe(atom('failed'));
  });

  it('rpc rejects for a function that is not exported, as if it did not exist', async () => {
    const { node, there } = await pair();
    for (const [module, fn] of [
      ['sums', 'toString'],
      ['constructor', 'name'],
      ['os', 'cmd'],
    ] as const) {
      const refused = await rejection(node.rpc(there, module, fn, [1]));
      expect(refused.reason).toEqual(tuple(atom('undef'), [tuple(atom(module), atom(fn), [1], [])]));
    }
  });

  it('rpc rejects after its timeout, or when it is aborted', async () => {
    const { node, there } = await pair();
    const late = node.rpc(there, 'sums', 'never', [], { timeout: 10 });
    await expect(late).rejects.toThrow(CallTimeoutError);
    const abort = new AbortController();
    const aborted = node.rpc(there, 'sums', 'never', [], { signal: abort.signal });
    abort.abort(new Error('enough'));
    await expect(aborted).rejects.toThrow('enough');
    await expect(node.rpc(there, 'sums', 'add', [1, 1], { signal: abort.signal })).rejects.toThrow('enough');
  });

  it('rpc rejects with an OptionsError if its own arguments are wrong', async () => {
    const { node, there } = await pair();
    const wrong = node.rpc(there, 'sums', 'add', 'x' as never);
    await expect(wrong).rejects.toThrow(OptionsError);
    await expect(wrong).rejects.toThrow(/args: expected an array/);
    await expect(node.rpc(there, '', 'add')).rejects.toThrow(/module: expected a non-empty string/);
    await expect(node.rpc(there, 'sums', 7 as never)).rejects.toThrow(
      /function: expected a non-empty string, got 7/,
    );
    await expect(node.rpc(there, 'sums', 'add', [], { timeout: -1 })).rejects.toThrow(/timeout/);
    await expect(node.rpc(there, 'sums', 'add', [], { signal: 5 as never })).rejects.toThrow(
      /signal: expected an AbortSignal, got 5/,
    );
    const misspelt = { timout: 10 } as never;
    const known = /unknown option timout; known are: timeout, signal/;
    await expect(node.rpc(there, 'sums', 'add', [], misspelt)).rejects.toThrow(known);
    await expect(node.multicall([there], 'sums', 'add', [], misspelt)).rejects.toThrow(known);
    await expect(node.multicall('x' as never, 'sums', 'add')).rejects.toThrow(/nodes: expected an array/);
  });
});

describe('node.rpc', () => {
  it('rpc rejects with an EncodeError if its arguments cannot be encoded, and leaves no process behind', async () => {
    const [a, b] = await nodes.pair({ exports, registry: false });
    // Each connection has a process, so open the connection before counting. Global names would start more processes.
    await a.ping(b.name);
    const before = a.inspect().processes;
    await expect(a.rpc(b.name, 'sums', 'add', [() => 0])).rejects.toThrow(EncodeError);
    await expect(a.rpc(b.name, 'sums', 'add', [1, 1])).resolves.toBe(2);
    expect(a.inspect().processes).toBe(before);
  });

  it('rpc rejects with encode_error if the result cannot be encoded', async () => {
    const [a, b] = await nodes.pair({ exports });
    const error = await rejection(a.rpc(b.name, 'sums', 'unsendable'));
    expect(String(error.reason)).toMatch(/^\{encode_error,/);
  });

  it('rpc rejects with a NotSpawnableError if the other node does not support spawn requests', async () => {
    const node = await nodes.start();
    const up = once(node, 'nodeup', 'old@127.0.0.1');
    const old = await RawPeer.call(node.port!, {
      name: 'old@127.0.0.1',
      to: node.name,
      cookie: nodes.cookie,
      without: DistFlag.SPAWN,
    });
    nodes.atEnd(() => old.close());
    await up;
    const refused = node.rpc('old@127.0.0.1', 'sums', 'add', [1, 1]);
    await expect(refused).rejects.toThrow(NotSpawnableError);
    await expect(refused).rejects.toThrow(/notsup.*does not support requests to spawn/);
  });

  it('a lost connection rejects waiting calls with noconnection', async () => {
    const [a, b] = await nodes.pair({ exports });
    await a.connect(b.name);
    const lost = a.rpc(b.name, 'sums', 'never');
    // This call was sent after the first call, on the same connection. So when it returns, the first call has started.
    await a.rpc(b.name, 'sums', 'add', [1, 1]);
    b.disconnect(a.name);
    const error = await rejection(lost);
    expect(error.reason).toBe(atom('noconnection'));
    expect(error.message).toContain('sums:never/0');
  });

  it('waiting calls reject when the node stops', async () => {
    const [a, b] = await nodes.pair({ exports });
    const waiting = rejection(a.rpc(b.name, 'sums', 'never'));
    await a.rpc(b.name, 'sums', 'add', [1, 1]);
    await a.stop();
    expect(await waiting).toBeInstanceOf(ExitError);
  });
});

it('node.multicall returns one outcome for each node, in the order of the nodes', {
  tags: 'slow',
}, async () => {
  const [a, b] = await nodes.pair({ exports });
  const outcomes = await a.multicall([b.name, 'missing@127.0.0.1', a.name], 'sums', 'add', [1, 2]);
  expect(outcomes).toEqual([
    { status: 'fulfilled', value: 3 },
    { status: 'rejected', reason: expect.objectContaining({ reason: atom('noconnection') }) },
    { status: 'fulfilled', value: 3 },
  ]);
});

it('a function gets its arguments as they were at the call, on any node, also before the connection', async () => {
  const [a, b] = await nodes.pair({ exports: { echo: { all: (...args) => args } } });
  for (const _ of ['not connected', 'connected']) {
    const row = { id: 0 };
    const answers = [1, 2].map((id) => {
      const args = [Object.assign(row, { id }), id];
      const answer = a.multicall([a.name, b.name], 'echo', 'all', args);
      args.push(100);
      return answer;
    });
    row.id = 9;
    const values = (await Promise.all(answers)).flat().map(({ value }) => value);
    expect(values).toEqual([1, 1, 2, 2].map((id) => [{ id }, id]));
  }
});
