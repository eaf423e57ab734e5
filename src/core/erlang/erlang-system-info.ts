import type { Host } from '../platform/index.ts';
import type { ProcessSystem } from '../process/index.ts';
import { atom, atomCount } from '../term/atom.ts';
import { charlist } from '../term/list.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { atomName, badarg } from './erlang-error.ts';

export interface SystemView {
  readonly processes: ProcessSystem;
  readonly host: Host;
  /** When more bytes than this are unsent to one node, `send` returns false. */
  readonly highWaterBytes: number;
}

const WORD_BYTES = 8;
/** The highest number of processes that Erlang can allow. */
const PROCESS_LIMIT = 134_217_727;
/** Erlang's defaults. Beamish has no such limits, but tools divide by them, so they must not be 0. */
const PORT_LIMIT = 65_536;
const ETS_LIMIT = 65_536;
const ATOM_LIMIT = 1_048_576;

/**
 * Answers `erlang:system_info/1`. Items that are not listed here, such as the settings of Erlang's garbage
 * collector, fail with `badarg`, as unknown items do in Erlang.
 */
export function systemInfo({ processes, host, highWaterBytes }: SystemView, item: unknown): unknown {
  if (item instanceof Tuple) return ofPair(item);
  switch (atomName(item)) {
    case 'process_count':
      return processes.count;
    case 'process_limit':
      return PROCESS_LIMIT;
    case 'port_count':
    case 'ets_count':
      return 0;
    case 'port_limit':
      return PORT_LIMIT;
    case 'ets_limit':
      return ETS_LIMIT;
    case 'atom_count':
      return atomCount();
    case 'atom_limit':
      return ATOM_LIMIT;
    case 'creation':
      return processes.creation;
    case 'dist_buf_busy_limit':
      return highWaterBytes;
    case 'wordsize':
      return WORD_BYTES;
    // One thread runs all processes.
    case 'schedulers':
    case 'schedulers_online':
    case 'scheduler_id':
      return 1;
    case 'dirty_cpu_schedulers':
    case 'dirty_cpu_schedulers_online':
    case 'dirty_io_schedulers':
    case 'thread_pool_size':
      return 0;
    case 'scheduler_bind_type':
      return atom('unbound');
    case 'scheduler_bindings':
      return tuple(atom('unbound'));
    case 'multi_scheduling':
      return atom('disabled');
    case 'multi_scheduling_blockers':
    case 'normal_multi_scheduling_blockers':
      return [];
    case 'smp_support':
      return false;
    case 'threads':
      return true;
    case 'cpu_topology':
      return undefined;
    case 'logical_processors':
    case 'logical_processors_available':
    case 'logical_processors_online':
      return atom('unknown');
    case 'kernel_poll':
      return true;
    // Beamish speaks the distribution protocol of OTP 25.
    case 'otp_release':
      return charlist('25');
    case 'compat_rel':
      return 25;
    case 'version':
      return charlist('13.0');
    case 'machine':
      return charlist('Beamish');
    case 'system_version':
      return charlist(
        `Beamish on Node.js [speaks the distribution of Erlang/OTP 25] [host:${host.hostname()}]\n`,
      );
    case 'system_architecture':
      return charlist('javascript');
    case 'build_type':
    case 'emu_type':
      return atom('opt');
    case 'debug_compiled':
    case 'dynamic_trace_probes':
      return false;
    case 'dynamic_trace':
      return atom('none');
    case 'heap_type':
      return atom('shared');
    case 'message_queue_data':
      return atom('on_heap');
    case 'allocator':
      return tuple(undefined, [], [], []);
    case 'alloc_util_allocators':
      return [];
    default:
      return badarg();
  }
}

function ofPair({ elements }: Tuple): unknown {
  if (elements.length === 2)
    switch (atomName(elements[0])) {
      case 'wordsize':
        atomName(elements[1], ['internal', 'external']);
        return WORD_BYTES;
      case 'cpu_topology':
        atomName(elements[1], ['defined', 'detected', 'used']);
        return undefined;
    }
  return badarg();
}
