/**
 * The debugging functions of Erlang's module `sys` for one process: `trace` prints each event, `log` keeps
 * the last events, `statistics` counts messages, and `install` adds a function that sees all events. The
 * events are those of gen_server, Erlang's module for processes that answer calls: `{in, Message}` before a
 * message is handled, then `{out, Reply, From, State}` or `{noreply, State}`.
 */
import {
  At,
  type Caller,
  Cast,
  Down,
  Exit,
  GEN_CALL,
  GEN_CAST,
  NodeDown,
  NodeUp,
  PendingCall,
  type Process,
  reasonOf,
} from '../process/index.ts';
import { Io } from '../process/io.ts';
import { type Atom, atom } from '../term/atom.ts';
import type { Pid } from '../term/identifiers.ts';
import { equalTerms } from '../term/order.ts';
import { inspectTerm } from '../term/print.ts';
import { Tuple, tuple } from '../term/tuple.ts';

const OK = atom('ok');
const ERROR = atom('error');
const UNKNOWN_DEBUG = atom('unknown_debug');
const IN = atom('in');
const OUT = atom('out');
const NOREPLY = atom('noreply');
const DONE = atom('done');
const LOG_LENGTH = 10;
/** How many events may wait for an installed function. If there are more, the function is removed. */
const MAX_WAITING = 1_000;

/** A debug function of `sys:install/2`. It runs on the node that installed it, for one event at a time. */
interface Installed {
  readonly key: unknown;
  readonly fun: unknown;
  readonly node: string;
  state: unknown;
  waiting: number;
  last: Promise<void>;
}

interface Counts {
  readonly startMs: number;
  in: number;
  out: number;
}

export class SysDebug {
  readonly #process: Process;
  readonly #readState: () => unknown;
  #trace = false;
  #log: { readonly length: number; events: readonly Tuple[] } | undefined;
  #counts: Counts | undefined;
  #installed: readonly Installed[] = [];
  readonly #listeners = new Set<(event: Tuple) => void>();
  /** Replies sent since the current message arrived. */
  #answers = 0;

  constructor(process: Process, readState: () => unknown) {
    this.#process = process;
    this.#readState = readState;
  }

  get isOn(): boolean {
    return (
      this.#trace ||
      this.#log !== undefined ||
      this.#counts !== undefined ||
      this.#installed.length > 0 ||
      this.#listeners.size > 0
    );
  }

  get logged(): readonly Tuple[] {
    return this.#log?.events ?? [];
  }

  /** The debug options for `sys:get_status/1`. They lack `log`, because only OTP itself knows its form. */
  get options(): readonly Tuple[] {
    return this.#trace ? [tuple(atom('trace'), true)] : [];
  }

  observe(listener: (event: Tuple) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  received(message: unknown): void {
    this.#answers = 0;
    this.#event(tuple(IN, termOf(message)));
  }

  answered(to: Pid, tag: unknown, value: unknown): void {
    this.#answers += 1;
    this.#event(tuple(OUT, value, tuple(to, tag), this.#state()));
  }

  handled(): void {
    if (this.#answers === 0 && this.isOn) this.#event(tuple(NOREPLY, this.#state()));
  }

  /**
   * Carries out `{debug, What}` and returns the reply: `unknown_debug` for an unknown option, as in OTP.
   * Logging to a file is refused.
   * @param callerNode - where an installed function will run
   */
  command(request: unknown, callerNode: string): unknown {
    const what = request instanceof Tuple && request.length === 2 ? request.elements[1] : undefined;
    if (what === atom('no_debug')) {
      this.#trace = false;
      this.#log = this.#counts = undefined;
      this.#installed = [];
      return OK;
    }
    if (!(what instanceof Tuple && what.length === 2)) return UNKNOWN_DEBUG;
    const [name, value] = what;
    switch (name) {
      case atom('trace'):
        if (typeof value !== 'boolean') return UNKNOWN_DEBUG;
        this.#trace = value;
        return OK;
      case atom('statistics'):
        return this.#statistics(value);
      case atom('log'):
        return this.#logs(value);
      case atom('log_to_file'):
        return value === false ? OK : tuple(ERROR, atom('open_file'));
      case atom('install'):
        return this.#install(value, callerNode);
      case atom('remove'):
        this.#installed = this.#installed.filter(({ key }) => !equalTerms(key, value));
        return OK;
    }
    return UNKNOWN_DEBUG;
  }

  #statistics(value: unknown): unknown {
    const { clock } = this.#process.system;
    if (value === atom('get')) {
      if (this.#counts === undefined) return tuple(OK, atom('no_statistics'));
      const { startMs, in: messagesIn, out } = this.#counts;
      return tuple(OK, [
        tuple(atom('start_time'), localTime(startMs)),
        tuple(atom('current_time'), localTime(clock.wallMs())),
        // Not counted in Beamish.
        tuple(atom('reductions'), 0),
        tuple(atom('messages_in'), messagesIn),
        tuple(atom('messages_out'), out),
      ]);
    }
    if (typeof value !== 'boolean') return UNKNOWN_DEBUG;
    if (!value) this.#counts = undefined;
    else this.#counts ??= { startMs: clock.wallMs(), in: 0, out: 0 };
    return OK;
  }

  #logs(value: unknown): unknown {
    const events = this.logged;
    if (value === atom('get')) return tuple(OK, events);
    if (value === atom('print')) {
      for (const event of events) this.#print(event);
      return OK;
    }
    if (value === false) {
      this.#log = undefined;
      return OK;
    }
    const length = value === true ? LOG_LENGTH : sizeOf(value);
    if (length === undefined) return UNKNOWN_DEBUG;
    // As in OTP, a log that is already on keeps its length.
    this.#log ??= { length, events: [] };
    return OK;
  }

  #install(value: unknown, node: string): unknown {
    if (!(value instanceof Tuple && (value.length === 2 || value.length === 3))) return UNKNOWN_DEBUG;
    const [key, fun, state] = value.length === 3 ? value : [value.at(0), ...value];
    if (this.#installed.some((one) => equalTerms(one.key, key))) return OK;
    this.#installed = [{ key, fun, node, state, waiting: 0, last: Promise.resolve() }, ...this.#installed];
    return OK;
  }

  #event(event: Tuple): void {
    if (this.#trace) this.#print(event);
    if (this.#log !== undefined) {
      const { length, events } = this.#log;
      this.#log = { length, events: [...events, event].slice(-length) };
    }
    if (this.#counts !== undefined) {
      if (event.at(0) === IN) this.#counts.in += 1;
      if (event.at(0) === OUT) this.#counts.out += 1;
    }
    for (const one of this.#installed) this.#run(one, event);
    for (const listener of [...this.#listeners]) listener(event);
  }

  /**
   * Runs a debug function on its node. Removes the function when it returns `done`, fails, cannot be reached
   * or is too slow. As in OTP, a thrown value counts like a returned value.
   */
  #run(one: Installed, event: Tuple): void {
    const { remoteCaller } = this.#process.system;
    const remove = (): void => {
      this.#installed = this.#installed.filter((other) => other !== one);
    };
    one.waiting += 1;
    if (remoteCaller === undefined || one.waiting > MAX_WAITING) {
      remove();
      return;
    }
    one.last = one.last.then(async () => {
      one.waiting -= 1;
      if (!this.#installed.includes(one)) return;
      try {
        const args = [one.state, event, this.#name()];
        one.state = await remoteCaller(one.node, 'erlang', 'apply', [one.fun, args]);
      } catch (error) {
        const [kind, value] = exceptionOf(reasonOf(error));
        one.state = kind === atom('throw') ? value : DONE;
      }
      if (one.state === DONE) remove();
    });
  }

  #print(event: Tuple): void {
    const [kind, what, third, state] = event;
    const name = inspectTerm(this.#name());
    const line =
      kind === IN
        ? receivedLine(what)
        : kind === OUT
          ? `sent ${inspectTerm(what)} to ${inspectTerm((third as Tuple).at(0))}, new state ${inspectTerm(state)}`
          : `new state ${inspectTerm(what)}`;
    // The text is lost if the process that writes it (the group leader) has ended.
    new Io(this.#process).write(`*DBG* ${name} ${line}\n`).catch(() => undefined);
  }

  #name(): Atom | Pid {
    const { pid, extras } = this.#process;
    const name = extras?.names?.[0];
    return name === undefined ? pid : atom(name);
  }

  /** Returns `undefined` if reading the state throws: debugging must not crash the process. */
  #state(): unknown {
    try {
      return this.#readState();
    } catch {
      return undefined;
    }
  }
}

function receivedLine(message: unknown): string {
  if (message instanceof Tuple && message.at(0) === GEN_CALL)
    return `got call ${inspectTerm(message.at(2))} from ${inspectTerm((message.at(1) as Tuple).at(0))}`;
  if (message instanceof Tuple && message.at(0) === GEN_CAST) return `got cast ${inspectTerm(message.at(1))}`;
  return `got ${inspectTerm(message)}`;
}

/** Returns the number N of `{true, N}`, which is the new length of the log. */
function sizeOf(value: unknown): number | undefined {
  const [on, length] = value instanceof Tuple && value.length === 2 ? value : [];
  return on === true && Number.isSafeInteger(length) && (length as number) >= 1
    ? (length as number)
    : undefined;
}

/** Converts a message of Beamish to the term that an Erlang process would receive. */
export function termOf(message: unknown): unknown {
  if (message instanceof PendingCall) {
    return tuple(GEN_CALL, tuple((message.caller as Caller).pid, []), message.toRequest());
  }
  if (message instanceof Cast) return tuple(GEN_CAST, message.toTerm());
  if (message instanceof Down) {
    const { ref, pid, reason } = message;
    const what = pid instanceof At ? tuple(pid.name, atom(pid.node)) : pid;
    return tuple(atom('DOWN'), ref, atom('process'), what, reason);
  }
  if (message instanceof Exit) return tuple(atom('EXIT'), message.pid, message.reason);
  if (message instanceof NodeUp) return tuple(atom('nodeup'), atom(message.node));
  if (message instanceof NodeDown) return tuple(atom('nodedown'), atom(message.node));
  return message;
}

/**
 * Splits the exit reason of a function that failed on another node into the class of the exception (`throw`,
 * `error` or `exit`) and its value.
 */
export function exceptionOf(reason: unknown): readonly [kind: Atom, value: unknown] {
  if (reason instanceof Tuple && reason.length === 2) {
    const [first, second] = reason;
    if (first === atom('nocatch')) return [atom('throw'), second];
    if (Array.isArray(second)) return [ERROR, first];
  }
  return [atom('exit'), reason];
}

function localTime(wallMs: number): Tuple {
  const at = new Date(wallMs);
  return tuple(
    tuple(at.getFullYear(), at.getMonth() + 1, at.getDate()),
    tuple(at.getHours(), at.getMinutes(), at.getSeconds()),
  );
}
