/**
 * Decides whether a deploy renames a top-level field of the option `state`, so that stored keys would read
 * the default of the new name. `../host/storage/field-check.ts` asks, and reads the storage for these
 * decisions.
 *
 * The *record* of an entity lists each set of fields that a host has accepted, oldest first. Such a set
 * always passes again, so a rollback does. A new set is compared with the *recent* sets: the one that a host
 * has started with last, and those after it, which were rolled back. A field that has gone and one of its
 * type that has come are a *suspect*. With a new `version`, a suspect counts only if `upgrade` forgets it.
 * A default of null or undefined stands for any type. Its suspect is *loose*: stored values may clear it.
 */
import { isDeepStrictEqual } from 'node:util';
import { isPlain } from '../../../core/checks.ts';
import { OptionsError } from '../../../core/errors.ts';
import { copyOf } from '../../../core/term/copy.ts';
import type { Envelope } from '../../storage/formats/envelope.ts';
import type { Definition } from '../key/definition.ts';

type Fields = Record<string, unknown>;

/** Records store this as JSON, and hosts and queries of other releases read it. */
export interface FieldSet {
  readonly version: number;
  /** The type of each default, by the name of its field. */
  readonly fields: Readonly<Record<string, string>>;
  readonly isRecent?: boolean;
  /** Set if stored states stand in for a record. */
  readonly isInferred?: true;
}

export interface Suspect {
  readonly gone: string;
  readonly come: string;
  /** The version that had the field `gone`. */
  readonly version: number;
  /** Whether only stored states show `gone`, so that no code may ever have declared it. */
  readonly isInferred: boolean;
  /** Whether just one of the two defaults tells a type. */
  readonly isLoose: boolean;
}

const NULL = 'Null';

/** Returns a name such as `Number`, `Array` or `Map`. Records store these names. */
const typeOf = (value: unknown): string => Object.prototype.toString.call(value ?? null).slice(8, -1);

export const fieldSetOf = ({ options: { state, version = 1 } }: Definition): FieldSet => ({
  version,
  fields: Object.fromEntries(Object.entries(state ?? {}).map(([name, value]) => [name, typeOf(value)])),
});

export const isSameSet = (one: FieldSet, other: FieldSet): boolean =>
  one.version === other.version && isDeepStrictEqual(one.fields, other.fields);

/** A record that cannot be read counts as none, so the stored states decide. */
export function recordIn(text: unknown): FieldSet[] {
  try {
    return (JSON.parse(text as string) as FieldSet[]).filter(({ fields }) => isPlain(fields));
  } catch {
    return [];
  }
}

/** Returns the record after a host has started with this set. */
export function startedWith(record: readonly FieldSet[], set: FieldSet): FieldSet[] {
  const sets = record.some((one) => isSameSet(one, set)) ? record : [...record, set];
  const started = sets.findIndex((one) => isSameSet(one, set));
  return sets.map((one, at) => ({ ...one, isRecent: at >= started }));
}

/** For keys without a record. Each write has stored all fields that its code declared, unless deleted. */
export function inferredFrom(states: readonly Envelope[]): FieldSet[] {
  const versions = new Map<number, Map<string, string>>();
  for (const { state, version, deleted = [] } of states) {
    const types = versions.get(version) ?? new Map<string, string>();
    versions.set(version, types);
    for (const [name, value] of [...Object.entries(state as Fields), ...deleted.map((one) => [one] as const)])
      if ((types.get(name) ?? NULL) === NULL) types.set(name, typeOf(value));
  }
  return [...versions]
    .sort(([one], [other]) => one - other)
    .map(([version, types]) => ({ version, fields: Object.fromEntries(types), isInferred: true }));
}

const lackedBy = (other: FieldSet, { fields }: FieldSet): [name: string, type: string][] =>
  Object.entries(fields).filter(([name]) => !Object.hasOwn(other.fields, name));

/** Whether the states have each field of the set, so that none of its fields is new. */
export const covers = (states: readonly Envelope[], set: FieldSet): boolean =>
  inferredFrom(states).some((one) => one.version === set.version && lackedBy(one, set).length === 0);

export function suspectsOf(record: readonly FieldSet[], next: FieldSet): Suspect[] {
  if (record.some((one) => isSameSet(one, next))) return [];
  const readable = record.filter(({ version }) => version <= next.version);
  const recent = readable.filter(({ isRecent }) => isRecent);
  return (recent.length > 0 ? recent : readable.slice(-1)).flatMap((old) =>
    lackedBy(next, old).flatMap(([gone, goneType]) =>
      lackedBy(old, next)
        .filter(([, type]) => type === goneType || type === NULL || goneType === NULL)
        .map(([come, type]) => ({
          gone,
          come,
          version: old.version,
          isInferred: old.isInferred === true,
          isLoose: type !== goneType,
        })),
    ),
  );
}

/**
 * Whether the old field has only values of other types than the new one, or no key has a value to lose.
 * @param areAll - whether these are the states of all keys
 */
export function isCleared(
  suspect: Suspect,
  next: FieldSet,
  states: readonly Envelope[],
  areAll: boolean,
): boolean {
  if (!suspect.isLoose) return false;
  const types = states
    .map(({ state }) => typeOf((state as Fields)[suspect.gone]))
    .filter((one) => one !== NULL);
  const type = next.fields[suspect.come]!;
  return types.length === 0 ? areAll : type !== NULL && !types.includes(type);
}

/** Returns a value that a key could have in place of this default. Undefined if the type suggests none. */
function otherThan(usual: unknown): unknown {
  if (usual === null || usual === undefined) return 'x';
  if (typeof usual === 'number') return usual + 1;
  if (typeof usual === 'string') return `${usual}x`;
  if (typeof usual === 'boolean') return !usual;
  return Array.isArray(usual) ? [...usual, {}] : undefined;
}

/**
 * Returns the value of the old field with which `upgrade` is tried, or undefined. A key that has nothing to
 * lose gets another value, because it also stands for the keys that the check does not read.
 */
function valueAtStake(suspect: Suspect, stored: Envelope, usual: unknown): unknown {
  const value = (stored.state as Fields)[suspect.gone] ?? usual;
  const isUsual =
    typeOf(usual) === NULL ? !value || isDeepStrictEqual(value, []) : isDeepStrictEqual(value, usual);
  if (!isUsual) return value;
  return suspect.isInferred || stored.version !== suspect.version ? undefined : otherThan(value);
}

/** Whether `upgrade` returns nothing for the new field, and no declared field depends on the old one. */
export function isForgotten(suspect: Suspect, stored: Envelope, { options }: Definition): boolean {
  const { gone, come } = suspect;
  const { version = 1, upgrade = (state) => state } = options;
  const defaults = options.state as Fields;
  const value = valueAtStake(suspect, stored, defaults[come]);
  if (stored.version >= version || value === undefined) return false;
  const { [gone]: _, ...others } = stored.state as Fields;
  const states = [{ ...others, [gone]: value }, others];
  const declaredOf = (result: Fields): unknown[] => Object.keys(defaults).map((name) => result[name]);
  try {
    const [whole, without] = states.map((state) => upgrade(copyOf(state), stored.version));
    if (!isPlain(whole) || (whole as Fields)[come] !== undefined) return false;
    return isDeepStrictEqual(declaredOf(whole as Fields), declaredOf(without as Fields));
  } catch {
    // Either `upgrade` needs the old field, or it fails for this key, which then refuses to load.
    return false;
  }
}

export function refusalOf({ name, options }: Definition, { gone, come, version }: Suspect): OptionsError {
  const isRaised = (options.version ?? 1) > version;
  const rest = isRaised
    ? `, for which upgrade returns no value. If the field was renamed, let upgrade copy it. Otherwise, let upgrade return the default of ${come}`
    : `, so stored keys would read the default of ${come}. If the field was renamed, set version: ${version + 1}, and copy it in upgrade. Otherwise, keep ${gone} in the option state for one deploy. In development, you can instead delete the data: beamish states remove STORAGE ${name} --all`;
  return new OptionsError(
    'state',
    `${name} is refused, because its state has lost the field ${gone} and gained ${come}${rest}`,
  );
}
