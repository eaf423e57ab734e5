import { checkKeys, checkMs, checkNumber, show, wrongOption } from '../../core/checks.ts';
import type { SeededRandom } from './seeded-random.ts';

/**
 * How long a packet takes from one node to another, in milliseconds:
 *
 * - a number: always this long
 * - `[min, max]`: evenly distributed between the two
 * - `{ median, p99 }`: log-normal, as in real networks. Half of the packets take less than `median`, one in a
 *   hundred takes longer than `p99`.
 */
export type Latency =
  number | readonly [min: number, max: number] | { readonly median: number; readonly p99: number };

/** How the network behaves in one direction between two nodes. */
export interface LinkSettings {
  /** How long a packet takes. @default [1, 10] */
  readonly latencyMs: Latency;
  /**
   * Share of packets that are lost, 0 to 1. TCP sends lost packets again, so streams only slow down.
   * @default 0
   */
  readonly loss: number;
  /** Share of datagrams that arrive twice, 0 to 1. @default 0 */
  readonly duplicate: number;
  /**
   * Share of datagrams that are late by up to `reorderMs`, so that later datagrams arrive first, 0 to 1.
   * @default 0
   */
  readonly reorder: number;
  /** Longest delay of a reordered datagram, milliseconds. @default 500 */
  readonly reorderMs: number;
  /** Share of datagrams that arrive with one to four changed bytes, 0 to 1. @default 0 */
  readonly garble: number;
  /** Bytes per second. Further bytes wait in a queue. @default Infinity */
  readonly bandwidthBytesPerSec: number;
  /**
   * Each write of up to 64 KiB reaches a socket of Node.js as one chunk. Real TCP does not promise that, so
   * by default the seed joins and splits writes. @default false
   */
  readonly wholeWrites: boolean;
}

export const LINK_DEFAULTS: LinkSettings = {
  latencyMs: [1, 10],
  loss: 0,
  duplicate: 0,
  reorder: 0,
  reorderMs: 500,
  garble: 0,
  bandwidthBytesPerSec: Number.POSITIVE_INFINITY,
  wholeWrites: false,
};

export const LINK_OPTIONS = Object.keys(LINK_DEFAULTS);
/** TCP waits this long before it sends lost bytes again. The time doubles with each try, as on Linux. */
const RETRANSMIT_MS = 200;
const MAX_RETRANSMITS = 6;
/** A router drops datagrams that would wait longer than this in its queue. */
const MAX_DATAGRAM_QUEUE_MS = 1_000;
/** Headers of Ethernet, IP and UDP or TCP around each payload. */
const HEADER_BYTES = 60;
/** The 99th percentile of the standard normal distribution. */
const Z99 = 2.326_347_874;
/** Maximum number of datagrams that wait while one direction is held. Further datagrams are lost. */
const MAX_HELD = 10_000;

export function linkSettingsOf(options: object): LinkSettings {
  const given = Object.entries(options).filter(([name]) => LINK_OPTIONS.includes(name));
  return { ...LINK_DEFAULTS, ...Object.fromEntries(given) };
}

export function checkLinkSettings(settings: Partial<LinkSettings>): Partial<LinkSettings> {
  checkKeys('', settings, LINK_OPTIONS);
  const { latencyMs, loss, duplicate, reorder, garble, reorderMs, bandwidthBytesPerSec } = settings;
  if (latencyMs !== undefined && !isLatency(latencyMs))
    throw wrongOption('latencyMs', 'milliseconds, [min, max] or { median, p99 }', JSON.stringify(latencyMs));
  for (const [name, share] of Object.entries({ loss, duplicate, reorder, garble }))
    if (share !== undefined) checkNumber(name, share, 0, 1);
  if (reorderMs !== undefined) checkMs('reorderMs', reorderMs);
  if (bandwidthBytesPerSec !== undefined && !(bandwidthBytesPerSec > 0))
    throw wrongOption('bandwidthBytesPerSec', 'a number above 0', show(bandwidthBytesPerSec));
  const { wholeWrites } = settings;
  if (wholeWrites !== undefined && typeof wholeWrites !== 'boolean')
    throw wrongOption('wholeWrites', 'true or false', show(wholeWrites));
  return settings;
}

function isLatency(latency: Latency): boolean {
  if (typeof latency === 'number') return latency >= 0 && latency < Number.POSITIVE_INFINITY;
  const [low, high] = Array.isArray(latency)
    ? (latency as readonly [number, number])
    : [(latency as { median: number }).median, (latency as { p99: number }).p99];
  return low >= 0 && high >= low && high < Number.POSITIVE_INFINITY && (Array.isArray(latency) || low > 0);
}

export interface Arrival {
  readonly afterMs: number;
  readonly isGarbled: boolean;
}

/** The last attempt of one node to connect to another. */
export interface Dial {
  /** When it was, in milliseconds of the virtual clock. */
  readonly atMs: number;
  /** `no answer yet`, `the stream was made`, or the code of an error: `ECONNREFUSED`. */
  readonly outcome: string;
}

/**
 * One direction between two nodes. It has its own random generator, so that other links do not change its
 * numbers.
 */
export class Link {
  isCut = false;
  isHeld = false;
  settings: LinkSettings;
  lastDatagramMs: number | undefined;
  lastDial: Dial | undefined;
  readonly #held: (() => void)[] = [];
  readonly #random: SeededRandom;
  /** When the queue of a link with limited bandwidth will be empty. */
  #emptyAtMs = 0;
  /** When the last TCP segment that `loss` has delayed arrives. @internal */
  retransmitsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(settings: LinkSettings, random: SeededRandom) {
    this.settings = settings;
    this.#random = random;
  }

  get isOpen(): boolean {
    return !this.isCut && !this.isHeld;
  }

  latencyMs(): number {
    const { latencyMs } = this.settings;
    if (typeof latencyMs === 'number') return latencyMs;
    if ('median' in latencyMs) {
      const { median, p99 } = latencyMs;
      return median * (p99 / median) ** (this.#normal() / Z99);
    }
    const [min, max] = latencyMs;
    return min + this.#random.fraction() * (max - min);
  }

  /** Returns a random number of the standard normal distribution (Box–Muller method). */
  #normal(): number {
    const radius = Math.sqrt(-2 * Math.log(1 - this.#random.fraction()));
    return radius * Math.cos(2 * Math.PI * this.#random.fraction());
  }

  /** Returns the time until the bytes have left the queue. */
  #queueMs(bytes: number, nowMs: number): number {
    const { bandwidthBytesPerSec } = this.settings;
    if (bandwidthBytesPerSec === Number.POSITIVE_INFINITY) return 0;
    const beginMs = Math.max(this.#emptyAtMs, nowMs);
    this.#emptyAtMs = beginMs + ((bytes + HEADER_BYTES) * 1_000) / bandwidthBytesPerSec;
    return this.#emptyAtMs - nowMs;
  }

  streamLatencyMs(bytes: number, nowMs: number): number {
    let totalMs = this.#queueMs(bytes, nowMs) + this.latencyMs();
    for (let lost = 0; lost < MAX_RETRANSMITS && this.#random.chance(this.settings.loss); lost++) {
      totalMs += RETRANSMIT_MS * 2 ** lost;
      this.retransmitsUntilMs = Math.max(this.retransmitsUntilMs, nowMs + totalMs);
    }
    return totalMs;
  }

  /** Returns one entry for each copy of the datagram, and none if it is lost. */
  datagram(bytes: number, nowMs: number): Arrival[] {
    const { loss, duplicate, reorder, reorderMs, garble } = this.settings;
    if (this.isCut || this.#random.chance(loss)) return [];
    if (this.#emptyAtMs - nowMs > MAX_DATAGRAM_QUEUE_MS) return [];
    const queueMs = this.#queueMs(bytes, nowMs);
    const copies = this.#random.chance(duplicate) ? 2 : 1;
    return Array.from({ length: copies }, () => {
      const lateMs = this.#random.chance(reorder) ? this.#random.fraction() * reorderMs : 0;
      return {
        afterMs: queueMs + this.latencyMs() + lateMs,
        isGarbled: this.#random.chance(garble),
      };
    });
  }

  garbled(bytes: Uint8Array): Uint8Array {
    for (let left = this.#random.between(1, 4); left > 0 && bytes.length > 0; left--) {
      const at = this.#random.between(0, bytes.length - 1);
      bytes[at] = bytes[at]! ^ this.#random.between(1, 255);
    }
    return bytes;
  }

  hold(deliver: () => void): void {
    if (this.#held.length < MAX_HELD) this.#held.push(deliver);
  }

  release(): void {
    this.isHeld = false;
    for (const deliver of this.#held.splice(0)) deliver();
  }
}
