/** Turns a stored state into the one that the code expects: with its option `upgrade`, and its defaults. */
import { isDeepStrictEqual } from 'node:util';
import { isPlain } from '../../checks.ts';
import { isPromise } from '../../platform/listeners.ts';
import { deletedIn, type Envelope, unknownFormatOf } from '../../storage/envelope.ts';
import { setOwn } from '../../term/atom-map.ts';
import { copyOf } from '../../term/copy.ts';
import type { Definition, EntityOptions } from './definition.ts';

/**
 * Adds the top-level fields of the option `state` that a stored state lacks, unless they were deleted. It may
 * change the state.
 */
export function withDefaults<T>(
  stored: T | undefined,
  { state }: Definition['options'],
  deleted: readonly string[] = [],
): T & object {
  if (stored === undefined) return copyOf(state) as T & object;
  if (state !== undefined && isPlain(stored))
    for (const [name, value] of Object.entries(state))
      if (!Object.hasOwn(stored, name) && !deleted.includes(name)) setOwn(stored, name, copyOf(value));
  return stored as T & object;
}

/** For the envelope of a state that had all its defaults. */
export const deletedFrom = (state: object, options: Definition['options']): Pick<Envelope, 'deleted'> =>
  deletedIn({ deleted: Object.keys(options.state!).filter((name) => !Object.hasOwn(state, name)) });

/** For a state that is replaced as a whole: each field that the new one lacks gets its default. */
export const withoutDeleted = ({ deleted: _, ...envelope }: Envelope): Envelope => envelope;

export function upgraded(
  saved: Envelope | undefined,
  { version = 1, upgrade, state: defaults }: Definition['options'],
  key: string,
): Envelope | undefined {
  if (saved === undefined || saved.version === version) return saved;
  const tooNew = whyTooNew(saved, { version }, key);
  if (tooNew !== undefined) throw new NewerStateError(tooNew);
  if (saved.version < version && upgrade !== undefined) {
    // `upgrade` may change its argument.
    const valued = valuedFields(saved.state, defaults);
    const state: unknown = upgrade(saved.state, saved.version);
    const problem = saved.state === undefined ? undefined : noState(state);
    const refusal = (what: string, cure: string): Error =>
      new Error(`the option upgrade ${what} for ${key}, so the saved state stays as it is. ${cure}`);
    if (problem !== undefined) throw refusal(problem, 'Return the new state');
    const omitted = isPlain(state) ? valued.filter((name) => !Object.hasOwn(state, name)) : [];
    if (omitted.length > 0)
      throw refusal(
        `has omitted ${omitted.join(', ')}`,
        'Return the unchanged fields too, as in { ...old, … }. To reset a field, return its default',
      );
    return { ...withoutDeleted(saved), version, state };
  }
  throw new Error(`${versionsText(saved, version, key)}: add the option \`upgrade\``);
}

/** Returns the fields of the option `state` whose stored values are not their defaults. */
function valuedFields(stored: unknown, defaults: object = {}): string[] {
  if (!isPlain(stored)) return [];
  return Object.entries(defaults).flatMap(([name, usual]) =>
    Object.hasOwn(stored, name) && !isDeepStrictEqual(Reflect.get(stored, name), usual) ? name : [],
  );
}

/** Newer code has stored the key. */
export class NewerStateError extends Error {}

export function whyTooNew(
  saved: Envelope,
  { version = 1 }: Pick<EntityOptions, 'version'>,
  key: string,
): string | undefined {
  const format = unknownFormatOf(saved);
  if (format !== undefined)
    return `${key} is stored in format ${format}, which only newer releases read: update Beamish here`;
  return saved.version > version ? `${versionsText(saved, version, key)}: update this node` : undefined;
}

const versionsText = (saved: Envelope, version: number, key: string): string =>
  `the state of ${key} has version ${saved.version}, and the code here has version ${version}`;

/** Returns what is wrong with the result of the user's function if it is no state. */
export function noState(result: unknown): string | undefined {
  if (isPromise(result)) return 'returned a promise, and not a state';
  return result === undefined ? 'returned nothing' : undefined;
}
