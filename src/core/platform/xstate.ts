/**
 * Loads XState only in programs that use it, because loading it takes a noticeable part of a program's start.
 * `gossip()` and `statechart()` begin to load it, and `startNode()` waits for that.
 */
import type * as Module from 'xstate';

export type XState = typeof Module;

let loaded: XState | undefined;
let loading: Promise<XState> | undefined;

/** Simulations give the module at once, so that no run waits for the real disk. */
export function provideXState(xstate: XState): XState {
  loaded = xstate;
  return xstate;
}

export function loadXState(): void {
  if (loaded === undefined) loading ??= import('xstate').then(provideXState);
}

/** Returns undefined unless XState is being loaded. */
export function pendingXState(): Promise<unknown> | undefined {
  return loaded === undefined ? loading : undefined;
}

/** Calls `use` at once if XState is loaded, otherwise later. Call `loadXState` first. */
export function withXState<T>(use: (xstate: XState) => T): T | Promise<Awaited<T>> {
  return loaded === undefined ? (loading!.then(use) as Promise<Awaited<T>>) : use(loaded);
}
