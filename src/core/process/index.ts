/**
 * The processes (actors) of one node: mailboxes, calls, links, monitors, exits and local names. `runtime/`
 * creates one `ProcessSystem` for each node. `node.ts` (for users) and `self.ts` (for code inside a process)
 * use it.
 *
 * This folder does not use the network. `services.ts` declares what it needs from higher layers, such as the
 * `SignalSink`, which takes messages and signals for other nodes. `cluster/inbound.ts` passes on what other
 * nodes send, in order: messages to the `deliver…` methods of `messages.ts`, and everything else to the
 * methods of `signals`, `calls` and `answers` whose names end with `From`. All of them ignore pids without a
 * live process, except where Erlang answers `noproc`.
 *
 * An *alias* is a reference that a process uses as its address.
 *
 * # The path of a call
 *
 * Each layer has a verb of its own.
 *
 * 1. The user *calls* a method: with `node.call`, `self.call`, or a function of a `client()`.
 * 2. `ProcessSystem.ask` takes the call. The worker of a pool replaces this method, because its node makes
 *    some calls for it.
 * 3. `Calls.begin` finds the target, makes a `PendingCall`, and returns its promise. `PendingCalls.add`
 *    starts the timeout.
 * 4. If the target is a process of this node, `Messages.post` puts the call into its mailbox. If only a
 *    router knows where the process runs, `AddressRouter.dispatch` finds it, and goes on with `post` or
 *    `transmit`.
 * 5. If the target is on another node, `Calls.transmit` gives the call a reference, and `SignalSink.sendCall`
 *    sends it. That is `Outbound` in `cluster/outbound.ts`: `Connection.writeCall` puts the frame into a
 *    buffer, and `SendBuffer.flush` writes that to the socket at the end of the turn. If the node is not
 *    connected yet, the call waits in `Connections.whenUp`.
 * 6. On the other node, `Answers.callFrom` monitors the target for the caller, and `Messages.deliver` posts
 *    the request to the mailbox.
 * 7. The scheduler runs the process, and its `Behaviour` handles the call. `Answers` *answers* it, or
 *    `Calls.fail` makes it fail.
 * 8. `Calls.takeAnswer` or `Calls.replyFrom` receives the answer from another node. `PendingCalls` settles
 *    the promise.
 *
 * A cast, which has no answer, goes from `ProcessSystem.tell` to `Calls.sendCast`. Any other message goes to
 * `Messages.send`.
 *
 * If the answer is a stream, `streams/` goes on from there, and if it is the run of a task, `runs.ts`.
 * `cancel.ts` tells how a caller cancels a call.
 *
 * # The path of an end
 *
 * When a process ends, `exits.ts` removes it from the table of processes, and fails its calls. Then
 * `signals.ts` tells the linked and the monitoring processes. When the node stops, `drain.ts` first lets the
 * processes finish their work, if the user wants that, and `shutdown.ts` ends them.
 *
 * # What other folders import
 *
 * The names below. Some folders still import other files of this one. `spec/layers.spec.ts` counts these
 * imports, and lets their number only fall.
 */

export { IO_REPLY, IO_REQUEST } from './answers.ts';
export { copyForMiddleware, runAround, settle } from './around-call.ts';
export { asService } from './as-service.ts';
export { checkMethod, isMissingMethod } from './call-errors.ts';
export {
  type CallNumbers,
  type KeyNumbers,
  type MethodNumbers,
  sumMethods,
  topKeys,
} from './call-numbers.ts';
export type { CallTiming, StorageTime } from './call-timing.ts';
export { abortError, isAbort, whenCancelled } from './cancel.ts';
export { childFromTerm, mailboxFromTerm, mailboxToTerm } from './child-term.ts';
export { makeClient } from './client.ts';
export {
  type AnyDestination,
  type AnyPid,
  At,
  addressOf,
  at,
  type ClientTarget,
  type Destination,
  describeDestination,
  EntityAddress,
  entranceName,
  entranceOf,
  Global,
  type GlobalName,
  type GlobalNames,
  global,
  globalName,
  isClusterWide,
  isDestination,
  type LooseAddress,
  Mfa,
  mfa,
} from './destination.ts';
export { finishHandlers, isBusy, isOfProgram } from './drain.ts';
export { deadError, stoppedError } from './exits.ts';
export { workOf } from './late-calls.ts';
export { Mailbox } from './mailbox.ts';
export { asStorageWait, type MeasuredMethods } from './method-meter.ts';
export type { Handover } from './name-handovers.ts';
export type { NamedChild } from './named-in-drain.ts';
export { claimName, letRun } from './named-start.ts';
export { NumberTable } from './number-table.ts';
export {
  type Durable,
  IDEMPOTENCY_BEGUN,
  IDEMPOTENCY_CONFLICT,
  IDEMPOTENCY_FORGOTTEN,
  IDEMPOTENCY_UNSUPPORTED,
  LONGEST_REPEAT_MS,
  Once,
  QUEUES_BEHIND_ANCESTOR,
} from './once.ts';
export {
  type Audience,
  type CallOptions,
  type ClientOptions,
  checkArgs,
  checkEndless,
  checkName,
  checkNamed,
  checkProgram,
  checkSharedOptions,
  checkSpawnOn,
  checkSpawnOptions,
  checkWaiting,
  DEFAULT_CALL_TIMEOUT_MS,
  localOptions,
  type MailboxOptions,
  type PlainCallOptions,
  RELAYS,
  type ReceiveOptions,
  type SpawnFromSelfOptions,
  type SpawnMonitorOnOptions,
  type SpawnMonitorOptions,
  type SpawnOnFromSelfOptions,
  type SpawnOnOptions,
  type SpawnOptions,
} from './options.ts';
export { type Deadline, deadlineAfter, OVERLOADED } from './overload.ts';
export {
  type Caller,
  type CallFailure,
  Cast,
  GEN_CALL,
  GEN_CAST,
  methodOf,
  PendingCall,
  type TaskEvent,
  Tick,
  tooManyArguments,
  withoutTick,
} from './pending-calls.ts';
export { type Behaviour, BUSY, ENDING, Process, READY, runningProcess } from './process.ts';
export type { SpawnRest } from './program.ts';
export {
  DECODE_ERROR,
  DRAINING,
  describePid,
  describeReason,
  describeThrown,
  exitError,
  exitReasonOf,
  isCleanExit,
  isHookError,
  isMoved,
  isOfThrow,
  isOwnExit,
  isRefusal,
  isUnsendable,
  isUnsendableReason,
  KILL,
  KILLED,
  MAILBOX_FULL,
  methodError,
  movedReason,
  NOCONNECTION,
  NOPROC,
  NORMAL,
  partsOfReply,
  type ReplyParts,
  reasonOf,
  replyFrom,
  replyReason,
  SHUTDOWN,
  storageFailedReason,
  toReason,
  UNDEF,
  UNDONE,
  undoneReason,
  unreachableError,
  unsendableReason,
} from './reasons.ts';
export { isOfCall } from './refs.ts';
export {
  AWAIT_RUN,
  awaitArgs,
  awaitRun,
  FORGOTTEN,
  OWN_METHOD,
  PASSES_RUNS,
  partsOfTicket,
  RUN_POSITION,
  STUCK,
  textOfTicket,
  ticketIn,
} from './runs.ts';
export { Self } from './self.ts';
export type {
  AddressRouter,
  GlobalResolver,
  Output,
  Progress,
  Registry,
  RemoteName,
  RemoteSpawner,
  RemoteSpawnOptions,
  SignalSink,
  SpawnTies,
} from './services.ts';
export { canSendKey } from './services.ts';
export { STOP_MS } from './shutdown.ts';
export {
  Floor,
  Follower,
  isHandle,
  isStream,
  Link,
  type LinkedCall,
  numberOf,
  type ProducerOptions,
  RESUMES,
  type Resumable,
  type Sink,
  type UsersChange,
} from './streams/index.ts';
export { ProcessSystem } from './system.ts';
export { Down, Exit, NodeDown, NodeMonitors, type NodeType, NodeUp } from './system-messages.ts';
export { BUFFER_BYTES, isNotice, MISSED, PUBLISHED, Waiting } from './topic-delivery.ts';
export { nameOfTopic } from './topics.ts';
export type {
  Actor,
  AnyActor,
  ArgsOf,
  CallArgs,
  CallResult,
  ChildPid,
  Client,
  Deferred,
  GenericMethods,
  MethodArgs,
  MethodName,
  MethodResult,
  MethodsOf,
  Reply,
  TaskRun,
} from './types.ts';
export { sizeOf } from './value-size.ts';
