/**
 * The first bytes of encoded terms, and the limits for encoding and decoding.
 * @see https://www.erlang.org/doc/apps/erts/erl_ext_dist.html
 */
export const VERSION_MAGIC = 131;
export const NEW_FLOAT_EXT = 70;
export const BIT_BINARY_EXT = 77;
export const COMPRESSED = 80;
export const ATOM_CACHE_REF = 82;
export const NEW_PID_EXT = 88;
export const NEW_PORT_EXT = 89;
export const NEWER_REFERENCE_EXT = 90;
export const SMALL_INTEGER_EXT = 97;
export const INTEGER_EXT = 98;
export const FLOAT_EXT = 99;
export const ATOM_EXT = 100;
export const REFERENCE_EXT = 101;
export const PORT_EXT = 102;
export const PID_EXT = 103;
export const SMALL_TUPLE_EXT = 104;
export const LARGE_TUPLE_EXT = 105;
export const NIL_EXT = 106;
export const STRING_EXT = 107;
export const LIST_EXT = 108;
export const BINARY_EXT = 109;
export const SMALL_BIG_EXT = 110;
export const LARGE_BIG_EXT = 111;
export const NEW_FUN_EXT = 112;
export const EXPORT_EXT = 113;
export const NEW_REFERENCE_EXT = 114;
export const SMALL_ATOM_EXT = 115;
export const MAP_EXT = 116;
export const ATOM_UTF8_EXT = 118;
export const SMALL_ATOM_UTF8_EXT = 119;
export const V4_PORT_EXT = 120;

/**
 * The deepest nesting that is encoded, and decoded by default. Erlang has no limit. Real messages stay
 * below 50.
 */
export const MAX_TERM_DEPTH = 1024;
/** The longest list of bytes that is encoded as STRING_EXT. Its length has 16 bits. */
export const MAX_STRING_EXT = 65_535;
/** The longest integer to encode: 4,194,240 bits. A longer one makes OTP 26 or later close the connection. */
export const MAX_SENT_BIG_BYTES = 524_280;
/** The longest integer that is decoded. V8 allows twice as many bytes. */
export const MAX_BIG_BYTES = 64 * 1024 * 1024;
export const MAX_INFLATED_BYTES = 64 * 1024 * 1024;
/** References have up to 5 words since OTP 24. */
export const MAX_REF_WORDS = 5;

// Before OTP 24, nodes close the connection if a pid, port or reference is above these limits.
export const MAX_OLD_PID_ID = 0x7fff;
export const MAX_OLD_PID_SERIAL = 0x1fff;
export const MAX_OLD_PORT_ID = 0xfff_ffffn;
export const MAX_OLD_REF_WORDS = 3;
