/** Options for new processes, calls and waits, and checks of users' arguments to `Node` and `Self`. */
import {
  checkBoolean,
  checkInteger,
  checkMs,
  checkOneOf,
  checkOptions,
  checkSignal,
  show,
  wrongOption,
} from '../checks.ts';
import { OptionsError } from '../errors.ts';
import { Atom, atom } from '../term/atom.ts';
import type { Pid } from '../term/identifiers.ts';
import { Tuple } from '../term/tuple.ts';
import { describeDestination, Global, isRouted, Mfa, refuseDefinition } from './destination.ts';
import type { Once } from './once.ts';
import type { Deadline } from './overload.ts';

export const DEFAULT_CALL_TIMEOUT_MS = 5_000;

/** Options of all methods that wait for an answer. */
export interface CallOptions {
  /**
   * How many milliseconds to wait for the answer. Then the promise rejects with `CallTimeoutError`.
   * `Infinity` sets no limit. For a stream, a given timeout also limits the wait for each item.
   *
   * A call of a method that still waits in the mailbox at its timeout is dropped. For work that must happen,
   * use a longer timeout or `cast()`.
   *
   * If the method returns `task.run()`, the default covers only the start of the run, unless the caller is an
   * entity's handler, or an actor or process that calls through `self`. A given timeout covers the whole
   * wait. A timeout never cancels the run.
   * @default 5000
   */
  readonly timeout?: number;
  /** Cancels the call or its stream when it is aborted: the promise rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** Options of `client()`. Only an entity with the option `state` takes `idempotencyKey` and `retry`. */
export interface ClientOptions extends CallOptions {
  /**
   * Makes a call commit at most once: a repetition with the same key gets the first answer, and the same key
   * with another method or other arguments fails with an `OptionsError`. After a lost node or a failed write,
   * the call is repeated until its `timeout`, ahead of the caller's later calls. The entity remembers the key
   * for a day: see its option `idempotencyTtl`.
   *
   * A serverless function may run twice for one event, so take the key from the event, such as a webhook's
   * id. To add a job only once, a constant such as `'add'` is enough. The entity remembers that key even
   * after `self.remove()`, whereas a check that the task's `status` is `'idle'` protects only until that
   * removal.
   *
   * If the method has begun a generator, or has committed without a reply, as after `self.save()` and an
   * error, the repetition fails with `mayHaveRun: true`. An entity without `state` refuses the call without
   * running it.
   *
   * Despite its key, a call can commit twice in a network partition with `copies()`, or after PostgreSQL
   * fails over to an asynchronous replica.
   */
  readonly idempotencyKey?: string | undefined;
  /**
   * Gives each call a new idempotency key. With a `timeout` above 15 s, the crash of a host then fails no
   * call, and commits none twice. The method's own I/O and its outgoing calls may repeat.
   *
   * A `for await` over the call waits at least 20 s for its stream to open, so `timeout` can be that of its
   * items. @default false
   */
  readonly retry?: boolean | undefined;
}

export interface PlainCallOptions extends ClientOptions {
  /** The name of the actor in `client(actor, to)`, for errors. */
  readonly actor?: string;
  /** The idempotency key of a browser. */
  readonly once?: Once | undefined;
  /**
   * Whether the call fails at once when its target ends. False saves two of the four control messages of a
   * call to an Erlang node (MONITOR_P and DEMONITOR_P). A lost connection and the timeout still end the call.
   * @default true
   */
  readonly monitor?: boolean;
  /** Whether a call that still waits is dropped when its time is up. @default true */
  readonly cancels?: boolean;
  /** Whether the caller gets the handle of a stream, to pass it on, and not a reader. @default false */
  readonly relays?: boolean;
  /** Whether it also gets the handle of a run (`runs.ts`), and not its result. @default false */
  readonly passesRuns?: boolean;
  /** Whether the call only resumes a stream. An entity with `state` then commits nothing. @default false */
  readonly isResume?: boolean;
  /** Who gets the answer in the end, if that is not a Beamish node that takes each value. */
  readonly audience?: Audience | undefined;
  /** When that audience gives up. It serves load shedding, and does not end the call. */
  readonly deadline?: Deadline | undefined;
}

/** A pid stands for a caller on a connected node, and `erlang` for one that has called another node. */
export type Audience = 'browser' | 'erlang' | Pid;

export const RELAYS: PlainCallOptions = { relays: true };

/** Options of `self.receive()`. */
export interface ReceiveOptions {
  /**
   * How many milliseconds to wait. Then the promise rejects with `CallTimeoutError`. 0 takes only a message
   * that is there already. @default Infinity
   */
  readonly timeout?: number;
  /** Ends the wait when it is aborted: the promise rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** Bounds a mailbox, for backpressure. */
export interface MailboxOptions {
  /** The largest number of messages that may wait. A cancelled call can count until its turn. */
  readonly max: number;
  /**
   * What happens to a message when the mailbox is full. `drop`: the message is lost. A call fails at once
   * with the reason `mailbox_full`, and `send` returns false. `exit`: the process ends with the reason
   * `mailbox_full`. Both publish the event `process.mailbox_full`.
   * @default 'drop'
   */
  readonly onFull?: 'drop' | 'exit';
}

/** Options of `node.spawn()`. `spawnOn()` and `child()` take them too, and also a global name. */
export interface SpawnOptions {
  /** Local name, which is registered before the process runs. */
  readonly name?: string;
  /** Bounds the mailbox of the process. @default no limit */
  readonly mailbox?: MailboxOptions;
}

/** Options of `self.spawnMonitor()`. */
export interface SpawnMonitorOptions extends SpawnOptions {
  /**
   * Links the new process to the process that spawns it, before the new one runs: if one of them fails, the
   * other ends too.
   */
  readonly link?: boolean;
}

/** Options of `self.spawn()`. */
export interface SpawnFromSelfOptions extends SpawnMonitorOptions {
  /**
   * Monitors the new process, before it runs: the process that spawns it gets a `Down` message when it ends.
   * Use `spawnMonitor` if you need the monitor's reference.
   */
  readonly monitor?: boolean;
}

/** Options of `node.spawnOn()`. */
export interface SpawnOnOptions extends Omit<SpawnOptions, 'name'> {
  /**
   * A local name on the other node, or `global('name')` for a name in the whole cluster. The name is
   * registered before the process runs. A function of an Erlang or Elixir node (`mfa`) takes neither
   * `name` nor `mailbox`.
   */
  // biome-ignore lint/suspicious/noExplicitAny: only `any` is compatible with every invariant type
  readonly name?: string | Global<any>;
  /**
   * How many milliseconds to wait for the connection, the name and the pid. Then the promise rejects with
   * `CallTimeoutError`, and a process that starts late is ended, although its setup may have run. The timeout
   * does not cover the setup. If the connection breaks just as the promise resolves, the process is ended
   * too, which a monitor shows. @default Infinity
   */
  readonly timeout?: number;
  /**
   * Ends the wait when it is aborted: the promise rejects with the signal's reason, and a process that starts
   * late is ended.
   */
  readonly signal?: AbortSignal;
}

/** Options of `self.spawnMonitorOn()`. */
export interface SpawnMonitorOnOptions extends SpawnOnOptions {
  /**
   * Links the new process to the process that spawns it, before the new one runs: if one of them fails, the
   * other ends too.
   */
  readonly link?: boolean;
}

/** Options of `self.spawnOn()`. */
export interface SpawnOnFromSelfOptions extends SpawnMonitorOnOptions {
  /**
   * Monitors the new process, before it runs: the process that spawns it gets a `Down` message when it ends.
   * Use `spawnMonitorOn` if you need the monitor's reference.
   */
  readonly monitor?: boolean;
}

/** The options that all ways to start a process share. */
export type SharedOptions = { readonly [K in keyof SpawnOptions]?: SpawnOnOptions[K] | undefined };

/** Returns the options for `ProcessSystem.start`. A global name is registered after the start. */
export function localOptions({ name, mailbox }: SharedOptions): SpawnOptions {
  return { ...(typeof name === 'string' && { name }), ...(mailbox !== undefined && { mailbox }) };
}

export function checkProgram(what: unknown, args: unknown): void {
  if (typeof what !== 'function' && !isActor(what))
    throw wrongOption('actor', 'an actor or a function to run', show(what));
  checkArgs(args);
}

/** @param own - the caller's options beside `name`, `mailbox`, `timeout` and `signal` */
export function checkSpawnOn(
  what: unknown,
  args: unknown,
  options: SpawnOnOptions,
  own: readonly string[],
): void {
  if (what instanceof Mfa) checkArgs(what.args);
  else if (!isActor(what)) throw wrongOption('actor', 'an actor or mfa(...) to run on a node', show(what));
  checkArgs(args);
  checkSharedOptions(options, ['timeout', 'signal', ...own]);
  const { name, mailbox, timeout, signal } = options;
  if (timeout !== undefined) checkMs('timeout', timeout, Number.POSITIVE_INFINITY);
  checkSignal('signal', signal);
  if (!(what instanceof Mfa)) return;
  if (name !== undefined)
    throw new OptionsError(
      'name',
      'name: an Erlang or Elixir node cannot name a process that it starts for mfa(). Let the function itself call register/2',
    );
  if (mailbox !== undefined)
    throw new OptionsError(
      'mailbox',
      'mailbox: only an actor can have a bounded mailbox, and mfa() is a function',
    );
}

function isActor(what: unknown): boolean {
  return typeof (what as { readonly behave?: unknown } | null | undefined)?.behave === 'function';
}

export function checkArgs(args: unknown): void {
  if (!Array.isArray(args)) throw wrongOption('args', 'an array of arguments, as in [1, "a"]', show(args));
}

/** @param byProcess - whether a process starts the new one. Only a process can link and monitor */
export function checkSpawnOptions(options: SpawnFromSelfOptions, byProcess: boolean): void {
  checkSharedOptions(options, byProcess ? ['link', 'monitor'] : []);
  if ((options.name as unknown) instanceof Global)
    throw wrongOption('name', 'text. For a global name, use spawnOn() or child()', 'global(…)');
}

/** @param own - the options that the caller takes beside the shared ones */
export function checkSharedOptions(
  options: SharedOptions & Pick<SpawnFromSelfOptions, 'link' | 'monitor'>,
  own: readonly string[],
): void {
  const { name, mailbox, link, monitor } = checkOptions('', options, ['name', 'mailbox', ...own]);
  if (name instanceof Global) checkGlobalName(name);
  else if (name !== undefined) checkLocalName(name);
  if (link !== undefined) checkBoolean('link', link);
  if (monitor !== undefined) checkBoolean('monitor', monitor);
  if (mailbox === undefined) return;
  const { max, onFull } = checkOptions('mailbox', mailbox, ['max', 'onFull']);
  checkInteger('mailbox.max', max, 1, Number.MAX_SAFE_INTEGER);
  if (onFull !== undefined) checkOneOf('mailbox.onFull', onFull, ['drop', 'exit']);
}

function checkGlobalName({ name }: { readonly name: unknown }): void {
  if (!(typeof name === 'string' || name instanceof Atom || name instanceof Tuple))
    throw wrongOption('name', 'text, an atom or a tuple in global()', show(name));
}

export function checkLocalName(name: string): void {
  if (typeof name !== 'string' || name === '' || name === 'undefined')
    throw wrongOption('name', 'text that is neither empty nor "undefined"', show(name));
  // Throws if the name is too long for an atom.
  atom(name);
}

export function checkNamed(kind: string, name: unknown, setup: unknown): void {
  checkName(kind, name);
  if (typeof setup !== 'function')
    throw wrongOption('setup', `a function as second argument of ${kind}('${name}', …)`, show(setup));
}

export function checkName(kind: string, name: unknown): void {
  if (typeof name !== 'string' || name === '')
    throw wrongOption('name', `text as first argument of ${kind}()`, show(name));
}

export function checkClientOptions(to: unknown, options: ClientOptions): void {
  const {
    idempotencyKey: key,
    retry,
    ...waiting
  } = checkOptions('', options, ['timeout', 'signal', 'idempotencyKey', 'retry']);
  checkWaiting(waiting);
  if (retry !== undefined) checkBoolean('retry', retry);
  if (key !== undefined && (typeof key !== 'string' || key === ''))
    throw wrongOption('idempotencyKey', 'a string that is not empty', show(key));
  if (key !== undefined && retry === false)
    throw wrongOption(
      'retry',
      'true or no value, because a call with idempotencyKey is always repeated',
      'false',
    );
  if ((key === undefined && retry !== true) || isRouted(to)) return;
  refuseDefinition(to);
  const option = key === undefined ? 'retry' : 'idempotencyKey';
  const got = to === '' ? 'a pool' : describeDestination(to);
  throw new OptionsError(
    option,
    `${option}: only an entity with the option state takes it, and ${got} is no address of an entity`,
  );
}

export function checkWaiting(options: CallOptions): void {
  const { timeout, signal } = checkOptions('', options, ['timeout', 'signal']);
  if (timeout !== undefined) checkMs('timeout', timeout, Number.POSITIVE_INFINITY);
  checkSignal('signal', signal);
}

export function checkEndless(options: { readonly signal?: AbortSignal }): void {
  const { signal } = checkOptions('', options, ['signal']);
  checkSignal('signal', signal);
}
