import type { Rejections } from '../../core/platform/index.ts';
import { rejections, reportToOwner } from '../../core/platform/node/rejections.ts';
import { currentGuest, forEveryone, put, reportToGuest } from './functions/index.ts';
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
let restore: (() => void) | undefined;

function begin(): void {
  listening += 1;
  restore ??= forEveryone(() => {
    const emit = process.emit as Emit;
    let isOn = true;
    const emitToOwners: Emit = function (event, ...args) {
      if (!isOn) return emit.call(this, event, ...args);
      if (event === 'unhandledRejection' && reportToOwner(args[0])) return true;
      if (event === 'unhandledRejection' || event === 'uncaughtException')
        return reportToGuest(args[0], event, args[1]) || emit.call(this, event, ...args);
      const program = currentGuest()?.process;
      if (program === undefined || event === 'warning') return emit.call(this, event, ...args);
      // The program gets this event together with the error.
      return event !== 'uncaughtExceptionMonitor' && program.events.emit(event, ...args);
    };
    const undo = put(process, 'emit', emitToOwners);
    // If other code has wrapped `emit` since, ours stays in the chain, and passes all events on.
    return () => {
      isOn = false;
      undo();
    };
  });
}

function end(): void {
  listening -= 1;
  if (listening > 0) return;
  restore!();
  restore = undefined;
}

/** Streams of Node.js may report errors to the code of a process, also shortly after its end. */
export function catchErrorsOf(owner: SimProcess): void {
  begin();
  owner.onEnd(() => realImmediate(() => realImmediate(end)));
}

export function simRejections(owner: SimProcess, clock: VirtualClock): Rejections | undefined {
  if (rejections === undefined) return undefined;
  const { listen, run, scope, current } = rejections;
  return {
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
