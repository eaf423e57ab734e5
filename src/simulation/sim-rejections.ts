import type { Rejections } from '../platform/index.ts';
import { rejections, reportToOwner } from '../platform/node/rejections.ts';
import { reportToGuest } from './functions/index.ts';
import type { SimProcess } from './process.ts';
import type { VirtualClock } from './virtual-clock.ts';

/*
 * Unhandled rejections in a simulation. With the option `asyncContext`, such a rejection ends the process
 * whose code made the promise, as on a real node. Test runners also listen for `unhandledRejection`, and
 * would fail the test. So while a simulated node runs, `process.emit` passes on only the rejections that
 * belong to no process.
 *
 * After each callback that runs a process, the clock waits for one turn of the real event loop, in which
 * Node.js reports rejections. So a rejection is reported at the same virtual time in each run.
 */

type Emit = (this: NodeJS.Process, event: string | symbol, ...args: unknown[]) => boolean;

const realImmediate = setImmediate;
let listening = 0;
let emit: Emit = process.emit as Emit;

function emitToOwners(this: NodeJS.Process, event: string | symbol, ...args: unknown[]): boolean {
  if (event === 'unhandledRejection' && reportToOwner(args[0])) return true;
  if ((event === 'unhandledRejection' || event === 'uncaughtException') && reportToGuest(args[0], event))
    return true;
  return emit.call(this, event, ...args);
}

function begin(): void {
  listening += 1;
  if (listening > 1 || (process.emit as Emit) === emitToOwners) return;
  emit = process.emit as Emit;
  process.emit = emitToOwners as typeof process.emit;
}

function end(): void {
  listening -= 1;
  // If other code has replaced `emit` since, we cannot restore it. Then `emitToOwners` stays in place and
  // passes events on.
  if (listening === 0 && (process.emit as Emit) === emitToOwners) process.emit = emit as typeof process.emit;
}

/** Streams of Node.js may report errors to the code of a process, also shortly after its end. */
export function catchErrorsOf(owner: SimProcess): void {
  begin();
  owner.onEnd(() => realImmediate(() => realImmediate(end)));
}

export function simRejections(owner: SimProcess, clock: VirtualClock): Rejections | undefined {
  if (rejections === undefined) return undefined;
  const { onByDefault, listen, run, scope, current } = rejections;
  return {
    onByDefault,
    listen() {
      begin();
      owner.onEnd(end);
      listen();
    },
    run(to, fn, arg) {
      clock.needRealTurn();
      run(to, fn, arg);
    },
    scope(to) {
      const real = scope(to);
      return {
        run(fn, arg) {
          clock.needRealTurn();
          return real.run(fn, arg);
        },
      };
    },
    current,
  };
}
