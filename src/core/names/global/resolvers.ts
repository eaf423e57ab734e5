import { show, wrongOption } from '../../checks.ts';
import { messageOf } from '../../errors.ts';
import type { Logger } from '../../platform/logger.ts';
import { within } from '../../platform/wait.ts';
import type { Resolve, ResolverFunction } from '../../process/global-registry.ts';
import type { ProcessSystem } from '../../process/index.ts';
import { KILL } from '../../process/reasons.ts';
import { atom } from '../../term/atom.ts';
import { ExternalFun, OpaqueFun } from '../../term/fun.ts';
import { Pid } from '../../term/identifiers.ts';
import { compareTerms } from '../../term/order.ts';
import { TermMap } from '../../term/term-map.ts';
import { tuple } from '../../term/tuple.ts';
import { showTerm } from '../../term/value-text.ts';
import type { Claims } from './claims.ts';

const GLOBAL = atom('global');
const BEAMISH = atom('beamish');
const RESOLVE = atom('resolve');
const NONE = atom('none');
const EXIT = atom('EXIT');
const CONFLICT = atom('global_name_conflict');

export const RESOLVE_LIMIT_MS = 10_000;

const STANDARD: Readonly<Record<string, ExternalFun>> = {
  random_exit: new ExternalFun(GLOBAL, atom('random_exit_name'), 3),
  random_notify: new ExternalFun(GLOBAL, atom('random_notify_name'), 3),
  notify_all: new ExternalFun(GLOBAL, atom('notify_all_name'), 3),
};

/** Whether a resolver is one of OTP's. Those of several names can run at the same time. */
export const isStandard = (resolver: unknown): boolean =>
  (resolver instanceof ExternalFun || resolver instanceof OpaqueFun) && resolver.module === GLOBAL;

interface Registration {
  readonly name: unknown;
  readonly pid: Pid;
  readonly decide: ResolverFunction;
}

/**
 * Runs resolvers, and converts them to terms that other nodes can store. A function of this program is sent
 * as `fun beamish:resolve/3`, which only this node can run. The name server stores resolvers of other nodes,
 * and sends them on, without changes.
 */
export class Resolvers {
  readonly #processes: ProcessSystem;
  readonly #logger: Logger;
  /** Names that were registered with a function of this program. */
  readonly #functions = new TermMap<Registration>();
  readonly #reported = new WeakSet<Pid>();

  readonly #claims: Claims;

  constructor(processes: ProcessSystem, logger: Logger, claims: Claims) {
    this.#claims = claims;
    this.#processes = processes;
    this.#logger = logger;
  }

  /** @throws OptionsError for an unknown resolver, and for a function if the process is on another node */
  toTerm(resolve: Resolve, pid: Pid): ExternalFun {
    const names = Object.keys(STANDARD).join(', ');
    if (typeof resolve === 'function') {
      if (pid.node === this.#processes.node) return new ExternalFun(BEAMISH, RESOLVE, 3);
      throw wrongOption('resolve', `one of ${names} for a process of another node`, 'a function');
    }
    const standard = Object.hasOwn(STANDARD, resolve) ? STANDARD[resolve] : undefined;
    if (standard === undefined) throw wrongOption('resolve', `${names} or a function`, show(resolve));
    return standard;
  }

  registered(name: unknown, pid: Pid, resolve: Resolve): void {
    if (typeof resolve === 'function') this.#functions.set(name, { name, pid, decide: resolve });
    else this.#functions.delete(name);
  }

  unregistered(name: unknown): void {
    this.#functions.delete(name);
  }

  /**
   * Runs a resolver. Erlang nodes call this method as the function `global:resolve_it/4`.
   * @returns the process that keeps the name, `none`, or `{'EXIT', Reason}`. In the last two cases the name
   *   is deleted.
   */
  async run(resolver: unknown, name: unknown, pid1: unknown, pid2: unknown): Promise<unknown> {
    if (!(pid1 instanceof Pid) || !(pid2 instanceof Pid)) return tuple(EXIT, atom('badarg'));
    // OTP sends its default resolver as a closure, and the other resolvers as names of functions.
    if (resolver instanceof OpaqueFun && resolver.module === GLOBAL)
      return await this.#randomExit(name, pid1, pid2);
    if (!(resolver instanceof ExternalFun) || resolver.arity !== 3) return tuple(EXIT, atom('badfun'));
    switch (`${resolver.module.name}:${resolver.function.name}`) {
      case 'global:random_exit_name':
        return await this.#randomExit(name, pid1, pid2);
      case 'global:random_notify_name': {
        const [winner, loser] = await this.#claims.rank(name, pid1, pid2);
        this.#processes.send(loser, tuple(CONFLICT, name));
        return winner;
      }
      case 'global:notify_all_name':
        this.#processes.send(pid1, tuple(CONFLICT, name, pid2));
        this.#processes.send(pid2, tuple(CONFLICT, name, pid1));
        return NONE;
      case 'beamish:resolve':
        return await this.#runFunction(name, pid1, pid2);
      default:
        return tuple(EXIT, atom('undef'));
    }
  }

  /** Logs each killed process once, even if this node has both the resolver and the process. */
  reportKill(name: unknown, loser: Pid, winner: Pid | undefined): void {
    if (this.#reported.has(loser)) return;
    this.#reported.add(loser);
    const keeper = winner === undefined ? 'No process' : `The process ${winner}`;
    this.#logger.report(
      'GLOBAL_NAME_CONFLICT',
      `${loser} is killed in a conflict over the global name ${showTerm(name)}, which two nodes registered while they were not connected. ${keeper} keeps the name`,
    );
  }

  async #randomExit(name: unknown, pid1: Pid, pid2: Pid): Promise<Pid> {
    const [winner, loser] = await this.#claims.rank(name, pid1, pid2);
    this.reportKill(name, loser, winner);
    this.#processes.exit(loser, KILL);
    return winner;
  }

  async #runFunction(asked: unknown, pid1: Pid, pid2: Pid): Promise<unknown> {
    const registration = this.#find(asked, pid1, pid2);
    if (registration === undefined) return tuple(EXIT, atom('undef'));
    const { name, decide } = registration;
    const { clock } = this.#processes;
    const late = () => new Error(`no answer after ${RESOLVE_LIMIT_MS} ms`);
    try {
      const limit = { clock, timeoutMs: RESOLVE_LIMIT_MS, late };
      return (await within([], async () => decide(name, pid1, pid2), limit)) ?? NONE;
    } catch (error) {
      const text = messageOf(error);
      this.#logger.report(
        'GLOBAL_RESOLVER_FAILED',
        `the resolver of the global name ${showTerm(name)} failed: ${text}`,
      );
      return tuple(EXIT, text);
    }
  }

  /**
   * If another node calls `resolve_it` for the name 1.0, the name arrives here as 1. So this method also
   * searches by process.
   */
  #find(name: unknown, pid1: Pid, pid2: Pid): Registration | undefined {
    const found = this.#functions.get(name);
    if (found?.pid === pid1 || found?.pid === pid2) return found;
    for (const one of this.#functions.values())
      if ((one.pid === pid1 || one.pid === pid2) && compareTerms(one.name, name) === 0) return one;
    return found;
  }
}
