/**
 * Checks the history of one key while it grows. Events may arrive in any order, because a frozen node reports
 * late. All times are of one clock.
 *
 * The state is a list. Each write appends a number that no other write has, and every call returns the whole
 * list. So the history is linearizable exactly if:
 *
 * - of two lists, the shorter one begins the longer one;
 * - each number is there once, and not before its write began; the answer to a write ends with its number;
 * - a call that begins after the end of another one sees at least as much, and a write sees more.
 *
 * A write that failed may take effect at any later time, unless it was refused or its error says that it has
 * not run. The alarm of the write `n` appends `-n`.
 */
import type { HandlerStart, Result } from './protocol.ts';

export interface Write {
  readonly number: number;
  /** Of its first attempt. */
  readonly sentMs: number;
  readonly hasAlarm: boolean;
  /** Its handler throws. */
  readonly isRefused: boolean;
}

export interface Call extends Omit<Result, 'owner'> {
  /** Who called, and how. */
  readonly label: string;
  /** Undefined for a read. */
  readonly add: number | undefined;
}

/** Of a list, only the length is kept. */
type Past = Omit<Call, 'numbers'> & { readonly length: number | undefined };

interface Span {
  firstMs: number;
  lastMs: number;
}

const SHOWN_NUMBERS = 8;
const ending = (list: readonly number[]): string =>
  `${list.length} numbers [${list.length > SHOWN_NUMBERS ? '… ' : ''}${list.slice(-SHOWN_NUMBERS).join(' ')}]`;

export class History {
  /** The longest list that was seen. */
  #numbers: readonly number[] = [];
  readonly #writes = new Map<number, Write & { hasStarted?: true; hasNotRun?: true }>();
  readonly #calls: Past[] = [];
  /** When each process has started handlers. */
  readonly #spans = new Map<string, Span>();

  sent(write: Write): void {
    this.#writes.set(write.number, { ...write });
  }

  /** Returns the problem that this call shows, if there is one. */
  ended({ numbers, ...rest }: Call): string | undefined {
    const call: Past = { ...rest, length: numbers?.length };
    const problem = numbers === undefined ? this.#failed(call) : this.#answered(call, numbers);
    this.#calls.push(call);
    return problem;
  }

  /** Returns the problem that this start shows, if there is one. */
  started({ process, atMs, add }: Omit<HandlerStart, 'key'>): string | undefined {
    const span = this.#spans.get(process) ?? { firstMs: atMs, lastMs: atMs };
    this.#spans.set(process, span);
    span.lastMs = atMs;
    const write = add === undefined ? undefined : this.#writes.get(add);
    if (write !== undefined) write.hasStarted = true;
    if (write?.hasNotRun) return `add(${add}) ran after its error said that it never would`;
    for (const [other, { firstMs, lastMs }] of this.#spans)
      if (other !== process && firstMs < span.lastMs && span.firstMs < lastMs)
        return `two processes have started handlers in turns: ${process}, and ${other}`;
    return undefined;
  }

  /** The writes in the longest list whose alarms are not in it. */
  get silentAlarms(): number[] {
    return this.#numbers.filter((one) => this.#writes.get(one)?.hasAlarm && !this.#numbers.includes(-one));
  }

  /** The last processes, and the calls that ended last. */
  describe(count: number): string[] {
    const spans = [...this.#spans].slice(-count);
    const calls = this.#calls.slice(-count).sort((one, other) => one.startMs - other.startMs);
    return [
      ...spans.map(
        ([name, span]) => `${span.firstMs.toFixed(1)}-${span.lastMs.toFixed(1)} handlers of ${name}`,
      ),
      ...calls.map((call) => this.#describe(call)),
      `the longest list has ${ending(this.#numbers)}`,
    ];
  }

  #describe({ startMs, endMs, label, add, length, error, mayHaveRun }: Past): string {
    const outcome = length === undefined ? `${error} (mayHaveRun: ${mayHaveRun})` : `${length} numbers`;
    const method = add === undefined ? 'read' : `add(${add})`;
    return `${startMs.toFixed(1)}-${endMs.toFixed(1)} ${label} ${method}: ${outcome}`;
  }

  #failed({ add, mayHaveRun }: Past): string | undefined {
    if (add === undefined || mayHaveRun !== false) return undefined;
    const write = this.#writes.get(add)!;
    write.hasNotRun = true;
    const hasRun = write.hasStarted || this.#numbers.includes(add);
    return hasRun ? `add(${add}) has run, but its error says that it has not` : undefined;
  }

  #answered(call: Past, numbers: readonly number[]): string | undefined {
    const known = this.#numbers;
    if (numbers.length > known.length) this.#numbers = numbers;
    const fork = numbers.findIndex((number, at) => at < known.length && known[at] !== number);
    if (fork !== -1) return `two histories: number ${fork + 1} was ${known[fork]} and ${numbers[fork]}`;
    if (call.add !== undefined && numbers.at(-1) !== call.add)
      return `the answer to add(${call.add}) has ${ending(numbers)}`;
    for (const [at, number] of numbers.entries()) {
      const write = this.#writes.get(Math.abs(number));
      if (write !== undefined && write.sentMs > call.endMs) return `${number} was there before it was added`;
      const problem = at < known.length ? undefined : this.#problemOfNew(numbers, at);
      if (problem !== undefined) return problem;
    }
    for (const other of this.#calls) {
      const problem = this.#problemOfOrder(other, call) ?? this.#problemOfOrder(call, other);
      if (problem !== undefined) return problem;
    }
    return undefined;
  }

  #problemOfNew(numbers: readonly number[], at: number): string | undefined {
    const number = numbers[at]!;
    const write = this.#writes.get(Math.abs(number));
    if (numbers.indexOf(number) < at)
      return `${number < 0 ? `the alarm of ${-number}` : number} was committed twice`;
    if (write === undefined) return `${number} is there, but was never added`;
    if (write.isRefused) return `${number} is there, but its handler threw`;
    if (write.hasNotRun) return `${number} is there, but its error says that it has not run`;
    const isSet = number > 0 || (write.hasAlarm && numbers.lastIndexOf(-number, at) !== -1);
    return isSet ? undefined : `the alarm of ${-number} rang, but was not set`;
  }

  #problemOfOrder(first: Past, second: Past): string | undefined {
    if (first.length === undefined || second.length === undefined || first.endMs >= second.startMs)
      return undefined;
    if (second.length >= first.length + (second.add === undefined ? 0 : 1)) return undefined;
    const kind = second.add === undefined ? 'a stale read' : 'a write on a stale state';
    return `${kind}: ${this.#describe(second)}, after ${this.#describe(first)}`;
  }
}
