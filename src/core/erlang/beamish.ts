/**
 * The module and the process `beamish`, with which other nodes, the command line and the dashboard inspect
 * and stop this node. The node's layer adds its own functions to the module.
 */

import { actor } from '../actor/actor.ts';
import { endStandbysHere, knowsFinished, makeHeir, standsBy } from '../actor/standbys.ts';
import { show } from '../checks.ts';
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

/** What these functions can read and do on their node. `runtime/view.ts` makes it. */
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
}

/**
 * The functions of the module `beamish`, which every other node may call with `rpc`, as the command line
 * does. `rpc` runs each call in a process of its own, so these functions may wait for other nodes.
 */
export function beamishModule(view: NodeView) {
  return {
    ...quickFunctions(view),
    ...processFunctions(view),
    /** The node stops after this call has been answered. */
    stop: (drainMs: unknown = 0) => {
      if (typeof drainMs !== 'number' || !(drainMs >= 0)) return badarg();
      view.processes.clock.setImmediate(() => view.stop(drainMs));
      return atom('ok');
    },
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

export const beamishProcess = actor('beamish', (self, view: NodeView) => ({
  ...quickFunctions(view),
  // A draining node calls these two: see `process/named-in-drain.ts`.
  standsBy: (names: readonly GlobalName[]) => names.map((name) => standsBy(view.processes, name)),
  makeHeirs: (holders: readonly (readonly [GlobalName, Pid])[]) =>
    holders.map(([name, holder]) => makeHeir(view.processes, name, holder)),
  // These two end the standbys of a child that has done its work: see `actor/standbys.ts`.
  endStandbys: (name: GlobalName, holders: readonly Pid[]) => endStandbysHere(view.processes, name, holders),
  knowsFinished(holder: Pid, relays: boolean): void {
    const answer = self.deferReply<boolean>();
    knowsFinished(view.processes, holder, relays).then(
      (isKnown) => answer.reply(isKnown),
      (error) => answer.fail(error),
    );
  },
}));
