/** Turns a stored state into the one that the code expects: with its option `upgrade`, and its defaults. */
import { isDeepStrictEqual } from 'node:util';
import { isPlain } from '../../../core/checks.ts';
import { isPromise } from '../../../core/platform/listeners.ts';
import { setOwn } from '../../../core/term/atom-map.ts';
import { isDate } from '../../../core/term/built-ins.ts';
import { copyOf } from '../../../core/term/copy.ts';
import { deletedIn, type Envelope, unknownFormatOf } from '../../storage/formats/envelope.ts';
import type { Definition, EntityOptions } from './definition.ts';

type Fields = Record<string, unknown>;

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

/** `upgrade` may change `saved.state`. Merges, queries and index entries call this too, not only starts. */
export function upgraded(
  saved: Envelope | undefined,
  { version = 1, upgrade, state: defaults }: Definition['options'],
  key: string,
): Envelope | undefined {
  if (saved === undefined || saved.version === version) return saved;
  const tooNew = whyTooNew(saved, { version }, key);
  if (tooNew !== undefined) throw new NewerStateError(tooNew);
  if (upgrade !== undefined) {
    const run = (old: unknown): unknown => upgrade(old, saved.version);
    const refusal = (what: string, cure: string): Error =>
      new Error(`the option upgrade ${what} for ${key}, so the saved state stays as it is. ${cure}`);
    // `upgrade` may change its argument.
    const before: Fields = isPlain(saved.state) ? copyOf(saved.state as Fields) : {};
    let state = run(saved.state);
    const problem = saved.state === undefined ? undefined : noState(state);
    if (problem !== undefined) throw refusal(problem, 'Return the new state');
    if (defaults !== undefined && isPlain(state))
      state = checked(state as Fields, { before, defaults: defaults as Fields, run, refusal });
    return { ...withoutDeleted(saved), version, state };
  }
  throw new Error(`${versionsText(saved, version, key)}: add the option \`upgrade\``);
}

/** Returns the fields of the option `state` whose stored values are not their defaults. */
const valuedFields = (stored: Fields, defaults: Fields): string[] =>
  Object.entries(defaults).flatMap(([name, usual]) =>
    Object.hasOwn(stored, name) && !isDeepStrictEqual(stored[name], usual) ? name : [],
  );

/** One call of `upgrade`. */
interface Upgrading {
  /** A copy of the stored state. */
  readonly before: Fields;
  readonly defaults: Fields;
  run(old: unknown): unknown;
  refusal(what: string, cure: string): Error;
}

const isInvalid = (value: unknown): boolean => Number.isNaN(isDate(value) ? value.getTime() : value);

/**
 * Reading a field that the stored state lacks gives `undefined`, and computing with that gives `NaN`. Returns
 * the result of `upgrade` without such undefined fields, which then get their defaults.
 * @throws Error if a stored value would be lost
 */
function checked(result: Fields, upgrading: Upgrading): Fields {
  const { before, defaults, refusal } = upgrading;
  const valued = valuedFields(before, defaults);
  const omitted = valued.filter((name) => !Object.hasOwn(result, name));
  if (omitted.length > 0)
    throw refusal(
      `has omitted ${omitted.join(', ')}`,
      'Return the unchanged fields too, as in { ...old, … }. To reset a field, return its default',
    );
  const returned = Object.keys(defaults).filter((name) => Object.hasOwn(result, name));
  /** Whether neither the default nor the stored state has such a value in that field. */
  const isNew = (name: string, is: (value: unknown) => boolean): boolean =>
    is(result[name]) && !is(defaults[name]) && !(Object.hasOwn(before, name) && is(before[name]));
  const blanks = returned.filter((name) => isNew(name, (value) => value === undefined));
  const wrong =
    returned.find((name) => isNew(name, isInvalid)) ?? blanks.find((name) => valued.includes(name));
  if (wrong !== undefined)
    throw refusal(
      `has returned ${result[wrong]} as ${wrong}`,
      `Check the names that it reads: the saved state has ${Object.keys(before).join(', ') || 'no fields'}`,
    );
  if (blanks.length === 0) return result;
  const come = blanks.find((name) => !Object.hasOwn(before, name));
  const gone = come === undefined ? undefined : unusedField(result, upgrading);
  if (gone !== undefined)
    throw refusal(
      `has returned undefined as ${come}, and has not used ${gone}`,
      `If that field was renamed, check the name that upgrade reads. Otherwise, return the default of ${come}`,
    );
  return Object.fromEntries(Object.entries(result).filter(([name]) => !blanks.includes(name)));
}

/** Calls `upgrade` again, and returns an undeclared field with a stored value that it does not read. */
function unusedField(result: Fields, { before, defaults, run }: Upgrading): string | undefined {
  const gone = Object.keys(before).filter(
    (name) => !Object.hasOwn(defaults, name) && (before[name] ?? null) !== null,
  );
  if (gone.length === 0) return undefined;
  const unread = new Set(gone);
  const watched = copyOf(before);
  for (const name of gone) {
    let value = watched[name];
    Object.defineProperty(watched, name, {
      // A spread that only carries the field along is no use of it.
      enumerable: !Object.hasOwn(result, name),
      get: () => {
        unread.delete(name);
        return value;
      },
      set: (next: unknown) => {
        value = next;
      },
    });
  }
  try {
    run(watched);
  } catch {
    // `upgrade` may miss a field in its spread. A field that it has not read until then counts as unused.
  }
  return [...unread][0];
}

/** Newer code has stored the key. The host knows it by this class (`newer-keys.ts`), so do not wrap it. */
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
