/**
 * The module `Phoenix.LiveDashboard.SystemInfo`. LiveDashboard asks a node whether it has this module, and
 * loads it there if it is missing. Then it calls a function `..._callback` of the module for each page. We
 * cannot load compiled Elixir code, so this file replaces the module.
 *
 * Answers have the forms that version 0.6 and later expect. Texts are binaries and maps have atoms as keys.
 */

import type { Process } from '../../process/index.ts';
import { processBytes } from '../../process/long-mailboxes.ts';
import { Atom, atom } from '../../term/atom.ts';
import { type AtomMap, atoms } from '../../term/atom-map.ts';
import { text } from '../../term/binary.ts';
import { Pid } from '../../term/identifiers.ts';
import { compareTerms } from '../../term/order.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import { badarg } from '../erlang-error.ts';
import { memory } from '../erlang-memory.ts';
import {
  currentFunctionOf,
  ProcessInfo,
  shownNameOf,
  translatedInitialCallOf,
} from '../erlang-process-info.ts';
import { systemInfo } from '../erlang-system-info.ts';
import type { ExportedModules } from '../exports.ts';
import { otpModule } from '../otp-module.ts';
import type { Application } from './applications.ts';
import type { BackendView } from './observer-backend.ts';
import { childrenByParent, printedPid } from './supervision.ts';

const NAME = 'Elixir.Phoenix.LiveDashboard.SystemInfo';
const OK = atom('ok');
const ERROR = atom('error');

/** The items of `process_info/2` on the page of a process. */
const PROCESS_ITEMS = [
  ...['registered_name', 'current_function', 'status', 'message_queue_len', 'trap_exit', 'error_handler'],
  ...['priority', 'total_heap_size', 'heap_size', 'stack_size', 'reductions', 'garbage_collection'],
  ...['suspending', 'current_stacktrace'],
] as const;

type Entries = readonly Tuple[];

const keywords = (values: object): Entries =>
  Object.entries(values).map(([key, value]) => tuple(atom(key), value));

export function liveDashboard(view: BackendView, application: Application): ExportedModules {
  const { processes, host, statistics } = view;
  const info = new ProcessInfo(processes);
  const system = (item: string): unknown => systemInfo(view, atom(item));

  const usage = (): AtomMap => {
    const { input, output } = statistics.bytes();
    const bytes = Object.fromEntries(
      (memory(host) as Tuple[]).map(({ elements: [item, size] }) => [(item as Atom).name, size as number]),
    );
    const { total = 0, processes: process = 0, atom: atomBytes = 0, binary = 0, code = 0, ets = 0 } = bytes;
    const other = total - process - atomBytes - binary - code - ets;
    const waiting = processes.scheduler.waiting;
    return atoms({
      atoms: system('atom_count'),
      ports: 0,
      processes: processes.count,
      io: tuple(input, output),
      uptime: statistics.uptimeMs,
      memory: atoms({ total, process, atom: atomBytes, binary, code, ets, other }),
      total_run_queue: waiting,
      cpu_run_queue: waiting,
    });
  };

  const details = (pid: unknown): unknown => {
    const process = pid instanceof Pid ? processes.lookup(pid) : undefined;
    return atoms({
      __struct__: atom(`${NAME}.ProcessDetails`),
      pid,
      name_or_initial_call: process === undefined ? null : shortName(process),
      initial_call: process === undefined ? null : translatedInitialCallOf(process),
    });
  };

  const listed = (process: Process): Readonly<Record<string, unknown>> => ({
    pid: process.pid,
    name_or_initial_call: shortName(process),
    reductions_diff: 0,
    memory: processBytes(process),
    reductions: 0,
    message_queue_len: process.mailbox?.length ?? 0,
    current_function: currentFunctionOf(process),
  });

  const processInfo = (pid: unknown): unknown => {
    const process = pid instanceof Pid ? processes.lookup(pid) : undefined;
    if (process === undefined) return ERROR;
    const { links, monitors, monitoredBy, parent, label } = processes.info(process.pid)!;
    const watched = monitors.filter((target) => target instanceof Pid);
    return tuple(OK, [
      tuple(atom('initial_call'), translatedInitialCallOf(process)),
      ...keywords({
        ancestors: parent === undefined ? [] : [details(parent)],
        label,
        links: links.map(details),
        monitors: watched.map(details),
        monitored_by: monitoredBy.map(details),
        group_leader: details(processes.groupLeaderOf(process)),
      }),
      ...PROCESS_ITEMS.map((item) => {
        const found = info.one(process.pid, item);
        return found instanceof Tuple ? found : tuple(atom(item), []);
      }),
    ]);
  };

  const applications = (search: unknown): Entries[] =>
    application.list
      .map(({ elements: [name, description, version] }) => ({
        name,
        description: text(description),
        version: text(version),
        state: atom('started'),
        'tree?': true,
      }))
      .filter(({ name, description }) => contains([String(name), description], search))
      .map(keywords);

  const applicationTree = (name: unknown): unknown => {
    const top = application.masterOf(name);
    if (!(top instanceof Pid)) return ERROR;
    const children = childrenByParent(processes);
    const node = (process: Process): Tuple => {
      const below = children.get(process.pid) ?? [];
      const type = atom(below.length > 0 || process.extras?.supervises ? 'supervisor' : 'worker');
      const registered = process.extras?.names?.[0];
      const shown = registered === undefined ? process.label : atom(registered);
      return tuple(tuple(type, process.pid, shown), below.map(node));
    };
    return node(processes.lookup(top)!);
  };

  return {
    [NAME]: otpModule({
      capabilities_callback: [
        [1],
        (requirements: unknown) =>
          atoms({
            // With true, LiveDashboard does not try to replace this module by its own.
            'dashboard_running?': true,
            system_info: '',
            applications: [],
            modules: [],
            processes: required(requirements, 'process').filter(
              (name) => name instanceof Atom && processes.whereis(name.name) !== undefined,
            ),
          }),
      ],
      info_callback: [
        [2],
        () =>
          atoms({
            system_info: atoms({
              banner: system('system_version'),
              elixir_version: 'None',
              phoenix_version: 'None',
              app_version: 'None',
              system_architecture: system('system_architecture'),
            }),
            system_limits: atoms({
              atoms: system('atom_limit'),
              ports: system('port_limit'),
              processes: system('process_limit'),
            }),
            system_usage: usage(),
            // Variables may contain passwords. With nil, the page leaves them out.
            environment: null,
          }),
      ],
      usage_callback: [[0], usage],
      processes_callback: [
        [5],
        (search: unknown, sortBy: unknown, direction: unknown, limit: number) => {
          const all = processes.all().map(listed);
          const found = all.filter(({ pid, name_or_initial_call: name }) =>
            contains([printedPid(pid as Pid), String(name)], search),
          );
          const reductions = new Map(found.map(({ pid, reductions }) => [pid, reductions]));
          return tuple(
            sorted(found, sortBy, direction).slice(0, limit).map(keywords),
            found.length,
            reductions,
          );
        },
      ],
      process_info_callback: [[1], processInfo],
      applications_info_callback: [
        [4],
        (search: unknown) => {
          const found = applications(search);
          return tuple(found, found.length);
        },
      ],
      app_tree_callback: [[1], applicationTree],
      // A Beamish node has none of Erlang's ports, tables and sockets.
      ports_callback: [[4], () => tuple([], 0)],
      port_info_callback: [[1], () => ERROR],
      ets_callback: [[4], () => tuple([], 0)],
      ets_info_callback: [[1], () => ERROR],
      sockets_callback: [[4], () => tuple([], 0)],
      socket_info_callback: [[1], () => ERROR],
      memory_allocators_callback: [
        [1],
        (earlier: unknown) => {
          const { heapBytes, heapUsedBytes, externalBytes } = host.memory();
          const largest = (name: string): number => {
            const value = (earlier as Readonly<Record<string, unknown>> | null)?.[name];
            return typeof value === 'number' ? value : 0;
          };
          const rows = [
            { name: 'total', used: heapUsedBytes + externalBytes, size: heapBytes + externalBytes },
            { name: 'js_heap', used: heapUsedBytes, size: heapBytes },
            { name: 'js_binaries', used: externalBytes, size: externalBytes },
          ].map(({ name, used, size }) => ({ name, used, size, max: Math.max(size, largest(name)) }));
          return tuple(
            rows.map(({ name, used, size, max }) =>
              atoms({ name: atom(name), block_size: used, carrier_size: size, max_carrier_size: max }),
            ),
            atoms(Object.fromEntries(rows.map(({ name, max }) => [name, max]))),
          );
        },
      ],
    }),
  };
}

/** Returns the names of one kind in a list such as `[{process, Name}, {application, Name}]`. */
function required(requirements: unknown, kind: string): unknown[] {
  if (!Array.isArray(requirements)) return badarg();
  return requirements.flatMap((one) => (one instanceof Tuple && one.at(0) === atom(kind) ? [one.at(1)] : []));
}

/** The name of a process as Elixir shows it: `:stock` or `:counter.init/1`. */
function shortName(process: Process): string {
  const name = shownNameOf(process);
  if (name instanceof Atom) return `:${name.name}`;
  const [module, fn, arity] = name;
  return `:${String(module)}.${String(fn)}/${String(arity)}`;
}

/** Whether a text contains `search`, which is lower case. With `nil`, LiveDashboard asks for everything. */
function contains(texts: readonly string[], search: unknown): boolean {
  if (search === null) return true;
  const wanted = text(search);
  return texts.some((one) => one.toLowerCase().includes(wanted));
}

function sorted<T extends Readonly<Record<string, unknown>>>(
  rows: readonly T[],
  by: unknown,
  direction: unknown,
): readonly T[] {
  const key = by instanceof Atom ? by.name : badarg();
  const sign = direction === atom('desc') ? -1 : 1;
  return [...rows].sort((a, b) => sign * compareTerms(a[key], b[key]));
}
