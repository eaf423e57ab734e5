/**
 * Answers `erlang:process_info/1,2`. An actor looks like a `gen_server`, so its dictionary has
 * `$initial_call` and `$ancestors`, which tools read. Heap sizes and reductions (Erlang's measure of work)
 * are not known per process, so they are 0. The memory is an estimate.
 */
import { dictionaryOf } from '../actor/sys.ts';
import {
  At,
  Cast,
  GEN_CALL,
  GEN_CAST,
  PendingCall,
  type Process,
  type ProcessSystem,
  withoutTick,
} from '../process/index.ts';
import { processBytes } from '../process/long-mailboxes.ts';
import { BodyBehaviour } from '../process/program.ts';
import { type Atom, atom, labelAtom } from '../term/atom.ts';
import { atoms } from '../term/atom-map.ts';
import type { Pid } from '../term/identifiers.ts';
import { type Tuple, tuple } from '../term/tuple.ts';

/** The items of `erlang:process_info/1`, in Erlang's order. */
const COMMON = [
  'registered_name',
  'current_function',
  'initial_call',
  'status',
  'message_queue_len',
  'links',
  'dictionary',
  'trap_exit',
  'error_handler',
  'priority',
  'group_leader',
  'total_heap_size',
  'heap_size',
  'stack_size',
  'reductions',
  'garbage_collection',
  'suspending',
] as const;

/** Items that only `erlang:process_info/2` returns. `parent` exists since OTP 25, `label` since OTP 27. */
const OTHERS = [
  'binary',
  'catchlevel',
  'current_location',
  'current_stacktrace',
  'garbage_collection_info',
  'label',
  'last_calls',
  'max_heap_size',
  'memory',
  'message_queue_data',
  'messages',
  'min_bin_vheap_size',
  'min_heap_size',
  'monitored_by',
  'monitors',
  'parent',
  'sequential_trace_token',
  'trace',
] as const;

type ProcessItem = (typeof COMMON)[number] | (typeof OTHERS)[number];

export function isProcessItem(name: string): name is ProcessItem {
  return (COMMON as readonly string[]).includes(name) || (OTHERS as readonly string[]).includes(name);
}

const STATUS = { starting: 'runnable', waiting: 'waiting', running: 'running', ending: 'exiting' } as const;

export class ProcessInfo {
  readonly #processes: ProcessSystem;

  constructor(processes: ProcessSystem) {
    this.#processes = processes;
  }

  /** Returns undefined if the process is not alive. */
  all(pid: Pid): readonly Tuple[] | undefined {
    const process = this.#processes.lookup(pid);
    return process && COMMON.flatMap((item) => this.#item(process, item) ?? []);
  }

  /** Returns `[]` for the registered name if the process has none, and undefined if it is not alive. */
  one(pid: Pid, item: ProcessItem): Tuple | readonly [] | undefined {
    const process = this.#processes.lookup(pid);
    return process && (this.#item(process, item) ?? []);
  }

  /** OTP 26 and newer can ask for one entry of the dictionary. */
  dictionaryEntry(pid: Pid, key: unknown): Tuple | undefined {
    const process = this.#processes.lookup(pid);
    if (process === undefined) return undefined;
    const entries = this.#value(process, 'dictionary') as Tuple[];
    const found = entries.find((entry) => entry.elements[0] === key);
    return tuple(tuple(atom('dictionary'), key), found?.elements[1]);
  }

  #item(process: Process, item: ProcessItem): Tuple | undefined {
    const value = this.#value(process, item);
    return value === undefined ? undefined : tuple(atom(item), value);
  }

  /** Returns undefined only for the registered name of a process that has none. */
  #value(process: Process, item: ProcessItem): unknown {
    const info = this.#processes.info(process.pid)!;
    const { extras } = process;
    const isActor = isActorProcess(process);
    switch (item) {
      case 'registered_name':
        return info.names[0] === undefined ? undefined : atom(info.names[0]);
      case 'current_function':
        return currentFunctionOf(process);
      case 'initial_call':
        return isActor ? mfa('proc_lib', 'init_p', 5) : mfa('erlang', 'apply', 2);
      case 'status':
        return atom(STATUS[info.status]);
      case 'message_queue_len':
        return info.messageQueueLength;
      case 'messages':
        return this.#messages(process);
      case 'links':
        return info.links;
      case 'monitors':
        return info.monitors.map((watched) =>
          tuple(atom('process'), watched instanceof At ? tuple(watched.name, atom(watched.node)) : watched),
        );
      case 'monitored_by':
        return info.monitoredBy;
      case 'dictionary':
        return isActor ? dictionaryOf(process) : [];
      case 'trap_exit':
        return info.trapExit;
      case 'error_handler':
        return atom('error_handler');
      case 'priority':
        return atom('normal');
      case 'group_leader':
        return this.#processes.groupLeaderOf(process);
      case 'parent':
        return extras?.parent ?? atom('undefined');
      case 'label':
        return info.label;
      case 'current_location':
        return tuple(...(this.#value(process, 'current_function') as Tuple), []);
      case 'current_stacktrace':
        return [this.#value(process, 'current_location')];
      case 'memory':
        return processBytes(process);
      case 'total_heap_size':
      case 'heap_size':
      case 'stack_size':
      case 'min_heap_size':
      case 'min_bin_vheap_size':
      case 'reductions':
      case 'catchlevel':
      case 'trace':
        return 0;
      case 'max_heap_size':
        return atoms({ size: 0, kill: false, error_logger: false });
      case 'message_queue_data':
        return atom('on_heap');
      case 'last_calls':
        return false;
      case 'garbage_collection':
      case 'garbage_collection_info':
      case 'suspending':
      case 'binary':
      case 'sequential_trace_token':
        return [];
    }
  }

  /** Local calls and casts appear as the terms that an Erlang process would have. */
  #messages(process: Process): unknown[] {
    const { mailbox } = process;
    return Array.from({ length: mailbox?.length ?? 0 }, (_, index) => {
      const message = mailbox!.at(index);
      if (message instanceof Cast) return tuple(GEN_CAST, message.toTerm());
      if (!(message instanceof PendingCall)) return withoutTick(message);
      return tuple(GEN_CALL, tuple(message.caller.pid, []), message.toRequest());
    });
  }
}

function isActorProcess({ behaviour }: Process): boolean {
  return !(behaviour instanceof BodyBehaviour);
}

export function currentFunctionOf(process: Process): Tuple {
  return isActorProcess(process) ? mfa('gen_server', 'loop', 7) : mfa('erlang', 'apply', 2);
}

/** As `proc_lib:translate_initial_call/1`, returns the function that an actor seems to have started with. */
export function translatedInitialCallOf(process: Process): Tuple {
  return isActorProcess(process) ? mfa(process.label, 'init', 1) : mfa('proc_lib', 'init_p', 5);
}

/**
 * Returns the registered name of a process. Without one, returns the function that an actor seems to have
 * started with, or the name of the function that a process without an actor runs.
 */
export function shownNameOf(process: Process): Atom | Tuple {
  const name = process.extras?.names?.[0];
  if (name !== undefined) return atom(name);
  return isActorProcess(process) ? translatedInitialCallOf(process) : labelAtom(process.label);
}

function mfa(module: string, fn: string, arity: number): Tuple {
  return tuple(labelAtom(module), atom(fn), arity);
}
