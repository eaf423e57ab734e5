/**
 * Answers Erlang's module `sys` for one process: `terminate`, `get_state`, `get_status`, `replace_state`,
 * `suspend`, `resume` and the debugging functions (`SysDebug`).
 *
 * A suspended process handles only system messages and the exit of its parent, which ends it. It handles the
 * other messages after `resume`, in their order.
 *
 * @see OTP, sys.erl, suspend_loop/6
 */
import { isPromise } from '../platform/listeners.ts';
import {
  At,
  Down,
  isUnsendable,
  PendingCall,
  type Process,
  type ProcessSystem,
  reasonOf,
  type Self,
  UNDEF,
  unsendableReason,
} from '../process/index.ts';
import { Atom, atom, labelAtom } from '../term/atom.ts';
import { atoms } from '../term/atom-map.ts';
import { Pid } from '../term/identifiers.ts';
import { charlist } from '../term/list.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { exceptionOf, SysDebug } from './sys-debug.ts';

const SYSTEM = atom('system');
const OK = atom('ok');
const ERROR = atom('error');
const RUNNING = atom('running');
const SUSPENDED = atom('suspended');
/** To Erlang's tools, every actor looks like a process of gen_server. */
const GEN_SERVER = atom('gen_server');
const PROBE = atom('beamish_probe');
/** How long `expectsOk` waits for an answer: less than the 5,000 ms that `sys:get_state/1` waits for us. */
const PROBE_MS = 2_000;

/** Whether a message is `{system, {Pid, Tag}, Request}`, as `sys` and `gen_server:stop/1` send it. */
export function isSystemRequest(message: Tuple): boolean {
  const { elements } = message;
  if (elements[0] !== SYSTEM || elements.length !== 3) return false;
  const from = elements[1];
  return from instanceof Tuple && from.length === 2 && from.elements[0] instanceof Pid;
}

interface SysState {
  read(): unknown;
  readonly replace?: ((state: unknown) => void) | undefined;
}

export class Sys {
  readonly #process: Process;
  readonly #state: SysState;
  readonly debug: SysDebug;
  #held: unknown[] | undefined = undefined;

  constructor(process: Process, state: SysState) {
    this.#process = process;
    this.#state = state;
    this.debug = new SysDebug(process, state.read);
  }

  get suspended(): boolean {
    return this.#held !== undefined;
  }

  hold(message: unknown): void {
    this.#held!.push(message);
    if (!(message instanceof PendingCall)) return;
    // The call must fail if the process ends before it has handled the call.
    const extra = this.#process.extra;
    extra.unanswered ??= new Set();
    extra.unanswered.add(message);
  }

  /** @param handle - handles one message that was held, after `resume` */
  handle(message: Tuple, handle: (message: unknown) => unknown): unknown {
    const [, from, request] = message.elements as [unknown, Tuple, unknown];
    const answer = (value: unknown): void => this.#answer(from, value);
    const name = request instanceof Tuple ? request.elements[0] : request;
    switch (name instanceof Atom ? name.name : '') {
      case 'terminate':
        if (!(request instanceof Tuple) || request.length !== 2) break;
        answer(OK);
        this.#process.system.terminate(this.#process, request.elements[1], undefined);
        return undefined;
      case 'get_state':
        this.#answerState(from, 'system_get_state', this.#state.read);
        return undefined;
      case 'get_status':
        this.#answerWith(from, 'format_status', () => this.#status());
        return undefined;
      case 'replace_state':
        if (!(request instanceof Tuple) || request.length !== 2) break;
        return this.#replaceState(from, request.elements[1]);
      case 'suspend':
        this.#held ??= [];
        answer(OK);
        return undefined;
      case 'resume':
        answer(OK);
        return this.#resume(handle);
      case 'debug':
        this.#answerWith(from, 'debug', () => this.debug.command(request, (from.elements[0] as Pid).node));
        return undefined;
    }
    this.#answerWith(from, 'system_request', () => tuple(ERROR, tuple(atom('unknown_system_msg'), request)));
    return undefined;
  }

  #resume(handle: (message: unknown) => unknown): unknown {
    const held = this.#held;
    this.#held = undefined;
    if (held === undefined || held.length === 0) return undefined;
    const process = this.#process;
    const next = (from: number): unknown => {
      for (let i = from; i < held.length; i += 1) {
        const message = held[i];
        if (message instanceof PendingCall) process.extras?.unanswered?.delete(message);
        const result = handle(message);
        if (isPromise(result)) return result.then(() => (process.alive ? next(i + 1) : undefined));
        if (!process.alive) return undefined;
        process.current = undefined;
      }
      return undefined;
    };
    return next(0);
  }

  /**
   * Returns the answer to `sys:get_status/1`:
   * `{status, Pid, {module, Mod}, [PDict, SysState, Parent, Debug, Misc]}`. `Misc` has the same content as
   * for a gen_server.
   */
  #status(): Tuple {
    const { pid, label, extras } = this.#process;
    const parent = extras?.parent ?? pid;
    const state = this.suspended ? SUSPENDED : RUNNING;
    const name = extras?.names?.[0] ?? label;
    const data = atom('data');
    return tuple(atom('status'), pid, tuple(atom('module'), GEN_SERVER), [
      dictionaryOf(this.#process),
      state,
      parent,
      this.debug.options,
      [
        tuple(atom('header'), charlist(`Status for generic server ${name}`)),
        tuple(data, [
          tuple(charlist('Status'), state),
          tuple(charlist('Parent'), parent),
          tuple(charlist('Logged events'), this.debug.logged),
        ]),
        tuple(data, [tuple(charlist('State'), this.#state.read())]),
      ],
    ]);
  }

  /**
   * The new state is the result of an Erlang function, which cannot run here. So the node that sent the
   * function calls it. The process handles no other message meanwhile.
   */
  async #replaceState(from: Tuple, fun: unknown): Promise<void> {
    const { node } = from.elements[0] as Pid;
    const { read, replace } = this.#state;
    const { remoteCaller, node: here } = this.#process.system;
    const callback = 'system_replace_state';
    if (replace === undefined || remoteCaller === undefined || node === here) {
      this.#answer(from, this.#failed(callback, UNDEF));
      return;
    }
    try {
      const replaced = await remoteCaller(node, 'erlang', 'apply', [fun, [read()]]);
      if (!this.#process.alive) return;
      replace(replaced);
      this.#answerState(from, callback, () => replaced);
    } catch (error) {
      const [kind, value] = exceptionOf(reasonOf(error));
      this.#refuse(from, callback, value, kind);
    }
  }

  /** Answers with a state, in the form that the caller's release of OTP expects. */
  #answerState(from: Tuple, callback: string, make: () => unknown): void {
    const [caller, tag] = from.elements as [Pid, unknown];
    const { system } = this.#process;
    if (caller.node === system.node || isProbe(tag)) {
      this.#answerWith(from, callback, make);
      return;
    }
    let state: unknown;
    try {
      state = make();
    } catch (error) {
      this.#refuse(from, callback, reasonOf(error));
      return;
    }
    expectsOk(system, caller.node)
      .then((withOk) => this.#answerWith(from, callback, () => (withOk ? tuple(OK, state) : state)))
      .catch((error) => system.fail(this.#process, error));
  }

  /** If the value cannot be read or encoded, the caller gets the reason, and the process goes on. */
  #answerWith(from: Tuple, callback: string, make: () => unknown): void {
    try {
      this.#answer(from, make());
    } catch (error) {
      this.#refuse(from, callback, isUnsendable(error) ? unsendableReason(error) : reasonOf(error));
    }
  }

  #refuse(from: Tuple, callback: string, reason: unknown, kind?: Atom): void {
    try {
      this.#answer(from, this.#failed(callback, reason, kind));
    } catch (error) {
      // The reason itself cannot be encoded.
      if (!isUnsendable(error)) throw error;
      this.#answer(from, this.#failed(callback, unsendableReason(error)));
    }
  }

  #failed(callback: string, reason: unknown, kind: Atom = ERROR): Tuple {
    const where = tuple(GEN_SERVER, atom(callback));
    return tuple(ERROR, tuple(atom('callback_failed'), where, tuple(kind, reason)));
  }

  #answer(from: Tuple, value: unknown): void {
    const process = this.#process;
    process.system.answers.sendAnswer(process, from.elements[0] as Pid, from.elements[1], value);
  }
}

/**
 * Returns the process dictionary, the variables of an Erlang process. Erlang's tools expect two of them from
 * a gen_server: `$initial_call`, and `$ancestors` with the parent's name, or its pid if it has none.
 */
export function dictionaryOf({ system, label, extras }: Process): Tuple[] {
  const parent = extras?.parent;
  const name = parent && system.lookup(parent)?.extras?.names?.[0];
  return [
    tuple(atom('$initial_call'), tuple(labelAtom(label), atom('init'), 1)),
    tuple(atom('$ancestors'), parent === undefined ? [] : [name === undefined ? parent : atom(name)]),
  ];
}

/** The state of an actor without `onGetState`: all properties of its handlers object that are not methods. */
export function visibleState(handlers: Readonly<Record<string, unknown>>): unknown {
  return atoms(
    Object.fromEntries(Object.entries(handlers).filter(([, value]) => typeof value !== 'function')),
  );
}

export function replaceVisibleState(handlers: Record<string, unknown>, state: unknown): void {
  if (typeof state !== 'object' || state === null) return;
  for (const [key, value] of Object.entries(state))
    if (Object.hasOwn(handlers, key) && typeof handlers[key] !== 'function') handlers[key] = value;
}

/**
 * Whether the module `sys` of a node expects a state as `{ok, State}`. OTP changed the form between 25 and
 * 27, each release fails with the other form, and the handshake does not contain the release. So we ask the
 * process `rex`, which every Erlang node has, for its own state and look at the form of the answer. Nodes
 * without `rex` get the state alone, without `ok`.
 */
export function expectsOk(system: ProcessSystem, node: string): Promise<boolean> {
  return new Promise((resolve) => {
    if (system.stopping) {
      resolve(false);
      return;
    }
    const probe = async (self: Self): Promise<void> => {
      const tag = tuple(PROBE, system.makeRef());
      const rex = new At(node, atom('rex'));
      self.monitor(rex);
      self.send(rex, tuple(SYSTEM, tuple(self.pid, tag), atom('get_state')));
      const isAnswer = (message: unknown): message is Tuple | Down =>
        message instanceof Down || (message instanceof Tuple && isProbe(message.elements[0]));
      const answer = await self.receive(isAnswer, { timeout: PROBE_MS });
      const state = answer instanceof Tuple ? answer.elements[1] : undefined;
      resolve(state instanceof Tuple && state.length === 2 && state.elements[0] === OK);
    };
    // A timeout, or a stop of the node, ends the process without an answer.
    const process = system.start((self: Self) => probe(self).catch(() => undefined), []);
    system.whenEnded(process, () => resolve(false));
  });
}

/**
 * Whether a request comes from `expectsOk` of another Beamish node. That node gets the state alone, without
 * `ok`. Otherwise the two nodes would ask each other without end.
 */
function isProbe(tag: unknown): boolean {
  return tag instanceof Tuple && tag.elements[0] === PROBE;
}
