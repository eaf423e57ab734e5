/**
 * Finds out whether an open connection is dead, as after a laptop has slept. It sends a probe when there is a
 * reason for doubt, and any frame from the server ends the doubt.
 *
 * It counts beats and not time, so a script that was blocked or frozen does not blame the connection.
 */

const BEAT_MS = 1_000;
/** A beat that is this late means that the machine has slept. */
const SLEPT_MS = 5_000;
/** How long a call may be without any sign of life before the probe, and the probe after that. */
const CALL_BEATS = 3;
const PROBE_BEATS = 7;
/** After a wake, a dead connection is likely. */
const WAKE_BEATS = 4;
/** The slowest upload that a probe waits for. `bufferedAmount` lacks what the system and proxies hold. */
const BYTES_PER_BEAT = 4_096;

interface Watched {
  beat(): void;
  probe(): void;
  dead(): void;
}

export class Watchdog {
  /** The age of the connection. */
  beats = 0;
  /** What may still be on its way to the server, before a probe. */
  sentBytes = 0;
  readonly #watched: Watched;
  readonly #timer = setInterval(() => this.#beat(), BEAT_MS);
  #beatMs = Date.now();
  #probeAt = 0;
  #deadAt = 0;

  constructor(watched: Watched) {
    this.#watched = watched;
  }

  get isInDoubt(): boolean {
    return this.#probeAt + this.#deadAt > 0;
  }

  heard(): void {
    this.#probeAt = this.#deadAt = 0;
  }

  called(): void {
    this.#probeAt ||= this.beats + CALL_BEATS;
  }

  probe(beats = WAKE_BEATS): void {
    if (this.#deadAt > 0) return;
    this.#deadAt = this.beats + beats + Math.floor(this.sentBytes / BYTES_PER_BEAT);
    this.#watched.probe();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  #beat(): void {
    const lastMs = this.#beatMs;
    this.#beatMs = Date.now();
    this.beats += 1;
    this.sentBytes = Math.max(0, this.sentBytes - BYTES_PER_BEAT);
    this.#watched.beat();
    if (this.beats === this.#deadAt) this.#watched.dead();
    else if (this.#beatMs - lastMs > SLEPT_MS) this.probe();
    else if (this.beats === this.#probeAt) this.probe(PROBE_BEATS);
  }
}
