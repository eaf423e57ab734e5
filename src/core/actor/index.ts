/**
 * Makes processes that answer calls: `actor()`, `supervisor()` and `statechart()`. This folder turns messages
 * into calls of methods. `process/` delivers the messages and the answers. The node's own processes, in
 * `erlang/` and `names/`, are made in the same way.
 *
 * Read `actor.ts` first, then `behaviour.ts`, which handles the messages of each actor.
 *
 * | Task | File |
 * |---|---|
 * | the object `self` of an actor | `actor-self.ts` |
 * | `self.callSignal`; the callers of methods | `call-signals.ts`, `askers.ts` |
 * | restart children by the rules of OTP | `supervisor.ts` for the messages, `supervision.ts` for the rules |
 * | the global name of a child; standby | `child-name.ts`, `standbys.ts` |
 * | run XState logic | `statechart.ts`, `statechart-process.ts` |
 * | answer Erlang's module `sys` | `sys.ts`, `sys-debug.ts` |
 */
export type { ActorOptions } from './actor.ts';
export { actor } from './actor.ts';
export type { EventSender, EventsAt } from './actor-ref.ts';
export { actorRef } from './actor-ref.ts';
export type { ActorSelf } from './actor-self.ts';
export type { ChildOptions, ChildSpec, Restart } from './child.ts';
export { child } from './child.ts';
export type { StatechartArgs, StatechartMethods, StatechartOptions } from './statechart.ts';
export { statechart } from './statechart.ts';
export type { StatechartLogic } from './statechart-logic.ts';
export type { StatechartSnapshot } from './statechart-snapshot.ts';
export type { ChildInfo, SupervisorMethods } from './supervisor.ts';
export { supervisor } from './supervisor.ts';
export type { SupervisorOptions } from './supervisor-options.ts';
