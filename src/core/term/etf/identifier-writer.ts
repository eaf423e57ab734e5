import type { Atom } from '../atom.ts';
import type { ByteWriter } from '../bytes/writer.ts';
import { type Pid, type Port, publishPid, type Ref } from '../identifiers.ts';
import * as tags from './tags.ts';

/** A connection's atom cache. For a cached atom, the encoder writes only ATOM_CACHE_REF and its index. */
export interface AtomIndexes {
  /** Returns the atom's index in the current frame's header, or -1 if the atom must be written in full. */
  indexOf(atom: Atom): number;
  /** Like `indexOf`, for the name of a node, which is a part of pids, references and ports. */
  indexOfNode(node: string): number;
}

export function writeAtom(w: ByteWriter, atom: Atom, indexes: AtomIndexes | undefined): void {
  if (indexes !== undefined) {
    const index = indexes.indexOf(atom);
    if (index >= 0) {
      w.u8(tags.ATOM_CACHE_REF);
      w.u8(index);
      return;
    }
  }
  writeAtomText(w, atom.name);
}

function writeAtomText(w: ByteWriter, name: string): void {
  const length = name.length;
  w.reserve(3 + length * 3);
  const b = w.buffer;
  const p = w.position;
  if (length <= 255) {
    b[p] = tags.SMALL_ATOM_UTF8_EXT;
    b[p + 1] = length;
    let i = 0;
    for (; i < length; i++) {
      const code = name.charCodeAt(i);
      if (code > 127) break;
      b[p + 2 + i] = code;
    }
    if (i === length) {
      w.position = p + 2 + length;
      return;
    }
  }
  const bytes = Buffer.byteLength(name);
  if (bytes <= 255) {
    w.u8(tags.SMALL_ATOM_UTF8_EXT);
    w.u8(bytes);
  } else {
    w.u8(tags.ATOM_UTF8_EXT);
    w.u16(bytes);
  }
  w.utf8(name);
}

/** NEW_PID_EXT: node atom, id u32, serial u32, creation u32. */
export function writePid(w: ByteWriter, pid: Pid, indexes: AtomIndexes | undefined): void {
  const wire = pid.wire ?? wireOf(w, pid);
  const index = indexes === undefined ? -1 : indexes.indexOfNode(pid.node);
  if (index < 0) {
    w.bytes(wire);
    return;
  }
  if (w.position + 15 > w.buffer.length) w.reserve(15);
  const b = w.buffer;
  const p = w.position;
  b[p] = tags.NEW_PID_EXT;
  b[p + 1] = tags.ATOM_CACHE_REF;
  b[p + 2] = index;
  // The twelve bytes after the node. For so few bytes a loop is faster than `set`.
  for (let i = p + 3, from = wire.length - 12; i < p + 15; i++, from++) b[i] = wire[from]!;
  w.position = p + 15;
}

/** Keeps the encoded bytes in the pid. Leaves nothing in the writer. */
function wireOf(w: ByteWriter, pid: Pid): Uint8Array {
  publishPid(pid);
  const start = w.position;
  w.u8(tags.NEW_PID_EXT);
  writeAtomText(w, pid.node);
  w.u32(pid.id);
  w.u32(pid.serial);
  w.u32(pid.creation);
  const wire = w.toBytes(start);
  pid.wire = wire;
  w.position = start;
  return wire;
}

function writeNode(w: ByteWriter, node: string, indexes: AtomIndexes | undefined): void {
  const index = indexes === undefined ? -1 : indexes.indexOfNode(node);
  if (index < 0) {
    writeAtomText(w, node);
    return;
  }
  w.u8(tags.ATOM_CACHE_REF);
  w.u8(index);
}

/** NEWER_REFERENCE_EXT: word count u16, node atom, creation u32, words u32 each. */
export function writeRef(w: ByteWriter, ref: Ref, indexes?: AtomIndexes): void {
  w.u8(tags.NEWER_REFERENCE_EXT);
  w.u16(ref.words.length);
  writeNode(w, ref.node, indexes);
  w.u32(ref.creation);
  for (const word of ref.words) w.u32(word);
}

/** NEW_PORT_EXT or V4_PORT_EXT: node atom, id u32 or u64, creation u32. The second is new in OTP 24. */
export function writePort(w: ByteWriter, port: Port, indexes: AtomIndexes | undefined): void {
  const isShort = port.id <= tags.MAX_OLD_PORT_ID;
  w.u8(isShort ? tags.NEW_PORT_EXT : tags.V4_PORT_EXT);
  writeNode(w, port.node, indexes);
  if (isShort) w.u32(Number(port.id));
  else w.u64(port.id);
  w.u32(port.creation);
}
