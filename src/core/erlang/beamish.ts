import { actor } from '../actor/actor.ts';
import { endStandbysHere, knowsFinished, makeHeir, standsBy } from '../actor/standbys.ts';
import { show } from '../checks.ts';
import { messageOf } from '../errors.ts';
import { LOG_AREAS, type LogArea, type RecentLine } from '../platform/logger.ts';
import { addressOf, type GlobalName, isOfProgram, type ProcessSystem, Self } from '../process/index.ts';
import { actorOf, workOf } from '../process/late-calls.ts';
import { Atom, atom } from '../term/atom.ts';
import { text as textOf } from '../term/binary.ts';
import { Pid } from '../term/identifiers.ts';
import { inspectTerm } from '../term/print.ts';
import { type Tuple, tuple } from '../term/tuple.ts';
import { showTerm } from '../term/value-text.ts';
import { badarg } from './erlang-error.ts';
import { type LinkBytes, measureLinks } from './links.ts';
import { findProcess, listProcesses, processDetails, shortPid, titleOf } from './process-list.ts';
import { traceProcess } from './process-trace.ts';

export interface NodeView {
  nodes(): string[];
  registered(): string[];
  info(): unknown;
  readonly processes: ProcessSystem;
  /** The state of the node in a few numbers, and the nodes that discovery has found but cannot connect to. */
  summary(): unknown;
  links(): readonly LinkBytes[];
  /** How busy the node was in the last ten minutes: see `NodeRecord`. */
  record(): unknown;
  /** @param afterMs - in milliseconds since 1970. Only later log lines are returned */
  log(afterMs: number): readonly RecentLine[];
  globalNames(): readonly (readonly [name: unknown, pid: Pid])[];
  groups(): readonly { readonly scope: string; readonly group: unknown; readonly members: readonly Pid[] }[];
  /** Stops the node. @param drainMs - how long the node may take to finish its work before it stops */
  stop(drainMs: number): void;
  debug(area: LogArea, on: boolean): void;
  /** Closes the connections of one user's browsers: see `web/users.ts`. */
  disconnectUser(identity: string): void;
  entities(): Promise<unknown>;
  /**
   * One page of the keys of an entity that contain `search`. @param after - the last key of the previous page
   */
  entityKeys(name: string, after: string, limit: number, search: string): Promise<unknown>;
  /** `key` is empty for a singleton. */
  locate(name: string, key: string): Promise<unknown>;
  /** See `EntityView`. */
  limiters(only: string, limit: number): unknown;
  /** See `TaskView`. */
  tasks(): {
    list(entity: string, statuses: Status[], after: string | undefined, limit: number): Promise<unknown>;
    latestFailures(entity: string, limit: number): Promise<unknown>;
    stuckAlarms(entity: string): unknown;
    stuckSends(entity: string, after: string | undefined, limit: number): unknown;
    queued(entity: string, keys: string[]): unknown;
    timelines(entity: string, key: string, limit: number): Promise<unknown>;
    command(entity: string, key: string, task: string, command: Command, run?: string): Promise<unknown>;
    rerun(
      entity: string,
      key: string,
      task: string,
      rerun: { run: string | undefined; isForced: boolean; seen?: string | undefined; isDryRun?: true },
    ): Promise<unknown>;
    counts(): Promise<unknown>;
    readonly inbox: { entities(): Promise<unknown> };
  };
  /** See `KeyView`. */
  keys(): {
    stored(entity: string, key: string): Promise<unknown>;
    entries(entity: string, key: string, query: never): Promise<unknown>;
    document(entity: string, key: string): Promise<unknown>;
    indexes(entity: string): unknown;
    indexed(entity: string, query: never): Promise<unknown>;
  };
}

const STATUSES = ['running', 'waiting', 'stuck', 'failed'] as const;
const COMMANDS = ['retry', 'repeat', 'confirm', 'cancel', 'end'] as const;
type Status = (typeof STATUSES)[number];
type Command = (typeof COMMANDS)[number];

/**
 * The functions of the module `beamish`, which every other node may call with `rpc`, as the command line
 * does. `rpc` runs each call in a process of its own, so these functions may wait for other nodes.
 */
export function beamishModule(view: NodeView) {
  return {
    ...quickFunctions(view),
    entities: () => view.entities(),
    entityKeys: (name: unknown, after: unknown, limit: unknown, search: unknown = '') =>
      view.entityKeys(String(name), String(after), Number(limit), String(search)),
    locate: (name: unknown, key: unknown) => view.locate(String(name), String(key)),
    ...keyFunctions(view),
    ...taskFunctions(view),
    ...processFunctions(view),
    /** The node stops after this call has been answered. */
    stop: (drainMs: unknown = 0) => {
      if (typeof drainMs !== 'number' || !(drainMs >= 0)) return badarg();
      view.processes.clock.setImmediate(() => view.stop(drainMs));
      return atom('ok');
    },
  };
}

const text = (value: unknown): string => (typeof value === 'string' ? value : badarg());

/** These functions and those for tasks answer only for entities that this node hosts. */
function keyFunctions(view: NodeView) {
  // A failure is a value, so that a person gets its message alone.
  const told = (answer: Promise<unknown>): Promise<unknown> =>
    answer.then(
      (value) => ({ value }),
      (error: unknown) => ({ failure: messageOf(error).toWellFormed() }),
    );
  return {
    storedKey: (entity: unknown, key: unknown) => told(view.keys().stored(text(entity), text(key))),
    keyEntries: (entity: unknown, key: unknown, query: unknown) =>
      told(view.keys().entries(text(entity), text(key), query as never)),
    keyDocument: (entity: unknown, key: unknown) => told(view.keys().document(text(entity), text(key))),
    indexes: (entity: unknown) => ({ value: view.keys().indexes(text(entity)) }),
    indexedKeys: (entity: unknown, query: unknown) => told(view.keys().indexed(text(entity), query as never)),
  };
}

function taskFunctions(view: NodeView) {
  const count = (value: unknown): number =>
    Number.isSafeInteger(value) && (value as number) >= 0 ? (value as number) : badarg();
  const oneOf = <T>(known: readonly T[], value: unknown): T => known.find((one) => one === value) ?? badarg();
  return {
    tasks: (entity: unknown, statuses: unknown, limit: unknown, after?: unknown) => {
      const wanted = Array.isArray(statuses) ? statuses.map((one) => oneOf(STATUSES, one)) : badarg();
      return view.tasks().list(text(entity), wanted, after === undefined ? after : text(after), count(limit));
    },
    latestFailures: (entity: unknown, limit: unknown) =>
      view.tasks().latestFailures(text(entity), count(limit)),
    stuckAlarms: (entity: unknown) => view.tasks().stuckAlarms(text(entity)),
    stuckSends: (entity: unknown, limit: unknown, after?: unknown) =>
      view.tasks().stuckSends(text(entity), after === undefined ? after : text(after), count(limit)),
    queuedTasks: (entity: unknown, keys: unknown) =>
      view.tasks().queued(text(entity), Array.isArray(keys) ? keys.map(text) : badarg()),
    taskTimelines: (entity: unknown, key: unknown, limit: unknown) =>
      view.tasks().timelines(text(entity), text(key), count(limit)),
    commandTask: (entity: unknown, key: unknown, task: unknown, command: unknown, run?: unknown) =>
      view
        .tasks()
        .command(
          text(entity),
          text(key),
          text(task),
          oneOf(COMMANDS, command),
          run === undefined ? run : text(run),
        ),
    rerunTask: (
      entity: unknown,
      key: unknown,
      task: unknown,
      isForced: unknown,
      run?: unknown,
      seen?: unknown,
    ) =>
      view.tasks().rerun(text(entity), text(key), text(task), {
        run: run === undefined ? run : text(run),
        isForced: isForced === true,
        seen: seen === undefined ? seen : text(seen),
      }),
    describeRerun: (entity: unknown, key: unknown, task: unknown, run: unknown) =>
      view
        .tasks()
        .rerun(text(entity), text(key), text(task), { run: text(run), isForced: false, isDryRun: true }),
    limiters: (only: unknown, limit: unknown) => view.limiters(text(only), count(limit)),
    sendEntities: () => view.tasks().inbox.entities(),
    taskCounts: () => view.tasks().counts(),
  };
}

/** The argument `text` is the name of a process, or its short pid, such as `0.12.0`. */
function processFunctions(view: NodeView) {
  const { processes } = view;
  return {
    summary: () => view.summary(),
    record: () => view.record(),
    methods: () => processes.measureMethods(),
    log: (afterMs: unknown) => view.log(Number(afterMs)),
    encryption: () => view.links().map(({ node, encrypted }) => ({ node, encrypted })),
    links(this: unknown) {
      return measureLinks(processes, () => view.links(), (this as Self).signal);
    },
    processes(this: unknown, all: unknown, sort: unknown, limit: unknown, search: unknown = '') {
      const asking = this instanceof Self ? this.pid : undefined;
      return listProcesses(
        processes,
        {
          all: all === true,
          sort: String(sort),
          limit: Number(limit),
          search: String(search),
          except: asking,
        },
        globalsOf(view),
      );
    },
    /** @param brief - whether only the running method is wanted. Reading the state may take long */
    process: (text: unknown, brief: unknown) => {
      if (brief !== true) return processDetails(processes, String(text), globalsOf(view));
      const process = findProcess(processes, String(text));
      if (process !== undefined) return { work: workOf(process), actor: actorOf(process) };
      const { router } = processes;
      const to = addressOf(String(text));
      return router?.isHolding(to) ? { work: { paused: router.whyWaiting(to), waiting: 0 } } : undefined;
    },
    pid: (text: unknown) => findProcess(processes, String(text))?.pid,
    titles: (pids: unknown) =>
      (pids as readonly unknown[]).map((text) => titleOf(findProcess(processes, String(text)))),
    restart(this: unknown, text: unknown) {
      return restartChild(processes, String(text), this as Self);
    },
    trace: (text: unknown, receiver: unknown) =>
      receiver instanceof Pid ? traceProcess(processes, String(text), receiver) : badarg(),
    names: (all: unknown) => [
      ...globalNames(view),
      ...processes
        .registered()
        .map((name) => ({ name, process: processes.named(name)! }))
        .filter(({ process }) => all === true || isOfProgram(process))
        .map(({ name, process }) => ({ name, scope: 'local', ...place(process.pid) })),
    ],
    groups: () => groups(view),
  };
}

/**
 * Lets the supervisor of a process stop it and start it again. The answers are those of `restart` in
 * `inspect/erlang.ts`.
 */
async function restartChild(
  system: ProcessSystem,
  text: string,
  self: Self,
): Promise<{ readonly pid: string } | { readonly problem: string }> {
  const process = findProcess(system, text);
  if (process !== undefined && system.router?.find(addressOf(process.label)) === process)
    return { problem: 'entity' };
  const supervisor = process?.supervised ? process.extras?.parent : undefined;
  if (supervisor === undefined || !system.lookup(supervisor)?.extras?.supervises)
    return { problem: 'unsupervised' };
  const request = tuple(atom('replace_child'), process!.pid);
  const [status, result] = (await self.request(supervisor, request)) as Tuple;
  return status === atom('ok') ? { pid: shortPid(result as Pid) } : { problem: showTerm(result) };
}

export const globalNames = (view: NodeView) =>
  view
    .globalNames()
    .map(([name, pid]) => ({ name: nameText(name), scope: 'global' as const, ...place(pid) }));

const globalsOf = (view: NodeView) =>
  new Map(view.globalNames().map(([name, pid]) => [view.processes.lookup(pid), nameText(name)]));

export const groups = (view: NodeView) =>
  view
    .groups()
    .map(({ scope, group, members }) => ({ scope, group: nameText(group), members: members.map(place) }));

const place = (pid: Pid) => ({ pid: shortPid(pid), node: pid.node });

function nameText(name: unknown): string {
  return typeof name === 'string' ? name : name instanceof Atom ? name.name : inspectTerm(name);
}

/** The functions that answer at once. They are also methods of the process `beamish`. */
function quickFunctions(view: NodeView) {
  return {
    nodes: () => view.nodes(),
    registered: () => view.registered(),
    info: () => view.info(),
    disconnectUser: (identity: unknown) => view.disconnectUser(textOf(identity)),
    debug: (area: unknown, on: unknown) => {
      const name = area instanceof Atom ? area.name : area;
      const known = LOG_AREAS.find((candidate) => candidate === name);
      if (known === undefined || typeof on !== 'boolean')
        return tuple(
          atom('error'),
          `expected an area (${LOG_AREAS.join(', ')}) and true or false (on or off), got ${show(name)} and ${show(on)}`,
        );
      view.debug(known, on);
      return atom('ok');
    },
  };
}

export const beamishProcess = actor('beamish', (_self, view: NodeView) => ({
  ...quickFunctions(view),
  // A draining node calls these two: see `process/named-in-drain.ts`.
  standsBy: (names: readonly GlobalName[]) => names.map((name) => standsBy(view.processes, name)),
  makeHeirs: (holders: readonly (readonly [GlobalName, Pid])[]) =>
    holders.map(([name, holder]) => makeHeir(view.processes, name, holder)),
  // These two end the standbys of a child that has done its work: see `actor/standbys.ts`.
  endStandbys: (name: GlobalName, holders: readonly Pid[]) => endStandbysHere(view.processes, name, holders),
  knowsFinished: (holder: Pid) => knowsFinished(view.processes, holder),
}));
