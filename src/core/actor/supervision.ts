/**
 * Starts, stops and restarts the children of one supervisor, by the rules of OTP's supervisor. The supervisor
 * handles one message at a time, so it never calls two async methods at once. Only `end` may be called while
 * one of them runs.
 */
import type { TimerHandle } from '../platform/clock.ts';
import { backoffMs } from '../platform/wait.ts';
import {
  describeReason,
  type Exit,
  isCleanExit,
  KILLED,
  letRun,
  localOptions,
  NOPROC,
  type Process,
  reasonOf,
  SHUTDOWN,
} from '../process/index.ts';
import { atom } from '../term/atom.ts';
import type { Pid } from '../term/identifiers.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import type { ChildSpec } from './child.ts';
import { ChildName, PATIENCE_MS } from './child-name.ts';
import { endStandbys, hasFinished } from './standbys.ts';
import { type RestartStrategy, restartsOnlyOne, type SupervisorSettings } from './supervisor-options.ts';

/** OTP's word for a child that waits for its restart. */
export const RESTARTING = atom('restarting');
const FIRST_PAUSE_MS = 100;
/** The longest pause of an isolated child, unless the supervisor has `maxBackoff`. */
const ISOLATED_PAUSE_MS = 10_000;
/**
 * The first element of the message that ends the pause before a restart. The second one is the number of the
 * pause.
 */
const RESTART_DUE = atom('$restart_due');

/** The message that a process has lost the global name of a child, or that a late registration has ended. */
const NAME_RELEASED = atom('$name_released');

/** Whether a supervisor has sent this message to itself. */
export function isReminder(message: unknown): message is Tuple {
  const tag = message instanceof Tuple ? message.elements[0] : undefined;
  return tag === RESTART_DUE || tag === NAME_RELEASED;
}

export class Child {
  readonly spec: ChildSpec;
  /**
   * Undefined for children of a `simple_one_for_one` supervisor, and for children that Elixir nodes start
   * with `DynamicSupervisor.start_child`. They have only a pid.
   */
  readonly id: string | undefined;
  /** Whether its restarts have a backoff, and do not count towards the supervisor's limit. */
  readonly isIsolated: boolean;
  /** Whether it comes from `startChild()`. Erlang's `start_child` keeps the rules of OTP. */
  isAdded = false;
  process: Process | undefined = undefined;
  /** During a pause: the next process, which has the child's local name and does not run yet. */
  reserved: Process | undefined = undefined;
  /** The pid of its latest process, which may have ended. */
  lastPid: Pid | undefined = undefined;
  /** Set when a temporary child is dropped, because this other process has its global name. */
  yieldedTo: Pid | undefined = undefined;
  /** Set at the first start, if the child has a global name. */
  name: ChildName | undefined = undefined;
  restarts = 0;
  hasRun = false;
  /** When the process became ready. Infinity if the last start has failed. */
  readyMs = Number.POSITIVE_INFINITY;
  /** The failures in a row, which decide how long the next pause is. */
  failures = 0;
  /** The number of the pause before the next restart. */
  pause: number | undefined = undefined;
  /** The number of the pause for which the child was stopped: its own, or that of a sibling. */
  waitsFor: number | undefined = undefined;

  constructor(spec: ChildSpec, id: string | undefined, isIsolated = false) {
    this.spec = spec;
    this.id = id;
    this.isIsolated = isIsolated;
  }

  /** The child's process, or else the holder of its global name. */
  get pid(): Pid | undefined {
    return this.process?.pid ?? this.name?.rival ?? this.yieldedTo;
  }
}

export interface StartFailure {
  readonly reason: unknown;
}

interface FailedStart extends StartFailure {
  readonly child: Child;
}

export class Supervision {
  readonly #process: Process;
  readonly #strategy: RestartStrategy;
  readonly #intensity: number;
  readonly #periodMs: number;
  readonly #maxBackoffMs: number;
  readonly #restartsMs: number[] = [];
  #starting: Child | undefined;
  /** Set when the supervisor must end, and starts no more children. Resolves when `#starting` has ended. */
  #ending: Promise<void> | undefined;
  readonly #paused = new Map<number, { readonly child: Child; readonly timer: TimerHandle }>();
  #lastPause = 0;
  /** In the order of their first start. */
  readonly children = new Set<Child>();
  readonly #byId = new Map<string, Child>();
  readonly #byPid = new Map<Pid, Child>();
  /** The children whose global name a process has lost. Each has one message in the mailbox. */
  readonly #released = new Set<Child>();
  /** The children whose global names are registered before their turn to start. */
  readonly #announced = new Set<Child>();
  #hasWithdrawn = false;

  constructor(process: Process, options: SupervisorSettings) {
    this.#process = process;
    this.#strategy = options.strategy;
    this.#intensity = options.intensity;
    this.#periodMs = options.period;
    this.#maxBackoffMs = options.maxBackoff;
    process.system.whenEnded(process, () => {
      this.#giveUpNames();
      for (const { child, timer } of this.#paused.values()) {
        process.system.clock.clearTimeout(timer);
        this.#endReserved(child);
      }
    });
  }

  /** Whether the supervisor must end, because another process or the node has ended it. */
  get isEnding(): boolean {
    return !this.#process.alive || this.#ending !== undefined || this.#process.system.stopping;
  }

  /** Whether a child waits for its restart. */
  get isPaused(): boolean {
    return this.#paused.size > 0;
  }

  byId(id: string): Child | undefined {
    return this.#byId.get(id);
  }

  byPid(pid: Pid): Child | undefined {
    return this.#byPid.get(this.#process.system.genuine(pid));
  }

  /** Also finds a child that waits for its restart. Without an id, it could otherwise not be terminated. */
  byLastPid(pid: Pid): Child | undefined {
    const genuine = this.#process.system.genuine(pid);
    const paused = (): Child | undefined =>
      [...this.#paused.values()].find(({ child }) => child.lastPid === genuine && child.pause !== undefined)
        ?.child;
    return this.#byPid.get(genuine) ?? paused();
  }

  add(child: Child): void {
    if (child.yieldedTo !== undefined) return;
    this.children.add(child);
    if (child.id !== undefined) this.#byId.set(child.id, child);
  }

  remove(child: Child): void {
    child.name?.giveUp();
    if (this.children.delete(child) && child.id !== undefined) this.#byId.delete(child.id);
  }

  /** Ends a child that does not run. A listed transient one stays, for `restartChild`. */
  #retire(child: Child): void {
    child.name?.giveUp();
    if (child.spec.restart === 'temporary' || child.id === undefined || child.isAdded) this.remove(child);
  }

  /** Another process has the child's global name. The child stands by, unless it is temporary. */
  #yield(child: Child): undefined {
    if (child.spec.restart !== 'temporary') return;
    child.yieldedTo = child.name!.rival;
    this.remove(child);
  }

  #setProcess(child: Child, process: Process | undefined): void {
    if (child.process !== undefined) this.#byPid.delete(child.process.pid);
    child.process = process;
    child.lastPid = process?.pid ?? child.lastPid;
    if (process !== undefined) this.#byPid.set(process.pid, child);
  }

  #nameOf(child: Child): ChildName {
    child.name ??= new ChildName(this.#process, child.spec, {
      changed: () => this.#noteRelease(child),
      stop: () => void this.stop(child),
      retire: () => this.#retire(child),
      ended: (process) => {
        // `stop` forgets a process before it ends it.
        if (child.process === process && hasFinished(child.spec, process))
          endStandbys(child.name!, process.system);
      },
    });
    return child.name;
  }

  /**
   * Makes the first start of `children[index]`. The global names of the children after it are registered
   * meanwhile, so that calls to them wait, and all registrations share one delay. If this child fails or is
   * slow, those names are given back, so that standbys on other nodes can run.
   */
  async startFirst(children: readonly Child[], index: number): Promise<StartFailure | undefined> {
    const child = children[index]!;
    const mustAnnounce = index === 0 || this.#hasWithdrawn;
    this.#hasWithdrawn = false;
    if (mustAnnounce && !this.isEnding)
      for (const other of children.slice(index)) {
        if (other.spec.globalName === undefined) continue;
        this.#announced.add(other);
        this.#nameOf(other).announce();
      }
    this.#announced.delete(child);
    const failure = await this.start(child);
    if (failure !== undefined) this.#withdrawNames();
    return failure;
  }

  #withdrawNames(): void {
    for (const { name } of this.#announced) name!.giveUp();
    this.#announced.clear();
    this.#hasWithdrawn = true;
  }

  /**
   * Waits until the child's setup is done. Returns undefined if it succeeded, or if the child stands by.
   * @param needsPid - whether a caller waits for `child.pid`, and so for the holder of a global name
   */
  async start(child: Child, needsPid = false): Promise<StartFailure | undefined> {
    const { system } = this.#process;
    // The supervisor was killed while the previous child started, so it could not supervise this child.
    if (!this.#process.alive) return { reason: KILLED };
    if (this.#ending) return { reason: SHUTDOWN };
    child.waitsFor = undefined;
    let process: Process | undefined;
    let isReady = false;
    try {
      if (child.reserved?.alive) {
        process = child.reserved;
        child.reserved = undefined;
        letRun(process);
      } else if (child.spec.globalName === undefined) process = this.#spawn(child);
      else {
        const childName = this.#nameOf(child);
        this.#starting = child;
        if (!(await childName.reserve(needsPid))) return childName.isTaken ? this.#yield(child) : undefined;
        process = childName.take();
        if (process === undefined) return await this.start(child, needsPid);
        if (process.extra.awaitsName) letRun(process);
        else isReady = process.extra.onReady === undefined;
      }
    } catch (error) {
      child.name?.giveUp();
      return { reason: this.#ending ? SHUTDOWN : reasonOf(error) };
    } finally {
      this.#starting = undefined;
    }
    process.supervised = true;
    process.extra.restarts = child.restarts;
    process.extra.parent = this.#process.pid;
    system.inheritGroupLeader(process, this.#process);
    system.signals.link(this.#process, process.pid);
    this.#setProcess(child, process);
    this.#starting = child;
    const failure = isReady ? undefined : await this.#awaitSetup(process);
    if (failure !== undefined) this.#setProcess(child, undefined);
    if (child.name !== undefined && failure?.reason === KILLED) await this.#reserveName(child.name, needsPid);
    this.#starting = undefined;
    if (child.name?.isTaken) return this.#yield(child);
    if (failure !== undefined) child.name?.giveUp();
    else {
      child.hasRun = true;
      child.readyMs = system.clock.nowMs();
    }
    if (this.#ending === undefined) return failure;
    // The supervisor must end. The child's setup may still have succeeded, so wait until the child ends too.
    await this.#ending;
    return { reason: SHUTDOWN };
  }

  #spawn({ spec }: Child): Process {
    return this.#process.system.start(spec.actor, spec.args, localOptions(spec));
  }

  /** Lets the messages to a local name wait in the mailbox of the child's next process. */
  #reserve(child: Child): void {
    try {
      child.reserved = this.#spawn(child);
    } catch {
      // The name is taken. The next start tries again and reports it.
      return;
    }
    child.reserved.supervised = true;
    child.reserved.extra.awaitsName = true;
  }

  #endReserved(child: Child): void {
    if (child.reserved !== undefined) this.#process.system.end(child.reserved, NOPROC, undefined);
    child.reserved = undefined;
  }

  async #awaitSetup(process: Process): Promise<StartFailure | undefined> {
    const { system } = process;
    const timer =
      this.#announced.size === 0
        ? undefined
        : system.clock.setTimeout(() => this.#withdrawNames(), PATIENCE_MS);
    const failure = await new Promise<StartFailure | undefined>((resolve) => {
      process.extra.onReady = () => resolve(undefined);
      system.whenEnded(process, (reason) => resolve({ reason }));
    });
    if (timer !== undefined) system.clock.clearTimeout(timer);
    return failure;
  }

  /**
   * Reserves the global name for the next process of a child. If another process has the name, the child
   * stands by. A name conflict kills with the same reason as any other kill, so only this tells them apart.
   */
  async #reserveName(name: ChildName, mustDecide = false): Promise<void> {
    // After an error, the next start tries again and reports it.
    if (!this.isEnding) await name.reserve(mustDecide).catch(() => {});
  }

  #noteRelease(child: Child): void {
    if (this.#released.has(child)) return;
    this.#released.add(child);
    this.#process.post(tuple(NAME_RELEASED));
  }

  /** Starts a standby whose name is free, or stops a child that has lost its name. Neither is a restart. */
  async #followName(): Promise<Child | undefined> {
    const [child] = this.#released;
    if (child === undefined) return undefined;
    this.#released.delete(child);
    const { process, name } = child;
    const { holder, heir } = name!;
    if (process?.alive && holder !== undefined && holder === heir) return undefined;
    if (process?.alive && holder !== process.pid) await this.stop(child);
    else if (!name!.isWorthTrying) return undefined;
    if (child.spec.restart === 'temporary' && child.hasRun) return void this.remove(child);
    if (this.isEnding || (this.#process.system.draining && !name!.hasInherited)) return void name!.giveUp();
    // A late registration can end during a pause, whose end would restart the running child.
    this.#endPause(child);
    const failure = await this.start(child);
    if (failure === undefined) return undefined;
    if (child.spec.restart !== 'temporary') return await this.recover(child, failure.reason);
    this.remove(child);
    return undefined;
  }

  #giveUpNames(): void {
    this.#withdrawNames();
    this.#starting?.name?.giveUp();
    for (const { name } of this.children) name?.giveUp();
  }

  /**
   * Called as soon as the supervisor receives an order to end. The supervisor cannot handle that message
   * while it waits for the setup of a child, and that setup may hang. So this stops the child at once.
   */
  end(): void {
    this.#giveUpNames();
    this.#ending ??= this.#starting === undefined ? Promise.resolve() : this.stop(this.#starting);
  }

  /** Stops a child on request. Its pause goes on without it, because siblings may wait for its end. */
  terminate(child: Child): Promise<void> {
    child.pause = undefined;
    return this.stop(child);
  }

  /** @param keepsName - whether the child starts again, and keeps its name meanwhile */
  async stop(child: Child, keepsName = false): Promise<void> {
    if (!keepsName) {
      child.name?.giveUp();
      this.#endReserved(child);
    }
    this.#endPause(child);
    child.waitsFor = undefined;
    const { process, spec } = child;
    this.#setProcess(child, undefined);
    if (process === undefined || !process.alive) return;
    const { system } = this.#process;
    // We end the child ourselves, so we need no exit signal from it.
    system.signals.unlink(this.#process, process.pid);
    if (spec.shutdown === 'brutal_kill') {
      system.end(process, KILLED, undefined);
      return;
    }
    const ended = new Promise<void>((resolve) => system.whenEnded(process, () => resolve()));
    const timer =
      spec.shutdown === Number.POSITIVE_INFINITY
        ? undefined
        : system.clock.setTimeout(() => system.end(process, KILLED, undefined), spec.shutdown);
    system.signals.receiveExit(process, this.#process.pid, SHUTDOWN, 'exit2');
    await ended;
    if (timer !== undefined) system.clock.clearTimeout(timer);
  }

  async stopAll(): Promise<void> {
    this.#giveUpNames();
    if (this.#strategy === 'simple_one_for_one') {
      await Promise.all(Array.from(this.children, (child) => this.stop(child)));
      return;
    }
    for (const child of [...this.children].reverse()) await this.stop(child);
  }

  /**
   * A process has ended by itself. If it was a child, restarts the children that the strategy names, and
   * tries again if a child fails to start. Returns the child that has failed once too often, if any. Then the
   * supervisor must end.
   */
  async ended({ pid, reason }: Exit): Promise<Child | undefined> {
    const child = this.byPid(pid);
    // As in OTP, the exits of other processes, and of children that failed to start, are ignored.
    if (child === undefined) return undefined;
    this.#setProcess(child, undefined);
    const { restart } = child.spec;
    const wanted = restart === 'permanent' || (restart === 'transient' && !isCleanExit(reason));
    if (child.name !== undefined && wanted) await this.#reserveName(child.name);
    // A late registration excuses nothing: the exit counts, and the strategy applies to the siblings.
    if (child.name?.isTaken) return undefined;
    if (wanted) return await this.recover(child, reason);
    this.#retire(child);
    return undefined;
  }

  /** The pause before a restart is over, or a global name was released. Returns the same as `ended`. */
  async reminded({ elements }: Tuple): Promise<Child | undefined> {
    if (elements[0] === NAME_RELEASED) return await this.#followName();
    const number = elements[1] as number;
    const child = this.#paused.get(number)?.child;
    if (child === undefined) return undefined;
    this.#paused.delete(number);
    const failed = await (child.pause === number
      ? this.#restart(child)
      : this.#startAgain([...this.children].filter(({ waitsFor }) => waitsFor === number)));
    return failed && (await this.recover(failed.child, failed.reason));
  }

  /**
   * Restarts a child that has ended or could not start, now or after a pause. Returns the same as `ended`.
   * @param reason - why it does not run
   */
  async recover(child: Child, reason: unknown): Promise<Child | undefined> {
    let failed: FailedStart | undefined = { child, reason };
    while (failed !== undefined && !this.isEnding) {
      if (!failed.child.isIsolated && !this.#mayRestart()) return failed.child;
      const pauseMs = this.#nextPauseMs(failed.child);
      if (pauseMs > 0) {
        await this.#pause(failed, pauseMs);
        return undefined;
      }
      failed = await this.#restart(failed.child);
    }
    return undefined;
  }

  #nextPauseMs(child: Child): number {
    const maxMs = this.#maxBackoffMs || (child.isIsolated ? ISOLATED_PAUSE_MS : 0);
    if (maxMs === 0) return 0;
    // Without `maxBackoff`, pauses begin only where the default intensity would give up.
    const stableMs = this.#maxBackoffMs || Math.min(this.#periodMs, maxMs);
    const isStable = this.#process.system.clock.nowMs() - child.readyMs > stableMs;
    child.failures = isStable ? 1 : child.failures + 1;
    child.readyMs = Number.POSITIVE_INFINITY;
    return child.failures === 1 ? 0 : backoffMs(child.failures - 1, FIRST_PAUSE_MS, maxMs);
  }

  async #pause({ child, reason }: FailedStart, pauseMs: number): Promise<void> {
    const group = this.#groupOf(child);
    for (const other of [...group].reverse()) await this.stop(other, child.isIsolated);
    if (this.isEnding) return;
    if (child.isIsolated && child.spec.name !== undefined) this.#reserve(child);
    const { clock, logger } = this.#process.system;
    const who = this.#process.describe();
    logger.report(
      'CHILD_RESTART_DELAYED',
      `${who} restarts ${child.spec.id} in ${pauseMs} ms, after ${describeReason(reason)}`,
    );
    this.#lastPause += 1;
    const number = this.#lastPause;
    // Unlike a message of `sendAfter`, this one also enters a full mailbox.
    const timer = clock.setTimeout(() => this.#process.post(tuple(RESTART_DUE, number)), pauseMs);
    this.#paused.set(number, { child, timer });
    child.pause = number;
    for (const other of group) other.waitsFor = number;
  }

  #endPause(child: Child): void {
    if (child.pause === undefined) return;
    const pause = this.#paused.get(child.pause);
    if (pause !== undefined) this.#process.system.clock.clearTimeout(pause.timer);
    this.#paused.delete(child.pause);
    child.pause = undefined;
  }

  /** Returns the children that restart together with a child, in the order of their start. */
  #groupOf(child: Child): Child[] {
    if (restartsOnlyOne(this.#strategy)) return [child];
    const all = [...this.children];
    return this.#strategy === 'one_for_all' ? all : all.slice(all.indexOf(child));
  }

  /** Returns the child that could not be started, if any. */
  async #restart(child: Child): Promise<FailedStart | undefined> {
    this.#process.system.telemetry.count('supervisor.restarted');
    const group = this.#groupOf(child);
    for (const other of [...group].reverse()) {
      await this.stop(other, true);
      // The other children may take longer to stop and start than a handover keeps the name.
      if (other.name !== undefined) await this.#reserveName(other.name);
    }
    return await this.#startAgain(group);
  }

  /** Returns the child that could not be started, if any. */
  async #startAgain(group: readonly Child[]): Promise<FailedStart | undefined> {
    for (const other of group) {
      if (other.spec.restart === 'temporary' && other.hasRun) {
        this.remove(other);
        continue;
      }
      other.restarts += 1;
      const failure = await this.start(other);
      if (failure !== undefined) return { child: other, reason: failure.reason };
    }
    return undefined;
  }

  #mayRestart(): boolean {
    const nowMs = this.#process.system.clock.nowMs();
    const restarts = this.#restartsMs;
    restarts.push(nowMs);
    while (restarts.length > 0 && restarts[0]! < nowMs - this.#periodMs) restarts.shift();
    return restarts.length <= this.#intensity;
  }

  /** As in OTP, the child that was added last comes first. */
  which(): Tuple[] {
    const none = atom('undefined');
    return [...this.children].reverse().map(({ id, spec, process, pause }) => {
      const pid = process?.pid ?? (pause === undefined ? none : RESTARTING);
      return tuple(id ?? none, pid, atom(spec.type), [atom(spec.actor.name)]);
    });
  }

  count(): { specs: number; active: number; supervisors: number; workers: number } {
    const all = [...this.children];
    const supervisors = all.filter((child) => child.spec.type === 'supervisor').length;
    return {
      specs: this.#strategy === 'simple_one_for_one' ? 1 : all.length,
      active: all.filter((child) => child.process !== undefined).length,
      supervisors,
      workers: all.length - supervisors,
    };
  }
}
