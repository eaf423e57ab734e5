/**
 * Finds the objects that a commit point adds to a state, and refuses those that a restart would not load as
 * memory holds them: with a getter, with inherited fields, of a subclass of a term, or in two places.
 */
import { isPlain } from '../../../core/checks.ts';
import { EncodeError, isError } from '../../../core/errors.ts';
import { isOfSubclass } from '../../../core/term/copy.ts';
import { canChange, stepTo } from '../../storage/formats/storable.ts';
import { capture, isSameTerm, type Shadow } from './shadow.ts';

const NO_SHADOWS: readonly Shadow[] = [];

const isConstant = ({ kind, object }: Shadow): boolean =>
  kind === 'other' && !canChange(object) && !isOfSubclass(object);

/** The objects inside of a tuple or an error have no shadows. So a term that has changed counts as new. */
const hasNewParts = (now: Shadow, then: Shadow): boolean =>
  now.kind === 'other' && (then.kind !== 'other' || !isSameTerm(now.values, then.values));

/** Returns the place of an object, for an error. */
type PathOf = (shadow: Shadow) => string;

/** The objects that are not where they were, with all that is in them. */
interface Moves {
  readonly arrived: Shadow[];
  readonly left: Shadow[];
}

/**
 * Returns the objects that the earlier state had nowhere, if there are any. The end of the handler copies
 * exactly these (`detach.ts`). `../define.ts` checks the option `state` with it too.
 * @throws EncodeError
 */
export function audit(
  state: Shadow,
  before: Shadow | undefined,
  name = 'self.state',
): Set<object> | undefined {
  const pathOf: PathOf = (shadow) => name + pathIn(state, shadow);
  const moves: Moves = { arrived: [], left: [] };
  compare(state, before, moves, pathOf);
  if (moves.arrived.length === 0) return undefined;
  // An object that has only moved has left its earlier place. Its second arrival counts as an addition.
  const moved = new Map<object, Shadow>();
  for (const shadow of moves.left) {
    moved.set(shadow.object, shadow);
    if (shadow.inner !== undefined)
      for (const one of shadow.inner) if (one !== undefined) moves.left.push(one);
  }
  const added = new Set<object>();
  // The loop also reaches what it appends.
  for (const shadow of moves.arrived) {
    // Atoms and the like may be in many places.
    if (isConstant(shadow)) continue;
    const then = moved.get(shadow.object);
    moved.delete(shadow.object);
    if (then === undefined || hasNewParts(shadow, then)) {
      auditNew(shadow, pathOf);
      added.add(shadow.object);
    }
    if (shadow.inner !== undefined)
      for (const one of shadow.inner) if (one !== undefined) moves.arrived.push(one);
  }
  if (added.size === 0) return undefined;
  // `capture` then throws the error that names both places.
  if (countIn(state, added) > added.size) capture(state.object, undefined, name);
  return added;
}

/** Compares what is in one place now with what was there then. */
function compare(now: Shadow | undefined, then: Shadow | undefined, moves: Moves, pathOf: PathOf): void {
  if (now === undefined || now.object !== then?.object || hasNewParts(now, then)) {
    if (now !== undefined) moves.arrived.push(now);
    if (then !== undefined) moves.left.push(then);
    return;
  }
  // A shadow keeps the array of values until the object itself changes.
  if (now.values !== then.values) refuseGetter(now, then, pathOf);
  const news = now.inner ?? NO_SHADOWS;
  const olds = then.inner ?? NO_SHADOWS;
  for (let at = 0, was = 0; at < news.length || was < olds.length; at += 1, was += 1) {
    if (news[at] === olds[was]) continue;
    // After a `shift()`, all later elements are one place ahead. That need not count as a move.
    if (news[at] !== undefined && news[at]!.object === olds[was + 1]?.object)
      compare(undefined, olds[was++], moves, pathOf);
    compare(news[at], olds[was], moves, pathOf);
  }
}

function countIn({ object, inner }: Shadow, objects: ReadonlySet<object>): number {
  let count = objects.has(object) ? 1 : 0;
  if (inner !== undefined) for (const one of inner) if (one !== undefined) count += countIn(one, objects);
  return count;
}

/** Checks one object, without those in it. @throws EncodeError */
export function auditNew(shadow: Shadow, pathOf: PathOf): void {
  const { object, kind } = shadow;
  if (kind !== 'other') refuseGetter(shadow, undefined, pathOf);
  else if (isPlain(object))
    throw new EncodeError(
      'an object with inherited fields cannot be stored. Use a plain object',
      pathOf(shadow),
    );
  else if (!isError(object) && isOfSubclass(object))
    throw new EncodeError(
      `an instance of ${Object.getPrototypeOf(object).constructor.name || 'a class'} cannot be stored. Use plain data, or a term from atoms() or tuple()`,
      pathOf(shadow),
    );
}

/** @param before - the same object, without getters */
function refuseGetter(shadow: Shadow, before: Shadow | undefined, pathOf: PathOf): void {
  const { object, keys, values } = shadow;
  for (let at = 0; at < keys.length; at += 1) {
    const key = keys[at]!;
    if (before?.keys[at] === key && Object.is(before.values[at], values[at])) continue;
    if (Object.getOwnPropertyDescriptor(object, key)?.get !== undefined)
      throw new EncodeError(
        `the getter "${key}" cannot be stored, because it would become a constant. Compute it in a function`,
        pathOf(shadow),
      );
  }
}

function pathIn(outer: Shadow, wanted: Shadow): string | undefined {
  if (outer === wanted) return '';
  for (const [at, one] of outer.inner?.entries() ?? []) {
    const rest = one && pathIn(one, wanted);
    if (rest !== undefined) return stepTo(outer.kind, at, outer.keys[at]) + rest;
  }
  return undefined;
}
