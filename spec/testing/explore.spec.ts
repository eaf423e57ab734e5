import { createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, it, vi } from 'vitest';
import { type Exploration, ExploreError, type ExploreOptions, explore } from '../../src/testing/index.ts';

const SERVICE = fileURLToPath(new URL('explore/service.mjs', import.meta.url));
const services = (env: Record<string, string> = {}) => ({
  store: () => void createServer((socket) => socket.on('error', () => {})).listen(7_000),
  service: [SERVICE, { env: { STORE_PORT: '7000', ...env } }] as const,
});
const order = async (): Promise<string> =>
  (await fetch('http://service.sim/', { method: 'POST', signal: AbortSignal.timeout(2_000) })).text();
const orders = async () => {
  const answers: string[] = [];
  for (let at = 0; at < 5; at++) {
    answers.push(await order().catch((error: Error) => error.name));
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
  return answers;
};

async function failureOf<T>(exploration: Exploration<T>, options: ExploreOptions): Promise<ExploreError> {
  const error = await explore(exploration, { processes: 1, ...options }).then(
    () => undefined,
    (thrown) => thrown,
  );
  expect(error).toBeInstanceOf(ExploreError);
  return error as ExploreError;
}

afterEach(() => vi.unstubAllEnvs());

it('finds a connection without an error listener, and shows one fault that is enough', {
  tags: 'slow',
}, async () => {
  const exploration = { programs: services(), client: orders };
  const error = await failureOf(exploration, { seeds: 200 });
  expect(error.message).toContain('service@service.sim ended: uncaught error');
  expect(error.plan.steps.filter(({ fault }) => fault !== 'heal')).toHaveLength(1);
  expect(error.timeline).toContain('crash uncaught error');

  const [, seed, faults] =
    /^BEAMISH_SIM_SEED=(\d+) BEAMISH_SIM_FAULTS='(.*)' npx vitest run spec\/testing/.exec(error.replay)!;
  vi.stubEnv('BEAMISH_SIM_SEED', seed);
  vi.stubEnv('BEAMISH_SIM_FAULTS', faults);
  const again = await failureOf(exploration, { seeds: 200 });
  expect(again.timeline).toBe(error.timeline);
});

it('a program that handles its errors works again when the faults are over', { tags: 'slow' }, async () => {
  const seen: string[][] = [];
  await explore(
    {
      programs: services({ CAREFUL: 'yes' }),
      client: orders,
      check: async (answers, cluster) => {
        seen.push(answers);
        expect(cluster.timeline.toString()).toContain('faults_end');
        expect(Number(await order())).toBeGreaterThan(0);
      },
    },
    { seeds: 40, processes: 1 },
  );
  expect(seen).toHaveLength(40);
  expect(seen.flat()).toContain('TimeoutError');
});

it('an error of the client or the check fails the run, also without faults', async () => {
  const programs = services({ CAREFUL: 'yes' });
  const check = (answer: string) => expect(answer).toBe('2');
  const wrong = await failureOf(
    { programs, client: order, check },
    { seeds: 1, faults: ['heal'], weather: false },
  );
  expect(wrong.message).toMatch(/^seed 1: expected '1' to be '2'/);
  const client = () => fetch('http://nowhere.sim/');
  const failed = await failureOf({ programs, client }, { seeds: 1, faults: ['heal'], weather: false });
  expect(failed.message).toMatch(/^seed 1: fetch failed/);
});

it('a rejection without a reason fails the run', async () => {
  const check = () => new Promise((_, reject) => setTimeout(reject, 1_000));
  const error = await failureOf({ programs: { idle: () => {} }, client: () => {}, check }, { seeds: 1 });
  expect(error.message).toMatch(/^seed 1: undefined/);
});

it('names the first line that differs if the same seed gives two runs', async () => {
  let runs = 0;
  const programs = () => {
    runs += 1;
    const own = runs;
    return { one: () => process.stdout.write(own > 49 ? `run ${own}` : 'run') };
  };
  const error = await failureOf({ programs, client: () => {} }, { seeds: 50, recoverMs: 0 });
  expect(error.message).toMatch(
    /^seed 50: two runs of this seed differ in line \d+ of the timeline.*\n.*output run 5\d\n.*output run 5\d/,
  );
});

it('wrong options are refused', async () => {
  const exploration = { programs: services(), client: orders };
  await expect(explore(exploration, { seeds: 0 })).rejects.toThrow('seeds: expected a whole number');
  await expect(explore(exploration, { faults: ['flood' as 'crash'] })).rejects.toThrow('faults');
  await expect(explore({ ...exploration, programs: {} })).rejects.toThrow(
    'programs: expected programs by their names',
  );
});
