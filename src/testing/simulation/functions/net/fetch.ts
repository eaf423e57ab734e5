/**
 * Gives each start of a program its own dispatcher: the connection pool of `fetch`, of `WebSocket` and of the
 * package undici. They all find it on `globalThis`, under one symbol for each version of its interface.
 */
import { type Guest, outside } from '../guest.ts';
import { forEveryone } from '../own-globals.ts';
import { type Replacement, replace } from '../replace.ts';
import { perGuest } from './http.ts';

interface Dispatcher {
  readonly constructor: new (inner?: object) => Dispatcher;
  dispatch(...args: unknown[]): boolean;
}

/** The newest first. */
const KEYS = [2, 1].map((version) => Symbol.for(`undici.globalDispatcher.${version}`));
const globals = globalThis as unknown as Record<symbol, Dispatcher | undefined>;
/** The dispatchers that no program has set. */
const defaults = new WeakSet<object>();

const dispatchersOf = perGuest((): Map<symbol, Dispatcher> => {
  // Node.js loads undici, and makes the dispatcher of the test, when one of its classes is first used.
  if (KEYS.every((key) => globals[key] === undefined)) forEveryone(() => outside(() => Headers));
  const keys = KEYS.filter((key) => globals[key] !== undefined);
  const newest = globals[keys[0]!]!;
  const agent = new newest.constructor();
  // An older interface gets the same object, or an adapter around it.
  const like = (shared: Dispatcher): Dispatcher =>
    shared === newest ? agent : new shared.constructor(agent);
  const made = new Map(keys.map((key) => [key, like(globals[key]!)]));
  if (!defaults.has(newest)) follow(newest);
  defaults.add(agent).add(newest);
  return made;
});

/**
 * Code that shares `globalThis` with the test finds the pool of the test, which passes its requests on. This
 * stays after the simulation, and changes nothing for the test's own requests.
 */
function follow(shared: Dispatcher): void {
  if (shared.constructor.name !== 'Agent') return;
  replace({
    object: shared,
    name: 'dispatch',
    simulated: ({ guest, args }) => [...dispatchersOf(guest).values()][0]!.dispatch(...args),
  });
}

/** Must be called in the first turn of a program. */
export function giveDispatcher(guest: Guest): void {
  const dispatchers = dispatchersOf(guest);
  if (guest.process?.globals !== undefined) for (const [key, own] of dispatchers) globals[key] = own;
}

export const FETCH: Replacement = {
  object: globalThis,
  name: 'fetch',
  label: 'fetch',
  simulated({ guest, args: [input, init], real }) {
    const [key, own] = [...dispatchersOf(guest)][0]!;
    // A program finds its dispatcher, or the one that it has set, unless it goes on in the turn of another.
    // Nodes have no `globalThis` of their own.
    const findsIt = guest.process !== undefined && (globals[key] === own || !defaults.has(globals[key]!));
    const response = findsIt ? real() : real([input, { dispatcher: own, ...(init as object) }]);
    // A signal or a timer that programs share may end the request of a program that has ended.
    return (response as Promise<Response>).catch((error) =>
      guest.isAlive() ? Promise.reject(error) : new Promise(() => {}),
    );
  },
};
