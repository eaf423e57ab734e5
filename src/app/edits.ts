/** Gives a running node the options of a new evaluation, and finds those that need a restart. */
import { isPlain } from '../core/checks.ts';
import { type Definition, definitionOf } from '../durable/entity/key/definition.ts';
import { isCopies } from '../durable/storage/contract/abilities.ts';
import type { Storage } from '../durable/storage/index.ts';
import { type NodeOptions, resolveOptions } from '../options.ts';
import type { Runtime } from '../runtime.ts';

/** Options with the user's code, which a running node cannot take. */
const CODE = ['actors', 'exports', 'aroundCall'];
/** How deep options are compared. A logger may have cycles. */
const DEPTH = 5;

const definitionsOf = ({ entities = [] }: NodeOptions): Definition[] =>
  Array.isArray(entities) ? entities.flatMap((one) => definitionOf(one) ?? []) : [];

const namesIn = (options: NodeOptions): string[] =>
  definitionsOf(options)
    .map(({ name }) => name)
    .sort();

/** Says what happens if `next` looks like another app. An edit keeps at least one of the entities. */
export function clashOf(last: NodeOptions, next: NodeOptions, isProduction: boolean): string | undefined {
  const olds = namesIn(last);
  const nexts = namesIn(next);
  const second = `a second appNode() with the entities [${nexts.join(', ')}]`;
  if (isProduction) return olds.join() === nexts.join() ? undefined : `${second} is ignored`;
  if (olds.length === 0 || olds.some((name) => nexts.includes(name))) return undefined;
  return `${second} replaces the one with [${olds.join(', ')}]`;
}

/** @throws OptionsError if an option is wrong, or an edit renames a field of stored keys */
export async function checkEdits(runtime: Runtime, next: NodeOptions): Promise<void> {
  for (const definition of resolveOptions(next, runtime.env).entities) {
    const running = runtime.entities.hosted(definition.name)?.definition;
    if (running === undefined) await runtime.entities.checkEdit(withKnownStorage(runtime, definition));
    else if (running.options.storage !== undefined && running.isSingleton === definition.isSingleton)
      await runtime.entities.checkEdit(withStorage(definition, running.options.storage));
  }
}

/**
 * @param first - the options with which the node has started
 * @param last - the options that it has taken last
 * @returns what the node has not taken. It never contains the value of an option, which may be a secret
 * @throws OptionsError if an option is wrong. Then nothing has changed
 */
export function takeEdits(
  runtime: Runtime,
  first: NodeOptions,
  last: NodeOptions,
  next: NodeOptions,
): string[] {
  const { entities, env } = runtime;
  const { entities: definitions } = resolveOptions(next, env);
  const refused = changedOptions(first, next);
  const before = definitionsOf(last);
  const given = definitionsOf(next);
  for (const [at, definition] of definitions.entries()) {
    const { name } = definition;
    const hosted = entities.hosted(name);
    if (hosted === undefined) {
      if (!entities.add(withKnownStorage(runtime, definition))) refused.push(`the entity ${name} is new`);
      continue;
    }
    const { isSingleton, options } = hosted.definition;
    const changed = changedEntityOptions(hosted.definition, definition);
    refused.push(...changed.map((option) => `the option ${option} of ${name} has changed`));
    if (isSingleton !== definition.isSingleton)
      refused.push(`${name} has changed between entity and singleton`);
    else if (before.includes(given[at]!)) continue;
    else if (options.storage !== undefined) hosted.replace(withStorage(definition, options.storage));
    else if (definition.options.storage === undefined) hosted.replace(definition);
  }
  for (const { name } of before)
    if (!given.some((one) => one.name === name)) refused.push(`the entity ${name} is no longer listed`);
  return refused;
}

const withStorage = (definition: Definition, storage: Storage): Definition => ({
  ...definition,
  options: { ...definition.options, storage },
});

/** A new entity shares the open storage of the node. */
function withKnownStorage({ options: { storage, entities } }: Runtime, definition: Definition): Definition {
  const known = [storage, ...entities.map(({ options }) => options.storage)];
  const same = known.find(
    (one) => one?.place !== undefined && isSameStorage(one, definition.options.storage),
  );
  return same === undefined ? definition : withStorage(definition, same);
}

/** `memory()` counts as the same storage, so that an edit keeps its states. */
function isSameStorage(old: Storage | undefined, next: Storage | undefined): boolean {
  if (old === undefined || next === undefined) return old === next;
  return old.place === next.place && isCopies(old) === isCopies(next);
}

function changedEntityOptions(old: Definition, next: Definition): string[] {
  const same = {
    storage: isSameStorage(old.options.storage, next.options.storage),
    values: old.usesJson === next.usesJson,
    merge: !old.options.merge === !next.options.merge,
    members: old.options.members === next.options.members,
  };
  return Object.entries(same).flatMap(([option, isSame]) => (isSame ? [] : option));
}

function changedOptions(first: NodeOptions, next: NodeOptions): string[] {
  return (Object.keys({ ...first, ...next }) as (keyof NodeOptions)[]).flatMap((option) => {
    if (option === 'entities' || option === 'storage') return [];
    const isCode = CODE.includes(option);
    if (isSame(first[option], next[option], isCode, DEPTH)) return [];
    return `the option ${option} ${isCode ? 'was evaluated again, and may have new code' : 'has changed'}`;
  });
}

/** Each evaluation makes new functions and instances, so they count only if `isStrict`. */
function isSame(old: unknown, next: unknown, isStrict: boolean, depth: number): boolean {
  if (Object.is(old, next)) return true;
  if (Object(old) !== old || Object(next) !== next) return false;
  if (old instanceof Uint8Array && next instanceof Uint8Array) return Buffer.compare(old, next) === 0;
  if (depth === 0 || ![old, next].every((one) => isPlain(one) || Array.isArray(one))) return !isStrict;
  const olds = old as Record<string, unknown>;
  const nexts = next as Record<string, unknown>;
  return Object.keys({ ...olds, ...nexts }).every((key) =>
    isSame(olds[key], nexts[key], isStrict, depth - 1),
  );
}
