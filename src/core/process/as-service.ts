/**
 * The rule for built-in processes that take terms from other nodes: a message that they cannot handle costs
 * only itself.
 *
 * The process keeps its state, so its handlers must check a message before they change anything. Supervisors
 * and the global name server do not use this rule. They check each message too, so an error there means that
 * their state is wrong, and only a restart repairs it.
 */
import { isPromise } from '../platform/listeners.ts';
import type { Process } from './process.ts';
import { Down, Exit, NodeDown, NodeUp } from './system-messages.ts';
import type { AnyActor } from './types.ts';

/** This node makes these messages itself, so an error in their handler is a bug, and ends the process. */
const SIGNALS = [Down, Exit, NodeUp, NodeDown];

/** Returns the same program, but its processes drop a message whose handler throws or rejects, and go on. */
export function asService<A extends AnyActor>(program: A): A {
  const behave = (process: Process, args: never) => {
    const behaviour = program.behave(process, args);
    const handle = behaviour.handle.bind(behaviour);
    const drop = (message: unknown, error: unknown): void => {
      if (process.exit !== undefined || SIGNALS.some((signal) => message instanceof signal)) throw error;
      process.system.messages.drop(process, message, error);
    };
    // The behaviour calls this method too, for the messages that have waited while it was suspended.
    behaviour.handle = (message) => {
      try {
        const result = handle(message);
        return isPromise(result) ? result.then(undefined, drop.bind(undefined, message)) : result;
      } catch (error) {
        return drop(message, error);
      }
    };
    return behaviour;
  };
  return Object.freeze({ ...program, behave });
}
