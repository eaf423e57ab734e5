import { describe, expect, it } from 'vitest';
import { isDeep, SEED } from '../support/seeds.ts';
import { fuzz } from './fuzz.ts';
import { Dice, mutate } from './mutate.ts';
import { makeTargets, type Target } from './targets.ts';

const targets = makeTargets();
const FRAMES = isDeep ? 1_000_000 : 20_000;

describe('the decoders', () => {
  it('read changed frames or refuse them with an error of Beamish', async () => {
    for (const { name, frames, read, refused } of await fuzz(targets, FRAMES, SEED)) {
      expect([name, frames]).toEqual([name, FRAMES / 10]);
      const isGossip = name.startsWith('gossip');
      // If all frames were read, or all refused, the test has tested nothing. Gossip and handshakes report wrong bytes without an error.
      expect([name, read > 100, isGossip || refused.size > 0 || name.startsWith('handshake')]).toEqual([
        name,
        true,
        true,
      ]);
      for (const code of refused.keys()) expect(['DecodeError', 'LimitError']).toContain(code);
    }
  });

  it('get the same frames for the same seed', { tags: 'slow' }, async () => {
    const one = (seed: number) => fuzz(makeTargets(), 2_000, seed);
    expect(await one(7)).toEqual(await one(7));
    expect(await one(7)).not.toEqual(await one(8));
  });

  it('end the run if they throw another error, which is reported with the seed, and the number and bytes of the frame', async () => {
    const broken: Target = {
      name: 'broken',
      seeds: [Buffer.from('abc')],
      feed(bytes) {
        if (bytes.length > 3) throw new TypeError('oops');
      },
    };
    await expect(fuzz([broken], 1_000, 5)).rejects.toThrow(
      /broken: frame \d+ of seed 5 threw TypeError: oops[\s\S]*after [0-9a-f]+/,
    );
  });

  it('get frames that differ from the original and from each other', () => {
    const dice = new Dice(3);
    const original = Buffer.from('0123456789');
    const made = Array.from({ length: 500 }, () => mutate(dice, original, [original]));
    expect(original.toString()).toBe('0123456789');
    expect(new Set(made.map((bytes) => bytes.length)).size).toBeGreaterThan(15);
    expect(made.filter((bytes) => !bytes.equals(original)).length).toBeGreaterThan(400);
  });
});
