import type { Atom } from '../../term/atom.ts';
import type { Pid, Ref } from '../../term/identifiers.ts';
import type { Tuple } from '../../term/tuple.ts';

/** How much of its timeout a call has left, in whole milliseconds. */
export type CallTime = readonly [leftMs: number, timeoutMs: number];

/**
 * Receives the decoded control messages of a connection, in the order of arrival. Trace tokens of Erlang
 * nodes are ignored. A message, reason or list of arguments is an `Unreadable` if it cannot be read, for
 * example because it is too long.
 */
export interface ControlSink {
  /**
   * Whether a message to this process, or the answer to this call, must be read even if the heap seems too
   * small. @default false
   */
  isEssential?(to: Pid | Atom | Ref): boolean;
  /** SEND or SEND_SENDER. `from` is undefined for SEND. */
  send(from: Pid | undefined, to: Pid, message: unknown): void;
  /** REG_SEND: a message to a registered name. */
  regSend(from: Pid, toName: Atom, message: unknown): void;
  /** SEND_SENDER_TT or REG_SEND_TT from a Beamish node: a call that continues a trace of OpenTelemetry. */
  sendTraced(from: Pid, to: Pid | Atom, message: unknown, trace: string): void;
  /**
   * ALIAS_SEND, or ALTACT_SIG_SEND with the alias flag. An alias is a temporary address of a process, usually
   * for the answer to a call.
   */
  aliasSend(from: Pid, alias: Ref, message: unknown): void;
  link(from: Pid, to: Pid): void;
  /** UNLINK, from old releases of OTP. It is not acknowledged. */
  unlink(from: Pid, to: Pid): void;
  /** UNLINK_ID. It must be acknowledged with UNLINK_ID_ACK. */
  unlinkId(id: bigint, from: Pid, to: Pid): void;
  unlinkIdAck(id: bigint, from: Pid, to: Pid): void;
  /** EXIT or PAYLOAD_EXIT: the linked process `from` has ended. */
  exit(from: Pid, to: Pid, reason: unknown): void;
  /** EXIT2 or PAYLOAD_EXIT2: the process `from` has called `exit(To, Reason)`. */
  exit2(from: Pid, to: Pid, reason: unknown): void;
  monitor(from: Pid, target: Pid | Atom, ref: Ref): void;
  demonitor(from: Pid, target: Pid | Atom, ref: Ref): void;
  /** MONITOR_P_EXIT or PAYLOAD_MONITOR_P_EXIT: `from`, the monitored pid or name, has ended. */
  monitorExit(from: Pid | Atom, to: Pid, ref: Ref, reason: unknown): void;
  /** CALL: a request with a monitor. If the called process ends, the monitor's report is the answer. */
  call(from: Pid, target: Pid | Atom, ref: Ref, request: unknown, time?: CallTime): void;
  /** REPLY: the answer to a request of ours. It also removes the monitor with this reference. */
  reply(ref: Ref, value: unknown): void;
  groupLeader(from: Pid, to: Pid): void;
  spawnRequest(request: Ref, from: Pid, groupLeader: Pid, mfa: Tuple, options: unknown, args: unknown): void;
  /** `result` is the new pid, or an atom that says why it failed. `flags`: 1 for linked, 2 for monitored. */
  spawnReply(request: Ref, to: Pid, flags: number, result: Pid | Atom): void;
  unknown(operation: number): void;
  tick(): void;
}
