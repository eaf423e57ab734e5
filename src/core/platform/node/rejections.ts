/**
 * Reports each unhandled rejection to the process whose code made the promise. Node.js calls the listeners of
 * `unhandledRejection` in the asynchronous context of the rejection, and this context contains the process.
 *
 * All nodes of a program share two listeners. They stay after the nodes have stopped, because code of their
 * processes may still run.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { inspect } from 'node:util';
import type { RejectionOwner, Rejections } from '../index.ts';
import { currentScope } from '../scope.ts';
import { onUncaught } from './endings.ts';

const context = new AsyncLocalStorage<RejectionOwner | undefined>();

/**
 * A program may load several copies of this package. Under this symbol, the listener of each copy has a
 * function that says whether the copy owns the current rejection. If none does, only the first copy acts.
 */
const IS_OWNED = Symbol.for('beamish.isOwnedRejection');
type Listener = NodeJS.UnhandledRejectionListener & { readonly [IS_OWNED]?: () => boolean };

/** Returns whether a process owns the rejection. */
export function reportToOwner(error: unknown): boolean {
  const owner = context.getStore();
  if (owner === undefined) return false;
  context.run(undefined, () => owner.unhandledRejection(error));
  return true;
}

const onUnhandledRejection: Listener = Object.assign(
  (error: unknown): void => {
    if (reportToOwner(error)) return;
    const listeners: Listener[] = process.listeners('unhandledRejection');
    if (listeners.some((one) => one[IS_OWNED]?.())) return;
    if (listeners.some((one) => one[IS_OWNED] === undefined)) {
      // The program's listeners handle it. Some, such as Vitest's, act only if they see no other listener.
      unlisten();
      // If one of them throws, `listenAgain` is not called.
      queueMicrotask(listen);
    } else if (listeners[0] === onUnhandledRejection) actLikeNodeJs(error);
  },
  { [IS_OWNED]: () => context.getStore() !== undefined },
);

/** Runs after the program's listeners, because `emit` also calls listeners that were removed meanwhile. */
const listenAgain: Listener = Object.assign(() => listen(), { [IS_OWNED]: () => false });

function unlisten(): void {
  process.off('unhandledRejection', onUnhandledRejection).off('unhandledRejection', listenAgain);
}

function listen(): void {
  unlisten();
  process.prependListener('unhandledRejection', onUnhandledRejection).on('unhandledRejection', listenAgain);
}

/** Does what Node.js does without a listener. Usually that ends the program. */
function actLikeNodeJs(reason: unknown): void {
  const mode = rejectionMode();
  if (mode === 'throw') {
    // On Bun, the error of a microtask has lost the context that names a guilty step.
    onUncaught(reason);
    // An error thrown in the listener itself would delay the reports of other rejections.
    queueMicrotask(() => {
      throw errorOf(reason);
    });
  } else if (mode === 'warn-with-error-code') {
    process.emitWarning(inspect(reason), 'UnhandledPromiseRejectionWarning');
    process.exitCode = 1;
  }
}

/** Listeners of `uncaughtException` expect an error, but a promise can be rejected with any value. */
function errorOf(reason: unknown): unknown {
  if (typeof reason === 'object' && reason !== null && 'stack' in reason) return reason;
  const error = new Error(`Unhandled rejection with the reason ${inspect(reason)}`, { cause: reason });
  return Object.assign(error, { code: 'ERR_UNHANDLED_REJECTION' });
}

/** The last flag counts, and the command line comes after NODE_OPTIONS. */
function rejectionMode(): string {
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ');
  return [...flags.matchAll(/--unhandled-rejections[= ](\S+)/g)].at(-1)?.[1] ?? 'throw';
}

/** Undefined before Bun 1.5, which calls the listeners outside of the context of the rejection. */
export const rejections: Rejections | undefined = /^1\.[0-4]\./.test(process.versions.bun ?? '')
  ? undefined
  : {
      listen,
      run: (owner, fn, arg) => context.run(owner, fn, arg),
      scope: (owner) => context.run(owner, currentScope),
      current: () => context.getStore(),
    };
