import { recognise } from '../copies.ts';
import { EncodeError } from '../errors.ts';
import type { Atom } from './atom.ts';
import { INSPECT, inspectTerm, PRINT } from './print.ts';

/** A reference to an exported Erlang function, `fun Module:Function/Arity`. */
export class ExternalFun {
  /** The module of the function. */
  readonly module: Atom;
  /** The name of the function. */
  readonly function: Atom;
  /** The number of arguments, 0 to 255. OTP 27 decodes a function with more arguments to a corrupt value. */
  readonly arity: number;

  /** @throws EncodeError if the arity is outside 0 to 255 */
  constructor(module: Atom, fun: Atom, arity: number) {
    if (!Number.isInteger(arity) || arity < 0 || arity > 255)
      throw new EncodeError(`the arity of a fun must be 0 to 255, got ${arity}`);
    this.module = module;
    this.function = fun;
    this.arity = arity;
  }

  [PRINT](print: (value: unknown) => string): string {
    return `fun ${print(this.module)}:${print(this.function)}/${this.arity}`;
  }

  toString(): string {
    return inspectTerm(this);
  }

  [INSPECT](): string {
    return inspectTerm(this);
  }
}

recognise(ExternalFun, 'ExternalFun');

/** A closure of an Erlang node. It cannot run here, but can be sent back unchanged. */
export class OpaqueFun {
  /** The module whose code made the closure. */
  readonly module: Atom;
  /** The number of arguments. */
  readonly arity: number;
  /** The position of the closure among those of its module. */
  readonly index: number;
  /**
   * The closure's index in Erlang's older format, FUN_EXT. Erlang sorts closures by `oldIndex` and `oldUniq`.
   */
  readonly oldIndex: number;
  /** The closure's unique integer in the same format. */
  readonly oldUniq: number;
  /** The decoded values of the variables that the closure uses. */
  readonly free: readonly unknown[];
  /**
   * The whole closure as an encoded term (NEW_FUN_EXT), with its tag. It contains the text of its atoms, not
   * their numbers in the atom cache of a connection, so it can be sent on any connection.
   */
  readonly wire: Uint8Array;

  /** @internal only decoders make these */
  constructor(
    module: Atom,
    arity: number,
    index: number,
    oldIndex: number,
    oldUniq: number,
    free: readonly unknown[],
    wire: Uint8Array,
  ) {
    this.module = module;
    this.arity = arity;
    this.index = index;
    this.oldIndex = oldIndex;
    this.oldUniq = oldUniq;
    this.free = free;
    this.wire = wire;
  }

  /** The MD5 hash of the module's code, 16 bytes. */
  get uniq(): Uint8Array {
    return this.wire.subarray(6, 22);
  }

  [PRINT](print: (value: unknown) => string): string {
    return `#Fun<${print(this.module)}.${this.index}.${this.oldUniq}>`;
  }

  toString(): string {
    return inspectTerm(this);
  }

  [INSPECT](): string {
    return inspectTerm(this);
  }
}

recognise(OpaqueFun, 'OpaqueFun');
