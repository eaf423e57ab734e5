/** Defines processes that run XState v5 logic: a machine, promise, callback, observable or transition. */
import type { AnyActorLogic, InspectionEvent } from 'xstate';
import { checkOptions, show, wrongOption } from '../checks.ts';
import { loadXState, withXState } from '../platform/xstate.ts';
import { type Actor, checkName, type Process } from '../process/index.ts';
import type { Keeper } from '../process/types.ts';
import type { ActorSelf } from './actor-self.ts';
import { ActorBehaviour } from './behaviour.ts';
import type { LogicEvent, LogicInput, StatechartLogic } from './statechart-logic.ts';
import { StatechartProcess } from './statechart-process.ts';
import type { StatechartSnapshot } from './statechart-snapshot.ts';

/** Arguments to spawn a statechart: the input of its logic, optional if the logic needs none. */
export type StatechartArgs<Logic extends StatechartLogic> =
  undefined extends LogicInput<Logic> ? [input?: LogicInput<Logic>] : [input: LogicInput<Logic>];

/** The methods of a statechart. */
export interface StatechartMethods<Logic extends StatechartLogic> {
  /** Returns the current snapshot as plain data: `status`, `value`, `context` and so on. */
  snapshot(): StatechartSnapshot<Logic>;
  /**
   * A stream of snapshots: the current one, then the latest after each change, until the machine is done.
   * Unlike `node.watch()`, it also works from a browser, and from Elixir with
   * `Beamish.Entity.stream({"order", "7"}, :snapshots)`. A slow reader first gets those that the stream has
   * buffered.
   */
  snapshots(): AsyncIterableIterator<StatechartSnapshot<Logic>>;
  /** Sends an event. The call is answered when the machine has handled it. */
  send(event: LogicEvent<Logic>): void;
}

/** Options of `statechart()`. */
export interface StatechartOptions {
  /**
   * Receives XState's inspection events, like the option `inspect` of `createActor`. If it throws, the
   * process ends.
   */
  readonly inspect?: (event: InspectionEvent) => void;
}

/**
 * Defines a kind of process that runs an XState v5 machine, or any other XState logic. Processes on all nodes
 * can send it events and watch its state.
 *
 * ```ts
 * import { startNode, statechart } from 'beamish';
 * import { createMachine } from 'xstate';
 *
 * const machine = createMachine({
 *   initial: 'red',
 *   states: {
 *     red: { on: { press: 'green' } },
 *     green: { on: { press: 'off' } },
 *     off: { type: 'final' },
 *   },
 * });
 * const Light = statechart('light', machine);
 *
 * const node = await startNode();
 * const light = node.spawn(Light);
 * for await (const { value } of node.watch(light)) {
 *   console.log(value); // red, green, off
 *   node.send(light, { type: 'press' });
 * }
 * await node.stop();
 * ```
 *
 * The process ends when the machine reaches a final state, and crashes when the machine fails.
 *
 * As an entity, a statechart keeps its state, its child actors and its delays when its process moves to
 * another node, is stopped because it is idle, or crashes:
 *
 * ```ts
 * import { entity, memory, startNode, statechart } from 'beamish';
 * import { createMachine } from 'xstate';
 *
 * const machine = createMachine({
 *   initial: 'open',
 *   states: {
 *     open: { on: { pay: 'paid' }, after: { 86_400_000: 'cancelled' } },
 *     paid: { type: 'final' },
 *     cancelled: { type: 'final' },
 *   },
 * });
 * const Order = entity('order', statechart('order', machine), { storage: memory(), idleTimeout: 60_000 });
 *
 * const node = await startNode({ entities: [Order] });
 * await node.client(Order('7')).send({ type: 'pay' });
 * console.log((await node.client(Order('7')).snapshot()).value); // paid
 * await node.stop();
 * ```
 *
 * - The machine gets `{ key }` as its input.
 * - With a `storage`, the state is written at the start and after each event that changes something. The next
 *   event and the answer to `send` wait until the state is written, and callers see only stored snapshots.
 *   Actions, including `sendTo`, run before the write. An event that changes nothing costs no write.
 * - The context can contain every value that can be sent between Beamish nodes, and references to the
 *   machine's own actors. Spawn these by their names in `setup({ actors })`. Instead of an `actorRef()`, keep
 *   the name or key of the process.
 * - A delay continues in the new process with the time that was left. If no process runs when a delay ends, a
 *   process is started. A restart never starts a wait again.
 * - Invoked promises, callbacks and observables start again after a move or a crash, so a promise may run
 *   twice. The process is not stopped for being idle while one of them runs, or while another process watches
 *   the statechart.
 * - In a final state the process goes on. It answers with the last snapshot, and ignores events.
 * - The options `upgrade` and `merge` of the entity get `{ snapshot, delays }`, with the persisted snapshot
 *   of XState. If the machine no longer has the saved state, calls to that key fail until `upgrade` replaces
 *   it. The stored snapshot stays intact meanwhile. A delay that both states share keeps running; other
 *   delays count from the upgrade.
 *
 * When a deploy changes an `after` of an active state, also in a child machine, the change reaches a waiting
 * key when a call or an old timer next loads it. The key then behaves as follows:
 *
 * - Another number or name: the delay counts from when the state was entered, and fires at once if overdue.
 * - Another value for the same name in `setup({ delays })`, or a function in place of another delay: the key
 *   keeps its deadline. To change a named delay for waiting keys, rename it.
 * - Added to a state that has an `after`: it counts from when the state was entered.
 * - Added to a state that had none, or added as a function: it counts from when the key is loaded. A function
 *   gets the context, but not the event that entered the state. If it throws, calls to the key fail.
 * - Moved to a parent or the root: it counts from when the inner state was entered. If that state keeps
 *   another `after`, it counts as added.
 * - Removed: its timer is cancelled.
 *
 * An `after` that fired without leaving its state, for example because of a guard, fires again only if a new
 * number moves it into the future, it gets another target, or its target gains or loses a guard. Delayed
 * `raise` and `sendTo` events keep their deadlines. `snapshot.after` records entry times and fired delays.
 *
 * You need no `upgrade` to change the machine's `id`, add a parallel region, or give a state child states:
 * the key continues in their initial states, with their timers but without their `entry` actions. A stored
 * child of an `invoke` is found by its `id`, or else by its position. An `invoke` without a stored child does
 * not run until an event enters its state again. If a running child has lost its logic, or its `invoke` has
 * got another `id`, calls to the key fail until you restore or `upgrade` that. Renamed logic counts as lost,
 * unless it is a machine.
 *
 * An event is an object with a `type`. Erlang nodes can also send an atom, or a tuple of the type and a map,
 * as in Elixir's `send({:light, node}, :press)`. Other messages are ignored, and so are types that XState
 * reserves (`xstate.…`).
 *
 * @param name - appears in logs. Other nodes start the statechart by this name (`spawnOn`). For Erlang nodes,
 *   it is the name of a module
 * @param logic - receives the argument of `spawn` as its `input`
 * @throws OptionsError if the name is empty, `logic` is not XState logic, or an option is unknown
 */
export function statechart<const Name extends string, Logic extends StatechartLogic>(
  name: Name,
  logic: Logic,
  options: StatechartOptions = {},
): Actor<Name, StatechartArgs<Logic>, StatechartMethods<Logic>> {
  checkName('statechart', name);
  if (typeof (logic as AnyActorLogic | undefined)?.transition !== 'function')
    throw wrongOption('logic', `XState logic as second argument of statechart('${name}', …)`, show(logic));
  const { inspect } = checkOptions('', options, ['inspect']);
  loadXState();
  const run = (process: Process, args: readonly unknown[], keeper?: Keeper): ActorBehaviour => {
    const setup = (self: ActorSelf, input?: unknown) =>
      withXState((xstate) =>
        new StatechartProcess({ xstate, process, self, logic, input, inspect, keeper }).start(),
      );
    return new ActorBehaviour(process, setup, args);
  };
  const behave = (process: Process, args: readonly unknown[]): ActorBehaviour => run(process, args);
  const restore = (process: Process, input: unknown, keeper: Keeper): ActorBehaviour =>
    run(process, [input], keeper);
  return Object.freeze({ name, behave, restore }) as unknown as Actor<
    Name,
    StatechartArgs<Logic>,
    StatechartMethods<Logic>
  >;
}
