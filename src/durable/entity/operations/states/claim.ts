/**
 * Takes all shards of some entities from an arbiter (`src/durable/storage/contract/arbiter.ts`), as a host
 * would. A node that starts meanwhile gets none of them, so its calls wait. Call `take` once, `held` before
 * each change, and `release` at the end. A host calls only `findsRival`, to tell a running copy from an
 * interrupted one. Both find the rows of other programs by `NODE`, so that name must stay.
 */
import { FencedError, messageOf } from '../../../../core/errors.ts';
import type { Clock, TimerHandle } from '../../../../core/platform/clock.ts';
import { delay } from '../../../../core/platform/wait.ts';
import {
  type Arbiter,
  type Change,
  type HostRow,
  MIN_GRANT_MS,
  type Renewed,
  type Session,
} from '../../../storage/contract/arbiter.ts';
import { shardsOf } from '../../../storage/contract/shards.ts';
import { LOST_MS } from '../../placement/failure-detector.ts';

/** The name of our rows. They list no entities, so hosts do not count them when they look for a majority. */
const NODE = 'beamish-states@localhost';
const RENEW_MS = 1_000;
const LOOK_MS = 200;
/** A row that stands still for so long has missed a renewal. */
const LATE_MS = 2 * RENEW_MS;
/** How long changes wait for an arbiter that does not answer. */
const PATIENCE_MS = 15_000;

/** Gets a sentence that says why a change waits. */
export type OnWait = (why: string) => void;

/** Whether the OS process of a silent host may still exist. */
type IsThere = (row: HostRow) => Promise<boolean>;

export class Claim {
  /** What to do about the obstacle that `take` has returned, if stopping it is not all. */
  advice: string | undefined;
  readonly #session: Session;
  readonly #clock: Clock;
  readonly #run: string;
  readonly #onWait: OnWait | undefined;
  readonly #isThere: IsThere | undefined;
  #number = 0;
  #answered = 0;
  /** When the last renewal that was answered was sent, by both clocks. */
  #sent = { nowMs: 0, wallMs: 0 };
  #timer: TimerHandle | undefined;
  #renewing: Promise<void> | undefined;
  #lastError: unknown;
  #phase: 'open' | 'lost' | 'released' = 'open';

  /** @param run - unique among all programs */
  constructor(arbiter: Arbiter, clock: Clock, run: string, onWait?: OnWait, isThere?: IsThere) {
    this.#session = arbiter({ node: NODE, creation: 0, port: undefined, entities: [] });
    this.#clock = clock;
    this.#run = run;
    this.#onWait = onWait;
    this.#isThere = isThere;
  }

  /** Returns who is in the way, as the beginning of a sentence. Undefined if the shards are ours now. */
  async take(entities: readonly string[]): Promise<string | undefined> {
    const hostedBy = (row: HostRow): string | undefined => row.entities.find((one) => entities.includes(one));
    const host = await this.#evict((row) => hostedBy(row) !== undefined);
    if (host !== undefined) return `${host.node} hosts ${hostedBy(host)}`;
    const all = [...Array(shardsOf(false)).keys()];
    const claims = async (): Promise<boolean> => {
      const { claimed } = await this.#renew({ type: 'claim', shards: entities.map((name) => [name, all]) });
      return claimed.reduce((sum, [, shards]) => sum + shards.length, 0) === entities.length * all.length;
    };
    if (!(await claims())) {
      // The owner may be an earlier command that was killed.
      await this.#evict(({ node }) => node === NODE, true);
      if (!(await claims())) return `another OS process changes or hosts ${entities.join(', ')}`;
    }
    this.#keep();
    return undefined;
  }

  /** Whether another change renews its lease. This takes no shards, and ends the claim. */
  async findsRival(): Promise<boolean> {
    const look = async (): Promise<HostRow[]> =>
      (await this.#renew()).hosts.filter(({ node, run }) => node === NODE && run !== this.#run);
    try {
      const first = await look();
      const endMs = this.#clock.nowMs() + 2 * LATE_MS;
      while (first.length > 0 && this.#clock.nowMs() < endMs) {
        await delay(this.#clock, LOOK_MS);
        const rows = await look();
        if (rows.some((row) => first.some(({ run, number }) => run === row.run && number < row.number)))
          return true;
      }
      return false;
    } finally {
      await this.release();
    }
  }

  /**
   * Deletes those of the chosen rows that stand still for `LOST_MS`, which outlasts each lease. Returns one
   * that is alive, or that has just fallen silent and may wake up with unsaved changes. Unlike for hosts, a
   * port that refuses does not shorten the wait: we may be outside the network of the nodes.
   * @param waitsForAll - if false, the first row that is alive ends the wait, and nothing is deleted
   */
  async #evict(isChosen: (row: HostRow) => boolean, waitsForAll = false): Promise<HostRow | undefined> {
    const look = async (change?: Change): Promise<HostRow[]> =>
      (await this.#renew(change)).hosts.filter((row) => row.run !== this.#run && isChosen(row));
    const first = await look();
    const sinceMs = this.#clock.nowMs();
    const isStill = (row: HostRow): boolean =>
      first.some(({ run, number }) => run === row.run && number === row.number);
    let rows = first;
    let hasSaid = false;
    while (rows.some(isStill) && (waitsForAll || rows.every(isStill))) {
      const stillMs = this.#clock.nowMs() - sinceMs;
      if (stillMs >= LOST_MS)
        return (await look({ type: 'evict', rows: first.map(({ run, number }) => ({ run, number })) }))[0];
      if (stillMs >= LATE_MS && !hasSaid) {
        hasSaid = true;
        for (const row of rows.filter(isStill)) {
          const leftS = Math.ceil((LOST_MS - Math.max(0, row.ageMs ?? LOST_MS)) / 1_000);
          if (leftS <= 0 || !(await this.#isThere?.(row))) continue;
          this.advice = `It is silent, but may still have its lease and unsaved changes. Let it go on and stop it, or wait ${leftS} s, and try again`;
          return row;
        }
        const nodes = rows.filter(isStill).map(({ node }) => node);
        for (const node of new Set(nodes))
          this.#onWait?.(
            `${node} does not renew its lease. Waiting until it does, or counts as ended after ${LOST_MS / 1_000} s`,
          );
      }
      await delay(this.#clock, LOOK_MS);
      rows = await look();
    }
    return rows.find((row) => !isStill(row));
  }

  async #renew(change?: Change): Promise<Renewed> {
    const sent = { nowMs: this.#clock.nowMs(), wallMs: this.#clock.wallMs() };
    this.#number += 1;
    const number = this.#number;
    const answer = await this.#session.renew({ run: this.#run, number, after: this.#answered, change });
    if (answer === 'refused') {
      this.#phase = 'lost';
      throw this.#lost();
    }
    this.#answered = number;
    this.#sent = sent;
    return answer;
  }

  #keep(): void {
    if (this.#phase !== 'open') return;
    this.#timer = this.#clock.setTimeout(() => {
      this.#renewing = this.#renew()
        .catch((error: unknown) => {
          this.#lastError = error;
        })
        .then(() => this.#keep());
    }, RENEW_MS);
  }

  /** Resolves while the shards are certainly ours. @throws FencedError if they may belong to a host */
  async held(): Promise<void> {
    const clock = this.#clock;
    const { leaseMs = MIN_GRANT_MS } = this.#session;
    for (const startMs = clock.nowMs(); this.#phase === 'open'; await delay(clock, LOOK_MS)) {
      const { nowMs, wallMs } = this.#sent;
      if (Math.max(clock.nowMs() - nowMs, clock.wallMs() - wallMs) < leaseMs) return;
      if (clock.nowMs() - startMs > PATIENCE_MS) throw this.#lost(messageOf(this.#lastError ?? 'no answer'));
    }
    throw this.#lost();
  }

  #lost(why = 'this OS process was paused or cut off for too long'): FencedError {
    const text = `the database no longer keeps hosts away from these states: ${why}. Try again`;
    return new FencedError('', text);
  }

  async release(): Promise<void> {
    this.#phase = 'released';
    this.#clock.clearTimeout(this.#timer);
    await this.#renewing;
    await this.#session.close(this.#run);
  }
}
