/** Random bodies of tasks, as data: nested scopes, steps, calls, children and limiters. */
import type { SeededRandom } from '../../../src/testing/index.ts';
import { pick } from '../../durable/storage/keys.ts';

/** What the place of a part in its program says about it. */
export interface Place {
  /** The scopes around it, including those of the parent runs. */
  readonly scopes: readonly number[];
  /** The scopes of its own run whose timeouts reach it. */
  readonly timeouts: readonly { readonly id: number; readonly ms: number; readonly mayRestart: boolean }[];
  /** Whether it is in a shield of its own run. */
  readonly isShielded: boolean;
  /** Whether a timeout or `cancel()` will surely reach it, so that it may wait for ever. */
  readonly isBounded: boolean;
  /** Whether nothing may cancel it: it is in a shield, with no timeout and no sibling in between. */
  readonly isSafe: boolean;
  /** Whether it must not begin after `cancel()` of the top run. */
  readonly obeysCancel: boolean;
}

export type Part = Place & { readonly id: number; readonly isNoted: boolean } & (
    | {
        readonly type: 'step';
        readonly ms: number;
        readonly ends: 'well' | 'refused' | 'after retries' | 'exhausted' | 'stuck';
        readonly ignoresSignal: boolean;
        readonly isLimited: boolean;
      }
    | { readonly type: 'sleep' | 'until' | 'call'; readonly ms: number }
    | { readonly type: 'child' | 'catch'; readonly part: Part }
    | { readonly type: 'scope'; readonly part: Part; readonly timeout: number; readonly shield: boolean }
    | { readonly type: 'finally'; readonly part: Part; readonly cleanup: Part }
    | { readonly type: 'sequence' | 'all' | 'race' | 'any' | 'allSettled'; readonly parts: readonly Part[] }
  );

const TIMES = [0, 10, 500, 1_000, 1_000, 2_000, 4_000];

/** Returns all parts by their id. The first one is the body. */
export function programOf(random: SeededRandom, isCancelled: boolean): Part[] {
  const all: Part[] = [];
  const add = (place: Place, make: (id: number) => object): Part => {
    const id = all.length++;
    all[id] = { ...place, id, isNoted: random.chance(0.8), ...make(id) } as Part;
    return all[id];
  };
  const scope = (place: Place, depth: number, shield = random.chance(0.15)): Part =>
    add(place, (id) => {
      const timeout = random.chance(shield ? 0.2 : 0.45) ? pick(random, [...TIMES, 3_000, 8_000]) : Infinity;
      const isShielded = shield || place.isShielded;
      const own = timeout === Infinity ? [] : [{ id, ms: timeout, mayRestart: isShielded }];
      const inside = {
        scopes: [...place.scopes, id],
        timeouts: [...(shield ? [] : place.timeouts), ...own],
        isShielded,
        isBounded: own.length > 0 || (place.isBounded && !shield),
        isSafe: own.length === 0 && (shield || place.isSafe),
        obeysCancel: place.obeysCancel && !shield,
      };
      // Only the end of the scope ends the loser of this race.
      const racing = { ...inside, isSafe: false };
      const race = () => ({
        type: 'race',
        parts: [part(racing, depth), add(racing, () => ({ type: 'until', ms: Infinity }))],
      });
      return {
        type: 'scope',
        timeout,
        shield,
        part: random.chance(0.15) ? add(inside, race) : part(inside, depth),
      };
    });
  /** The body of a child may end while one of its scopes is open. */
  const body = (place: Place, depth: number): Part => {
    if (random.chance(0.6)) return scope(place, depth, false);
    const branch = () => scope({ ...place, isSafe: false }, depth, false);
    return add(place, () => ({ type: pick(random, ['race', 'all']), parts: [branch(), branch()] }));
  };
  const leaf = (place: Place): Part =>
    add(place, () => {
      const [type, ms] = [
        pick(random, ['step', 'step', 'step', 'sleep', 'until', 'call']),
        pick(random, TIMES),
      ];
      if (type === 'until' && place.isBounded) return { type, ms: Infinity };
      if (type !== 'step') return { type, ms };
      const isStuck = place.timeouts.length > 0 && random.chance(0.1);
      const ends = isStuck
        ? 'stuck'
        : pick(random, ['well', 'well', 'well', 'refused', 'after retries', 'exhausted']);
      return { type, ms, ends, ignoresSignal: random.chance(0.4), isLimited: random.chance(0.2) };
    });
  const part = (place: Place, depth: number): Part => {
    if (depth <= 0 || all.length > 40) return leaf(place);
    const type = pick(random, [
      'scope',
      'scope',
      'sequence',
      'sequence',
      'parallel',
      'parallel',
      'catch',
      'finally',
      'child',
    ]);
    if (type === 'scope') return scope(place, depth - 1);
    const several = (inside: Place) =>
      Array.from({ length: random.between(2, 3) }, () => part(inside, depth - random.between(1, 2)));
    return add(place, () => {
      if (type === 'catch') return { type, part: part(place, depth - 1) };
      if (type === 'finally')
        return { type, part: part(place, depth - 1), cleanup: scope(place, depth - 3, true) };
      if (type === 'sequence') return { type, parts: several(place) };
      if (type === 'child')
        return {
          type,
          part: body({ ...place, timeouts: [], isShielded: false, obeysCancel: false }, depth - 2),
        };
      return {
        type: pick(random, ['all', 'all', 'race', 'any', 'allSettled']),
        parts: several({ ...place, isSafe: false }),
      };
    });
  };
  const top = {
    scopes: [],
    timeouts: [],
    isShielded: false,
    isBounded: isCancelled,
    isSafe: !isCancelled,
    obeysCancel: true,
  };
  scope(top, random.between(4, 6), false);
  return all;
}
