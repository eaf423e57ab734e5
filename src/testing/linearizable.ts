/**
 * Checks whether calls that overlapped have answers that could also come from one call after the other.
 *
 * The search is that of Wing and Gong. It takes one call after the other that may come next, and asks the
 * model whether the answer is right. Three rules keep it short:
 *
 * - Calls without an answer may come later or never, so it first tries all orders without them, then those
 *   with one of them, and so on.
 * - Of those with equal inputs, it tries only the oldest that is left: any other would do the same.
 * - A call that only reads comes as soon as its answer is right: waiting would change nothing for the others.
 *   The model does not say which calls only read. So the search assumes it of each call until it finds a
 *   state that the call changes, and then begins again.
 */
import { inspect, isDeepStrictEqual } from 'node:util';
import { checkInteger, checkOptions, show, wrongOption } from '../core/checks.ts';
import { OptionsError } from '../core/errors.ts';

/** A call that a client has made. */
export interface RecordedCall<Input = unknown, Output = unknown> {
  /**
   * When the call began. Numbers of a counter tell more than times, because many things happen within one
   * virtual millisecond.
   */
  readonly start: number;
  /**
   * When the answer came. Undefined if none came, because of a timeout or a lost connection. The call may
   * then take effect at any later time, or never.
   */
  readonly end?: number | undefined;
  /** What the client has asked for. */
  readonly input: Input;
  /** The answer. */
  readonly output?: Output | undefined;
}

/** What a service should do if it handled one call after the other. */
export interface SequentialModel<State, Input = unknown, Output = unknown> {
  /** The state before the first call: plain data. */
  readonly init: State;
  /**
   * Returns the state after a call, or undefined if the service must not give this answer in this state.
   * `output` is undefined if no answer came: return the state that the call leaves behind.
   */
  step(state: State, input: Input, output: Output | undefined): State | undefined;
}

/** Options of `linearizable`. */
export interface LinearizableOptions {
  /**
   * The check gives up after this many calls of `step`. Shrinking a wrong history takes at most as many
   * again.
   * @default 300_000
   */
  readonly maxSteps?: number;
}

/** A history of calls that no order of these calls explains. */
export class LinearizableError extends Error {
  /** The name of the class. It stays the same in all versions. */
  readonly code = 'LinearizableError';
  /** The smallest part of the history that cannot be explained, as far as shrinking has come. */
  readonly calls: readonly RecordedCall[];

  constructor(calls: readonly RecordedCall[], total: number) {
    super(
      [
        `no order of these calls explains their answers (${calls.length} of ${total}, the others make no difference):`,
        ...calls.map(
          ({ start, end, input, output }) =>
            `  ${start} to ${end}: ${inLine(input)} answered ${inLine(output)}`,
        ),
      ].join('\n'),
    );
    this.name = 'LinearizableError';
    this.calls = calls;
  }
}

const inLine = (value: unknown): string => inspect(value, { breakLength: Number.POSITIVE_INFINITY });

type AnyCall = RecordedCall<unknown, unknown>;
type AnyModel = SequentialModel<unknown, unknown, unknown>;

const MAX_STEPS = 300_000;
/**
 * Forgotten answers can make a history much harder to decide. So one attempt to shrink gets only a multiple
 * of the steps that the whole history has taken, and leaves the rest to other attempts.
 */
const ATTEMPT_FACTOR = 4;
const MIN_ATTEMPT_STEPS = 5_000;
/** Looking at a call or at a known point counts as this part of a step, so that the limit bounds all work. */
const LOOK = 1 / 32;

/**
 * Checks that a service with concurrent clients behaves as if it handled one call after the other, each
 * between its start and its end.
 *
 * ```ts
 * import { linearizable, type RecordedCall } from 'beamish/testing';
 *
 * const history: RecordedCall<{ set?: string }, string>[] = [
 *   { start: 1, end: 2, input: { set: 'a' }, output: 'ok' },
 *   { start: 3, input: { set: 'b' } }, // a timeout
 *   { start: 4, end: 5, input: {}, output: 'b' },
 * ];
 * linearizable(history, {
 *   init: '',
 *   step: (value, input, output) =>
 *     input.set ?? (output === undefined || output === value ? value : undefined),
 * });
 * ```
 *
 * Check independent parts, such as the keys of a store, one by one: that is much faster.
 *
 * @throws LinearizableError with the smallest part of the history that cannot be explained; Error if the
 *   history is too long to decide; OptionsError for an invalid history or model
 */
export function linearizable<State, Input, Output>(
  history: readonly RecordedCall<Input, Output>[],
  model: SequentialModel<State, Input, Output>,
  options: LinearizableOptions = {},
): void {
  const { maxSteps = MAX_STEPS } = checkOptions('', options, ['maxSteps']);
  checkInteger('maxSteps', maxSteps, 1, Number.MAX_SAFE_INTEGER);
  checkHistory(history);
  if (typeof model?.step !== 'function' || !('init' in model))
    throw wrongOption('model', 'an object with init and step', show(model));
  const search = new Search(model as AnyModel);
  const isExplained = search.explains(history, maxSteps, true);
  if (isExplained === undefined)
    throw new Error(
      `cannot decide whether a history of ${history.length} calls is linearizable within ${maxSteps} steps. Check each key by itself, use fewer clients or calls, or raise maxSteps.`,
    );
  if (isExplained) return;
  const smallest = search.shrink(history, maxSteps);
  search.checkModel();
  throw new LinearizableError(smallest, history.length);
}

function checkHistory(history: readonly AnyCall[]): void {
  if (!Array.isArray(history)) throw wrongOption('history', 'a list of calls', show(history));
  for (const [at, call] of history.entries()) {
    const { start, end } = call ?? {};
    if (!Number.isFinite(start)) throw wrongOption(`history[${at}].start`, 'a number', show(start));
    if (end !== undefined && !(end >= start))
      throw wrongOption(`history[${at}].end`, 'undefined or a number that is not before start', show(end));
  }
}

/** Equal data gives equal texts. */
const textOf = (value: unknown): string =>
  typeof value === 'string'
    ? `'${value}`
    : typeof value === 'number'
      ? String(value)
      : inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null, sorted: true });

const isAnswered = ({ end }: AnyCall): boolean => end !== undefined && end !== Number.POSITIVE_INFINITY;

/** Forgets the answer of a call, so that the call may happen later or never. */
const withoutAnswer = ({ start, input }: AnyCall): AnyCall => ({ start, input });

/** Calls without an answer that have equal inputs. Each has a bit, the oldest the lowest. */
interface LostGroup {
  readonly oldest: AnyCall;
  /** By their bit, as a string: V8 hashes only the lowest digit of a bigint. */
  readonly calls: Map<string, AnyCall>;
  bits: bigint;
}

/** A point of the search: some calls have happened. */
interface Point {
  /** All answered calls before this one have happened. */
  readonly first: number;
  /** The answered calls that have happened from `first` on, one bit for each. */
  readonly later: bigint;
  /** The calls without an answer that have happened, one bit for each. */
  readonly lost: bigint;
  readonly state: unknown;
}

const isSame = (a: unknown, b: unknown): boolean =>
  typeof a === 'object' && typeof b === 'object' ? isDeepStrictEqual(a, b) : Object.is(a, b);

class Search {
  readonly #model: AnyModel;
  #steps = 0;
  /** Calls that have changed a state, by their input and output. */
  readonly #writers = new Map<string, { readonly input: unknown; readonly state: unknown }>();
  readonly #texts = new Map<unknown, string>();

  constructor(model: AnyModel) {
    this.#model = model;
  }

  #step(state: unknown, { input, output }: AnyCall): unknown {
    this.#steps += 1;
    // The model may change the state that it gets.
    const own = typeof state === 'object' ? structuredClone(state) : state;
    return this.#model.step(own, input, output);
  }

  /** For inputs and outputs, whose texts the search needs again and again. */
  #textOf(value: unknown): string {
    return this.#texts.getOrInsertComputed(value, () => textOf(value));
  }

  /**
   * Returns undefined if it cannot decide within `maxSteps`.
   * @param checksAllReads - the check of the reads, which is not exponential, may exceed `maxSteps`
   */
  explains(history: readonly AnyCall[], maxSteps: number, checksAllReads = false): boolean | undefined {
    const lastStep = this.#steps + maxSteps;
    const sorted = [...history].sort((a, b) => a.start - b.start);
    const answered = sorted.filter(isAnswered);
    const lost = this.#grouped(sorted.filter((call) => !isAnswered(call)));
    for (;;) {
      const reads = new Map<string, AnyCall>();
      const states = new Map<string, unknown>();
      const found = this.#search(answered, lost, lastStep, reads, states);
      if (found !== false) return found;
      const hasWriters = this.#findWriters(
        reads,
        states,
        checksAllReads ? Number.POSITIVE_INFINITY : lastStep,
      );
      if (hasWriters !== true) return hasWriters;
    }
  }

  #grouped(lost: readonly AnyCall[]): LostGroup[] {
    const groups: LostGroup[] = [];
    const byText = new Map<string, LostGroup>();
    for (const [at, call] of lost.map(withoutAnswer).entries()) {
      const text = this.#textOf(call.input);
      let group = byText.get(text);
      if (group === undefined || !isSame(group.oldest.input, call.input)) {
        group = { oldest: call, calls: new Map(), bits: 0n };
        groups.push(group);
        byText.set(text, group);
      }
      const bit = 1n << BigInt(at);
      group.calls.set(bit.toString(32), call);
      group.bits |= bit;
    }
    return groups;
  }

  #search(
    answered: readonly AnyCall[],
    lost: readonly LostGroup[],
    lastStep: number,
    reads: Map<string, AnyCall>,
    states: Map<string, unknown>,
  ): boolean | undefined {
    const seen = new Map<string, Point[]>();
    /** The points to try, by the number of lost calls that have happened. */
    const open: Point[][] = [[{ first: 0, later: 0n, lost: 0n, state: this.#model.init }]];
    for (let used = 0; used < open.length; used++) {
      for (let point = open[used]!.pop(); point !== undefined; point = open[used]!.pop()) {
        if (point.first === answered.length) return true;
        if (this.#steps > lastStep) return undefined;
        const text = textOf(point.state);
        if (this.#isKnown(seen, point, text)) continue;
        states.set(text, point.state);
        const { next, beforeMs } = candidates(answered, point);
        const later: Point[] = [];
        let isRead = false;
        for (const at of next) {
          const call = answered[at]!;
          const state = this.#step(point.state, call);
          if (state === undefined) continue;
          const id = `${this.#textOf(call.input)}\n${this.#textOf(call.output)}`;
          isRead = isSame(state, point.state) && !this.#writers.has(id);
          if (isRead) {
            reads.set(id, call);
            open[used]!.push({ ...after(point, at), state });
            break;
          }
          if (!isSame(state, point.state)) this.#writers.set(id, { input: call.input, state: point.state });
          later.push({ ...after(point, at), state });
        }
        if (isRead) continue;
        open[used]!.push(...later);
        for (const { oldest, calls, bits } of lost) {
          if (oldest.start > beforeMs) break;
          const left = bits & ~point.lost;
          // The lowest bit of those that are left.
          const bit = left & -left;
          const call = calls.get(bit.toString(32));
          if (call === undefined || call.start > beforeMs) {
            this.#steps += LOOK;
            continue;
          }
          const state = this.#step(point.state, call);
          if (state === undefined || isSame(state, point.state)) continue;
          open[used + 1] ??= [];
          open[used + 1]!.push({ ...point, lost: point.lost | bit, state });
        }
      }
    }
    return false;
  }

  /**
   * Whether the search has been at this state after the same answered calls, with no other lost calls than
   * these. Then the lost calls that are left can do no more than they could there.
   */
  #isKnown(seen: Map<string, Point[]>, point: Point, stateText: string): boolean {
    const key = `${point.first} ${point.later.toString(32)} ${stateText}`;
    const known = seen.get(key) ?? [];
    seen.set(key, known);
    const unused = ~point.lost;
    const at = known.findIndex(({ lost, state }) => (lost & unused) === 0n && isSame(state, point.state));
    this.#steps += LOOK * (at < 0 ? known.length : at);
    if (at < 0) known.push(point);
    return at >= 0;
  }

  /**
   * Returns whether a call that the search took for a read changes one of the states, or undefined if it
   * cannot decide within the limit.
   */
  #findWriters(
    reads: ReadonlyMap<string, AnyCall>,
    states: ReadonlyMap<string, unknown>,
    lastStep: number,
  ): boolean | undefined {
    const known = this.#writers.size;
    for (const [id, call] of reads)
      for (const state of states.values()) {
        if (this.#steps > lastStep) return undefined;
        const next = this.#step(state, call);
        if (next === undefined || isSame(next, state)) continue;
        this.#writers.set(id, { input: call.input, state });
        break;
      }
    return this.#writers.size > known;
  }

  /**
   * Returns the calls of a history that contradict each other. The answers of all others can be forgotten:
   * whether and when these calls happened, the rest has no explanation.
   */
  shrink(history: readonly AnyCall[], maxSteps: number): AnyCall[] {
    const lastStep = this.#steps + maxSteps;
    const attemptSteps = Math.max(MIN_ATTEMPT_STEPS, ATTEMPT_FACTOR * this.#steps);
    let calls = [...history].sort((a, b) => (a.end ?? a.start) - (b.end ?? b.start));
    const answers = (): number[] => [...calls.keys()].filter((at) => isAnswered(calls[at]!));
    for (let size = answers().length; size >= 1; size = Math.floor(size / 2)) {
      // The latest first, so that at the first contradiction the history ends.
      for (let end = answers().length; end > 0; end -= size) {
        if (this.#steps > lastStep) break;
        const forgotten = new Set(answers().slice(Math.max(0, end - size), end));
        const fewer = calls.map((call, at) => (forgotten.has(at) ? withoutAnswer(call) : call));
        this.#steps += LOOK * calls.length;
        if (this.explains(fewer, Math.min(attemptSteps, lastStep - this.#steps)) === false) calls = fewer;
      }
    }
    return calls.filter(isAnswered).sort((a, b) => a.start - b.start);
  }

  /**
   * With a model that accepts no call without an answer, right histories look wrong.
   * @throws OptionsError
   */
  checkModel(): void {
    for (const { input, state } of this.#writers.values())
      if (this.#step(state, { start: 0, input }) === undefined)
        throw new OptionsError(
          'model',
          `no order of the calls explains the history, but step does not know calls without an answer: it returned undefined for ${inLine(input)}. If output is undefined, return the state that the call leaves behind`,
        );
  }
}

/** Returns the answered calls that may come next: those that began before any other of them ended. */
function candidates(
  answered: readonly AnyCall[],
  { first, later }: Point,
): { readonly next: readonly number[]; readonly beforeMs: number } {
  const next: number[] = [];
  let beforeMs = Number.POSITIVE_INFINITY;
  for (let at = first; at < answered.length && answered[at]!.start <= beforeMs; at++) {
    if (((later >> BigInt(at - first)) & 1n) === 1n) continue;
    next.push(at);
    beforeMs = Math.min(beforeMs, answered[at]!.end!);
  }
  return { next, beforeMs };
}

function after({ first, later, lost }: Point, at: number): Omit<Point, 'state'> {
  let bits = later | (1n << BigInt(at - first));
  let next = first;
  while ((bits & 1n) === 1n) {
    bits >>= 1n;
    next += 1;
  }
  return { first: next, later: bits, lost };
}
