/**
 * TCP keepalive of one simulated connection. A probe that is answered changes nothing. So after such a probe,
 * no timer runs until the network changes, and a year of idle time costs as little as a second.
 */
import type { TimerHandle } from '../../core/platform/clock.ts';
import type { KeepAlive } from './functions/index.ts';
import type { SimNetwork } from './network.ts';

interface Probed {
  /** When the last packet of the peer arrived. */
  heardMs(): number;
  /** Linux sends no probes while it sends lost bytes again. */
  isResending(): boolean;
  /** Returns whether the probe is answered. */
  probe(): boolean;
  giveUp(): void;
}

export class Prober {
  readonly #network: SimNetwork;
  readonly #settings: KeepAlive;
  readonly #socket: Probed;
  #timer: TimerHandle;

  constructor(network: SimNetwork, settings: KeepAlive, socket: Probed) {
    this.#network = network;
    this.#settings = settings;
    this.#socket = socket;
    this.#wait();
  }

  stop(): void {
    this.#network.clock.clearTimeout(this.#timer);
    this.#network.onNextChange.delete(this.#wait);
  }

  /** Waits for the next probe. Each earlier one was answered, and began a new delay. */
  readonly #wait = (): void => {
    const { clock } = this.#network;
    const { delayMs } = this.#settings;
    const heardMs = this.#socket.heardMs();
    const delays = Math.floor((clock.nowMs() - heardMs) / delayMs) + 1;
    this.#timer = clock.at(heardMs + delays * delayMs, () => this.#probe(heardMs, 0));
  };

  #probe(heardMs: number, unanswered: number): void {
    const { clock, onNextChange } = this.#network;
    const { intervalMs, probes } = this.#settings;
    if (this.#socket.heardMs() > heardMs || this.#socket.isResending()) this.#wait();
    else if (unanswered === probes) this.#socket.giveUp();
    else if (this.#socket.probe()) onNextChange.add(this.#wait);
    else this.#timer = clock.setTimeout(() => this.#probe(heardMs, unanswered + 1), intervalMs);
  }
}
