/** Decides which changes of the code break stored states or open runs. */
import { extraFields, parentOf, retyped, type Shape, withKnownTypes } from './shape.ts';

/** Each member may be missing, because the user deletes entries to accept a break. */
export interface EntityShapes {
  readonly version?: number;
  /** Describes the code, and is not kept in the file. */
  readonly lacksUpgrade?: boolean;
  readonly state?: Shape;
  /** By task, kind and name, as in `fulfil: step charge`. */
  readonly steps?: Readonly<Record<string, StepShape>>;
}

export interface StepShape {
  /** How often one run has used the name, at most. */
  readonly times?: number;
  readonly returns?: Shape;
}

/** By the name of the entity. */
export type Shapes = ReadonlyMap<string, EntityShapes>;

/** Describes each break. The text begins with the entry of the file whose deletion accepts the break. */
export function* breaks(before: Shapes, after: Shapes): Generator<string> {
  for (const [name, old] of before) {
    const now = after.get(name);
    if (now === undefined) {
      yield `"${name}": the entity is gone, and its keys stay stored under this name. Keep the name, or copy its states`;
      continue;
    }
    for (const text of breaksOfState(old, now)) yield `"${name}" > ${text}`;
    for (const [step, shape] of Object.entries(old.steps ?? {}))
      for (const text of breaksOfStep(shape, now.steps?.[step])) yield `"${name}" > "${step}": ${text}`;
  }
}

function* breaksOfState(old: EntityShapes, now: EntityShapes): Generator<string> {
  const { version = 1, state = {}, lacksUpgrade } = now;
  const { version: oldVersion = version, state: oldState = {} } = old;
  if (version < oldVersion)
    yield `"version": the version has gone from ${oldVersion} down to ${version}, which cannot load the stored states. Keep the higher version`;
  if (version > oldVersion && lacksUpgrade)
    yield `"version": the version has gone from ${oldVersion} up to ${version} without the option upgrade, so no stored key would load. Add upgrade`;
  if (version !== oldVersion) return;
  // A stored state gets the defaults of new fields only at its top level.
  const added = extraFields(state, oldState).filter((path) => parentOf(path) !== 'state');
  const changes = [
    ...extraFields(oldState, state).map((path) => `${path} is gone`),
    ...retyped(oldState, state),
    ...added.map((path) => `${path} is new, and stored states lack it`),
  ];
  if (changes.length > 0)
    yield `"state": ${changes.join('; ')}. Set version: ${version + 1}, and convert stored states in upgrade`;
}

function* breaksOfStep(old: StepShape, now: StepShape | undefined): Generator<string> {
  if (now === undefined) {
    yield 'this name is gone, so open runs that have recorded it would be stuck. Keep it until those runs have ended, and let the scenario reach it';
    return;
  }
  if (old.times !== undefined && old.times !== now.times)
    yield `the uses of this name in one run have gone from ${old.times} to ${now.times}, and open runs match repeated names by number. Give each use a name of its own, such as that of its item`;
  const before = old.returns ?? {};
  const after = now.returns ?? {};
  const changes = [...retyped(before, after), ...extraFields(after, before).map((path) => `${path} is new`)];
  if (changes.length > 0)
    yield `${changes.join('; ')}. Open runs replay the old result, so let the body handle both`;
}

/** Returns the next entry of an entity without breaks. It keeps the types that this run has not shown. */
export function updated(
  old: EntityShapes | undefined,
  { lacksUpgrade: _, ...now }: EntityShapes,
): EntityShapes {
  const oldState = old?.version === now.version ? old?.state : undefined;
  const steps = Object.entries(now.steps ?? {}).map(([name, step]) => [
    name,
    { ...step, returns: withKnownTypes(old?.steps?.[name]?.returns ?? {}, step.returns ?? {}) },
  ]);
  return { ...now, state: withKnownTypes(oldState ?? {}, now.state ?? {}), steps: Object.fromEntries(steps) };
}
