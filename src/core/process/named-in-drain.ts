/**
 * What becomes of the program's processes with global names while their node drains. They go on taking calls,
 * because their callers have no other address.
 *
 * A supervised child moves to a standby on another node:
 *
 * 1. We ask the other Beamish nodes for which of the names they have a standby.
 * 2. One standby makes its process, the *heir*, which does not run yet (`actor/child-name.ts`).
 * 3. We register the name for the heir. So the name is never free, and new messages wait in the heir's
 *    mailbox. Each node confirms the change behind its last message to the child.
 * 4. The child handles what it has received, and its supervisor stops it. Then the heir runs.
 *
 * All other named processes take calls until `drain.ts` finds no other work, or until the drain's last
 * second.
 */
import { atom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import { tuple } from '../term/tuple.ts';
import { At, type GlobalName } from './destination.ts';
import { CHECK_MS, isBusy, isOfProgram } from './drain.ts';
import type { Caller } from './pending-calls.ts';
import { BUSY, type Process } from './process.ts';
import { SHUTDOWN } from './reasons.ts';
import type { ProcessSystem } from './system.ts';
import { Exit } from './system-messages.ts';

/** The end of the drain, which is left for the calls that have arrived. */
const LAST_MS = 1_000;
const ASK_EVERY_MS = 500;
const ANSWER_MS = 1_000;
/**
 * How long a child that has passed its name on may find new work, such as messages to itself. The calls that
 * wait for the heir have a timeout of 5 seconds by default.
 */
const LEAVE_MS = 2_000;

export interface NamedChild {
  readonly name: GlobalName;
  /** The process of a standby that gets the name. The child must not be stopped for losing the name to it. */
  heir: Pid | undefined;
  /** Lets the supervisor stop the child, which is no restart. */
  stop(): void;
}

type State =
  /** We have not looked for a standby yet. */
  | { readonly phase: 'new' }
  /** No standby is known. */
  | { readonly phase: 'alone' }
  /** `node` has a standby. The child stays while it `needsName`. */
  | { readonly phase: 'awaited'; readonly node: string }
  /** The name passes to the heir. */
  | { readonly phase: 'moving' }
  /** The heir has the name. The child takes no more calls, and ends when it is idle. */
  | { readonly phase: 'leaving'; lastMs: number };

export class NamedInDrain {
  readonly #system: ProcessSystem;
  readonly #states = new Map<Process, State>();
  readonly #startedMs: number;
  readonly #lastMs: number;
  /** Not `system.outside`, whose calls are work of the program. */
  readonly #caller: Caller;
  readonly #closed = new AbortController();
  /** Infinity while we wait for answers. */
  #askMs = 0;

  constructor(system: ProcessSystem, limitMs: number) {
    this.#system = system;
    this.#startedMs = system.clock.nowMs();
    this.#lastMs = this.#startedMs + limitMs - LAST_MS;
    this.#caller = { pid: system.outside.pid, pendingCalls: undefined };
    const { global } = system.registry;
    for (const name of global.registered()) this.#add(global.whereis(name));
    const unlisten = global.on('registered', (_name, pid) => this.#add(pid));
    const tick = (): void => {
      this.#advance();
      timer = system.clock.setTimeout(tick, CHECK_MS);
    };
    let timer = system.clock.setTimeout(tick, 0);
    this.#closed.signal.addEventListener('abort', () => {
      unlisten();
      system.clock.clearTimeout(timer);
    });
  }

  takesCalls(process: Process): boolean {
    const phase = this.#states.get(process)?.phase;
    return phase !== undefined && phase !== 'leaving';
  }

  /** Whether the drain must go on for a named process. Undefined for any other process. */
  isWork(process: Process): boolean | undefined {
    const phase = this.#states.get(process)?.phase;
    if (phase === undefined) return undefined;
    // The calls that it has taken during the drain do not count, because they may never end.
    return (
      phase !== 'alone' ||
      (process.state === BUSY && isBusy(process) && process.busySinceMs <= this.#startedMs)
    );
  }

  /** From now on, named processes refuse calls as all others do. */
  close(): void {
    this.#states.clear();
    this.#closed.abort();
  }

  #add(pid: Pid | undefined): void {
    const process = pid && this.#system.lookup(pid);
    // An entity moves with its key.
    if (process === undefined || process.behaviour?.key !== undefined || !isOfProgram(process)) return;
    if (!this.#states.has(process))
      this.#states.set(process, { phase: process.extras?.namedChild === undefined ? 'alone' : 'new' });
  }

  #advance(): void {
    const nowMs = this.#system.clock.nowMs();
    const isLast = nowMs >= this.#lastMs;
    const unplaced: Process[] = [];
    const moves = new Map<string, Process[]>();
    let hasNew = false;
    for (const [process, state] of this.#states) {
      if (!process.alive || (isLast && state.phase === 'alone')) this.#states.delete(process);
      else if (process.extras?.namedChild === undefined || process.extras.awaitsName) continue;
      else if (state.phase === 'new' || state.phase === 'alone') {
        unplaced.push(process);
        hasNew ||= state.phase === 'new';
      } else if (state.phase === 'awaited' && (isLast || !needsName(process))) {
        moves.getOrInsert(state.node, []).push(process);
      } else if (state.phase === 'leaving') {
        if (!isWorking(process)) process.extras.namedChild.stop();
        else if (nowMs >= state.lastMs) {
          // An actor ends when it comes to this message of its parent.
          process.post(new Exit(process.extras.parent!, SHUTDOWN));
          state.lastMs = Number.POSITIVE_INFINITY;
        }
      }
    }
    for (const [node, children] of moves) void this.#move(node, children);
    const isDue = hasNew ? this.#askMs !== Number.POSITIVE_INFINITY : nowMs >= this.#askMs;
    if (isDue && unplaced.length > 0) void this.#findStandbys(unplaced);
  }

  async #findStandbys(children: readonly Process[]): Promise<void> {
    const { registry, sink, clock } = this.#system;
    this.#askMs = Number.POSITIVE_INFINITY;
    const names = children.map(nameOf);
    const ask = async (node: string): Promise<void> => {
      const answers = await this.#ask(node, 'standsBy', names);
      for (const [index, child] of children.entries())
        if (answers[index] === true) this.#change(child, ['new', 'alone'], { phase: 'awaited', node });
    };
    const nodes = registry.global
      .members()
      .filter((node) => !sink.isBeam?.(node) && !sink.isConnecting?.(node));
    await Promise.all(nodes.map(ask));
    for (const child of children) this.#change(child, ['new'], { phase: 'alone' });
    this.#askMs = clock.nowMs() + ASK_EVERY_MS;
  }

  async #move(node: string, children: readonly Process[]): Promise<void> {
    for (const child of children) this.#states.set(child, { phase: 'moving' });
    const holders = children.map((child) => [nameOf(child), child.pid]);
    const heirs = await this.#ask(node, 'makeHeirs', holders);
    for (const [index, child] of children.entries()) void this.#passName(child, heirs[index]);
  }

  async #passName(child: Process, heir: unknown): Promise<void> {
    const system = this.#system;
    const { global } = system.registry;
    const name = nameOf(child);
    if (heir instanceof Pid && global.whereis(name) === child.pid && this.#states.has(child)) {
      child.extra.namedChild!.heir = heir;
      // After the child's end, the name may belong to a process that must keep it.
      const ended = new AbortController();
      system.whenEnded(child, () => ended.abort());
      const options = { timeout: Number.POSITIVE_INFINITY, signal: ended.signal };
      // The table shows the outcome.
      await global.reRegister(name, heir, options).catch(() => {});
    }
    const lastMs = system.clock.nowMs() + LEAVE_MS;
    const hasName = global.whereis(name) === child.pid;
    this.#change(child, ['moving'], hasName ? { phase: 'alone' } : { phase: 'leaving', lastMs });
  }

  /** Calls the process `beamish` of a node. A node that lacks the method, or is silent, has no standby. */
  async #ask(node: string, method: string, list: readonly unknown[]): Promise<readonly unknown[]> {
    const options = { timeout: ANSWER_MS, signal: this.#closed.signal };
    const to = new At(node, atom('beamish'));
    const answer = await this.#system
      .askTerm(to, tuple(atom(method), list), options, this.#caller)
      .catch(() => []);
    return Array.isArray(answer) ? answer : [];
  }

  #change(process: Process, from: readonly State['phase'][], to: State): void {
    const state = this.#states.get(process);
    if (state !== undefined && from.includes(state.phase)) this.#states.set(process, to);
  }
}

const nameOf = (child: Process): GlobalName => child.extra.namedChild!.name;

/**
 * Whether the work of a child may last, or may need further messages to its name, such as a deferred reply
 * that the next call brings. All new calls would wait for that work once the heir has the name.
 */
function needsName(process: Process): boolean {
  const { deferredReplies, unanswered, streams } = process.extra;
  if (deferredReplies > 0 || unanswered?.size || streams?.size) return true;
  return (process.isReceiving && !process.idlesInReceive) || childrenOf(process).some(isWorking);
}

const isWorking = (process: Process): boolean =>
  isBusy(process) || Boolean(process.extras?.streams?.size) || childrenOf(process).some(isWorking);

const childrenOf = ({ extras, links, pid }: Process): Process[] =>
  extras?.supervises ? [...(links ?? [])].filter((other) => other.extras?.parent === pid) : [];
