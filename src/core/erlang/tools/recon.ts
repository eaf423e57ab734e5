/**
 * The functions of the Erlang library recon that look at processes and at the node. Their results have the
 * same form as in recon, but the lists of ports (files and sockets) are empty.
 */

import type { Self } from '../../process/index.ts';
import { Atom, atom } from '../../term/atom.ts';
import { Pid } from '../../term/identifiers.ts';
import { type Tuple, tuple } from '../../term/tuple.ts';
import { atomName, badarg } from '../erlang-error.ts';
import { memory } from '../erlang-memory.ts';
import { isProcessItem, ProcessInfo } from '../erlang-process-info.ts';
import type { ExportedModules } from '../exports.ts';
import { otpModule } from '../otp-module.ts';
import { type BackendView, schedulerWallTime } from './observer-backend.ts';
import { receiveWithin } from './receive.ts';

const CATEGORIES: Readonly<Record<string, readonly string[]>> = {
  meta: ['registered_name', 'dictionary', 'group_leader', 'status'],
  signals: ['links', 'monitors', 'monitored_by', 'trap_exit'],
  location: ['initial_call', 'current_stacktrace'],
  memory_used: ['memory', 'message_queue_len', 'heap_size', 'total_heap_size', 'garbage_collection'],
  work: ['reductions'],
};

export function recon(view: BackendView): ExportedModules[string] {
  const { processes, host, statistics } = view;
  const processInfo = new ProcessInfo(processes);

  const item = (pid: Pid, name: string): unknown => {
    if (name === 'binary_memory') return tuple(atom(name), 0);
    if (!isProcessItem(name)) return badarg();
    const found = processInfo.one(pid, name);
    return Array.isArray(found) ? tuple(atom(name), []) : found;
  };
  const pidOf = (process: unknown): Pid =>
    (process instanceof Atom
      ? processes.whereis(process.name)
      : process instanceof Pid
        ? process
        : undefined) ?? badarg();
  const info = (process: unknown, what: unknown): unknown => {
    const pid = pidOf(process);
    if (!processes.isAlive(pid)) return undefined;
    if (Array.isArray(what)) return what.map((one) => item(pid, atomName(one)));
    const name = atomName(what);
    const items = CATEGORIES[name];
    return items === undefined
      ? item(pid, name)
      : tuple(
          what,
          items.map((one) => item(pid, one)),
        );
  };

  /** Returns `{Pid, Value, [Name, {current_function, _}, {initial_call, _}]}` for all but the caller. */
  const values = (self: Self, attribute: unknown): Tuple[] => {
    const name = atomName(attribute);
    return processes.all().flatMap(({ pid, extras }) => {
      if (pid === self.pid) return [];
      const registered = extras?.names?.[0];
      const found = [
        ...(registered === undefined ? [] : [atom(registered)]),
        item(pid, 'current_function'),
        item(pid, 'initial_call'),
      ];
      return [tuple(pid, (item(pid, name) as Tuple).at(1), found)];
    });
  };
  const highest = (all: readonly Tuple[], count: number): readonly Tuple[] =>
    [...all].sort((a, b) => Number(b.at(1)) - Number(a.at(1))).slice(0, count);

  const usage = (before: readonly Tuple[], after: readonly Tuple[]): readonly Tuple[] => {
    const part = (index: number): number => Number(after[0]!.at(index)) - Number(before[0]!.at(index));
    const totalUs = part(2);
    return [tuple(1, totalUs === 0 ? 0 : part(1) / totalUs)];
  };

  return otpModule({
    info: [
      [1, 2],
      (process, ...what) =>
        what.length === 1
          ? info(process, what[0])
          : Object.keys(CATEGORIES).map((category) => info(process, atom(category))),
    ],
    proc_count: [
      [2],
      function (attribute, count: number) {
        return highest(values(this, attribute), count);
      },
    ],
    proc_window: [
      [3],
      async function (attribute, count: number, ms: number) {
        const first = new Map(values(this, attribute).map((one) => [one.at(0), Number(one.at(1))]));
        await receiveWithin(this, ms);
        const changes = values(this, attribute).map((one) =>
          tuple(one.at(0), Number(one.at(1)) - (first.get(one.at(0)) ?? 0), one.at(2)),
        );
        return highest(changes, count);
      },
    ],
    scheduler_usage: [
      [1],
      async function (ms: number) {
        const before = schedulerWallTime(host, statistics);
        await receiveWithin(this, ms);
        return usage(before, schedulerWallTime(host, statistics));
      },
    ],
    node_stats_list: [
      [2],
      async function (repeats: number, ms: number) {
        const list: Tuple[] = [];
        for (let i = 0; i < repeats; i += 1) {
          const before = { ...statistics.bytes(), work: processes.scheduler.work };
          const wallTime = schedulerWallTime(host, statistics);
          await receiveWithin(this, ms);
          const after = statistics.bytes();
          const sizes = ['total', 'processes_used', 'atom_used', 'binary', 'ets'].map((name) =>
            memory(host, atom(name)),
          );
          const absolute = {
            process_count: processes.count,
            run_queue: processes.scheduler.waiting,
            memory_total: sizes[0],
            memory_procs: sizes[1],
            memory_atoms: sizes[2],
            memory_bin: sizes[3],
            memory_ets: sizes[4],
          };
          const increments = {
            bytes_in: after.input - before.input,
            bytes_out: after.output - before.output,
            // Beamish does not count the work of the garbage collector.
            gc_count: 0,
            gc_words_reclaimed: 0,
            reductions: processes.scheduler.work - before.work,
            scheduler_usage: usage(wallTime, schedulerWallTime(host, statistics)),
          };
          const entries = (values: object) =>
            Object.entries(values).map(([key, value]) => tuple(atom(key), value));
          list.unshift(tuple(entries(absolute), entries(increments)));
        }
        return list;
      },
    ],
    tcp: [[0], () => []],
    udp: [[0], () => []],
    sctp: [[0], () => []],
    files: [[0], () => []],
    port_types: [[0], () => []],
    inet_count: [[2], () => []],
    inet_window: [[3], () => []],
  });
}
