/** A lost or late answer must not make `explore` blame correct code. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { entity } from '../../src/index.ts';
import { explore, remote } from '../../src/testing/index.ts';
import { ONE_SEED, PATIENT } from './explore/support.ts';

beforeEach(() => void vi.spyOn(process.stderr, 'write').mockReturnValue(true));
afterEach(() => void vi.restoreAllMocks());

const Stock = entity('stock', { state: { taken: 0 } }, (self) => ({ take: () => ++self.state.taken }));

function job(method: 'begin' | 'finish', body, check = (_cluster) => {}) {
  const Job = entity('job', { state: {} }, (self) => {
    const work = self.task('work', (context) => body(context, self));
    return { begin: () => work.start(), finish: () => work.run() };
  });
  return {
    entities: [Job, Stock],
    nodes: 1,
    client: (node) => node.client(Job('1'), PATIENT)[method](),
    check: (_node, _result, cluster) => check(cluster),
  };
}

it.each([
  [1, false],
  [2, true],
])(
  'a step that repeats a lost call, and wants %i answers for one key, is warned: %s',
  async (wanted, warns) => {
    const warnings = new Set<boolean>();
    let lost = 0;
    const body = ({ step }, self) =>
      step('take', async ({ idempotencyKey }) => {
        const stock = self.client(Stock('1'), { idempotencyKey });
        for (let answers = 0; answers < wanted;)
          await stock.take().then(
            () => answers++,
            () => lost++,
          );
      });
    const check = ({ timeline }) =>
      void warnings.add(`${timeline}`.includes('twice with one idempotencyKey'));
    await explore(() => job('begin', body, check), ONE_SEED);
    expect(lost).toBeGreaterThan(0);
    expect([...warnings]).toEqual([warns]);
  },
);

it.each([
  ['finish', 5],
  ['begin', 60],
] as const)(
  'with a step timeout of an hour and %s(), the late answer takes %i minutes',
  { tags: 'slow' },
  async (method, minutes) => {
    const waits: number[] = [];
    const ask = async () => {
      const startMs = Date.now();
      await remote({ ask: () => 'yes' }).ask();
      waits.push(Math.floor((Date.now() - startMs) / 60_000));
    };
    await explore(() => job(method, ({ step }) => step('ask', ask, { timeout: 3_600_000 })), ONE_SEED);
    expect(Math.max(...waits)).toBe(minutes);
  },
);
