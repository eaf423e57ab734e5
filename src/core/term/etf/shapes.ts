/**
 * Remembers the keys of frequent maps, for the decoders of both formats. A decoder follows each key from one
 * shape to the next, and collects the values. So it makes no string for the key, and needs no check for
 * duplicates. The last shape then makes the object in one step, with code that is compiled for its keys.
 * Without that code, a loop makes the same object.
 */
import { type Atom, atom } from '../atom.ts';
import { AtomMap, setOwn } from '../atom-map.ts';
import { compile, isPlainKey, USES_BEFORE_COMPILING } from './compile.ts';

type Fields = Record<string, unknown>;
type Maker = (values: readonly unknown[]) => Fields;

/** A larger map has no shape. */
export const MAX_SHAPE_KEYS = 256;
/** With more shapes, all of them are forgotten. */
const MAX_SHAPES = 4_096;
/**
 * Unknown keys are often data, such as ids. So only a sample of their objects is looked at, and keys get a
 * shape when they come a second time. With a prime, the samples of a repeating list are not all alike.
 */
export const MISSES_PER_SAMPLE = 127;
const MAX_SAMPLES = 256;
const SLOTS = 4_096;
const SHAPES_PER_SLOT = 4;

const SHORT_KEY = /^[\0-\x7f]{1,32}$/;

/** A hash table of all shapes. Each slot has the newest of a chain. */
const slots = new Array<Shape | undefined>(SLOTS).fill(undefined);
/** The joined keys of the latest samples. */
const samples = new Set<string>();
let shapeCount = 0;
let misses = 0;

/** The first keys of a map, in the order of their arrival. They are all different. */
export class Shape {
  /** The empty shapes, from which all others grow. */
  static readonly OBJECT = new Shape(undefined, [], 0, false);
  static readonly ATOM_MAP = new Shape(undefined, [], 0, true);

  readonly #before: Shape | undefined;
  /** Only the first `#size` of them belong to this shape. */
  readonly #keys: readonly string[];
  readonly #size: number;
  readonly #hasAtoms: boolean;
  /** The last key, in the two forms in which it can arrive. */
  readonly #codes: readonly number[];
  readonly #atom: Atom | undefined;
  readonly #hash = Math.imul(++shapeCount, 0x9e37_79b1) >>> 20;
  #older: Shape | undefined = undefined;
  #uses = 0;
  #make: Maker | undefined = undefined;

  private constructor(before: Shape | undefined, keys: readonly string[], size: number, hasAtoms: boolean) {
    const key = keys[size - 1] ?? '';
    this.#before = before;
    this.#keys = keys;
    this.#size = size;
    this.#hasAtoms = hasAtoms;
    this.#codes = [...Buffer.from(key)];
    this.#atom = hasAtoms && size > 0 ? atom(key) : undefined;
  }

  /** Returns the shape that has one key more, if it is known. The key's bytes must be within the message. */
  withText(b: Uint8Array, start: number, length: number): Shape | undefined {
    for (let next = slots[this.#slotOfText(b, start, length)]; next !== undefined; next = next.#older) {
      const codes = next.#codes;
      if (next.#before !== this || codes.length !== length) continue;
      let i = length - 1;
      while (i >= 0 && codes[i] === b[start + i]) i--;
      if (i < 0) return next;
    }
    return undefined;
  }

  withAtom(key: Atom): Shape | undefined {
    let next = slots[this.#slotOfAtom(key)];
    while (next !== undefined && (next.#before !== this || next.#atom !== key)) next = next.#older;
    return next;
  }

  #slotOfText(b: Uint8Array, start: number, length: number): number {
    const hash = length + 7 * b[start]! + 37 * b[start + (length >> 1)]! + 173 * b[start + length - 1]!;
    return (this.#hash + hash) & (SLOTS - 1);
  }

  #slotOfAtom(key: Atom): number {
    return (this.#hash + key.slot) & (SLOTS - 1);
  }

  /** Makes the object of a map that ends with this shape. */
  make(values: readonly unknown[]): Fields {
    if (this.#make !== undefined) return this.#make(values);
    if (++this.#uses === USES_BEFORE_COMPILING)
      this.#make = makerOf(this.#keys.slice(0, this.#size), this.#hasAtoms);
    return this.begin(values);
  }

  /** Makes the object of a map that goes on with an unknown key. */
  begin(values: readonly unknown[]): Fields {
    const record = this.#hasAtoms ? new AtomMap() : {};
    for (let i = 0; i < this.#size; i++) setOwn(record, this.#keys[i]!, values[i]);
    return record;
  }

  /** Give the empty shape each object that has had an unknown key. Returns the object. */
  learn(record: Fields): Fields {
    if (++misses < MISSES_PER_SAMPLE) return record;
    misses = 0;
    const keys = Object.keys(record);
    const unfit = keys.findIndex((key) => !SHORT_KEY.test(key));
    if (unfit >= 0) keys.length = unfit;
    const sample = keys.join();
    if (samples.delete(sample)) this.#add(keys);
    else if (samples.add(sample).size > MAX_SAMPLES) samples.clear();
    return record;
  }

  #add(keys: readonly string[]): void {
    if (shapeCount > MAX_SHAPES) {
      slots.fill(undefined);
      shapeCount = 0;
    }
    keys.reduce<Shape>((shape) => shape.#grow(keys), this);
  }

  #grow(keys: readonly string[]): Shape {
    const bytes = Buffer.from(keys[this.#size]!);
    const name = this.#hasAtoms ? atom(keys[this.#size]!) : undefined;
    const known = name ? this.withAtom(name) : this.withText(bytes, 0, bytes.length);
    if (known !== undefined) return known;
    const next = new Shape(this, keys, this.#size + 1, this.#hasAtoms);
    const slot = name ? this.#slotOfAtom(name) : this.#slotOfText(bytes, 0, bytes.length);
    next.#older = slots[slot];
    slots[slot] = next;
    let oldest: Shape | undefined = next;
    for (let i = 1; i < SHAPES_PER_SLOT && oldest !== undefined; i++) oldest = oldest.#older;
    if (oldest !== undefined) oldest.#older = undefined;
    return next;
  }
}

function makerOf(keys: readonly string[], hasAtoms: boolean): Maker | undefined {
  if (!keys.every(isPlainKey)) return undefined;
  const body = hasAtoms
    ? `const o=new AtomMap();${keys.map((key, i) => `o['${key}']=v[${i}];`).join('')}return o`
    : `return{${keys.map((key, i) => `'${key}':v[${i}]`).join()}}`;
  return compile<(type: unknown) => Maker>(`(AtomMap)=>(v)=>{${body}}`)?.(AtomMap);
}
