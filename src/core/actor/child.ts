import { checkOneOf, show, wrongOption } from '../checks.ts';
import {
  type AnyActor,
  type ArgsOf,
  checkProgram,
  checkSharedOptions,
  Global,
  type GlobalName,
  type MailboxOptions,
  type SpawnOptions,
} from '../process/index.ts';
import type { SpawnRest } from '../process/program.ts';
import { copyArgs, LOCAL_ONLY } from '../term/copy.ts';

/**
 * When a supervisor restarts a child that has ended:
 *
 * - `permanent`: always
 * - `transient`: only after a failure, that is any exit reason but `normal`, `shutdown` and `{shutdown, _}`
 * - `temporary`: never
 */
export type Restart = 'permanent' | 'transient' | 'temporary';

/** Options of `child()`. */
export interface ChildOptions extends Omit<SpawnOptions, 'name'> {
  /**
   * Identifies the child. Two children of one supervisor cannot have the same id. It is not an address:
   * callers need the `name`. @default the actor's name
   */
  readonly id?: string;
  /** @default 'permanent' */
  readonly restart?: Restart;
  /**
   * How many milliseconds a child may take to end when the supervisor stops it; then it is killed.
   * `brutal_kill` kills it at once. @default 5000, and Infinity for a supervisor
   */
  readonly shutdown?: number | 'brutal_kill';
  /**
   * A local name, or `global('name')` for a name in the whole cluster. A restarted child has the same name,
   * so callers need no new pid.
   *
   * While another process has the global name, the child stands by, and starts when the name is free. A
   * standby does not run its setup, does not count as a restart, and does not delay the children after it.
   * `whichChildren()` lists a standby without a pid. A child releases its global name when its setup fails,
   * so a standby on another node can take over. A child from the supervisor's list also does so during a
   * backoff. An added child that restarts alone keeps the name for up to three seconds of its backoff.
   *
   * A `temporary` child never stands by: it is dropped if the name is taken. A `transient` child that ends
   * itself without a failure also ends its `transient` standbys, on all connected nodes. A later
   * `startChild()` starts the child again, and so does a supervisor that starts later with the child in its
   * list.
   *
   * A draining node passes the name to a standby on another node. The child first handles the messages that
   * have arrived, and only then does the standby run its setup. This is no restart, so the other children of
   * both supervisors keep running. While the child has an open stream, owes a deferred reply, or supervises a
   * busy process, it keeps the name, up to the drain's last second.
   *
   * During a restart, calls and up to 10,000 other messages to the global name wait for the new process, for
   * up to three seconds. A cast or a send that another node addresses to the old pid in that time also
   * reaches the new process. A call to the old pid fails. If a silent node delays the new registration for
   * longer, the name is released.
   *
   * A starting supervisor registers the global names of all its children at once, so a call to a later child
   * waits until that child runs. If the setup of a child fails or takes over three seconds, the later names
   * are released until it runs. The registration takes two seconds on a lone starting node with discovery. If
   * it takes over three seconds, the child stands by until the registration ends, and later children start
   * without it. If that happens after a crash of the child, the crash still counts as a restart.
   * `startChild()` waits for the whole registration.
   */
  // biome-ignore lint/suspicious/noExplicitAny: only `any` is compatible with every invariant type
  readonly name?: string | Global<any>;
}

/** Description of a child for a supervisor. Made by `child()`. */
export interface ChildSpec<A extends AnyActor = AnyActor> {
  /** The actor to start. */
  readonly actor: A;
  /** The arguments that its `setup` receives after `self`, at every start. */
  readonly args: readonly unknown[];
  /** Identifies the child within its supervisor. */
  readonly id: string;
  /** When the supervisor restarts the child. */
  readonly restart: Restart;
  /** How many milliseconds the child may take to end. `brutal_kill` kills it at once. */
  readonly shutdown: number | 'brutal_kill';
  /** The local name of the process. Undefined if it has none. */
  readonly name: string | undefined;
  /** The global name of the process, if it has one. */
  readonly globalName?: GlobalName;
  /** The bound of the mailbox, if it has one. */
  readonly mailbox?: MailboxOptions;
  /** Whether the child is a supervisor itself. */
  readonly type: 'worker' | 'supervisor';
}

/** Marks the actors that `supervisor()` makes. @internal */
export const SUPERVISES: unique symbol = Symbol.for('beamish.supervises') as never;

/**
 * Describes a child for `supervisor()`: which actor to start, with which arguments, and what to do when it
 * ends.
 *
 * ```ts
 * import { actor, child, startNode, supervisor } from 'beamish';
 *
 * const Clock = actor('clock', () => ({ now: () => new Date() }));
 * const Top = supervisor('top', {}, () => [
 *   child(Clock, [], { name: 'clock', restart: 'transient', mailbox: { max: 1_000 } }),
 * ]);
 *
 * const node = await startNode();
 * await node.client(Top, node.spawn(Top)).whichChildren(); // replies when all children run
 * console.log(await node.client(Clock, 'clock').now());
 * await node.stop();
 * ```
 *
 * @param rest - the arguments that the actor's `setup` receives after `self`, at every start, and the
 *   options. The arguments are an array, which can be left out if it is empty and there are no options. The
 *   child shares the objects in the array, unless `startChild()` goes to another node or to a global name
 * @throws OptionsError for an unknown option or a wrong value
 */
export function child<A extends AnyActor>(
  actor: A,
  ...rest: SpawnRest<ArgsOf<A>, ChildOptions>
): ChildSpec<A>;
export function child(actor: AnyActor, args: unknown = [], options: ChildOptions = {}): ChildSpec {
  checkProgram(actor, args);
  if (typeof actor === 'function')
    throw wrongOption('actor', 'an actor; make one from the function with actor()', 'a function');
  checkSharedOptions(options, ['id', 'restart', 'shutdown']);
  const type = SUPERVISES in actor ? 'supervisor' : 'worker';
  const { id = actor.name, restart = 'permanent', name: given, mailbox } = options;
  const isGlobal = given instanceof Global;
  const name = isGlobal ? undefined : given;
  const { shutdown = type === 'supervisor' ? Number.POSITIVE_INFINITY : 5_000 } = options;
  checkOneOf('restart', restart, ['permanent', 'transient', 'temporary']);
  if (shutdown !== 'brutal_kill' && !(typeof shutdown === 'number' && shutdown >= 0))
    throw wrongOption('shutdown', '0 or more milliseconds, or brutal_kill', show(shutdown));
  if (typeof id !== 'string') throw wrongOption('id', 'text', show(id));
  const spec: ChildSpec = {
    actor,
    args: [...(args as readonly unknown[])],
    id,
    restart,
    shutdown,
    name,
    type,
    ...(isGlobal && { globalName: given.name }),
    ...(mailbox !== undefined && { mailbox: { ...mailbox } }),
  };
  return localOnly(spec);
}

function localOnly(spec: ChildSpec): ChildSpec {
  const copy = (): ChildSpec => localOnly({ ...spec, args: copyArgs(spec.args) });
  return Object.defineProperty(spec, LOCAL_ONLY, { value: copy });
}
