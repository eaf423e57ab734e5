import { expect, it } from 'vitest';
import type { Env } from '../../../src/core/platform/index.ts';
import { checkListedNodes } from '../../../src/tools/doctor/database.ts';

const failure = (code: string) => Promise.reject(Object.assign(new Error(code), { code }));

/** Port 1 is open, port 2 refuses connections, and port 3 does not answer. */
const env = {
  resolver: { lookup: async (host: string) => (host === 'container' ? failure('ENOTFOUND') : [host]) },
  streams: {
    connect: async ({ port }: { port: number }) =>
      port === 1 ? { destroy() {} } : failure(port === 2 ? 'ECONNREFUSED' : 'ETIMEDOUT'),
  },
} as unknown as Env;

async function check(...nodes: (readonly [name: string, port: number])[]) {
  const lines: string[] = [];
  const rows = nodes.map(([name, port]) => ({ name, port, creation: 1, ageMs: 0 }));
  const open = await checkListedNodes(env, rows, 1_000, ({ ok, text }) => {
    lines.push(`${ok ? 'ok' : 'FAIL'} ${text}`);
  });
  return { lines, open: open.map(({ name }) => name) };
}

it('the doctor says why each node in the database cannot be reached', async () => {
  const { lines, open } = await check(
    ['a@10.0.0.1', 1],
    ['b@10.0.0.2', 2],
    ['c@10.0.0.3', 3],
    ['d@container', 1],
    ['e@127.0.0.1', 1],
    ['f@127.0.0.1', 0],
  );
  expect(lines).toEqual([
    'ok a@10.0.0.1 runs, and its port 1 is open',
    expect.stringMatching(/^FAIL b@10.0.0.2 renews its row, but 10.0.0.2, port 2 refuses connections/),
    expect.stringMatching(/^FAIL c@10.0.0.3 renews its row, but 10.0.0.3, port 3 does not answer/),
    expect.stringMatching(/^FAIL the host name in d@container cannot be resolved/),
    expect.stringMatching(/^FAIL e@127.0.0.1 has a loopback address/),
    'ok f@127.0.0.1 runs, and accepts no connections',
  ]);
  expect(open).toEqual(['a@10.0.0.1']);
});

it('the doctor checks all nodes of a large cluster', async () => {
  const names = Array.from({ length: 250 }, (_, index) => `n${index}@10.0.0.1`);
  expect((await check(...names.map((name) => [name, 1] as const))).open).toEqual(names);
});
