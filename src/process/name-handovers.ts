/**
 * Keeps the global name of a supervised process during its restart.
 *
 * Each node frees a name when its monitor reports the end of the holder. So monitors and callers hear of this
 * end only after the supervisor has registered the next process. Until then, the name is free only on this
 * node: no standby can take it, and a caller's next call goes to the new process. Links are told at once.
 */
import type { Clock } from '../platform/clock.ts';
import type { Pid } from '../term/identifiers.ts';
import { TermMap } from '../term/term-map.ts';
import type { GlobalName } from './destination.ts';

/** Below the default timeout of calls, so that callers get the exit reason beside a frozen node too. */
const MAX_HANDOVER_MS = 3_000;

export interface Handover {
  /** What to do at the end of the handover. */
  readonly waiting: (() => void)[];
  finish(): void;
}

const keyOf = ({ creation, serial, id }: Pid): string => `${creation}.${serial}.${id}`;

export class NameHandovers {
  readonly #clock: Clock;
  readonly #byPid = new Map<string, Handover>();
  readonly #byName = new TermMap<Handover>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param pid - the holder that has just ended */
  begin(name: GlobalName, pid: Pid): Handover {
    const finish = (): void => {
      this.#clock.clearTimeout(timer);
      this.#byPid.delete(keyOf(pid));
      if (this.#byName.get(name) === handover) this.#byName.delete(name);
      for (const run of handover.waiting.splice(0)) run();
    };
    const timer = this.#clock.setTimeout(finish, MAX_HANDOVER_MS);
    const handover: Handover = { waiting: [], finish };
    this.#byPid.set(keyOf(pid), handover);
    this.#byName.set(name, handover);
    return handover;
  }

  from(pid: Pid): Handover | undefined {
    return this.#byPid.get(keyOf(pid));
  }

  of(name: GlobalName): Handover | undefined {
    return this.#byName.get(name);
  }
}
