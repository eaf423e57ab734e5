import type { Random } from '../../core/platform/index.ts';

/**
 * Random numbers that follow from a seed: the same seed gives the same numbers. Anybody can predict them, so
 * use them in tests only. The algorithm is `xoshiro128**` by Blackman and Vigna.
 *
 * ```ts
 * import { checkConvergence, randomPlan, SeededRandom } from 'beamish/testing';
 *
 * await checkConvergence(randomPlan(new SeededRandom(7), { nodes: 3, steps: 10 }));
 * ```
 */
export class SeededRandom implements Random {
  readonly #seed: number;
  readonly #state: Uint32Array;

  /** @param seed - a whole number, of which the low 32 bits are used */
  constructor(seed: number) {
    this.#seed = seed >>> 0;
    let mixed = this.#seed;
    this.#state = Uint32Array.from({ length: 4 }, () => {
      mixed = (mixed + 0x9e3779b9) >>> 0;
      return avalanche(mixed);
    });
  }

  /**
   * Returns a new generator for one part of a simulation. Its numbers depend on the seed and the label only.
   * So if one part draws more numbers than before, the other parts still get the same numbers.
   */
  fork(label: string): SeededRandom {
    let hash = avalanche(this.#seed ^ 0x85ebca6b);
    for (let at = 0; at < label.length; at++) hash = avalanche(hash ^ label.charCodeAt(at));
    return new SeededRandom(hash);
  }

  /** Returns a whole number from 0 to 2³² − 1. */
  u32(): number {
    const s = this.#state as unknown as [number, number, number, number];
    const result = Math.imul(rotateLeft(Math.imul(s[1], 5), 7), 9) >>> 0;
    const shifted = s[1] << 9;
    s[2] ^= s[0];
    s[3] ^= s[1];
    s[1] ^= s[2];
    s[0] ^= s[3];
    s[2] ^= shifted;
    s[3] = rotateLeft(s[3], 11);
    return result;
  }

  bytes(count: number): Uint8Array {
    return Uint8Array.from({ length: count }, () => this.u32() >>> 24);
  }

  /** Returns a whole number from `min` to `max`, both included. */
  between(min: number, max: number): number {
    return min + Math.floor(this.fraction() * (max - min + 1));
  }

  /** Returns a number from 0 to 1, without 1 itself. */
  fraction(): number {
    return this.u32() / 2 ** 32;
  }

  /** Returns true with this probability, from 0 to 1. */
  chance(probability: number): boolean {
    return probability > 0 && this.fraction() < probability;
  }
}

const rotateLeft = (value: number, by: number): number => (value << by) | (value >>> (32 - by));

/** A hash: each bit of the input changes about half of the bits of the result. */
function avalanche(value: number): number {
  let mixed = value >>> 0;
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x21f0aaad);
  mixed = Math.imul(mixed ^ (mixed >>> 15), 0x735a2d97);
  return (mixed ^ (mixed >>> 15)) >>> 0;
}
