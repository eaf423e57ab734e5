/** Every public name of the package. */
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
} from './actor/index.ts';
export { appNode } from './app/index.ts';
export type { PeerInfo } from './cluster/node-events.ts';
export type { TlsOptions, TlsSideOptions } from './cluster/tls.ts';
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
} from './discovery/index.ts';
export { dns, epmd, gossip, hosts, kubernetes } from './discovery/index.ts';
export type { JoinedOptions } from './discovery/joined.ts';
export type { StateSelf } from './entity/durable/state-self.ts';
export { entity, entityAt, singleton } from './entity/entity.ts';
export type {
  AnyEntity,
  Entity,
  EntityOptions,
  KeyQuery,
  Singleton,
  StateOptions,
  StateQuery,
  StateRow,
} from './entity/key/definition.ts';
export type { Feed, FeedOptions, FeedReader, FeedState } from './entity/key/feed-interface.ts';
export type { Presence } from './entity/key/presence.ts';
export type { EntitySelf } from './entity/key/self.ts';
export { type Limiter, type LimiterMethods, type LimiterOptions, limiter } from './entity/limiter.ts';
export type { EntitiesSnapshot, EntityNumbers, EntityPlace } from './entity/operations/entity-view.ts';
export type { EntityMove } from './entity/operations/host.ts';
export type { CopyOptions, CopyReport } from './entity/operations/states/copy.ts';
export { type States, type StoredState, states } from './entity/operations/states/index.ts';
export type { ListOptions, Table } from './entity/state/table.ts';
export type {
  AddedOptions,
  PastRun,
  RetryOptions,
  StepContext,
  Task,
  TaskContext,
  TaskOptions,
} from './entity/tasks/interface.ts';
export {
  type ExportedModules,
  type ExportOptions,
  type JsonFunctions,
  json,
  type PhoenixPubSub,
  type PubSubNode,
  phoenixPubSub,
} from './erlang/index.ts';
export type { ErrorCode } from './errors.ts';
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
} from './errors.ts';
export type { FeedPosition, FeedProgress } from './inbox.ts';
export type { ConnectOptions, NodeSnapshot, NodesKind } from './node.ts';
export { Node, startNode } from './node.ts';
export type {
  AdminOptions,
  EpmdOptions,
  ListenOptions,
  NodeOptions,
  ReadyCheck,
  StopOptions,
} from './options.ts';
export { type CallContext, withContext } from './platform/call-context.ts';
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
} from './platform/index.ts';
export type { Limits } from './platform/limits.ts';
export type { Pool } from './pool/index.ts';
export type { MapOptions, PoolMap } from './pool/map.ts';
export type { PoolOptions } from './pool/options.ts';
export { transfer } from './pool/transfer.ts';
export type { AroundCall, IncomingCall } from './process/around-call.ts';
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
} from './process/global-registry.ts';
export type { GroupEvent, GroupListener, GroupMonitor, Groups, Scope } from './process/groups.ts';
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
} from './process/index.ts';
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
} from './process/index.ts';
export type { Io } from './process/io.ts';
export { type SubscribeOptions, type Subscription, type Topic, topic } from './process/topics.ts';
export type { WatchOptions } from './process/watch.ts';
export { DEFAULT_OPTIONS } from './resolve-options.ts';
export { copies } from './storage/copies/index.ts';
export { files } from './storage/files/index.ts';
export type { Opened, SaveDetails, Storage } from './storage/index.ts';
export type { TableKey } from './storage/key-order.ts';
export { local } from './storage/local.ts';
export { memory } from './storage/memory.ts';
export type { DiskOptions } from './storage/on-disk.ts';
export { sqlite } from './storage/sqlite/index.ts';
export type { DecodeOptions, EncodeOptions } from './term/index.ts';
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
} from './term/index.ts';

// Inferred types: a project with `declaration: true` needs their names. The reference does not list them as
// exports.

export type { StatechartLogic } from './actor/index.ts';
export type { SelfNode } from './discovery/strategy.ts';
export type { Definition } from './entity/key/definition.ts';
export type { FailingAlarm } from './entity/key/failing-alarms.ts';
export type { FeedEntry } from './entity/key/feed-interface.ts';
export type { ListedTask, TaskQuery } from './entity/operations/task-rows.ts';
export type { LimiterKey } from './entity/tasks/interface.ts';
export type { DatagramHandlers, DatagramOptions, DatagramSocket, RemoteInfo } from './platform/datagrams.ts';
export type { Telemetry } from './platform/events.ts';
export type { HostMemory, NetworkInterface, ServiceRecord } from './platform/index.ts';
export type { Logger } from './platform/logger.ts';
export type {
  Caller,
  Listener,
  StreamConnectOptions,
  StreamHandlers,
  StreamListenOptions,
} from './platform/streams.ts';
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
} from './process/index.ts';
export type { KeyPart } from './storage/key-order.ts';
