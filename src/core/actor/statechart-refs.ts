/**
 * References between the XState actors of one machine, in its saved state. XState saves a reference as the id
 * of the actor. It restores only references to children, and only in objects and arrays. Others would be
 * undefined after a restart, such as the reference to the parent that a child has got as its input. So this
 * file also saves the path of the actor.
 */
import type { AnyActorRef, AnyMachineSnapshot, Snapshot, StateValue } from 'xstate';
import { EncodeError } from '../errors.ts';
import { isMap, isSet } from '../term/built-ins.ts';
import { ProcessRef } from './actor-ref.ts';
import type { SavedAfter } from './statechart-after.ts';
import { isActorRef, replaceInside } from './statechart-snapshot.ts';
import { activeStates } from './statechart-states.ts';

/** The ids of an actor and of the actors around it. Empty for the machine itself. */
export type ActorPath = readonly string[];

/** The saved snapshot of an actor. Only that of a machine has `value`. */
export type Persisted = Snapshot<unknown> & {
  readonly value?: StateValue;
  readonly historyValue?: Readonly<Record<string, readonly { readonly id: string }[]>>;
  readonly after?: readonly SavedAfter[];
  readonly context?: unknown;
  readonly children?: Readonly<Record<string, SavedChild>>;
};

interface SavedChild {
  readonly src: string;
  readonly snapshot: Persisted;
  /** XState saves an invoked child like a spawned one. Before format 8, no child has this field. */
  readonly isInvoked?: true;
}

/** Stands for a reference until its actor exists. XState does not look at it. */
class SavedRef {
  readonly path: ActorPath;

  constructor(path: ActorPath) {
    this.path = path;
  }
}

export function childrenOf(actor: AnyActorRef): Readonly<Record<string, AnyActorRef>> | undefined {
  return (actor.getSnapshot() as { readonly children?: Record<string, AnyActorRef> }).children;
}

export function* pathsOf(actor: AnyActorRef, path: ActorPath = []): Generator<[AnyActorRef, ActorPath]> {
  yield [actor, path];
  for (const [id, child] of Object.entries(childrenOf(actor) ?? {})) yield* pathsOf(child, [...path, id]);
}

export function descendant(root: AnyActorRef, path: ActorPath): AnyActorRef | undefined {
  let actor: AnyActorRef | undefined = root;
  for (const id of path) actor = actor && childrenOf(actor)?.[id];
  return actor;
}

/**
 * Returns the state of a machine and its children as plain data.
 *
 * @param paths - the path of each actor, from `pathsOf`
 * @param aftersOf - returns the field `after` of a machine
 * @throws EncodeError if a child has no name in `setup({ actors })`, or if the state contains an `actorRef()`
 */
export function persisted(
  root: AnyActorRef,
  paths: ReadonlyMap<AnyActorRef, ActorPath>,
  aftersOf: (machine: AnyActorRef) => readonly SavedAfter[],
): Persisted {
  for (const [{ src }, path] of paths)
    if (path.length > 0 && typeof src !== 'string')
      throw new EncodeError(
        'an inline child actor cannot be persisted. Give its logic a name in setup({ actors }), and spawn it by this name',
        `children.${path.join('.children.')}`,
      );
  return withPaths(root, root.getPersistedSnapshot() as Persisted, paths, aftersOf);
}

function withPaths(
  actor: AnyActorRef,
  { children, ...own }: Persisted,
  paths: ReadonlyMap<AnyActorRef, ActorPath>,
  aftersOf: (machine: AnyActorRef) => readonly SavedAfter[],
): Persisted {
  const { machine, value, context, historyValue } = actor.getSnapshot() as Partial<AnyMachineSnapshot>;
  // XState has already replaced the references in the context of a machine.
  const state = machine === undefined ? own : { ...own, context, historyValue: historyIds(historyValue) };
  const hasChildren = machine !== undefined && Object.keys(children ?? {}).length > 0;
  const invokes = hasChildren ? activeStates(machine.root, value!).flatMap(({ invoke }) => invoke) : [];
  return {
    ...withoutActors(state, paths),
    ...(machine !== undefined && { after: aftersOf(actor) }),
    ...(children && {
      children: Object.fromEntries(
        Object.entries(children).map(([id, child]) => {
          const snapshot = withPaths(childrenOf(actor)![id]!, child.snapshot, paths, aftersOf);
          const isInvoked = invokes.some((one) => one.id === id && one.src === child.src);
          return [id, { ...child, snapshot, ...(isInvoked && { isInvoked }) }];
        }),
      ),
    }),
  };
}

/** Older versions of XState leave the states themselves in a persisted history, and those are no data. */
function historyIds(history: Persisted['historyValue'] = {}): NonNullable<Persisted['historyValue']> {
  return Object.fromEntries(
    Object.entries(history).map(([key, states]) => [key, states.map(({ id }) => ({ id }))]),
  );
}

/** @throws EncodeError if `data` contains an `actorRef()` */
export function withoutActors<T>(data: T, paths: ReadonlyMap<AnyActorRef, ActorPath>): T {
  if (!holdsActor(data)) return data;
  return replaceInside(data, isActorRef, (ref) => {
    if (ref instanceof ProcessRef)
      throw new EncodeError(
        'an actorRef() cannot be persisted. Keep the name or key of the process, and call actorRef() where you send: sendTo(({ context }) => actorRef(context.name), …)',
        pathTo(ref, data)?.slice(1),
      );
    const path = paths.get(ref as AnyActorRef);
    return { ...(ref.toJSON() as object), ...(path && { path }) };
  }) as T;
}

/** Ten times as fast as `replaceInside`. Most machines have no references, but save after each event. */
function holdsActor(value: unknown): boolean {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return false;
  if (Array.isArray(value)) return value.some(holdsActor);
  if (isActorRef(value)) return true;
  const items = isMap(value) || isSet(value) ? [...value] : Object.values(value);
  return items.some(holdsActor);
}

/** Returns where `target` is inside of `value`: `.order.stock`, `[0]`, or undefined if it is not there. */
function pathTo(target: object, value: unknown, seen = new Set<unknown>()): string | undefined {
  if (value === target) return '';
  if (typeof value !== 'object' || value === null || seen.has(value)) return undefined;
  seen.add(value);
  const isList = Array.isArray(value) || isSet(value);
  const entries = isList ? [...value].entries() : isMap(value) ? value : Object.entries(value);
  for (const [key, inner] of entries) {
    const rest = pathTo(target, inner, seen);
    if (rest !== undefined) return `${isList ? `[${key}]` : `.${String(key)}`}${rest}`;
  }
  return undefined;
}

/** Hides saved references from XState, which would replace those that it cannot restore by undefined. */
export function hideRefs<T>(data: T): T {
  return replaceInside(data, hasPath, ({ path }) => new SavedRef(path)) as T;
}

/** Changes the paths of the saved references. */
export function moveRefs<T>(data: T, move: (path: ActorPath) => ActorPath): T {
  return replaceInside(data, hasPath, (ref) => ({ ...ref, path: move(ref.path) })) as T;
}

const hasPath = (value: object): value is { readonly path: ActorPath } =>
  'xstate$$type' in value && 'path' in value;

/** Replaces hidden references by the actors of a restored machine. */
export function revealRefs<T>(data: T, root: AnyActorRef): T {
  return replaceInside(data, isSavedRef, ({ path }) => descendant(root, path)) as T;
}

const isSavedRef = (value: object): value is SavedRef => value instanceof SavedRef;

/**
 * Prepares a machine that was made from its saved state, and has not started yet.
 *
 * @returns each actor with its path and its saved snapshot
 */
export function reconnect(root: AnyActorRef, saved: Persisted): [AnyActorRef, ActorPath, Persisted][] {
  const actors: [AnyActorRef, ActorPath, Persisted][] = [];
  const visit = (actor: AnyActorRef, path: ActorPath, snapshot: Persisted): void => {
    actors.push([actor, path, snapshot]);
    // The actor reports its error when it starts.
    if (actor.getSnapshot().status === 'error') return;
    const { children, machine, ...own } = actor.getSnapshot() as Record<string, unknown>;
    Object.assign(actor.getSnapshot(), revealRefs(own, root));
    for (const [id, child] of Object.entries(childrenOf(actor) ?? {}))
      visit(child, [...path, id], snapshot.children![id]!.snapshot);
  };
  visit(root, [], saved);
  return actors;
}
