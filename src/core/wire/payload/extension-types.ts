/**
 * The extension types of MessagePack that Beamish nodes use, and their content. A `sequence` is a MessagePack
 * array.
 *
 * Never change the meaning of a number. A receiver that does not know a type refuses only that message. The
 * same holds for an unknown kind of `TYPED_ARRAY` and an unknown tag in `TERM`.
 */
export const EXTENSION = {
  /** nothing */
  UNDEFINED: 0,
  /** one term in Erlang's external format: atom, pid, reference, port, bit string or fun */
  TERM: 1,
  /** sequence of the elements */
  TUPLE: 2,
  /** sequence of key, value, key, value …; the keys are text */
  ATOM_MAP: 3,
  /** sequence of key, value, key, value … */
  MAP: 4,
  /** sequence of the members */
  SET: 5,
  /** float64: milliseconds since 1970, NaN for an invalid date */
  DATE: 6,
  /** text: hexadecimal digits, with a sign when negative */
  BIGINT: 7,
  /** kind u8 (position in `TYPED_ARRAYS`), then the elements, little-endian */
  TYPED_ARRAY: 8,
  /**
   * sequence of class, name, message, stack (or nil), number of properties that are not enumerable, then key,
   * value …
   */
  ERROR: 9,
  /** sequence of the elements and, last, the tail */
  IMPROPER_LIST: 10,
  /** sequence of key, value, …: a plain object with a key that libraries refuse: `__proto__`, or `UTF16` */
  OBJECT: 11,
  /** float64: a `Float`, such as `float(2)` */
  FLOAT: 12,
  /** nothing: `float(-0)`. `FLOAT` with the value -0 is the number -0. */
  FLOAT_MINUS_ZERO: 13,
  /** the bytes of a `Buffer`; MessagePack's own format for bytes is used for `Uint8Array` */
  BUFFER: 14,
  /** sequence of key, value, key, value …: an object without a prototype */
  BARE_OBJECT: 15,
  /** sequence of one `ERROR`: an `ErrorReason` */
  ERROR_REASON: 16,
  /** UTF-16, little-endian: a string with half of a surrogate pair, which UTF-8 cannot hold */
  UTF16: 17,
} as const;
