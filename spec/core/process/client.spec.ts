import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { makeClient } from '../../../src/core/process/client.ts';
import { at } from '../../../src/core/process/destination.ts';

interface Stock {
  left(): Promise<number>;
  toJSON(): Promise<string>;
  toString(): Promise<string>;
}

class Scene {
  readonly calls: string[] = [];
  readonly client = makeClient([at('shop@one', 'stock')], async (_to, method) => {
    this.calls.push(method);
    return `the answer of ${method}`;
  }) as Stock;
}

describe('a client', () => {
  it.each<[string, (client: object) => unknown, unknown]>([
    ['JSON.stringify', (c) => JSON.stringify({ c }), '{"c":{"beamish":"client of stock at shop@one"}}'],
    ['a template', (c) => `${c}`, 'client of stock at shop@one'],
    // biome-ignore lint/suspicious/noDoubleEquals: this operator converts the client to text
    ['==', (c) => (c as unknown) == 'x', false],
    ['+', (c) => (c as unknown as string) + 1, 'client of stock at shop@one1'],
    ['Number()', (c) => Number(c), Number.NaN],
    ['sort', (c) => [c, c].sort().length, 2],
    ['join', (c) => [c, 1].join(), 'client of stock at shop@one,1'],
    ['console.log', (c) => inspect({ c }), '{ c: client of stock at shop@one }'],
    ['inspect with showProxy', (c) => inspect(c, { showProxy: true }).length > 0, true],
    ['toString()', (c) => `${c.toString()}`, 'client of stock at shop@one'],
    ['valueOf()', (c) => typeof c.valueOf(), 'object'],
    ['Object.keys', (c) => Object.keys(c), []],
    ['an Error with this cause', (c) => inspect(new Error('no', { cause: c })).length > 0, true],
    ['a comparison in a test', (c) => void expect({ c }).toEqual({ c }), undefined],
  ])('calls no method of the actor for %s', async (_way, use, result) => {
    const { client, calls } = new Scene();
    expect(use(client)).toEqual(result);
    await Promise.resolve();
    expect(calls).toEqual([]);
  });

  it('can be awaited', async () => {
    const { client, calls } = new Scene();
    expect(await client).toBe(client);
    expect(calls).toEqual([]);
  });

  it('calls a method at once, also if the result is not awaited', () => {
    const { client, calls } = new Scene();
    void client.left();
    expect(calls).toEqual(['left']);
  });

  it('calls a method named `toJSON` or `toString` once, when the result is awaited', async () => {
    const { client, calls } = new Scene();
    const answer = client.toJSON();
    expect(calls).toEqual([]);
    expect([await answer, await answer, await client.toString()]).toEqual([
      'the answer of toJSON',
      'the answer of toJSON',
      'the answer of toString',
    ]);
    expect(calls).toEqual(['toJSON', 'toString']);
    expect(await client.toJSON().finally(() => {})).toBe('the answer of toJSON');
  });

  it('of a pool has a text, too', () => {
    expect(`${makeClient(['', undefined], () => Promise.resolve())}`).toBe('client of a pool');
  });
});
