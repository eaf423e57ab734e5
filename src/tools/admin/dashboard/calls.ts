/** Adds up the calls that the nodes have counted. */
import { type CallNumbers, type MeasuredMethods, sumMethods, topKeys } from '../../inspect/index.ts';
import { MAX_ROWS } from './lists.ts';
import type { CallList, Rated } from './messages.ts';

const BUSIEST_KEYS = 20;

/** Each node has counted for its own time, so a rate is the sum of the rates of the nodes. */
export function callList(answers: readonly MeasuredMethods[]): CallList {
  const rater = <T extends CallNumbers>(
    rowsOf: (answer: MeasuredMethods) => readonly T[],
    idOf: (row: T) => string,
  ) => {
    const rates = new Map<string, number>();
    for (const answer of answers)
      for (const row of rowsOf(answer))
        rates.set(idOf(row), (rates.get(idOf(row)) ?? 0) + row.calls / Math.max(1, answer.forMs / 1_000));
    return (row: T): Rated<T> => ({ ...row, perSecond: rates.get(idOf(row))! });
  };
  const rateMethod = rater(
    ({ methods }) => methods,
    ({ actor, method }) => `${actor} ${method}`,
  );
  const rateKey = rater(
    ({ keys }) => keys,
    ({ key }) => key,
  );
  const all = answers.flatMap(({ keys }) => keys.map(rateKey)).sort((a, b) => b.perSecond - a.perSecond);
  // `topKeys` goes by the number of calls, which is low on a node that has just begun to count.
  const busiest = [...new Set(all.map(({ key }) => key))].slice(0, BUSIEST_KEYS);
  const keys = [...topKeys(all), ...topKeys(all.filter(({ key }) => busiest.includes(key)))];
  return {
    forMs: Math.max(0, ...answers.map(({ forMs }) => forMs)),
    methods: sumMethods(answers.flatMap(({ methods }) => methods))
      .slice(0, MAX_ROWS)
      .map(rateMethod),
    keys: [...new Map(keys.map((row) => [row.key, rateKey(row)])).values()],
  };
}
