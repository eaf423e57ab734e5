import { isUtf8 } from 'node:buffer';
import { type Atom, atom, fitsAtom, MAX_ATOM_CHARACTERS } from '../atom.ts';
import { internPid, type Pid, Port, Ref } from '../identifiers.ts';
import { TermCursor } from './cursor.ts';
import * as tags from './tags.ts';
import { sameText } from './text.ts';

// The sizes of the two caches, powers of two. A busy connection repeats a few hundred names.
const ATOM_SLOTS = 512;
const PID_SLOTS = 256;

/**
 * Remembers the last atom and the last pid for each hash. Without this, each look-up in the tables of the
 * whole program would take about 0.2 µs, and each message contains one or two pids.
 */
export class IdentifierReader extends TermCursor {
  /** The atoms in the header of the current frame. ATOM_CACHE_REF contains an index into them. */
  atomRefs: readonly Atom[] = [];
  /** Turn it off in a decoder that outlives nodes: a later simulation makes new pids with the same parts. */
  cachesPids = true;
  /** If this number changes while a part of a term is read, the part contains an ATOM_CACHE_REF. */
  protected cacheRefsRead = 0;
  private readonly atomTable: (Atom | undefined)[] = new Array(ATOM_SLOTS).fill(undefined);
  private readonly pidTable: (Pid | undefined)[] = new Array(PID_SLOTS).fill(undefined);

  /** Returns `true`, `false`, `nil` and `undefined` as atoms too, not as JavaScript values. */
  readAtom(): Atom {
    const b = this.buffer;
    const p = this.position;
    if (p + 2 > this.end) this.fail('expected an atom');
    switch (b[p]) {
      case tags.SMALL_ATOM_UTF8_EXT:
      case tags.SMALL_ATOM_EXT:
        return this.atomText(p + 2, b[p + 1]!, b[p] === tags.SMALL_ATOM_EXT);
      case tags.ATOM_EXT:
      case tags.ATOM_UTF8_EXT:
        if (p + 3 > this.end) this.fail('expected an atom');
        return this.atomText(p + 3, (b[p + 1]! << 8) | b[p + 2]!, b[p] === tags.ATOM_EXT);
      case tags.ATOM_CACHE_REF: {
        const found = this.atomRefs[b[p + 1]!];
        if (found === undefined) this.fail(`the header of the frame has no atom ${b[p + 1]}`);
        this.position = p + 2;
        this.cacheRefsRead++;
        return found;
      }
      default:
        return this.fail(`expected an atom, got tag ${b[p]}`);
    }
  }

  readPid(): Pid {
    const tag = this.peekTag();
    if (tag !== tags.NEW_PID_EXT && tag !== tags.PID_EXT) this.fail(`expected a pid, got tag ${tag}`);
    this.position++;
    return this.pid(tag === tags.NEW_PID_EXT);
  }

  readRef(): Ref {
    const tag = this.peekTag();
    if (tag !== tags.NEWER_REFERENCE_EXT && tag !== tags.NEW_REFERENCE_EXT && tag !== tags.REFERENCE_EXT)
      this.fail(`expected a reference, got tag ${tag}`);
    this.position++;
    return this.ref(tag);
  }

  private atomText(start: number, length: number, latin1: boolean): Atom {
    const b = this.buffer;
    const stop = start + length;
    if (stop > this.end)
      this.fail(`an atom of ${length} bytes is announced, ${this.end - start} bytes remain`);
    let hash = length;
    let ascii = true;
    for (let i = start; i < stop; i++) {
      const byte = b[i]!;
      if (byte > 127) {
        ascii = false;
        break;
      }
      hash = (hash * 31 + byte) | 0;
    }
    if (!ascii) return this.wideAtom(start, stop, latin1);
    const slot = (hash ^ (hash >>> 9)) & (ATOM_SLOTS - 1);
    const known = this.atomTable[slot];
    if (known !== undefined && sameText(known.name, b, start, length)) {
      this.position = stop;
      return known;
    }
    if (length > MAX_ATOM_CHARACTERS)
      this.fail(`an atom of ${length} characters is too long: the limit is ${MAX_ATOM_CHARACTERS}`);
    const made = atom(b.toString('latin1', start, stop));
    this.atomTable[slot] = made;
    this.position = stop;
    return made;
  }

  private wideAtom(start: number, stop: number, latin1: boolean): Atom {
    if (!latin1 && !isUtf8(this.buffer.subarray(start, stop))) this.fail('an atom is not UTF-8');
    const name = latin1
      ? this.buffer.toString('latin1', start, stop)
      : this.buffer.toString('utf8', start, stop);
    if (!fitsAtom(name)) this.fail(`an atom of more than ${MAX_ATOM_CHARACTERS} characters`);
    this.position = stop;
    return atom(name);
  }

  /** After the tag: node atom, id u32, serial u32, creation u32 or u8. */
  protected pid(wide: boolean): Pid {
    const node = this.readAtom().name;
    const id = this.u32();
    const serial = this.u32();
    const creation = this.creation(wide);
    const slot = (id ^ serial) & (PID_SLOTS - 1);
    const known = this.pidTable[slot];
    if (
      known !== undefined &&
      known.id === id &&
      known.serial === serial &&
      known.creation === creation &&
      known.node === node
    )
      return known;
    const made = internPid(node, id, serial, creation);
    if (this.cachesPids) this.pidTable[slot] = made;
    return made;
  }

  private creation(wide: boolean): number {
    if (wide) return this.u32();
    this.need(1);
    return this.buffer[this.position++]!;
  }

  protected ref(tag: number): Ref {
    const count = tag === tags.REFERENCE_EXT ? 1 : this.u16();
    if (count > tags.MAX_REF_WORDS)
      this.fail(`a reference of ${count} words is too long: the limit is ${tags.MAX_REF_WORDS}`);
    const node = this.readAtom().name;
    const words = new Array<number>(count);
    if (tag === tags.REFERENCE_EXT) words[0] = this.u32();
    const creation = this.creation(tag === tags.NEWER_REFERENCE_EXT);
    if (tag !== tags.REFERENCE_EXT) for (let i = 0; i < count; i++) words[i] = this.u32();
    return new Ref(node, creation, words);
  }

  protected port(tag: number): Port {
    const node = this.readAtom().name;
    const high = tag === tags.V4_PORT_EXT ? this.u32() : 0;
    const id = (BigInt(high) << 32n) | BigInt(this.u32());
    return new Port(node, id, this.creation(tag !== tags.PORT_EXT));
  }
}
