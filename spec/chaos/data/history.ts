/**
 * Checks the history of one key. Its state is a list of numbers, and each call of `add` adds a number that no other call adds. So the lists
 * that callers have seen show whether a number was lost, came twice, or came back.
 */

export interface Call {
  readonly id: number;
  readonly key: string;
  /** The program that called. */
  readonly from: string;
  /** Undefined for a call that only reads. */
  readonly add: number | undefined;
  readonly startMs: number;
  /** Infinity if the call had no result. */
  readonly endMs: number;
  /** The whole list after the call. Undefined if the call failed. */
  readonly numbers?: readonly number[];
  readonly error?: string;
  /** The call has certainly not added its number. */
  readonly isRefused?: boolean;
}

/** What the promises of the product allow for this key. */
export interface Excuse {
  /**
   * When a number that was seen must be there: in each later list; only in the last list, because two parts of a split network had lists of
   * their own, which were merged; or never.
   */
  readonly keeps: 'always' | 'in the end' | 'nothing';
  /** Whether this read may return an older list, because the network was split. */
  mayBeOld(read: Call): boolean;
}

export interface Problem {
  readonly text: string;
  /** The calls that contradict each other. */
  readonly calls: readonly Call[];
}

interface Seen extends Call {
  readonly numbers: readonly number[];
}

/** @param calls - all calls of one key */
export function problemsOf(calls: readonly Call[], excuse: Excuse): Problem[] {
  const seen = calls.filter((call): call is Seen => call.numbers !== undefined);
  const problems = seen.flatMap((call) => problemsOfList(call, calls));
  if (excuse.keeps === 'always') problems.push(...forks(seen), ...losses(seen, excuse));
  if (excuse.keeps === 'in the end') problems.push(...lossesInTheEnd(seen));
  return problems;
}

function problemsOfList(call: Seen, calls: readonly Call[]): Problem[] {
  const { numbers, add } = call;
  const problems: Problem[] = [];
  const report = (text: string, ...others: readonly Call[]) =>
    problems.push({ text, calls: [...others, call] });
  if (add !== undefined && !numbers.includes(add)) report(`the answer to add(${add}) does not contain it`);
  for (const [index, number] of numbers.entries()) {
    const origin = calls.find((one) => one.add === number);
    if (numbers.indexOf(number) !== index) report(`${number} is there twice`);
    else if (origin === undefined) report(`${number} is there, but was never added`);
    else if (origin.isRefused) report(`${number} is there, but was refused`, origin);
    else if (origin.startMs > call.endMs) report(`${number} was there before it was added`, origin);
  }
  return problems;
}

/** Lists only grow at their end. So of two lists, the shorter one begins the longer one. */
function forks(seen: readonly Seen[]): Problem[] {
  const byLength = [...seen].sort((one, other) => one.numbers.length - other.numbers.length);
  return byLength.slice(1).flatMap((longer, index) => {
    const shorter = byLength[index]!;
    const at = shorter.numbers.findIndex((number, place) => longer.numbers[place] !== number);
    if (at === -1) return [];
    const text = `two histories: number ${at + 1} of the list was ${shorter.numbers[at]} and ${longer.numbers[at]}`;
    return [{ text, calls: [shorter, longer] }];
  });
}

/** A call that begins after the end of another one sees at least what that one has seen. */
function losses(seen: readonly Seen[], excuse: Excuse): Problem[] {
  const byEnd = [...seen].sort((one, other) => one.endMs - other.endMs);
  const byStart = [...seen].sort((one, other) => one.startMs - other.startMs);
  const problems: Problem[] = [];
  let newest: Seen | undefined;
  let next = 0;
  for (const call of byStart) {
    for (; byEnd[next]!.endMs < call.startMs; next += 1)
      if (newest === undefined || byEnd[next]!.numbers.length > newest.numbers.length) newest = byEnd[next]!;
    if (newest === undefined || call.numbers.length >= newest.numbers.length) continue;
    if (call.add === undefined && excuse.mayBeOld(call)) continue;
    const lost = newest.numbers.slice(call.numbers.length);
    problems.push({ text: `${lost.join(', ')} missing`, calls: [newest, call] });
  }
  return problems;
}

function lossesInTheEnd(seen: readonly Seen[]): Problem[] {
  if (seen.length === 0) return [];
  const last = seen.reduce((one, other) => (other.startMs > one.startMs ? other : one));
  return seen.flatMap((call) => {
    if (call.endMs >= last.startMs) return [];
    const lost = call.numbers.filter((number) => !last.numbers.includes(number));
    return lost.length === 0 ? [] : [{ text: `${lost.join(', ')} missing in the end`, calls: [call, last] }];
  });
}
