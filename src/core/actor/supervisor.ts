/** Defines supervisors, and answers their calls. `supervision.ts` starts, stops and restarts the children. */
import { show, wrongOption } from '../checks.ts';
import { ExitError, messageOf, OptionsError } from '../errors.ts';
import {
  type Actor,
  type AnyActor,
  type AnyPid,
  type ChildPid,
  checkNamed,
  childFromTerm,
  type Deferred,
  describePid,
  describeReason,
  Exit,
  type GenericMethods,
  type Process,
  SHUTDOWN,
} from '../process/index.ts';
import { argsToJson } from '../process/json-messages.ts';
import { type Atom, atom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import { equalTerms } from '../term/order.ts';
import { type Tuple, tuple } from '../term/tuple.ts';
import type { ActorSelf } from './actor-self.ts';
import { ActorBehaviour } from './behaviour.ts';
import { type ChildSpec, child as describeChild, SUPERVISES } from './child.ts';
import { Child, isReminder, RESTARTING, type StartFailure, Supervision } from './supervision.ts';
import {
  type RestartStrategy,
  type SupervisorOptions,
  type SupervisorSettings,
  settingsOf,
} from './supervisor-options.ts';
import { idOf, readSpecTerm, specTerm } from './supervisor-terms.ts';

/** One entry of `whichChildren()`. */
export interface ChildInfo {
  /** The id in the spec of the child. With `simple_one_for_one`, all children have the same id. */
  readonly id: string;
  /** Undefined while the child does not run. */
  readonly pid: Pid | undefined;
  /** Whether the child is a supervisor itself. */
  readonly type: 'worker' | 'supervisor';
  /** The name of its actor. */
  readonly actor: string;
}

type TypedStart<Template> = {
  startChild<A extends AnyActor>(spec: ChildSpec<A>): Promise<ChildPid<A>>;
  startChild(args: readonly unknown[]): Promise<ChildPid<Template>>;
};

/**
 * The methods of a supervisor. A call that is refused rejects with an `ExitError`. It has the same reason as
 * with OTP's supervisor, for example `not_found`, `running` or `{already_started, Pid}`.
 *
 * @typeParam Template - the actor of all children of a `simple_one_for_one`
 */
export interface SupervisorMethods<Template = unknown> extends GenericMethods<TypedStart<Template>> {
  /**
   * Starts another child and returns its pid, which has the type of the child's actor. With the strategy
   * `simple_one_for_one`, pass an array instead of a spec. The array holds further arguments for the new
   * child. They follow the arguments in the spec that all children share.
   *
   * A supervisor on another node finds the actor by its name, in that node's option `actors`. If a
   * process has the child's global name already, the result is its pid. A child that ends and is not
   * restarted is removed, so its id is free again.
   */
  startChild(spec: ChildSpec | readonly unknown[]): Promise<Deferred<ChildPid<Template>>>;
  /**
   * Stops a child. It can be started again with `restartChild`, unless it is temporary. With the strategy
   * `simple_one_for_one`, pass the pid of the child.
   */
  terminateChild(id: string | AnyPid): Promise<Deferred<void>>;
  /** Starts a child that does not run, and returns its pid. */
  restartChild(id: string): Promise<Deferred<Pid>>;
  /** Removes a child that does not run. */
  deleteChild(id: string): Promise<Deferred<void>>;
  /** Returns all children, in the order of their first start. */
  whichChildren(): ChildInfo[];
  /**
   * Returns how many children there are, how many of them run (`active`), and how many are supervisors or
   * workers.
   */
  countChildren(): { specs: number; active: number; supervisors: number; workers: number };
}

const SIMPLE = atom('simple_one_for_one');
/** The actor that runs the tasks of Elixir: see `erlang/task.ts`. */
export const TASK = atom('Elixir.Task.Supervised');

/**
 * Defines a supervisor: a process that starts other processes, its children, and restarts them when they
 * fail. An entity with `state` needs no supervisor, because Beamish rolls back its failed call.
 *
 * ```ts
 * import { actor, child, startNode, supervisor } from 'beamish';
 *
 * const Stock = actor('stock', (_self, apples: number) => ({
 *   take: (count: number) => {
 *     if (count > apples) throw new Error('sold out');
 *     return (apples -= count);
 *   },
 * }));
 *
 * const Shop = supervisor('shop', { intensity: 3, period: 10_000 }, () => [
 *   child(Stock, [100], { name: 'stock' }),
 * ]);
 *
 * const node = await startNode();
 * await node.client(Shop, node.spawn(Shop)).whichChildren(); // replies when all children run
 * const stock = node.client(Stock, 'stock');
 * await stock.take(500).catch(() => {}); // the error ends the process, and the supervisor starts a new one
 * console.log(await stock.take(1)); // 99
 * await node.stop();
 * ```
 *
 * Children start in order: each child starts when the `setup` of the previous child is done. They stop in
 * reverse order, when the supervisor ends. If a child cannot start, the supervisor stops the other children
 * and ends with the reason `{shutdown, {failed_to_start_child, Id, Reason}}`. With the option `maxBackoff`,
 * it tries again after a pause.
 *
 * The rules are those of Erlang's supervisor. Erlang nodes can control it with the functions of their module
 * `supervisor`, such as `supervisor:which_children/1`.
 *
 * @param name - appears in logs; Erlang nodes see it as a module name
 * @param options - which children to restart, and how often. You can leave them out
 * @param children - returns the children; called at each start of the supervisor with the arguments of
 *   `spawn`
 * @throws OptionsError for an unknown option or a wrong value
 */
export function supervisor<
  const Name extends string,
  Args extends readonly unknown[],
  Strategy extends RestartStrategy = 'one_for_one',
  Spec extends ChildSpec = ChildSpec,
>(
  name: Name,
  options: SupervisorOptions & { readonly strategy?: Strategy },
  children: (...args: Args) => readonly Spec[],
): Actor<Name, Args, SupervisorMethods<[Strategy] extends ['simple_one_for_one'] ? Spec['actor'] : unknown>>;
export function supervisor<const Name extends string, Args extends readonly unknown[]>(
  name: Name,
  children: (...args: Args) => readonly ChildSpec[],
): Actor<Name, Args, SupervisorMethods>;
export function supervisor(name: string, ...rest: readonly unknown[]): unknown {
  const [options, children] = typeof rest[0] === 'function' ? [{}, rest[0]] : rest;
  return define(name, options as SupervisorOptions, children as () => readonly ChildSpec[]);
}

function define(
  name: string,
  options: SupervisorOptions,
  children: (...args: readonly unknown[]) => readonly ChildSpec[],
): unknown {
  checkNamed('supervisor', name, children);
  const settings = settingsOf(options);
  const behave: AnyActor['behave'] = (process: Process, args) =>
    new ActorBehaviour(
      process,
      (self) => new Supervisor(process, self, settings).init(() => children(...args)),
      [],
    );
  return Object.freeze({ name, behave, [SUPERVISES]: true });
}

class Supervisor {
  readonly #process: Process;
  readonly #self: ActorSelf;
  readonly #supervision: Supervision;
  readonly #simple: boolean;
  readonly #settings: SupervisorSettings;
  /** The spec of all children of a simple_one_for_one. */
  #template: ChildSpec | undefined = undefined;

  constructor(process: Process, self: ActorSelf, settings: SupervisorSettings) {
    this.#process = process;
    this.#settings = settings;
    process.extra.supervises = true;
    this.#self = self;
    this.#supervision = new Supervision(process, settings);
    this.#simple = settings.strategy === 'simple_one_for_one';
  }

  async init(children: () => readonly ChildSpec[]): Promise<object> {
    const self = this.#self;
    self.trapExit = true;
    self.onStop(() => this.#supervision.stopAll());
    self.onExit((exit) => this.#orGiveUp(() => this.#handle(exit)));
    self.onMessage(isReminder, (due) => this.#orGiveUp(() => this.#handle(due)));
    const { system, extra, label } = this.#process;
    extra.onTrapped = (from) => {
      if (from === extra.parent || from === system.outside.pid) this.#supervision.end();
    };
    await this.#orGiveUp(() => this.#startAll(children()));
    system.notReady.delete(label);
    return { ...this.#methods(), ...this.#otpRequests() };
  }

  async #startAll(specs: readonly ChildSpec[]): Promise<void> {
    if (!Array.isArray(specs)) throw wrongOption('children', 'an array of child(…)', show(specs));
    for (const spec of specs)
      if (typeof spec?.actor?.behave !== 'function')
        throw wrongOption('children', 'an array of child(…)', `an array that contains ${show(spec)}`);
    if (this.#simple) {
      if (specs.length !== 1) {
        throw wrongOption('children', 'one child for simple_one_for_one', specs.length);
      }
      this.#template = specs[0];
    } else {
      const children = specs.map((spec) => new Child(spec, spec.id));
      for (const index of children.keys()) await this.#startFirst(children, index);
    }
  }

  async #startFirst(children: readonly Child[], index: number): Promise<void> {
    const supervision = this.#supervision;
    const child = children[index]!;
    const { spec } = child;
    if (supervision.byId(spec.id) !== undefined) {
      throw wrongOption('id', 'a different id for each child', `two children with the id "${spec.id}"`);
    }
    const failure = await supervision.startFirst(children, index);
    const triesAgain = this.#settings.maxBackoff > 0 && !supervision.isEnding;
    if (failure === undefined || triesAgain) supervision.add(child);
    if (failure === undefined) return;
    const why = `${spec.id} cannot start: ${describeReason(failure.reason)}`;
    if (!triesAgain) {
      throw this.#exitError(
        tuple(SHUTDOWN, tuple(atom('failed_to_start_child'), spec.id, failure.reason)),
        why,
      );
    }
    this.#notReady(`${this.#process.label} waits, because ${why}`);
    this.#check(await supervision.recover(child, failure.reason));
    // This supervisor is not ready yet, so other messages stay in the mailbox.
    while (supervision.isPaused && !supervision.isEnding)
      await this.#handle((await this.#process.receive(isEvent)) as Exit | Tuple);
    if (supervision.isEnding) throw this.#exitError(SHUTDOWN, 'it was stopped');
  }

  async #handle(event: Exit | Tuple): Promise<void> {
    const supervision = this.#supervision;
    this.#check(await (event instanceof Exit ? supervision.ended(event) : supervision.reminded(event)));
  }

  /** @param failed - the child that has failed once too often, if any */
  #check(failed: Child | undefined): void {
    if (failed === undefined) return;
    const { intensity, period } = this.#settings;
    throw this.#exitError(
      SHUTDOWN,
      `too many restarts (more than ${intensity} within ${period} ms), the last one of ${failed.spec.id}`,
    );
  }

  /** Runs a step that throws if the supervisor must end. */
  async #orGiveUp(step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      if (this.#supervision.isEnding) this.#process.system.notReady.delete(this.#process.label);
      else await this.#giveUp(error);
      throw error;
    }
  }

  async #giveUp(error: unknown): Promise<void> {
    const { supervised, system } = this.#process;
    const { onGiveUp } = this.#settings;
    const text = messageOf(error);
    this.#notReady(text);
    // The supervisor above reports a child that cannot start. Other errors are logged as a crash.
    if (error instanceof ExitError && (error.reason === SHUTDOWN || !supervised)) {
      const hint =
        supervised || onGiveUp !== undefined
          ? ''
          : '. No supervisor starts it again, so its children stay stopped. Give this supervisor the option onGiveUp, for example to exit the app';
      system.logger.report('SUPERVISOR_GAVE_UP', `${text}${hint}`);
    }
    if (onGiveUp === undefined) return;
    await this.#supervision.stopAll();
    onGiveUp();
  }

  /** Lets `/ready` fail until a supervisor of this name has started all its children. */
  #notReady(why: string): void {
    const { extras, label, supervised, system } = this.#process;
    if (!supervised && extras?.parent === undefined) system.notReady.set(label, why);
  }

  #exitError(reason: unknown, why: string): ExitError {
    const pid = describePid(this.#self.pid);
    return new ExitError(reason, pid, `${pid} (${this.#process.label}) ends: ${why}`);
  }

  async #startNew(spec: ChildSpec, id: string | undefined, isAdded = false): Promise<Pid | StartFailure> {
    const known = id === undefined ? undefined : this.#supervision.byId(id);
    // This standby's name has just become free.
    if (known?.isAdded && known.name?.isTaken && known.name.holder === undefined)
      this.#supervision.remove(known);
    else if (known !== undefined) {
      const pid = known.process?.pid;
      // Any other supervisor would also answer with the process that has the global name.
      const isSame = isAdded && known.name !== undefined && equalTerms(known.name.name, spec.globalName);
      const holder = isSame ? (pid ?? known.name!.holder) : undefined;
      if (holder !== undefined) return holder;
      return { reason: pid === undefined ? atom('already_present') : tuple(atom('already_started'), pid) };
    }
    const child = new Child(spec, id, this.#settings.isolatesAdded);
    child.isAdded = isAdded;
    const failure = await this.#supervision.start(child, true);
    if (failure !== undefined) return failure;
    this.#supervision.add(child);
    return child.pid!;
  }

  async #terminate(id: unknown): Promise<StartFailure | undefined> {
    if (this.#simple && !(id instanceof Pid)) return { reason: SIMPLE };
    const child = id instanceof Pid ? this.#supervision.byLastPid(id) : this.#find(id);
    if (child === undefined || (id instanceof Pid && child.id !== undefined))
      return { reason: atom('not_found') };
    await this.#supervision.terminate(child);
    if (child.id === undefined || child.spec.restart === 'temporary') this.#supervision.remove(child);
    return undefined;
  }

  async #restart(id: unknown): Promise<Pid | StartFailure> {
    const child = this.#findStopped(id);
    if (!(child instanceof Child)) return child;
    const failure = await this.#supervision.start(child, true);
    return failure ?? child.pid!;
  }

  /** Stops a running child, and starts it again. This does not count as a failure. */
  async #replace(pid: unknown): Promise<Pid | StartFailure> {
    const child = pid instanceof Pid ? this.#supervision.byPid(pid) : undefined;
    if (child === undefined) return { reason: atom('not_found') };
    if (child.spec.restart === 'temporary') return { reason: atom('temporary') };
    await this.#supervision.stop(child, true);
    const failure = await this.#supervision.start(child, true);
    if (failure === undefined) return child.pid!;
    if (this.#settings.maxBackoff > 0 || child.isIsolated)
      await this.#orGiveUp(async () => this.#check(await this.#supervision.recover(child, failure.reason)));
    // A child without an id could never be started again.
    else if (child.id === undefined) this.#supervision.remove(child);
    return child.process?.pid ?? failure;
  }

  #delete(id: unknown): StartFailure | undefined {
    const child = this.#findStopped(id);
    if (!(child instanceof Child)) return child;
    this.#supervision.remove(child);
    return undefined;
  }

  #findStopped(id: unknown): Child | StartFailure {
    if (this.#simple) return { reason: SIMPLE };
    const child = this.#find(id);
    if (child === undefined) return { reason: atom('not_found') };
    if (child.process !== undefined) return { reason: atom('running') };
    return child.pause === undefined ? child : { reason: RESTARTING };
  }

  #find(id: unknown): Child | undefined {
    return this.#supervision.byId(idOf(id));
  }

  #specWith(extraArgs: readonly unknown[]): ChildSpec {
    const template = this.#template!;
    return { ...template, args: [...template.args, ...extraArgs] };
  }

  #methods(): SupervisorMethods {
    const answer = async <T>(
      outcome: Promise<T | StartFailure> | T | StartFailure,
    ): Promise<Deferred<never>> => {
      const deferred = this.#self.deferReply<unknown>();
      const result = await outcome;
      if (isFailure(result)) deferred.fail(result.reason);
      else deferred.reply(result);
      return deferred as Deferred<never>;
    };
    return {
      startChild: (spec) => answer(this.#startChild(spec)),
      terminateChild: (id) => answer(this.#terminate(id)),
      restartChild: (id) => answer(this.#restart(id)),
      deleteChild: (id) => answer(this.#delete(id)),
      whichChildren: () =>
        Array.from(this.#supervision.children, ({ spec, process }) => ({
          id: spec.id,
          pid: process?.pid,
          type: spec.type,
          actor: spec.actor.name,
        })),
      countChildren: () => this.#supervision.count(),
    };
  }

  async #startChild(request: unknown): Promise<Pid | StartFailure> {
    if (Array.isArray(request)) {
      return this.#simple
        ? this.#startNew(this.#specWith(request), undefined)
        : { reason: atom('invalid_child_spec') };
    }
    const sent = childFromTerm(request);
    if (sent !== undefined) {
      const actor = this.#actorNamed(sent.actor);
      const advice = `list the actor ${sent.actor} in the option actors of ${this.#self.node}`;
      if (actor === undefined) return { reason: tuple(atom('not_spawnable'), advice) };
      try {
        return this.#startChild(describeChild(actor, sent.args as unknown[], sent.options));
      } catch (error) {
        return { reason: tuple(atom('invalid_child_spec'), messageOf(error)) };
      }
    }
    const spec = request as ChildSpec | undefined;
    if (this.#simple || typeof spec?.actor?.behave !== 'function')
      return { reason: atom('invalid_child_spec') };
    return this.#startNew(spec, spec.id, true);
  }

  /** Returns an actor that other nodes may start here. */
  #actorNamed(name: string): AnyActor | undefined {
    for (const { spec } of this.#supervision.children) if (spec.actor.name === name) return spec.actor;
    return this.#process.system.remoteSpawner?.listed(name);
  }

  /** The requests that Erlang's module `supervisor` sends, and one of our own. */
  #otpRequests(): Record<string, (...args: never[]) => unknown> {
    const supervision = this.#supervision;
    const result = (outcome: Pid | StartFailure): Tuple =>
      isFailure(outcome) ? tuple(atom('error'), outcome.reason) : tuple(atom('ok'), outcome);
    const done = (failure: StartFailure | undefined): Atom | Tuple =>
      failure === undefined ? atom('ok') : tuple(atom('error'), failure.reason);
    return {
      start_child: async (request: unknown) => result(await this.#startTerm(request)),
      // Elixir's Task.Supervisor sends this request. It wants a child that runs one task, so we make the spec
      // for it, as Elixir's DynamicSupervisor does.
      start_task: async (args: unknown, restart: unknown, shutdown: unknown) => {
        const start = tuple(TASK, atom('start_link'), args);
        const spec = tuple(start, restart ?? atom('temporary'), shutdown ?? 5_000, atom('worker'), [TASK]);
        return result(await this.#startTerm(spec));
      },
      terminate_child: async (id: unknown) => done(await this.#terminate(id)),
      restart_child: async (id: unknown) => result(await this.#restart(id)),
      delete_child: (id: unknown) => done(this.#delete(id)),
      // Only the dashboard sends this request. Unlike `restart_child`, it works for children without an id.
      replace_child: async (pid: unknown) => result(await this.#replace(pid)),
      get_childspec: (id: unknown) => {
        const child = id instanceof Pid ? supervision.byPid(id) : this.#find(id);
        return child === undefined
          ? tuple(atom('error'), atom('not_found'))
          : tuple(atom('ok'), specTerm(child.spec));
      },
      which_children: () => supervision.which(),
      count_children: () =>
        Object.entries(supervision.count()).map(([key, count]) => tuple(atom(key), count)),
    };
  }

  /**
   * Handles `supervisor:start_child/2`, and the same function of Elixir's Supervisor and DynamicSupervisor.
   * The spec is a map or a tuple. It contains `{Module, Function, Args}`. The module must be an actor of the
   * option `actors`, or the actor of an existing child, so that other nodes cannot start anything else. A
   * simple_one_for_one may get an array of further arguments instead of a spec.
   */
  async #startTerm(request: unknown): Promise<Pid | StartFailure> {
    if (this.#simple && Array.isArray(request)) return this.#startChild(request);
    const sent = readSpecTerm(request);
    if (sent === undefined) return { reason: atom('invalid_child_spec') };
    const actor = this.#actorNamed(sent.actor);
    if (actor === undefined) return { reason: tuple(atom('undef'), sent.module) };
    try {
      const spec = describeChild(actor, argsToJson(actor, sent.args), sent.options);
      return await this.#startNew(spec, this.#simple ? undefined : sent.options.id);
    } catch (error) {
      if (error instanceof OptionsError) return { reason: tuple(atom('invalid_child_spec'), error.message) };
      throw error;
    }
  }
}

const isEvent = (message: unknown): boolean => message instanceof Exit || isReminder(message);

function isFailure(outcome: unknown): outcome is StartFailure {
  return typeof outcome === 'object' && outcome !== null && !(outcome instanceof Pid) && 'reason' in outcome;
}
