/** Both events only inform: their listeners do not change whether or how the program ends. */
import { messageOf } from '../../errors.ts';
import type { Endings } from '../index.ts';

/** All nodes share two listeners, because Node.js warns of more than ten. */
const listeners = new Set<(what: string) => void>();

function tell(what: () => string): void {
  for (const listener of listeners) {
    try {
      listener(what());
    } catch {
      // An error here would replace the program's own, and its exit code.
    }
  }
}

export const onUncaught = (error: unknown): void => tell(() => `has an uncaught error: ${messageOf(error)}`);
const onExit = (code: number): void => tell(() => `ends the OS process with the exit code ${code}`);

export const endings: Endings = {
  listen(listener) {
    if (listeners.size === 0) process.on('uncaughtExceptionMonitor', onUncaught).on('exit', onExit);
    listeners.add(listener);
    return () => {
      listeners.delete(listener);
      if (listeners.size === 0) process.off('uncaughtExceptionMonitor', onUncaught).off('exit', onExit);
    };
  },
};
