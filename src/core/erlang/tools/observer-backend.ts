/**
 * The module `observer_backend`. Erlang's monitoring tools observer and etop call it on the node that they
 * show. Its answers have the same form as those of an Erlang node. A Beamish node has no ports, tables or
 * sockets of Erlang, so these lists are empty.
 */

import type { Process, ProcessSystem, Self } from '../../process/index.ts';
import { processBytes } from '../../process/long-mailboxes.ts';
import { atom } from '../../term/atom.ts';
import type { Pid } from '../../term/identifiers.ts';
import { charlist } from '../../term/list.ts';
import { type Tuple, tuple } from '../../term/tuple.ts';
import { memory } from '../erlang-memory.ts';
import { currentFunctionOf, shownNameOf } from '../erlang-process-info.ts';
import type { Statistics } from '../erlang-statistics.ts';
import { type SystemView, systemInfo } from '../erlang-system-info.ts';
import type { ExportedModules } from '../exports.ts';
import { otpModule } from '../otp-module.ts';
import { VERSION } from './applications.ts';
import { receiveWithin } from './receive.ts';

export interface BackendView extends SystemView {
  readonly statistics: Statistics;
}

/** How many processes one message of `procs_info` contains, as in Erlang. */
const CHUNK = 10_000;

const SYSTEM_ITEMS = [
  ...['logical_processors', 'logical_processors_online', 'logical_processors_available', 'schedulers'],
  ...['schedulers_online', 'otp_release', 'version', 'system_architecture', 'kernel_poll', 'smp_support'],
  ...[
    'threads',
    'thread_pool_size',
    'process_count',
    'atom_limit',
    'atom_count',
    'process_limit',
    'port_limit',
  ],
  ...['port_count', 'ets_limit', 'ets_count', 'dist_buf_busy_limit'],
];

export function observerBackend(view: BackendView): ExportedModules[string] {
  const { processes, host, statistics } = view;

  const etopInfo = (self: Self): Tuple => {
    const all = processes.all().filter(({ pid }) => pid !== self.pid);
    return tuple(
      atom('etop_info'),
      timestamp(processes),
      all.length,
      // Erlang does not set the field `wall_clock` either.
      undefined,
      schedulerWallTime(host, statistics),
      processes.scheduler.waiting,
      [],
      memory(
        host,
        ['total', 'processes', 'ets', 'atom', 'code', 'binary'].map((item) => atom(item)),
      ),
      all.map(etopProcess),
    );
  };

  const systemInfos = (): readonly unknown[] => {
    const { input, output } = statistics.bytes();
    const values = {
      uptime: statistics.uptimeMs,
      run_queue: processes.scheduler.waiting,
      io_input: input,
      io_output: output,
      schedulers_available: 1,
      wordsize_internal: systemInfo(view, atom('wordsize')),
      wordsize_external: systemInfo(view, atom('wordsize')),
      alloc_info: allocators(host),
    };
    return [
      ...Object.entries(values).map(([item, value]) => tuple(atom(item), value)),
      ...SYSTEM_ITEMS.map((item) => tuple(atom(item), systemInfo(view, atom(item)))),
      ...(memory(host) as Tuple[]),
    ];
  };

  return otpModule({
    vsn: [[0], () => tuple(atom('ok'), charlist(VERSION))],
    sys_info: [[0], systemInfos],
    get_port_list: [[0], () => []],
    get_socket_list: [[0], () => []],
    socket_info: [[0], () => []],
    get_table_list: [[2], () => []],
    procs_info: [
      [1],
      function (collector: Pid) {
        const all = processes.all().map(etopProcess);
        for (let from = 0; from < all.length; from += CHUNK)
          this.send(collector, tuple(atom('procs_info'), this.pid, all.slice(from, from + CHUNK)));
      },
    ],
    etop_collect: [
      [1],
      function (collector: Pid) {
        this.send(collector, tuple(this.pid, etopInfo(this)));
      },
    ],
    // Sends measurements until a message arrives. This process is linked to the caller, and ends with it.
    fetch_stats: [
      [2],
      async function (parent: Pid, intervalMs: number) {
        for (;;) {
          if ((await receiveWithin(this, intervalMs)) !== undefined) return;
          const { input, output } = statistics.bytes();
          const io = tuple(tuple(atom('input'), input), tuple(atom('output'), output));
          this.send(parent, tuple(atom('stats'), 1, schedulerWallTime(host, statistics), io, memory(host)));
        }
      },
    ],
  });
}

function etopProcess(process: Process): Tuple {
  return tuple(
    atom('etop_proc_info'),
    process.pid,
    processBytes(process),
    // Reductions, Erlang's measure of work, are not known for a single process.
    0,
    shownNameOf(process),
    0,
    currentFunctionOf(process),
    process.mailbox?.length ?? 0,
  );
}

/** Returns `{MegaSeconds, Seconds, MicroSeconds}` since 1970. */
function timestamp({ clock }: ProcessSystem): Tuple {
  const ms = Math.floor(clock.wallMs());
  const seconds = Math.floor(ms / 1_000);
  return tuple(Math.floor(seconds / 1e6), seconds % 1e6, (ms % 1_000) * 1_000);
}

/**
 * Returns `[{1, Active, Total}]` in microseconds, as Erlang's `statistics(scheduler_wall_time)` does: how
 * long the event loop has worked, and the time since it started. Observer divides by the difference between
 * two values of `Total`, which must not be 0.
 */
export function schedulerWallTime(host: BackendView['host'], { uptimeMs }: Statistics): readonly Tuple[] {
  const { busyMs, idleMs } = host.loopTime?.() ?? { busyMs: 0, idleMs: uptimeMs };
  return [tuple(1, Math.round(busyMs * 1_000), Math.round((busyMs + idleMs) * 1_000))];
}

/**
 * Returns the memory of the JavaScript engine in the form of Erlang's `system_info({allocator_sizes, _})`.
 * The heap and the binary data outside of it appear as two allocators.
 */
function allocators(host: BackendView['host']): readonly Tuple[] {
  const { heapBytes, heapUsedBytes, externalBytes } = host.memory();
  const one = (name: string, usedBytes: number, bytes: number): Tuple => {
    const type = atom(name);
    const blocks = tuple(atom('blocks'), [
      tuple(type, [tuple(atom('size'), usedBytes, usedBytes, usedBytes)]),
    ]);
    const carriers = tuple(atom('carriers_size'), bytes, bytes, bytes);
    return tuple(type, [tuple(atom('instance'), 0, [tuple(atom('mbcs'), [blocks, carriers])])]);
  };
  return [one('js_heap', heapUsedBytes, heapBytes), one('js_binaries', externalBytes, externalBytes)];
}
