import type { ProcessSystem } from '../process/index.ts';
import { atom } from '../term/atom.ts';
import { tuple } from '../term/tuple.ts';
import { atomName, badarg } from './erlang-error.ts';

export interface Counted {
  readonly stats: { readonly readBytes: number; readonly writtenBytes: number };
}

/**
 * Answers `erlang:statistics/1`. In Erlang, reductions measure work; here they count pieces of work, mostly
 * handled messages. Items that Beamish does not count (context switches, garbage collections) fail with
 * `badarg`, like unknown items.
 *
 * There is one object per node, because some items also return the change since the previous call.
 */
export class Statistics {
  readonly #processes: ProcessSystem;
  readonly #connections: () => Iterable<Counted>;
  /** The connections that were open at the last call. If one has closed since then, its bytes still count. */
  #known: ReadonlySet<Counted> = new Set();
  readonly #closed = { input: 0, output: 0 };
  readonly #startMs: number;
  #lastCallMs: number;
  #lastWork = 0;

  constructor(processes: ProcessSystem, connections: () => Iterable<Counted>) {
    this.#processes = processes;
    this.#connections = connections;
    this.#startMs = this.#lastCallMs = processes.clock.nowMs();
  }

  of(item: unknown): unknown {
    const { clock, scheduler } = this.#processes;
    const runnable = scheduler.waiting;
    switch (atomName(item)) {
      case 'wall_clock': {
        const nowMs = clock.nowMs();
        const sinceMs = nowMs - this.#lastCallMs;
        this.#lastCallMs = nowMs;
        return tuple(Math.floor(nowMs - this.#startMs), Math.floor(sinceMs));
      }
      case 'io': {
        const { input, output } = this.bytes();
        return tuple(tuple(atom('input'), input), tuple(atom('output'), output));
      }
      case 'reductions': {
        const { work } = scheduler;
        const since = work - this.#lastWork;
        this.#lastWork = work;
        return tuple(work, since);
      }
      case 'run_queue':
      case 'total_run_queue_lengths':
      case 'total_run_queue_lengths_all':
        return runnable;
      case 'run_queue_lengths':
      case 'run_queue_lengths_all':
        return [runnable];
      // Active tasks include the running process, which is the one that handles this call.
      case 'total_active_tasks':
      case 'total_active_tasks_all':
        return runnable + 1;
      case 'active_tasks':
      case 'active_tasks_all':
        return [runnable + 1];
      // Erlang also returns `undefined` while this measurement is off.
      case 'scheduler_wall_time':
      case 'scheduler_wall_time_all':
        return undefined;
      default:
        return badarg();
    }
  }

  get uptimeMs(): number {
    return Math.floor(this.#processes.clock.nowMs() - this.#startMs);
  }

  bytes(): { readonly input: number; readonly output: number } {
    const open = new Set(this.#connections());
    const closed = this.#closed;
    for (const connection of this.#known) if (!open.has(connection)) add(closed, connection);
    this.#known = open;
    const sum = { ...closed };
    for (const connection of open) add(sum, connection);
    return sum;
  }
}

function add(sum: { input: number; output: number }, { stats }: Counted): void {
  sum.input += stats.readBytes;
  sum.output += stats.writtenBytes;
}
