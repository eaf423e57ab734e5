/**
 * Decides which of two processes keeps a name that both have. The node of each process makes a *claim*. The
 * first of these rules that tells the two apart decides:
 *
 * 1. A frozen node loses to a node that had given it up.
 * 2. The larger side wins.
 * 3. The older registration wins.
 * 4. The smaller node name wins. This is OTP's only rule, so it decides alone if a node makes no claim.
 */
import { within } from '../../platform/wait.ts';
import type { ProcessSystem } from '../../process/index.ts';
import { atom } from '../../term/atom.ts';
import type { Pid } from '../../term/identifiers.ts';
import { compareTerms } from '../../term/order.ts';
import { TermMap } from '../../term/term-map.ts';
import { tuple } from '../../term/tuple.ts';
import { type Net, nameServerOf } from './net.ts';

const CLAIM = atom('beamish_claim');
const LIMIT_MS = 3_000;
/** The two claims are made at different moments. */
const SAME_AGE_MS = 500;

type Claim = readonly [side: number, wasFrozen: boolean, hadGivenUp: boolean, ageMs: number];

/** Positive if `one` is the better claim. */
export function compareClaims(one: Claim, other: Claim): number {
  const [[side, wasFrozen, hadGivenUp, ageMs], [itsSide, itWasFrozen, itHadGivenUp, itsAgeMs]] = [one, other];
  const olderMs = Math.abs(ageMs - itsAgeMs) > SAME_AGE_MS ? ageMs - itsAgeMs : 0;
  return Number(itWasFrozen && hadGivenUp) - Number(wasFrozen && itHadGivenUp) || side - itsSide || olderMs;
}

export class Claims {
  readonly #processes: ProcessSystem;
  readonly #net: Net;
  /** When the processes of this node have got their names. */
  readonly #sinceMs = new TermMap<number>();

  constructor(processes: ProcessSystem, net: Net) {
    this.#processes = processes;
    this.#net = net;
  }

  registered(name: unknown): void {
    this.#sinceMs.set(name, this.#net.watch.nowMs());
  }

  unregistered(name: unknown): void {
    this.#sinceMs.delete(name);
  }

  /** Answers `{beamish_claim, Name, RivalNode}`. A process that has lost the name has the worst claim. */
  claim(name: unknown, rival: string): Claim {
    const { watch } = this.#net;
    const [sinceMs, nowMs] = [this.#sinceMs.get(name), watch.nowMs()];
    if (sinceMs === undefined) return [0, false, false, 0];
    watch.noticePause();
    const { size, wasFrozen } = watch.sides.since(sinceMs, nowMs);
    return [size, wasFrozen, watch.sides.hadGivenUp(rival, sinceMs), Math.round(nowMs - sinceMs)];
  }

  /** Returns the winner first. */
  async rank(name: unknown, pid1: Pid, pid2: Pid): Promise<readonly [Pid, Pid]> {
    const isFirst = compareTerms(atom(pid1.node), atom(pid2.node)) < 0;
    const [first, second] = isFirst ? [pid1, pid2] : [pid2, pid1];
    const [one, other] = await Promise.all([this.#ask(name, first, second), this.#ask(name, second, first)]);
    return one && other && compareClaims(one, other) < 0 ? [second, first] : [first, second];
  }

  async #ask(name: unknown, { node }: Pid, rival: Pid): Promise<Claim | undefined> {
    const [processes, net] = [this.#processes, this.#net];
    if (node === processes.node) return this.claim(name, rival.node);
    const ask = async (signal: AbortSignal): Promise<unknown> => {
      await net.connect(node);
      if (!net.watch.isWatched(node)) return undefined;
      return await processes.askTerm(nameServerOf(node), tuple(CLAIM, name, atom(rival.node)), { signal });
    };
    const limit = { clock: processes.clock, timeoutMs: LIMIT_MS, late: () => new Error('no claim') };
    const answer = await within([], ask, limit).catch(() => undefined);
    return Array.isArray(answer) && answer.length === 4 ? (answer as unknown as Claim) : undefined;
  }
}
