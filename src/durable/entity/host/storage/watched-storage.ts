/**
 * The one wrapper between the keys of a host and their storage. Each call has a time limit, and counts for
 * the meter and the pacer. The copy guard, the check of fields, the sweep and the lease each have their
 * step in it.
 *
 * With a lease, a token is bound to the run of the host that has opened the key. A handler follows each read,
 * so reads return only while the lease holds. Otherwise a late `open` could take the token from the next
 * owner, and write.
 */
import { FencedError } from '../../../../core/errors.ts';
import type { Clock } from '../../../../core/platform/clock.ts';
import type { AppendingStorage, FindReceipt } from '../../../storage/contract/appending.ts';
import { shardOfFullKey } from '../../../storage/contract/shards.ts';
import { limited, type Method, RunningCalls, type Watcher } from '../../../storage/contract/time-limit.ts';
import type { Pacer } from '../../key/pacer.ts';
import type { CopyGuard } from './copy-guard.ts';
import type { FieldCheck } from './field-check.ts';
import type { Leases } from './leases.ts';
import { operationOf, type StorageMeter } from './storage-meter.ts';
import type { Sweep } from './sweep.ts';

/** A call that takes longer has stalled its key. */
const STALL_MS = 1_000;

export interface EntityWatchers {
  readonly fields: FieldCheck;
  /** Gets the full key whose call has ended after a long time. */
  onStall(key: string): void;
  /** Called when a save or a removal has ended. */
  onWrite(): void;
}

interface Watchers extends EntityWatchers {
  readonly hasLimit: boolean;
  readonly meter: StorageMeter;
  readonly pacer: Pacer;
  readonly guard: CopyGuard | undefined;
  readonly sweep: Sweep | undefined;
  readonly leases: Leases | undefined;
}

const fenced = (key: string): FencedError =>
  new FencedError(key, `this node has lost its lease, so ${key} was not loaded or saved here`);

export function watchedStorage(
  storage: AppendingStorage,
  clock: Clock,
  watchers: Watchers,
): AppendingStorage {
  const { hasLimit, meter, pacer, guard, fields, sweep, leases, onStall, onWrite } = watchers;
  const watcher: Watcher = ({ method, subject }) => {
    const operation = operationOf(method);
    const paced = operation === 'read' ? undefined : pacer.callBegan();
    return (tookMs, hasFailed, error) => {
      if (paced !== undefined) pacer.callEnded(paced);
      if (method === 'save' || method === 'remove') onWrite();
      if (hasFailed) leases?.noteRejection(error);
      // A refusal of a stale writer is the backend at work.
      if (hasFailed && !(error instanceof FencedError)) meter.failed(operation, tookMs, error);
      else meter.ended(operation, tookMs, false);
      if (tookMs >= STALL_MS && (paced !== undefined || method === 'a read')) onStall(subject);
    };
  };
  const calls = new RunningCalls(clock, watcher, hasLimit);
  meter.calls.push(calls);

  /** Returns the result of a read as soon as this run has a lease. */
  const whenLeased = <T>(run: string | undefined, key: string, result: T): T | Promise<T> => {
    if (leases === undefined || (leases.hasLease && run === leases.machine.run)) return result;
    return leases.leased(run).then((isLeased) => (isLeased ? result : Promise.reject(fenced(key))));
  };

  const read = <T>(run: string | undefined, key: string, work: () => Promise<T>): Promise<T> => {
    const reading = calls.run('a read', key, work);
    return leases === undefined ? reading : reading.then((result) => whenLeased(run, key, result));
  };

  /** Calls `use` with the token of the storage, unless an earlier run has opened the key. */
  const withToken = <T>(key: string, given: unknown, use: (token: unknown) => Promise<T>): Promise<T> => {
    if (leases === undefined) return use(given);
    const { run, token } = given as { readonly run: string; readonly token: unknown };
    return run === leases.machine.run ? use(token) : Promise.reject(fenced(key));
  };

  const write = (method: Method, key: string, given: unknown, work: (token: unknown) => Promise<void>) =>
    withToken(key, given, (token) => {
      const attempt = () => calls.write(method, key, token, () => work(token));
      if (sweep === undefined) return attempt();
      const swept = () => sweep.write(key, token, attempt);
      return sweep.unsaved?.write(key, token, method === 'remove', swept) ?? swept();
    });

  // Each key keeps its function. A closure would be larger than this one bound, and keep the opened state.
  const findIn = (
    run: string | undefined,
    key: string,
    find: FindReceipt,
    ...args: Parameters<FindReceipt>
  ) => {
    const found = find(...args);
    return found instanceof Promise ? read(run, key, () => found) : found;
  };

  return {
    // Each method that takes a token needs its own entry below, because `withToken` must unwrap that.
    ...limited(storage, clock, calls),
    open: (...args) => {
      const [key, toAppend] = args;
      const run = leases?.machine.run;
      // Only the sweep tells the storage that a process has ended.
      const open = () =>
        run === undefined || sweep === undefined
          ? storage.open(...args)
          : storage.open(key, toAppend, {
              run,
              shard: shardOfFullKey(key),
              mustWrite: sweep.unsaved?.has(key),
            });
      // The checks may outlast the time limit. An `open` after that would fence the next process of the key.
      let failure: { readonly error: unknown } | undefined;
      const inTime = () => (failure === undefined ? open() : Promise.reject(failure.error));
      const guarded = () => guard?.checkOpen(key)?.then(inTime) ?? inTime();
      return calls.run('open', key, fields.hasPassed ? guarded : () => fields.open(key, guarded)).then(
        (opened) => {
          sweep?.opened(key, opened);
          const { state, token, keepsApart, findReceipt: find } = opened;
          return whenLeased(run, key, {
            state,
            token: run === undefined ? token : { run, token },
            keepsApart,
            findReceipt: toAppend ? find && findIn.bind(undefined, run, key, find) : undefined,
          });
        },
        (error: unknown) => {
          failure = { error };
          throw error;
        },
      );
    },
    save: (key, state, given, details) =>
      write('save', key, given, (token) => storage.save(key, state, token, details)),
    remove: (key, given) => write('remove', key, given, (token) => storage.remove(key, token)),
    readRows: (key, given, range) =>
      withToken(key, given, (token) =>
        read(leases?.machine.run, key, () => storage.readRows!(key, token, range)),
      ),
  };
}
