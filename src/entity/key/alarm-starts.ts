/** Starts the keys of one entity that have no process when their alarms are due. */
import type { Clock } from '../../platform/clock.ts';
import { BEAT_MS } from '../placement/hearing.ts';
import type { Pacer } from '../storage/pacer.ts';
import { FailingAlarms } from './failing-alarms.ts';

interface Host {
  readonly clock: Clock;
  readonly pacer: Pacer;
  owns(key: string): boolean;
  hasProcess(key: string): boolean;
  start(key: string): void;
}

export class AlarmStarts {
  /** The next alarm of keys that have run here, in milliseconds since 1970. Some may have moved since. */
  readonly times = new Map<string, number>();
  readonly failing: FailingAlarms;
  readonly #host: Host;
  /** The keys whose start waits in the pacer. */
  readonly #starting = new Set<string>();

  constructor(host: Host) {
    this.#host = host;
    this.failing = new FailingAlarms(host.clock);
  }

  set(key: string, atMs: number | undefined): void {
    if (atMs === undefined) this.times.delete(key);
    else this.times.set(key, atMs);
  }

  /** Called once a second. The process sets its own timer, so it starts a tick early. */
  tick(): void {
    const { clock, owns } = this.#host;
    const soonMs = clock.wallMs() + BEAT_MS;
    for (const [key, atMs] of this.times) if (atMs <= soonMs) this.start(key);
    for (const key of this.failing.keys()) if (!owns(key)) this.failing.forget(key, () => true);
  }

  start(key: string): void {
    const { pacer, owns, hasProcess, start } = this.#host;
    const isNeeded = (): boolean => !hasProcess(key) && owns(key);
    if (this.#starting.has(key) || !isNeeded()) return;
    this.#starting.add(key);
    pacer.add('start', () => {
      this.#starting.delete(key);
      if (isNeeded()) start(key);
    });
  }
}
