import { promises as dns } from 'node:dns';
import { setImmediate as turn } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { resolver } from '../../../../src/core/platform/node/resolver.ts';

it('the resolver finds the loopback address by its name, as the system does', async () => {
  const addresses = await resolver.lookup('localhost');
  expect(addresses.some((address) => address === '127.0.0.1' || address === '::1')).toBe(true);
});

it('the retries of hosts without an answer take only one of the look-ups that Node.js runs at a time', async () => {
  const running: (() => void)[] = [];
  const silence = () =>
    new Promise<never>((_, reject) => {
      running.push(() => reject(Object.assign(new Error('no answer'), { code: 'EAI_AGAIN' })));
    });
  const spy = vi.spyOn(dns, 'lookup').mockImplementation(silence);
  onTestFinished(() => spy.mockRestore());
  const rounds: number[] = [];
  for (const _ of ['first', 'again']) {
    const all = Promise.allSettled(['a.test', 'a.test', 'b.test', 'c.test'].map(resolver.lookup));
    for (await turn(); running.length > 0; await turn()) {
      rounds.push(running.length);
      for (const fail of running.splice(0)) fail();
    }
    expect((await all).map(({ status }) => status)).toEqual(Array(4).fill('rejected'));
  }
  expect(rounds).toEqual([3, 1, 1, 1]);
});
