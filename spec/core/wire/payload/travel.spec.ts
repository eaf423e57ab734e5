import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  actor,
  at,
  type ExitError,
  type Node,
  type Pid,
  type Self,
  type Tuple,
  tuple,
} from '../../../../src/index.ts';
import { Nodes } from '../../../support/nodes.ts';
import { runs } from '../../../support/seeds.ts';
import { anyValue, plain, SURVIVES } from './values.ts';

describe('two connected Beamish nodes', () => {
  let nodes: Nodes;
  let a: Node;
  let b: Node;

  beforeAll(async () => {
    nodes = await Nodes.open();
    [a, b] = await nodes.pair();
    for (const node of [a, b])
      node.spawn(
        async (self: Self) => {
          for await (const message of self) {
            const { elements } = message as Tuple<[Pid, unknown]>;
            self.send(elements[0], tuple('back', elements[1]));
          }
        },
        [],
        { name: 'echo' },
      );
    await a.connect(b.name);
  });

  afterAll(() => nodes.close());

  const echo = (from: Node, to: Node, value: unknown): Promise<unknown> =>
    new Promise((resolve, reject) => {
      from.spawn(async (self: Self) => {
        try {
          self.send(at(to.name, 'echo'), tuple(self.pid, value));
          const back = (await self.receive()) as Tuple<[string, unknown]>;
          resolve(back.at(1));
        } catch (error) {
          reject(error);
        }
      });
    });

  it.each(SURVIVES)('exchange values without a change: %s', async (_, value) => {
    expect(plain(await echo(a, b, value))).toStrictEqual(plain(value));
    expect(plain(await echo(b, a, value))).toStrictEqual(plain(value));
  });

  it('exchange any value without a change', async () => {
    await fc.assert(
      fc.property(anyValue, fc.boolean(), async (value, swap) => {
        const [from, to] = swap ? [b, a] : [a, b];
        expect(plain(await echo(from, to, value))).toStrictEqual(plain(value));
      }),
      { numRuns: runs(1_000) },
    );
  });

  it('exchange long messages, which are sent in fragments', async () => {
    const value = {
      at: new Date(1),
      parts: Array.from({ length: 40 }, (_, i) => new Uint8Array(50_000).fill(i)),
    };
    expect(plain(await echo(a, b, value))).toStrictEqual(plain(value));
  });

  it('give a caller the same error for a local and a remote actor', async () => {
    const Shop = actor('shop', () => ({
      buy: () => {
        throw Object.assign(new RangeError('sold out', { cause: Buffer.from('tea') }), { code: 'E_SOLD' });
      },
      ask: () => {
        throw { status: 404 };
      },
    }));
    const seen = [];
    for (const node of [a, b]) {
      const bought = (await a.call(node.spawn(Shop), 'buy').catch((error) => error)) as ExitError;
      const cause = bought.cause as RangeError & { readonly code: string };
      expect(cause).toBeInstanceOf(RangeError);
      const asked = (await a.call(node.spawn(Shop), 'ask').catch((error) => error)) as ExitError;
      seen.push([
        bought.code,
        cause.message,
        cause.code,
        cause.cause,
        String(bought.reason).split('at ')[0],
        asked.cause,
      ]);
    }
    expect(seen[1]).toStrictEqual(seen[0]);
    expect(seen[0]!.slice(1, 4)).toEqual(['sold out', 'E_SOLD', Buffer.from('tea')]);
    expect(seen[0]!.at(-1)).toEqual({ status: 404 });
  });

  it('get back the same pid object that they have sent', async () => {
    const pid = a.spawn(async (self: Self) => void (await self.receive()));
    expect(await echo(a, b, new Map([['pid', pid]]))).toEqual(new Map([['pid', pid]]));
    expect(((await echo(a, b, [pid])) as unknown[])[0]).toBe(pid);
  });
});
