import { BeamishError } from '../../src/core/errors.ts';
import { Dice, mutate } from './mutate.ts';
import type { Target } from './targets.ts';

export interface Outcome {
  readonly name: string;
  frames: number;
  /** The number of frames without an error. */
  read: number;
  readonly refused: Map<string, number>;
}

/** A decoder has thrown an `EncodeError`, or an error that is no `BeamishError`. */
export class ForeignError extends Error {
  constructor(target: Target, seed: number, number: number, bytes: Buffer, cause: unknown) {
    super(
      `${target.name}: frame ${number} of seed ${seed} threw ${cause instanceof Error ? cause.stack : cause}\n` +
        `after ${bytes.subarray(0, 2_000).toString('hex')}`,
      { cause },
    );
  }
}

/**
 * Passes changed frames to each decoder, in turns. The same seed makes the same frames.
 * @param tick - called after each round with the number of frames so far
 * @throws ForeignError if a decoder throws an error that it must not throw
 */
export async function fuzz(
  targets: readonly Target[],
  frames: number,
  seed: number,
  tick?: (done: number) => void,
): Promise<readonly Outcome[]> {
  const outcomes = targets.map(
    ({ name }): Outcome => ({ name, frames: 0, read: 0, refused: new Map<string, number>() }),
  );
  const dice = targets.map((_, at) => new Dice(seed * 1_000 + at));
  const round = 1_000;
  for (let done = 0; done < frames;) {
    for (const [at, target] of targets.entries()) {
      const outcome = outcomes[at]!;
      for (let i = 0; i < round && done < frames; i++, done++) feedOne(target, dice[at]!, outcome, seed);
    }
    // Atoms and pids in weak tables are collected only between turns of the event loop.
    await new Promise(setImmediate);
    tick?.(done);
  }
  return outcomes;
}

function feedOne(target: Target, dice: Dice, outcome: Outcome, seed: number): void {
  const original = dice.pick(target.seeds);
  // Some frames are not changed, so that the decoder fills its caches.
  const bytes = dice.roll(5) === 0 ? Buffer.from(original) : mutate(dice, original, target.seeds);
  const fed = Buffer.from(bytes);
  outcome.frames++;
  try {
    target.feed(bytes, dice);
    outcome.read++;
  } catch (error) {
    if (!(error instanceof BeamishError) || error.code === 'EncodeError')
      throw new ForeignError(target, seed, outcome.frames, fed, error);
    outcome.refused.set(error.code, (outcome.refused.get(error.code) ?? 0) + 1);
  }
}
