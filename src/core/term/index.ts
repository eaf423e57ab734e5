/**
 * Erlang's values ("terms") in JavaScript: classes for the types that JavaScript lacks, Erlang's order of
 * terms, and printing in Erlang syntax. `etf/` converts values to and from the external term format, `bytes/`
 * reads and writes numbers and frames.
 *
 * An atom or a pid is one object as long as it is in use, so `===` compares them. All nodes of a program
 * share the tables behind this (`weak-table.ts`).
 */
export { Atom, atom } from './atom.ts';
export { AtomMap, atoms } from './atom-map.ts';
export { BitString, bytes, text } from './binary.ts';
export { LengthFramer } from './bytes/framer.ts';
export { allocateLong, recycleLong, type Spares } from './bytes/long-memory.ts';
export { ByteWriter } from './bytes/writer.ts';
export { countAsYoung } from './bytes/young-generation.ts';
export { copyTerm, type DecodeOptions, decodeTerm, type EncodeOptions, encodeTerm } from './etf/codec.ts';
export { compile, isPlainKey, USES_BEFORE_COMPILING } from './etf/compile.ts';
export { TermDecoder, type TermDecoderOptions } from './etf/decode.ts';
export { encodeInto } from './etf/encode.ts';
export { checkForOldNode, explained, type RicherFormat } from './etf/explain.ts';
export type { AtomIndexes } from './etf/identifier-writer.ts';
export { writeAtom, writePid, writeRef } from './etf/identifier-writer.ts';
export { MAX_SHAPE_KEYS, Shape } from './etf/shapes.ts';
export {
  COMPRESSED,
  MAX_TERM_DEPTH,
  NEW_PID_EXT,
  NEWER_REFERENCE_EXT,
  PID_EXT,
  SMALL_INTEGER_EXT,
  SMALL_TUPLE_EXT,
  VERSION_MAGIC,
} from './etf/tags.ts';
export { textOf } from './etf/text.ts';
export { Float, float } from './float.ts';
export { ExternalFun, OpaqueFun } from './fun.ts';
export { internPid, Pid, Port, Ref } from './identifiers.ts';
export { charlist, ImproperList } from './list.ts';
export { compareTerms, equalTerms } from './order.ts';
export { inspectTerm } from './print.ts';
export { Tuple, tuple } from './tuple.ts';
