/** An addon cannot be unloaded, so these tests have a process of their own. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';
import { needs } from '../../support/needs.ts';
import { newAddon } from './addon/build.ts';

describe('virtual time waits for an addon', needs('gcc'), () => {
  /** Each result ends sooner than the one before it. */
  async function results(start: (ms: number) => Promise<unknown>): Promise<unknown[]> {
    await using cluster = new SimCluster({ seed: 1 });
    return await cluster.as('app', async () => {
      const seen: unknown[] = [];
      const since = Date.now();
      await Promise.all([
        sleep(1).then(() => seen.push('timer')),
        ...[60, 41, 20, 1].map(async (ms) => seen.push([await start(ms), Date.now() - since])),
      ]);
      return seen;
    });
  }
  const IN_ORDER = [[60, 0], [41, 0], [20, 0], [1, 0], 'timer'];

  it('that the program loads, and its callbacks come in the order in which the work began', async () => {
    const load = newAddon();
    expect(await results((ms) => new Promise((resolve) => load().work(ms, resolve)))).toEqual(IN_ORDER);
  });

  it('that the test has loaded, and its callbacks come in that order', async () => {
    const addon = newAddon()();
    await sleep(5);
    expect(await results((ms) => new Promise((resolve) => addon.work(ms, resolve)))).toEqual(IN_ORDER);
    expect(await new Promise((resolve) => addon.work(1, resolve))).toBe(1);
  });

  it('whose function a module has kept, and its promises settle in that order', async () => {
    const { work } = newAddon()();
    expect(await results(work)).toEqual(IN_ORDER);
    expect(await results((ms) => work(-ms).catch((error) => -error))).toEqual(IN_ORDER);
  });

  it('and a paused program gets the result later, a crashed one never', async () => {
    const load = newAddon();
    await using cluster = new SimCluster({ seed: 1 });
    const seen: string[] = [];
    for (const [name, fault] of [
      ['paused', 'pause'],
      ['crashed', 'crash'],
    ] as const)
      await cluster.program(name, () => {
        setTimeout(() => {
          load().work(2, () => seen.push(`${name} callback`));
          load()
            .work(2)
            .then(() => seen.push(`${name} promise`));
          cluster[fault](name);
        }, 10);
      });
    await cluster.advance(1_000);
    expect(seen).toEqual([]);
    cluster.resume('paused');
    await cluster.advance(1);
    expect(seen).toEqual(['paused callback', 'paused promise']);
  });
});
