/**
 * The numbers of the control messages. Element 0 of each control tuple is one of them. The `_TT` forms have
 * an additional element, a trace token. A Beamish node puts the caller's trace of OpenTelemetry there.
 *
 * @see https://www.erlang.org/doc/apps/erts/erl_dist_protocol.html#protocol-between-connected-nodes
 */
export const LINK = 1;
export const SEND = 2;
export const EXIT = 3;
export const UNLINK = 4;
export const REG_SEND = 6;
export const GROUP_LEADER = 7;
export const EXIT2 = 8;
export const SEND_TT = 12;
export const EXIT_TT = 13;
export const REG_SEND_TT = 16;
export const EXIT2_TT = 18;
export const MONITOR_P = 19;
export const DEMONITOR_P = 20;
export const MONITOR_P_EXIT = 21;
export const SEND_SENDER = 22;
export const SEND_SENDER_TT = 23;
export const PAYLOAD_EXIT = 24;
export const PAYLOAD_EXIT_TT = 25;
export const PAYLOAD_EXIT2 = 26;
export const PAYLOAD_EXIT2_TT = 27;
export const PAYLOAD_MONITOR_P_EXIT = 28;
export const SPAWN_REQUEST = 29;
export const SPAWN_REQUEST_TT = 30;
export const SPAWN_REPLY = 31;
export const SPAWN_REPLY_TT = 32;
export const ALIAS_SEND = 33;
export const ALIAS_SEND_TT = 34;
export const UNLINK_ID = 35;
export const UNLINK_ID_ACK = 36;
export const ALTACT_SIG_SEND = 37;

// Only Beamish nodes use these two. They are far above the numbers of OTP.
export const CALL = 200;
export const REPLY = 201;

// Flags of ALTACT_SIG_SEND (since OTP 28), named as in dist.h of OTP.
export const ALTACT_TOKEN = 2;
export const ALTACT_ALIAS = 4;
export const ALTACT_NAME = 8;
export const ALTACT_EXIT = 16;

/** The first byte of a frame without a distribution header. OTP calls this form pass-through. */
export const PASS_THROUGH = 112;
/** The first byte of a term, and of a frame with a distribution header. */
export const VERSION_MAGIC = 131;

// The second byte of a frame with a distribution header.
/** The frame holds a whole message. */
export const DIST_HEADER = 68;
export const FIRST_FRAGMENT = 69;
export const NEXT_FRAGMENT = 70;
/** The start of a fragment: 131, 69 or 70, sequence u64, fragment number u64. */
export const FRAGMENT_HEAD_BYTES = 18;
