/**
 * The bytes that a simulated socket has received, and how much of them each read gets. TCP keeps no borders
 * between writes (RFC 9293, 3.7), so the seed joins and splits them. No time passes between the pieces.
 */
import type { SimNetwork } from './network.ts';
import { type EndAddress, SEGMENT_BYTES } from './pipe.ts';
import type { SeededRandom } from './seeded-random.ts';

/** What one packet of Ethernet carries. Each run splits longer writes at multiples of it. */
const PACKET_BYTES = 1_448;
const PACKET_CHANCE = 0.5;
/** The chance that a read also takes the next write, if that has arrived. */
const JOIN_CHANCE = 0.75;
/**
 * The chance that a read ends at any byte. Seeds take these in turn (swarm testing): a program that fails at
 * each split write still shows its other bugs in the runs without any.
 */
const SPLIT_CHANCES = [0, 0.3, 0.5, 0.6];

export class Inbox {
  readonly #network: SimNetwork;
  readonly #from: EndAddress;
  readonly #to: EndAddress;
  readonly #segments: Uint8Array[] = [];
  /** Undefined within one machine: loopback joins all that has arrived, and splits nothing. */
  readonly #random: SeededRandom | undefined;
  readonly #splitChance: number;

  constructor(network: SimNetwork, from: EndAddress, to: EndAddress) {
    this.#network = network;
    this.#from = from;
    this.#to = to;
    const { random } = network;
    if (from.process.machine !== to.process.machine)
      this.#random = random.fork(`reads ${from.host}:${from.port} ${to.host}:${to.port}`);
    this.#splitChance = SPLIT_CHANCES[Math.abs(network.seed - 1) % SPLIT_CHANCES.length]!;
  }

  get isEmpty(): boolean {
    return this.#segments.length === 0;
  }

  add(segment: Uint8Array): void {
    this.#segments.push(segment);
  }

  clear(): void {
    this.#segments.length = 0;
  }

  /** Removes and returns the bytes of one read. */
  take(): Uint8Array {
    const segments = this.#segments;
    if (this.#network.keepsWritesWhole(this.#from.process, this.#to.process)) return segments.shift()!;
    let count = 1;
    let length = segments[0]!.length;
    while (count < segments.length && length < SEGMENT_BYTES && (this.#random?.chance(JOIN_CHANCE) ?? true))
      length += segments[count++]!.length;
    const bytes = count === 1 ? segments.shift()! : Buffer.concat(segments.splice(0, count));
    const taken = this.#cut(Math.min(length, SEGMENT_BYTES));
    if (taken < length) segments.unshift(bytes.subarray(taken));
    return bytes.subarray(0, taken);
  }

  #cut(length: number): number {
    const random = this.#random;
    if (random === undefined) return length;
    // Always the same number of draws, because the lengths of a TLS handshake differ between runs.
    const whether = random.fraction();
    const where = random.fraction();
    if (whether < this.#splitChance) return 1 + Math.floor(where * (length - 1));
    const borders = Math.floor((length - 1) / PACKET_BYTES);
    return borders > 0 && whether < PACKET_CHANCE ? (1 + Math.floor(where * borders)) * PACKET_BYTES : length;
  }
}
