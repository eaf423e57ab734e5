/**
 * Sweeps one built-in storage, for all entities of a host that use it. `storage/contract/sweeper.ts` says
 * what goes.
 *
 * A pass begins when the host has shards, and a minute after the last one. After each batch it rests as long
 * as the batch took, so calls get at least half of the storage. It runs on the ticks of the host and starts
 * no key, so a simulation skips idle time as if it were not there.
 *
 * It also watches the tokens of keys without a value: it releases one when its process has ended, and
 * restores its row if that is gone at the first write. A sweeper with `usesTokens` gets all tokens back.
 */
import { FencedError, messageOf } from '../../../../core/errors.ts';
import { atMost, delay } from '../../../../core/platform/wait.ts';
import type { ProcessSystem } from '../../../../core/process/index.ts';
import { BLANK_MS, type Blank, type Sweeper, type SweepingHost } from '../../../storage/contract/sweeper.ts';
import type { Opened } from '../../../storage/index.ts';
import type { Peers } from '../peers.ts';
import { UnsavedKeys } from './unsaved-keys.ts';

const PASS_MS = 60_000;
const RELEASES_PER_BATCH = 500;
/** With `usesTokens`, each release may rewrite a file, and a stop waits for the running batch. */
const REWRITES_PER_BATCH = 32;
/** How long a stop or a write waits for this work. */
const PATIENCE_MS = 5_000;

interface SweptEntity {
  readonly owned: ReadonlySet<number>;
  /** Whether this host may open the key, and has no process for it. */
  isDormant(key: string): boolean;
}

interface Held {
  readonly token: unknown;
  /** When it was opened, as long as the key has no value and no write has begun. */
  blankSinceMs: number | undefined;
}

export class Sweep implements SweepingHost {
  /** Only for a sweeper with `keep`. */
  readonly unsaved: UnsavedKeys | undefined;
  readonly #system: ProcessSystem;
  readonly #peers: Peers;
  readonly #sweeper: Sweeper;
  /** The age from which a blank row may be gone although nobody else has opened its key. */
  readonly #lostMs: number;
  readonly #entities = new Map<string, SweptEntity>();
  /** By full key. It has the tokens of keys with a value only if the sweeper uses them. */
  readonly #held = new Map<string, Held>();
  readonly #ended: Blank[] = [];
  readonly #stop = new AbortController();
  #passMs = Number.NEGATIVE_INFINITY;
  #pass: Promise<void> | undefined;
  #releasing: Promise<void> | undefined;

  /** `isArbiter`: then its server may crash and lose a new row, and the lease keeps stale writers out. */
  constructor(system: ProcessSystem, peers: Peers, sweeper: Sweeper, isArbiter: boolean) {
    this.#system = system;
    this.#peers = peers;
    this.#sweeper = sweeper;
    this.unsaved = sweeper.keep && new UnsavedKeys(system.clock, sweeper.keep);
    // Half, to allow for wrong clocks.
    this.#lostMs = isArbiter ? Number.NEGATIVE_INFINITY : BLANK_MS / 2;
  }

  add(entity: string, swept: SweptEntity): void {
    this.#entities.set(entity, swept);
  }

  // ---- Tokens ----

  /** `watched-storage.ts` calls this and `write` with the storage's own token, which is bound to no run. */
  opened(key: string, opened: Opened): void {
    const { state, token } = opened;
    this.unsaved?.opened(key, opened);
    if (this.#sweeper.release === undefined) return;
    const blankSinceMs = state === undefined ? this.nowMs() : undefined;
    if (blankSinceMs === undefined && !this.#sweeper.usesTokens) this.#held.delete(key);
    else this.#held.set(key, { token, blankSinceMs });
  }

  /** Calls `write`. If the key's blank row is gone, it restores the row and calls `write` again. */
  write(key: string, token: unknown, write: () => Promise<void>): Promise<void> {
    const held = this.#held.get(key);
    const sinceMs = held?.blankSinceMs;
    if (sinceMs === undefined || held!.token !== token) return write();
    held!.blankSinceMs = undefined;
    if (!this.#sweeper.usesTokens) this.#held.delete(key);
    if (this.nowMs() - sinceMs < this.#lostMs) return write();
    return write().catch(async (error: unknown) => {
      if (!(error instanceof FencedError)) throw error;
      await atMost(this.#system.clock, PATIENCE_MS, this.#sweeper.restore!([key, token]));
      await write();
    });
  }

  /** Called when the process of a key has ended. */
  ended(key: string): void {
    this.unsaved?.ended(key);
    const held = this.#held.get(key);
    this.#held.delete(key);
    if (held !== undefined) this.#ended.push([key, held.token]);
  }

  #release(): void {
    if (this.#ended.length === 0) return;
    const size = this.#sweeper.usesTokens ? REWRITES_PER_BATCH : RELEASES_PER_BATCH;
    const releaseAll = async (): Promise<void> => {
      while (this.#ended.length > 0) await this.#sweeper.release!(this.#ended.splice(-size));
    };
    this.#releasing ??= releaseAll()
      // A pass finds these rows later, and reports a failure that lasts.
      .catch(() => void this.#ended.splice(0))
      .finally(() => {
        this.#releasing = undefined;
      });
  }

  // ---- Passes ----

  /** Called at least once a second. */
  tick(): void {
    if (this.#system.stopping) return;
    this.#release();
    if (this.#pass !== undefined || Math.abs(this.nowMs() - this.#passMs) < PASS_MS) return;
    if (![...this.#entities.values()].some(({ owned }) => owned.size > 0)) return;
    this.#pass = this.#runPass().finally(() => {
      this.#pass = undefined;
    });
  }

  async #runPass(): Promise<void> {
    const { clock, logger } = this.#system;
    const { signal } = this.#stop;
    this.#passMs = this.nowMs();
    try {
      let beganMs = clock.nowMs();
      for await (const _ of this.#sweeper.sweep(this)) {
        await delay(clock, Math.min(clock.nowMs() - beganMs, PATIENCE_MS), signal);
        beganMs = clock.nowMs();
      }
    } catch (error) {
      const names = [...this.#entities.keys()].join(', ');
      const line = `cannot delete the expired data of ${names}: ${messageOf(error)}`;
      if (!signal.aborted) logger.report('STORAGE_CLEANUP_FAILED', line, { per: names });
    }
  }

  nowMs(): number {
    return this.#system.clock.wallMs();
  }

  /** While a host does not answer, no receipt counts as expired. */
  async slowestClock(): Promise<{ readonly ms: number; readonly hosts: number }> {
    const ownMs = this.nowMs();
    const others = await Promise.all(
      this.#peers.hostNodes().map((node) => this.#peers.call(node, 'wallMs', []).catch(() => -Infinity)),
    );
    return { ms: Math.min(ownMs, ...(others as number[])), hosts: others.length + 1 };
  }

  holderOf(key: string): { readonly token?: unknown } | undefined {
    const [entity = ''] = key.split('/', 1);
    return this.#entities.get(entity)?.isDormant(key.slice(entity.length + 1)) ? {} : this.#held.get(key);
  }

  // ---- The end ----

  /** Called when the last process has ended. A call after that would open the storage again. */
  async close(): Promise<void> {
    this.#stop.abort();
    for (const key of this.#held.keys()) this.ended(key);
    this.#release();
    if (this.#pass ?? this.#releasing)
      await atMost(this.#system.clock, PATIENCE_MS, Promise.all([this.#pass, this.#releasing]));
    // A later pass finds the rest. The running batch must not write after the stop.
    this.#ended.length = 0;
    if (this.#releasing) await atMost(this.#system.clock, PATIENCE_MS, this.#releasing);
    // The storage's `close` reports a failure that lasts.
    const finished = this.#sweeper.finish?.().catch(() => {});
    if (finished) await atMost(this.#system.clock, PATIENCE_MS, finished);
  }
}
