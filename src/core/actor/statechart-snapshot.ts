import type { Snapshot } from 'xstate';
import { isPlain } from '../checks.ts';
import { reasonOf } from '../process/index.ts';
import { isMap, isSet } from '../term/built-ins.ts';
import type { LogicSnapshot, StatechartLogic } from './statechart-logic.ts';

/**
 * A snapshot of a statechart as plain data: `status`, and if they are defined `value`, `tags`, `context`,
 * `output` and `error`.
 */
export type StatechartSnapshot<Logic extends StatechartLogic = StatechartLogic> = Readonly<
  Pick<
    LogicSnapshot<Logic>,
    Extract<keyof LogicSnapshot<Logic>, 'status' | 'value' | 'context' | 'output' | 'error'>
  >
> &
  ('tags' extends keyof LogicSnapshot<Logic> ? { readonly tags: readonly string[] } : unknown);

/** How many levels deep we look for references to XState actors. */
const MAX_DEPTH = 64;

/**
 * Converts XState's snapshot to plain data. A reference to an XState actor becomes the result of its
 * `toJSON`, which holds the id. Everything else is shared, not copied.
 */
export function snapshotData(snapshot: Snapshot<unknown>): Readonly<Record<string, unknown>> {
  const { status, error } = snapshot;
  const { value, tags, context, output } = snapshot as {
    readonly value?: unknown;
    readonly tags?: unknown;
    readonly context?: unknown;
    readonly output?: unknown;
  };
  return {
    status,
    ...(value === undefined ? {} : { value }),
    ...(isSet(tags) ? { tags: [...tags] } : {}),
    ...(context === undefined ? {} : { context: withoutRefs(context) }),
    ...(output === undefined ? {} : { output: withoutRefs(output) }),
    ...(error === undefined ? {} : { error: reasonOf(error) }),
  };
}

const withoutRefs = (value: unknown): unknown => replaceInside(value, isActorRef, (ref) => ref.toJSON());

/**
 * Replaces the objects inside of `value` for which `is` returns true. Copies only the arrays, sets, maps and
 * plain objects that hold one.
 */
export function replaceInside<T extends object>(
  value: unknown,
  is: (value: object) => value is T,
  replace: (found: T) => unknown,
): unknown {
  /** The result for each object that was visited, because a context may contain itself. */
  const seen = new Map<object, unknown>();
  const visit = (value: unknown, depth: number): unknown => {
    if (typeof value !== 'object' || value === null || depth > MAX_DEPTH) return value;
    if (is(value)) return replace(value);
    if (seen.has(value)) return seen.get(value);
    seen.set(value, value);
    const changed = rebuilt(value, (items) => {
      const visited = items.map((item) => visit(item, depth + 1));
      return visited.every((item, i) => Object.is(item, items[i])) ? undefined : visited;
    });
    if (changed !== undefined) seen.set(value, changed);
    return changed ?? value;
  };
  return visit(value, 0);
}

/**
 * Returns a changed copy of an array, set, map or plain object. Returns undefined for any other value, and if
 * `change` does.
 */
function rebuilt(
  value: object,
  change: (items: readonly unknown[]) => readonly unknown[] | undefined,
): object | undefined {
  if (Array.isArray(value)) return change(value);
  if (isSet(value)) {
    const members = change([...value]);
    return members && new Set(members);
  }
  if (isMap(value)) {
    const entries = change([...value].flat());
    return entries && new Map(Array.from(value, (_, i) => [entries[i * 2], entries[i * 2 + 1]]));
  }
  if (!isPlain(value)) return undefined;
  const values = change(Object.values(value));
  return values && Object.fromEntries(Object.keys(value).map((key, i) => [key, values[i]]));
}

/** Whether a value is a reference to an XState actor, or an `actorRef()`. */
export function isActorRef(value: object): value is { toJSON(): unknown } {
  const ref = value as { sessionId?: unknown; getSnapshot?: unknown; toJSON?: unknown };
  return (
    typeof ref.sessionId === 'string' &&
    typeof ref.getSnapshot === 'function' &&
    typeof ref.toJSON === 'function'
  );
}
