import process from 'node:process';

/** On a terminal, the line changes this often. */
const TERMINAL_MS = 250;
/** In a log, a new line comes this often. */
const LOG_MS = 15_000;

/** One line that says how far `explore` is. */
export class Progress {
  #startMs = performance.now();
  readonly #total: number;
  #shownMs = performance.now();
  #isOpen = false;

  constructor(total: number) {
    this.#total = total;
  }

  /** Leaves this much real time out of the speed, because it went into other runs. */
  exclude(ms: number): void {
    this.#startMs += ms;
  }

  get elapsedMs(): number {
    return performance.now() - this.#startMs;
  }

  /** @param runs - how many runs have begun, on all cores */
  show(runs: number, found: number): void {
    const perSecond = runs / Math.max(this.elapsedMs / 1_000, 0.001);
    const left = Math.ceil((this.#total - runs) / perSecond);
    this.line(
      `${runs} of ${this.#total} runs, ${perSecond.toFixed(1)} a second, ${found} found, ${left} s left`,
    );
  }

  line(text: string): void {
    const nowMs = performance.now();
    const { isTTY } = process.stderr;
    if (nowMs - this.#shownMs < (isTTY ? TERMINAL_MS : LOG_MS)) return;
    this.#shownMs = nowMs;
    this.#isOpen = isTTY;
    process.stderr.write(isTTY ? `\r\u001B[Kexplore: ${text}` : `explore: ${text}\n`);
  }

  end(): void {
    if (this.#isOpen) process.stderr.write('\n');
  }

  /** Call it after `end`. */
  tell(text: string): void {
    process.stderr.write(`explore: ${text}\n`);
  }
}
