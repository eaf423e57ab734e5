/** Reads and writes child specs in the form that Erlang's module `supervisor` uses. */
import { Atom, atom } from '../term/atom.ts';
import { type AtomMap, atoms } from '../term/atom-map.ts';
import { inspectTerm } from '../term/print.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import type { ChildOptions, ChildSpec } from './child.ts';

interface SentSpec {
  readonly module: unknown;
  /** The name of the module. */
  readonly actor: string;
  readonly args: readonly unknown[];
  /** Not checked yet. */
  readonly options: ChildOptions;
}

/** Returns undefined if the term is no map or tuple with a `{Module, Function, Args}`. */
export function readSpecTerm(term: unknown): SentSpec | undefined {
  const fields = term instanceof Tuple ? fieldsOfTuple(term) : fieldsOfMap(term);
  if (!(fields?.start instanceof Tuple)) return undefined;
  const [module, , args] = fields.start.elements;
  if (!Array.isArray(args)) return undefined;
  const shutdown = fields.shutdown instanceof Atom ? fields.shutdown.name : fields.shutdown;
  const options = {
    id: 'id' in fields ? idOf(fields.id) : undefined,
    restart: textOf(fields.restart) ?? fields.restart ?? undefined,
    shutdown: shutdown === 'infinity' ? Number.POSITIVE_INFINITY : shutdown,
  };
  return { module, actor: textOf(module) ?? '', args, options: options as ChildOptions };
}

export function specTerm({ actor, args, id, restart, shutdown, type }: ChildSpec): AtomMap {
  const module = atom(actor.name);
  return atoms({
    id,
    start: tuple(module, atom('start_link'), args),
    restart: atom(restart),
    shutdown:
      typeof shutdown === 'string'
        ? atom(shutdown)
        : shutdown === Number.POSITIVE_INFINITY
          ? atom('infinity')
          : shutdown,
    type: atom(type),
    modules: [module],
  });
}

function textOf(term: unknown): string | undefined {
  return term instanceof Atom ? term.name : typeof term === 'string' ? term : undefined;
}

/** Ids are text here. OTP accepts any term. */
export function idOf(term: unknown): string {
  return textOf(term) ?? inspectTerm(term);
}

/** Reads the old spec `{Id, {M, F, A}, Restart, Shutdown, Type, Modules}`. DynamicSupervisor omits the id. */
function fieldsOfTuple({ length, elements }: Tuple): Record<string, unknown> | undefined {
  if (length !== 5 && length !== 6) return undefined;
  const [start, restart, shutdown] = elements.slice(length - 5);
  return { start, restart, shutdown, ...(length === 6 && { id: elements[0] }) };
}

function fieldsOfMap(spec: unknown): Record<string, unknown> | undefined {
  if (spec instanceof Map) {
    return Object.fromEntries([...spec].map(([key, value]) => [textOf(key) ?? '', value]));
  }
  return typeof spec === 'object' && spec !== null && !Array.isArray(spec)
    ? (spec as Record<string, unknown>)
    : undefined;
}
