/**
 * Carries the renewals of one `Arbitration` to its storage, and keeps its timer. Add all entities to
 * `machine`, then call `connect`, and then `start`. `../actions.ts` calls `renew` and `wake`.
 */
import { CallTimeoutError, FencedError, messageOf } from '../../../../core/errors.ts';
import { type Clock, type TimerHandle, upkeepOf } from '../../../../core/platform/clock.ts';
import { atMost } from '../../../../core/platform/wait.ts';
import type { ProcessSystem } from '../../../../core/process/index.ts';
import type { Arbiter, HostRow, OwnCookies, Renewal } from '../../../storage/contract/arbiter.ts';
import type { SessionWithInbox } from '../../../storage/contract/inbox.ts';
import { DamagedError } from '../../../storage/contract/reader.ts';
import { Arbitration, type ArbitrationEvent } from '../../placement/arbitration.ts';
import { LeaseStatus } from './lease-status.ts';
import type { StorageMeter } from './storage-meter.ts';

/** If the row is not deleted by then, other hosts delete it. */
const CLOSE_MS = 2_000;

export class Leases {
  readonly machine: Arbitration;
  readonly status: LeaseStatus;
  readonly #system: ProcessSystem;
  /** The hosts that the arbiter knew at the last renewal. */
  listed: readonly HostRow[] = [];
  readonly #clock: Clock;
  readonly #meter: StorageMeter;
  #session: SessionWithInbox | undefined;
  readonly #arbiter: Arbiter;
  readonly #step: (event: ArbitrationEvent) => void;
  #timer: TimerHandle | undefined;
  #renewing = Promise.resolve();
  #waiting: (() => void)[] = [];
  #isClosed = false;
  /** The errors with which the storage has rejected calls. */
  readonly #rejections = new WeakSet<object>();

  constructor(
    system: ProcessSystem,
    arbiter: Arbiter,
    meter: StorageMeter,
    step: (machine: Arbitration, event: ArbitrationEvent) => void,
  ) {
    const { random } = system;
    this.#clock = upkeepOf(system.clock);
    const id = Array.from({ length: 3 }, () => random.u32().toString(36)).join('');
    this.machine = new Arbitration(id, this.#clock.nowMs());
    this.status = new LeaseStatus(system, this.#clock, this);
    this.#system = system;
    this.#arbiter = arbiter;
    this.#meter = meter;
    this.#step = (event) => step(this.machine, event);
  }

  connect(port: number | undefined, cookies: OwnCookies): void {
    const { node, creation } = this.#system;
    const { machine } = this;
    this.#session = this.#arbiter({ node, creation, port, entities: [...machine.entities.keys()] }, cookies);
    machine.grantMs = this.#session.leaseMs ?? machine.grantMs;
  }

  /** Undefined if the arbiter has no inbox. Call `connect` first. */
  get openInbox(): SessionWithInbox['openInbox'] {
    return this.#session!.openInbox;
  }

  start(): void {
    this.#step({ type: 'timer' });
  }

  /** The machine gives all its entities the same lease, so the first one speaks for all. */
  get hasLease(): boolean {
    const clock = this.#clock;
    const { leaseMs, leaseWallMs } = this.machine.entities.values().next().value!;
    return !this.#isClosed && clock.nowMs() < leaseMs && clock.wallMs() < leaseWallMs;
  }

  get problem(): string | undefined {
    return this.status.problem;
  }

  wake(): void {
    const clock = this.#clock;
    const atMs = this.machine.wakeMs;
    this.status.expectsStep(atMs);
    clock.clearTimeout(this.#timer);
    if (this.#isClosed || !Number.isFinite(atMs)) return;
    const afterMs = Math.max(1, Math.ceil(atMs - clock.nowMs()));
    this.#timer = clock.setTimeout(() => this.#step({ type: 'timer' }), afterMs);
  }

  renew(renewal: Renewal): void {
    if (this.#isClosed) return;
    this.#renewing = this.#renew(renewal);
    this.#system.scheduler.background.yieldTo(this.#renewing);
  }

  /** Must give the machine exactly one answer, also after a failure, or it never renews again. */
  async #renew(renewal: Renewal): Promise<void> {
    const sentMs = this.#clock.nowMs();
    const answer = await this.#session!.renew(renewal).catch((error: unknown) => {
      if (!this.#isClosed) this.status.failed(messageOf(error));
      return 'failed' as const;
    });
    if (this.#isClosed) return;
    const tookMs = this.#clock.nowMs() - sentMs;
    const hadLease = this.hasLease;
    this.#meter.ended('lease', tookMs, typeof answer === 'string');
    if (typeof answer === 'object') this.listed = answer.hosts;
    this.#step({ type: 'answered', answer });
    if (answer === 'refused') this.status.refused();
    else if (answer !== 'failed') this.status.answered(answer, hadLease || renewal.after === 0 ? 0 : tookMs);
    this.resume();
  }

  /** Called after each answer, and when the run has ended. */
  resume(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /** Resolves with true when the host has a lease, and with false if its run has ended before. */
  async leased(run = this.machine.run): Promise<boolean> {
    while (run === this.machine.run && !this.#isClosed) {
      if (this.hasLease) return true;
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    return false;
  }

  /** Called with each error of a call of the storage. */
  noteRejection(error: unknown): void {
    this.#rejections.add(Object(error));
  }

  /** Whether an error is of the database, which all keys may get, and not of one key or of user code. */
  isOfDatabase(error: unknown): boolean {
    const isOfKey = [FencedError, DamagedError, CallTimeoutError].some((type) => error instanceof type);
    return !isOfKey && (typeof error !== 'object' || this.#rejections.has(error!));
  }

  /** Frees all shards. Called when the last process has ended. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#clock.clearTimeout(this.#timer);
    this.resume();
    const closed = this.#renewing.then(() => this.#session!.close(this.machine.run));
    await atMost(this.#system.clock, CLOSE_MS, closed);
  }
}
