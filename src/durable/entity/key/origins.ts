/**
 * Tracks who has started the running code, with an `AsyncLocalStorage`. Each run of a handler has an origin,
 * and all that it awaits or starts inherits it.
 *
 * Queues, pools and emitters run a callback with the origin of whoever has opened them. So an origin proves
 * that code belongs to a handler, and another origin does not prove the opposite.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { asStorageWait, type PendingCall } from '../../../core/process/index.ts';
import type { Pid } from '../../../core/term/identifiers.ts';
import type { Life } from './life.ts';

const origins = new AsyncLocalStorage<Origin>();

export const currentOrigin = (): Origin | undefined => origins.getStore();

/** A pooled connection may keep this for ever, so it refers to no state. */
export class Origin {
  /** Of the key's process. For other processes, this origin means nothing. */
  readonly pid: Pid;

  constructor(pid: Pid) {
    this.pid = pid;
  }

  get isCurrent(): boolean {
    return origins.getStore() === this;
  }

  run<T>(code: () => T): T {
    return origins.run(this, code);
  }

  /** `PendingCalls` calls it when a call that has this origin ends. The scope of a step overrides it. */
  callEnded(_call: PendingCall, _hasFailed: boolean, _outcome: unknown): void {}
}

/** For the time of calls. Steps, streams and timers use the storage beside the handler, and delay no call. */
export const asHandlerWait = <T>(life: Life, handler: Origin | undefined, promise: Promise<T>): Promise<T> =>
  life.system.meter !== undefined && handler?.isCurrent ? asStorageWait(life.process, promise) : promise;
