interface TickerOptions {
  /** Like OTP's `net_ticktime`. */
  readonly netTickTimeMs: number;
  /**
   * Whether one of the two nodes is hidden. Then a silent peer gets ticks even while other data is sent, as
   * in OTP.
   */
  readonly hidden: boolean;
  /** How many times per `netTickTimeMs` the ticker checks the connection. @default 4 */
  readonly tickIntensity?: number;
}

/** A peer that keeps sending gets at most one answer in this time. */
const ANSWER_AFTER_MS = 100;

type TickDecision = 'tick' | 'net_tick_timeout' | 'nothing';

/**
 * Decides when to send a tick and when a silent peer counts as dead, like `send_tick` in OTP's dist_util.
 * Call `check` every `intervalMs`. With 4 checks, the connection closes 1 to 1.25 times `netTickTimeMs` after
 * the peer's last byte.
 *
 * The handshake does not tell the peer's tick time. `answers` covers a shorter one, and `shouldProbe` a
 * longer one.
 */
export class Ticker {
  readonly intervalMs: number;
  readonly #intensity: number;
  readonly #hidden: boolean;
  #check = 0;
  /** The number (1 to `tickIntensity`) of the last check that saw new bytes from the peer. */
  #lastHeard = 0;
  /** Starts below 0, so that the first check counts the handshake as new bytes. */
  #read = -1;
  #written = 0;
  #silentChecks = 0;
  /** What was written when bytes last arrived, and when that number was first seen. */
  #writtenAtRead = -1;
  #quietSinceMs = 0;

  constructor(options: TickerOptions) {
    this.#intensity = options.tickIntensity ?? 4;
    this.#hidden = options.hidden;
    this.intervalMs = Math.max(1, options.netTickTimeMs / this.#intensity);
  }

  /**
   * `read` grows when any bytes arrive. `written` grows when any frame except a tick is written. Sending
   * `pendingBytes` also shows the peer that we are alive.
   */
  check(read: number, written: number, pendingBytes: number): TickDecision {
    const check = this.#check + 1;
    this.#check = check % this.#intensity;
    const heard = read !== this.#read;
    if (!heard && this.#lastHeard === check) return 'net_tick_timeout';
    const silent = written === this.#written && pendingBytes === 0;
    this.#read = read;
    this.#written = written;
    if (heard) this.#lastHeard = check;
    this.#silentChecks = heard ? 0 : this.#silentChecks + 1;
    return silent || (this.#hidden && !heard) ? 'tick' : 'nothing';
  }

  /** Whether the last check found the peer silent for half of `netTickTimeMs`. True once for each silence. */
  get shouldProbe(): boolean {
    return this.#silentChecks === Math.ceil(this.#intensity / 2);
  }

  /**
   * Call this when bytes arrive. Returns whether to answer them with a tick: only if nothing was written
   * since the bytes before them. Here `written` counts ticks too, so the peer's answer to a tick gets no
   * answer.
   */
  answers(written: number, nowMs: number): boolean {
    if (written !== this.#writtenAtRead) {
      this.#writtenAtRead = written;
      this.#quietSinceMs = nowMs;
      return false;
    }
    return nowMs - this.#quietSinceMs >= ANSWER_AFTER_MS;
  }
}
