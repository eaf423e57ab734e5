import { expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';
import { needs } from '../../support/needs.ts';
import { newAddon } from './addon/build.ts';

it(
  'virtual time does not wait for an idle addon, whose late result ends the test',
  needs('gcc'),
  async () => {
    const load = newAddon();
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.program('app', () => {
      setTimeout(() => load().work(12_000, () => {}), 10);
      setInterval(() => {}, 1);
    });
    await expect(cluster.advance(1e12)).rejects.toThrow(
      /a native addon \(sleeping\) at .*addons\.deep\.spec\.ts:\d+.*virtual time has moved on/,
    );
  },
);
