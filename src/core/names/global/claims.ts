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
import { type Tuple, tuple } from '../../term/tuple.ts';
import type { NameTable } from './names.ts';
import { type Net, nameServerOf } from './net.ts';

const CLAIM = atom('beamish_claim');
const CLAIM_OF = atom('beamish_claim_of');
const LIMIT_MS = 3_000;
/** The two claims are made at different moments. */
const SAME_AGE_MS = 500;

type Claim = readonly [side: number, wasFrozen: boolean, hadGivenUp: boolean, ageMs: number];

/** Positive if `one` is the better claim. */
export function compareClaims(one: Claim, other: Claim): number {
  const [side, wasFrozen, hadGivenUp, ageMs] = one;
  const [itsSide, itWasFrozen, itHadGivenUp, itsAgeMs] = other;
  const olderMs = Math.abs(ageMs - itsAgeMs) > SAME_AGE_MS ? ageMs - itsAgeMs : 0;
  return Number(itWasFrozen && hadGivenUp) - Number(wasFrozen && itHadGivenUp) || side - itsSide || olderMs;
}

export class Claims {
  readonly #processes: ProcessSystem;
  readonly #net: Net;
  readonly #table: NameTable;

  constructor(processes: ProcessSystem, net: Net, table: NameTable) {
    this.#processes = processes;
    this.#net = net;
    this.#table = table;
  }

  /** A process of this node has got the name. */
  registered(name: unknown, pid: Pid): void {
    const entry = this.#table.get(name);
    if (entry?.pid === pid) entry.sinceMs = this.#net.watch.nowMs();
  }

  /** Answers `{beamish_claim, Name, RivalNode}`. A process that has lost the name has the worst claim. */
  claim(name: unknown, rival: string): Claim {
    const { watch } = this.#net;
    const sinceMs = this.#table.get(name)?.sinceMs;
    if (sinceMs === undefined) return [0, false, false, 0];
    const nowMs = watch.nowMs();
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

  /** Answers `{beamish_claim_of, Node, Name, RivalNode}`. Never rejects. */
  async relay(node: string, name: unknown, rival: string): Promise<Claim | false> {
    const { watch } = this.#net;
    if (!watch.isWatched(node) || watch.isDoubtful(node)) return false;
    const ask = (signal: AbortSignal) => this.#call(node, tuple(CLAIM, name, atom(rival)), signal);
    return (await this.#limited(ask)) ?? false;
  }

  /** After a partition, TCP may keep one connection silent while the others work again. So peers ask too. */
  async #ask(name: unknown, { node }: Pid, rival: Pid): Promise<Claim | undefined> {
    if (node === this.#processes.node) return this.claim(name, rival.node);
    const net = this.#net;
    const { watch } = net;
    const isHeard = net.isConnected(node) && !watch.isDoubtful(node);
    const relays = isHeard ? [] : watch.peers.filter((one) => !watch.isDoubtful(one));
    const askItself = async (signal: AbortSignal): Promise<Claim | undefined> => {
      await net.repair(node);
      if (!watch.isWatched(node)) return undefined;
      return await this.#call(node, tuple(CLAIM, name, atom(rival.node)), signal);
    };
    const request = tuple(CLAIM_OF, atom(node), name, atom(rival.node));
    return await this.#limited((signal) =>
      Promise.any([askItself(signal), ...relays.map((one) => this.#call(one, request, signal))]),
    );
  }

  async #call(node: string, request: Tuple, signal: AbortSignal): Promise<Claim> {
    const answer = await this.#processes.askTerm(nameServerOf(node), request, { signal });
    if (Array.isArray(answer) && answer.map((part) => typeof part).join() === 'number,boolean,boolean,number')
      return answer as unknown as Claim;
    throw new Error(`${node} has no claim`);
  }

  #limited(ask: (signal: AbortSignal) => Promise<Claim | undefined>): Promise<Claim | undefined> {
    const limit = { clock: this.#processes.clock, timeoutMs: LIMIT_MS, late: () => new Error('no claim') };
    return within([], ask, limit).catch(() => undefined);
  }
}
