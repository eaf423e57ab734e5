import { recognise, shared } from '../copies.ts';
import { EncodeError } from '../errors.ts';
import { INSPECT, PRINT, printAtom } from './print.ts';
import { WeakTable } from './weak-table.ts';

/** Erlang's limit for the length of an atom, in Unicode code points. */
export const MAX_ATOM_CHARACTERS = 255;

/** Checks only the length. A code point has one or two UTF-16 units, so most names need no count. */
export const fitsAtom = (name: string): boolean =>
  name.length <= MAX_ATOM_CHARACTERS ||
  (name.length <= 2 * MAX_ATOM_CHARACTERS && [...name].length <= MAX_ATOM_CHARACTERS);

/**
 * An Erlang atom: a constant that is its own name. Equal atoms are the same object, so compare them with
 * `===`.
 */
export class Atom {
  /** The name of the atom: `ok`, or `Elixir.Enum` for an Elixir module. */
  readonly name: string;
  /** Private, so that `JSON.stringify` and test libraries see the name only. */
  readonly #slot: number;

  /** @internal use `atom()` */
  constructor(name: string) {
    this.name = name;
    this.#slot = slotOf(name);
  }

  /**
   * The atom's place in the atom cache of a connection, 0 to 2047. With this cache, each name is sent in full
   * only once. An atom from another copy of this package has no `#slot` that is visible here, so its place is
   * computed again. @internal
   */
  get slot(): number {
    return #slot in this ? this.#slot : slotOf((this as { readonly name: string }).name);
  }

  toString(): string {
    return this.name;
  }

  [PRINT](): string {
    return printAtom(this.name);
  }

  [INSPECT](): string {
    return printAtom(this.name);
  }
}

recognise(Atom, 'Atom');

function slotOf(name: string): number {
  let hash = name.length;
  for (let i = 0; i < name.length; i++) hash = (hash * 31 + name.charCodeAt(i)) | 0;
  return (hash ^ (hash >>> 11) ^ (hash >>> 22)) & 2047;
}

const table = shared('atoms', () => new WeakTable<string, Atom>());

export function atomCount(): number {
  return table.size;
}

/**
 * Returns the atom with this name. Unused atoms are garbage collected, unlike in an Erlang node.
 *
 * The atoms `true`, `false`, `nil` and `undefined` arrive as the JavaScript values `true`, `false`, `null`
 * and `undefined`. So `atom('true')` and `true` are the same term.
 *
 * @param name - at most 255 characters
 * @throws EncodeError if the name is too long or not well-formed Unicode
 */
export function atom(name: string): Atom {
  const known = table.get(name);
  if (known !== undefined) return known;
  if (typeof name !== 'string')
    throw new EncodeError(`an atom needs a string as its name, got ${typeof name}`, 'name');
  if (!name.isWellFormed())
    throw new EncodeError('an atom with half of a surrogate pair cannot be encoded as UTF-8', 'name');
  if (!fitsAtom(name))
    throw new EncodeError(
      `an atom has at most ${MAX_ATOM_CHARACTERS} characters, this one has ${[...name].length}`,
      'name',
    );
  const made = new Atom(name);
  table.set(name, made);
  return made;
}

/** For tools that show a label, such as the key of an entity: cuts or replaces what an atom cannot hold. */
export function labelAtom(label: string): Atom {
  return atom((fitsAtom(label) ? label : label.slice(0, MAX_ATOM_CHARACTERS)).toWellFormed());
}

/**
 * The JavaScript values `true`, `false`, `null` and `undefined` are sent as these atoms, and these atoms
 * arrive as the values.
 */
export const TRUE = atom('true');
export const FALSE = atom('false');
export const NIL = atom('nil');
export const UNDEFINED = atom('undefined');
