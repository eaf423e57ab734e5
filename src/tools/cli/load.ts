import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Node, NodeOptions } from '../../index.ts';
import { UsageError } from './errors.ts';

type AnyActor = NonNullable<NodeOptions['actors']>[number];

type AnyEntity = NonNullable<NodeOptions['entities']>[number];

export interface LoadedModule {
  /** Other nodes may spawn them. */
  readonly actors: readonly AnyActor[];
  readonly entities: readonly AnyEntity[];
  /** The default export, if it is a function and no entity. `beamish start` calls it once the node is up. */
  readonly setup: ((node: Node) => unknown) | undefined;
}

/** @throws UsageError if the file is missing or needs a transpiler, or if a node can use no export */
export async function loadModule(file: string): Promise<LoadedModule> {
  const exports = await importFile(file);
  const actors = [...new Set(Object.values(exports).filter(isActor))];
  const entities = [...new Set(Object.values(exports).filter(isEntity))];
  const setup =
    typeof exports.default === 'function' && !isEntity(exports.default)
      ? (exports.default as (node: Node) => unknown)
      : undefined;
  if (actors.length === 0 && entities.length === 0 && setup === undefined) {
    throw new UsageError(
      `${file} exports no actor(), no entity() and no default function; to run code on the node, write: export default (node) => { … }`,
    );
  }
  return { actors, entities, setup };
}

export async function importFile(file: string): Promise<Record<string, unknown>> {
  try {
    return (await import(pathToFileURL(resolve(file)).href)) as Record<string, unknown>;
  } catch (error) {
    if (!existsSync(file)) throw new UsageError(`cannot load ${file}: the file does not exist`);
    if ((error as { code?: unknown } | undefined)?.code === 'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX')
      throw new UsageError(
        `cannot load ${file}: ${(error as Error).message}; set NODE_OPTIONS="--import tsx", or load the compiled file`,
      );
    throw new Error(`cannot load ${file}`, { cause: error });
  }
}

/**
 * Whether a value comes from `actor()`. Checks the properties of the value and not its class, because the
 * module may import another copy of this package.
 */
function isActor(value: unknown): value is AnyActor {
  if (typeof value !== 'object' || value === null) return false;
  const { name, behave } = value as { name?: unknown; behave?: unknown };
  return typeof name === 'string' && typeof behave === 'function';
}

/** Whether a value comes from `entity()` or `singleton()`, even from another copy of this package. */
function isEntity(value: unknown): value is AnyEntity {
  return typeof value === 'function' && Object.hasOwn(value, Symbol.for('beamish.entity'));
}
