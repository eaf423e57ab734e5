/**
 * The atom caches of a connection, one for each direction. The header of a frame lists the atoms that the
 * frame uses, and its terms refer to them by their position in this list. An atom is sent as text once; later
 * headers contain its place in the cache.
 *
 * The header: the number of references N u8. If N > 0, then N/2 + 1 bytes of flags, four bits for each
 * reference, low bits first: 8 if the atom is new, plus the segment of the cache (0 to 7). The next four bits
 * after those of the last reference are 1 if lengths have two bytes. Then each reference: its index in the
 * segment u8, and for a new atom a length (u8 or u16) and UTF-8 text. The new atom replaces the one that is
 * at this place of the cache.
 *
 * @see https://www.erlang.org/doc/apps/erts/erl_ext_dist.html#distribution-header
 */
import { isUtf8 } from 'node:buffer';
import { DecodeError } from '../../errors.ts';
import { type Atom, atom, fitsAtom, MAX_ATOM_CHARACTERS } from '../../term/atom.ts';
import type { AtomIndexes } from '../../term/index.ts';

/** 8 segments of 256 atoms. */
const SLOTS = 2048;
const MAX_REFS = 255;
/** Longer atoms are not cached, because they would need lengths of two bytes. */
const MAX_TEXT_BYTES = 255;
const NEW = 0x8000;

export class AtomReader {
  /** Each call of `read` changes this array. */
  readonly refs: Atom[] = [];
  readonly #slots: (Atom | undefined)[] = new Array(SLOTS).fill(undefined);

  /**
   * Returns the position after the header. Errors count their offset from `start`.
   * @throws DecodeError if the header is wrong. The connection must be closed then, because the cache may be
   *   wrong too.
   */
  read(buffer: Buffer, position: number, end: number, start: number): number {
    if (position >= end) throw new DecodeError('a distribution header is cut off', end - start);
    const count = buffer[position]!;
    const { refs } = this;
    if (refs.length !== count) refs.length = count;
    if (count === 0) return position + 1;
    const flags = position + 1;
    let p = flags + (count >> 1) + 1;
    if (p + count > end) throw new DecodeError(`a header of ${count} references is cut off`, end - start);
    const last = buffer[flags + (count >> 1)]!;
    const wide = ((count & 1) === 0 ? last : last >> 4) & 1;
    for (let i = 0; i < count; i++) {
      const nibble = (i & 1) === 0 ? buffer[flags + (i >> 1)]! : buffer[flags + (i >> 1)]! >> 4;
      if (p >= end) throw new DecodeError(`reference ${i} of a header is cut off`, end - start);
      const slot = ((nibble & 7) << 8) | buffer[p++]!;
      if ((nibble & 8) !== 0) p = this.#readNew(slot, buffer, p, end, start, wide === 1);
      const found = this.#slots[slot];
      if (found === undefined) throw new DecodeError(`nothing is cached in slot ${slot}`, p - 1 - start);
      refs[i] = found;
    }
    return p;
  }

  #readNew(slot: number, buffer: Buffer, at: number, end: number, start: number, wide: boolean): number {
    const from = at + (wide ? 2 : 1);
    const length = from > end ? 0 : wide ? buffer.readUInt16BE(at) : buffer[at]!;
    const to = from + length;
    if (to > end) throw new DecodeError('a new atom of a header is cut off', at - start);
    if (!isUtf8(buffer.subarray(from, to))) throw new DecodeError('an atom is not UTF-8', from - start);
    const name = buffer.toString('utf8', from, to);
    if (!fitsAtom(name))
      throw new DecodeError(`an atom of more than ${MAX_ATOM_CHARACTERS} characters`, from - start);
    this.#slots[slot] = atom(name);
    return to;
  }
}

/**
 * While a frame is encoded, this class collects the atoms of its terms. Then it writes the header in front of
 * them.
 *
 * An atom's slot depends on its name only. Frames must be sent in the order in which they were encoded,
 * because each frame may use atoms that earlier frames have put into the cache.
 *
 * The cache makes a flood of small messages a fifth faster.
 */
export class AtomWriter implements AtomIndexes {
  readonly #local: Atom;
  readonly #peer: Atom;
  readonly #slots: (Atom | undefined)[] = new Array(SLOTS).fill(undefined);
  /**
   * For each slot: the number of the last frame that used it times 256, plus the slot's index in the header
   * of that frame.
   */
  readonly #usedBy = new Float64Array(SLOTS);
  readonly #refs = new Uint16Array(MAX_REFS + 1);
  #frame = 0;
  #count = 0;
  #newBytes = 0;

  constructor(localNode: string, peerNode: string) {
    this.#local = atom(localNode);
    this.#peer = atom(peerNode);
  }

  begin(): void {
    this.#frame += 256;
    this.#count = 0;
    this.#newBytes = 0;
  }

  indexOf(value: Atom): number {
    const { slot } = value;
    const known = this.#slots[slot] === value;
    const used = this.#usedBy[slot]! - this.#frame;
    // The current header has this slot already, for this atom or another atom.
    if (used >= 0) return known ? used : -1;
    const index = this.#count;
    if (index === MAX_REFS || !(known || this.#add(value, index))) return -1;
    if (known) this.#refs[index] = slot;
    this.#usedBy[slot] = this.#frame + index;
    this.#count = index + 1;
    return index;
  }

  #add(value: Atom, index: number): boolean {
    const bytes = Buffer.byteLength(value.name);
    if (bytes > MAX_TEXT_BYTES) return false;
    this.#slots[value.slot] = value;
    this.#refs[index] = value.slot | NEW;
    this.#newBytes += 1 + bytes;
    return true;
  }

  /** Of all node names, only those of the two connected nodes are cached. */
  indexOfNode(node: string): number {
    if (node === this.#local.name) return this.indexOf(this.#local);
    return node === this.#peer.name ? this.indexOf(this.#peer) : -1;
  }

  get headerBytes(): number {
    return this.knownBytes + this.#newBytes;
  }

  /** The length that the header would have if no atom were new. */
  get knownBytes(): number {
    const count = this.#count;
    return count === 0 ? 1 : 2 + (count >> 1) + count;
  }

  write(buffer: Buffer, at: number): void {
    const count = this.#count;
    buffer[at] = count;
    if (count === 0) return;
    const refs = this.#refs;
    refs[count] = 0;
    let p = at + 1;
    for (let i = 0; i <= count; i += 2)
      buffer[p++] = flagsOf(refs[i]!) | (i < count ? flagsOf(refs[i + 1]!) << 4 : 0);
    for (let i = 0; i < count; i++) {
      const ref = refs[i]!;
      buffer[p++] = ref;
      if ((ref & NEW) === 0) continue;
      const bytes = buffer.write(this.#slots[ref & (SLOTS - 1)]!.name, p + 1);
      buffer[p] = bytes;
      p += 1 + bytes;
    }
  }

  /** Must be called if the frame is not sent. */
  undo(): void {
    for (let i = 0; i < this.#count; i++) {
      const ref = this.#refs[i]!;
      if ((ref & NEW) !== 0) this.#slots[ref & (SLOTS - 1)] = undefined;
    }
    this.begin();
  }
}

/** The four bits of a reference: 8 if the atom is new, plus the segment. */
const flagsOf = (ref: number): number => ((ref >> 8) & 7) | (ref >> 12);
