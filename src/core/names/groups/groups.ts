/**
 * Process groups, `node.groups`: lists of processes that all nodes of a cluster share. Erlang's module `pg`
 * speaks the same protocol, so Erlang and Elixir nodes share the groups.
 *
 * Groups belong to a *scope*. Each scope is a process with the name of the scope, `pg` by default. It keeps a
 * copy of all groups, and exchanges its local members with the processes of the same name on other nodes.
 *
 * `groups.ts` starts the scopes. `scope.ts` is the API and the process of one scope, `scope-machine.ts`
 * decides what the process sends, and `messages.ts` reads and builds the messages. `runtime/` creates the
 * one `Groups` of a node.
 */
import { child } from '../../actor/child.ts';
import { type SupervisorMethods, supervisor } from '../../actor/supervisor.ts';
import { show, wrongOption } from '../../checks.ts';
import { ExitError, NameTakenError } from '../../errors.ts';
import type * as api from '../../process/groups.ts';
import { type AnyActor, describePid, KILLED, NOPROC, SHUTDOWN, stoppedError } from '../../process/index.ts';
import { atom, fitsAtom, MAX_ATOM_CHARACTERS } from '../../term/atom.ts';
import { Tuple } from '../../term/tuple.ts';
import { DEFAULT_SCOPE, Scope, type ScopeOptions } from './scope.ts';

export const SCOPES_SUPERVISOR = 'pg_scopes';

const RESTARTS = { intensity: 10, period: 10_000 };

/** The groups of the default scope `pg`, and the other scopes of this node. */
export class Groups extends Scope implements api.Groups {
  /** @internal */
  readonly supervisor: AnyActor;
  readonly #o: ScopeOptions;
  readonly #scopes = new Map<string, Scope>();
  #stopped = false;

  /** @internal */
  constructor(options: ScopeOptions) {
    super(DEFAULT_SCOPE, options);
    this.#o = options;
    this.#scopes.set(DEFAULT_SCOPE, this);
    this.supervisor = supervisor(SCOPES_SUPERVISOR, RESTARTS, () => [...this.#scopes.values()].map(specOf));
  }

  scope(name: string): Scope {
    const known = this.#scopes.get(name);
    if (known !== undefined) return known;
    if (typeof name !== 'string' || name === '' || !fitsAtom(name) || name === 'undefined')
      throw wrongOption(
        'scope',
        `a name of 1 to ${MAX_ATOM_CHARACTERS} characters that is not undefined`,
        show(name),
      );
    const { processes } = this.#o;
    const holder = processes.whereis(name);
    if (holder !== undefined)
      throw new NameTakenError(
        name,
        `cannot start the scope ${name}: the name is taken by ${describePid(holder)}`,
      );
    const scope = new Scope(name, this.#o);
    this.#scopes.set(name, scope);
    if (this.#stopped) scope.fail(stoppedError(processes));
    else void this.#start(scope);
    return scope;
  }

  /** @internal */
  get scopes(): readonly Scope[] {
    return [...this.#scopes.values()];
  }

  async #start(scope: Scope): Promise<void> {
    const { processes } = this.#o;
    const method: keyof SupervisorMethods = 'startChild';
    try {
      await processes.ask(processes.outside, SCOPES_SUPERVISOR, method, [specOf(scope)], {
        timeout: Number.POSITIVE_INFINITY,
      });
    } catch (error) {
      // If the supervisor has ended or is restarting, it will start all scopes of `#scopes` itself.
      if (error instanceof ExitError && isStartedAnyway(error.reason)) return;
      this.#scopes.delete(scope.name);
      scope.fail(error);
    }
  }

  /** @internal */
  override leaveAll(): void {
    for (const scope of this.#scopes.values()) if (scope !== this) scope.leaveAll();
    super.leaveAll();
  }

  /** @internal */
  stop(): void {
    this.#stopped = true;
    for (const scope of this.#scopes.values()) scope.fail(stoppedError(this.#o.processes));
  }
}

const SUPERVISOR_ENDED: readonly unknown[] = [NOPROC, KILLED, SHUTDOWN];

function isStartedAnyway(reason: unknown): boolean {
  if (reason instanceof Tuple) return reason.elements[0] === atom('already_started');
  return reason === atom('already_present') || SUPERVISOR_ENDED.includes(reason);
}

function specOf(scope: Scope) {
  return child(scope.actor, [], { id: scope.name, name: scope.name });
}
