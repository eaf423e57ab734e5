/** Every public name of the package. */

export type { AdminOptions, ReadyCheck } from './admin-options.ts';
export { appNode } from './app/index.ts';
export {
  type ActorOptions,
  type ActorSelf,
  actor,
  actorRef,
  type ChildInfo,
  type ChildOptions,
  type ChildSpec,
  child,
  type EventSender,
  type EventsAt,
  type Restart,
  type StatechartArgs,
  type StatechartMethods,
  type StatechartOptions,
  type StatechartSnapshot,
  type SupervisorMethods,
  type SupervisorOptions,
  statechart,
  supervisor,
} from './core/actor/index.ts';
export type { PeerInfo } from './core/cluster/node-events.ts';
export type { TlsOptions, TlsSideOptions } from './core/cluster/tls.ts';
export type {
  DnsOptions,
  EpmdStrategyOptions,
  GossipOptions,
  HostAt,
  HostsOptions,
  KubernetesOptions,
  Strategy,
  StrategyContext,
  StrategyHandle,
  Topology,
  Whereabouts,
} from './core/discovery/index.ts';
export { dns, epmd, gossip, hosts, kubernetes } from './core/discovery/index.ts';
export type { JoinedOptions } from './core/discovery/joined.ts';
export {
  type ExportedModules,
  type ExportOptions,
  type JsonFunctions,
  json,
  type PhoenixPubSub,
  type PubSubNode,
  phoenixPubSub,
} from './core/erlang/index.ts';
export type { ErrorCode } from './core/errors.ts';
export {
  BeamishError,
  CallTimeoutError,
  ConnectionError,
  DecodeError,
  EncodeError,
  ExitError,
  FencedError,
  HandshakeError,
  LimitError,
  MovedError,
  NameTakenError,
  NotSpawnableError,
  OptionsError,
  ReplyError,
  RetryAfterError,
  StepFailedError,
  TaskCancelledError,
} from './core/errors.ts';
export type { FeedPosition, FeedProgress } from './core/inbox.ts';
export { type CallContext, withContext } from './core/platform/call-context.ts';
export type {
  AppLogger,
  Clock,
  Datagrams,
  Env,
  Host,
  Log,
  LogArea,
  LogLevel,
  LogRecord,
  PeerCertificate,
  Random,
  Resolver,
  SharedKey,
  SharedKeyClientOptions,
  SharedKeyServerOptions,
  Stream,
  Streams,
  TlsClientOptions,
  TlsIdentity,
  TlsListenOptions,
  TlsMaterial,
  TlsPeer,
  TlsServerOptions,
  TlsVersion,
} from './core/platform/index.ts';
export type { Limits } from './core/platform/limits.ts';
export type { Pool } from './core/pool/index.ts';
export type { MapOptions, PoolMap } from './core/pool/map.ts';
export type { PoolOptions } from './core/pool/options.ts';
export { transfer } from './core/pool/transfer.ts';
export type { AroundCall, IncomingCall } from './core/process/around-call.ts';
export type {
  ChangeOptions,
  GlobalConflict,
  GlobalEvents,
  GlobalRegistry,
  LockOptions,
  RegisterOptions,
  Resolve,
  ResolverFunction,
  WaitOptions,
} from './core/process/global-registry.ts';
export type { GroupEvent, GroupListener, GroupMonitor, Groups, Scope } from './core/process/groups.ts';
export type {
  Actor,
  CallOptions,
  Client,
  ClientOptions,
  Deferred,
  MailboxOptions,
  ReceiveOptions,
  Reply,
  Self,
  SpawnFromSelfOptions,
  SpawnMonitorOnOptions,
  SpawnMonitorOptions,
  SpawnOnFromSelfOptions,
  SpawnOnOptions,
  SpawnOptions,
  TaskRun,
} from './core/process/index.ts';
export {
  at,
  type Destination,
  Down,
  type EntityAddress,
  Exit,
  type GlobalName,
  type GlobalNames,
  global,
  globalName,
  type Mfa,
  mfa,
  NodeDown,
  NodeUp,
} from './core/process/index.ts';
export type { Io } from './core/process/io.ts';
export { type SubscribeOptions, type Subscription, type Topic, topic } from './core/process/topics.ts';
export type { WatchOptions } from './core/process/watch.ts';
export type { EpmdOptions, ListenOptions } from './core/runtime/options.ts';
export type { ConnectOptions, NodesKind } from './core/runtime/reach.ts';
export { DEFAULT_OPTIONS } from './core/runtime/resolve-options.ts';
export type { StopOptions } from './core/runtime/stop-options.ts';
export type { DecodeOptions, EncodeOptions } from './core/term/index.ts';
export {
  Atom,
  AtomMap,
  atom,
  atoms,
  BitString,
  bytes,
  charlist,
  compareTerms,
  decodeTerm,
  ExternalFun,
  encodeTerm,
  equalTerms,
  Float,
  float,
  ImproperList,
  inspectTerm,
  OpaqueFun,
  Pid,
  Port,
  Ref,
  Tuple,
  text,
  tuple,
} from './core/term/index.ts';
export { entity, entityAt, singleton } from './durable/entity/entity.ts';
export type {
  AnyEntity,
  Entity,
  EntityOptions,
  KeyQuery,
  Singleton,
  StateOptions,
  StateQuery,
  StateRow,
} from './durable/entity/key/definition.ts';
export type { Feed, FeedOptions, FeedReader, FeedState } from './durable/entity/key/feed-interface.ts';
export type { Presence } from './durable/entity/key/presence.ts';
export type { EntitySelf } from './durable/entity/key/self.ts';
export { type Limiter, type LimiterMethods, type LimiterOptions, limiter } from './durable/entity/limiter.ts';
export type {
  EntitiesSnapshot,
  EntityNumbers,
  EntityPlace,
} from './durable/entity/operations/entity-view.ts';
export type { EntityMove } from './durable/entity/operations/host.ts';
export type { CopyOptions, CopyReport } from './durable/entity/operations/states/copy.ts';
export { type States, type StoredState, states } from './durable/entity/operations/states/index.ts';
export type { ListOptions, Table } from './durable/entity/state/table.ts';
export type { StateSelf } from './durable/entity/stateful/state-self.ts';
export type {
  AddedOptions,
  PastRun,
  RetryOptions,
  StepContext,
  Task,
  TaskContext,
  TaskOptions,
} from './durable/entity/tasks/interface.ts';
export { copies } from './durable/storage/backends/copies/index.ts';
export { files } from './durable/storage/backends/files/index.ts';
export { local } from './durable/storage/backends/local.ts';
export { memory } from './durable/storage/backends/memory.ts';
export type { DiskOptions } from './durable/storage/backends/on-disk.ts';
export { sqlite } from './durable/storage/backends/sqlite/index.ts';
export type { TableKey } from './durable/storage/formats/key-order.ts';
export type { Opened, SaveDetails, Storage } from './durable/storage/index.ts';
export { Node } from './node.ts';
export type { NodeSnapshot } from './node-view.ts';
export type { NodeOptions } from './options.ts';
export { startNode } from './start-node.ts';

// Inferred types: a project with `declaration: true` needs their names. The reference does not list them as
// exports.

export type { StatechartLogic } from './core/actor/index.ts';
export type { SelfNode } from './core/discovery/strategy.ts';
export type {
  DatagramHandlers,
  DatagramOptions,
  DatagramSocket,
  RemoteInfo,
} from './core/platform/datagrams.ts';
export type { Telemetry } from './core/platform/events.ts';
export type { HostMemory, NetworkInterface, ServiceRecord } from './core/platform/index.ts';
export type { Logger } from './core/platform/logger.ts';
export type {
  Caller,
  Listener,
  StreamConnectOptions,
  StreamHandlers,
  StreamListenOptions,
} from './core/platform/streams.ts';
export type {
  AnyActor,
  AnyDestination,
  AnyPid,
  ArgsOf,
  At,
  Global,
  MethodArgs,
  MethodName,
  MethodResult,
  MethodsOf,
  SpawnRest,
} from './core/process/index.ts';
export type { Definition } from './durable/entity/key/definition.ts';
export type { FailingAlarm } from './durable/entity/key/failing-alarms.ts';
export type { FeedEntry } from './durable/entity/key/feed-interface.ts';
export type { ListedTask, TaskQuery } from './durable/entity/operations/task-rows.ts';
export type { LimiterKey } from './durable/entity/tasks/interface.ts';
export type { KeyPart } from './durable/storage/formats/key-order.ts';
