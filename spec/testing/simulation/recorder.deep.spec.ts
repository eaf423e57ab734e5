import { expect, it } from 'vitest';
import type { ProcessList } from '../../../src/tools/admin/dashboard/messages.ts';
import { ask, NAMES, runOf, Till, three } from './recorded.ts';

it('the recording of a simulation keeps all processes and the latest moments when much has changed', async () => {
  await using cluster = await three();
  const node = cluster.node(NAMES[0]);
  const tills = Array.from({ length: 200 }, () => node.spawn(Till));
  for (let turn = 1; turn <= 100; turn++) {
    for (const till of tills) node.cast(till, 'add', 1);
    await cluster.advance(10_000);
  }
  const run = runOf(cluster);
  const { lines, total } = ask<ProcessList>(run, 'processes', { sort: 'memory' })!;
  expect({ total, lines: lines.length }).toEqual({ total: 200, lines: 200 });
  const { pid } = (lines[0] as { readonly process: { readonly pid: string } }).process;
  expect(ask(run, 'process', { node: node.name, pid })).toMatchObject({ state: '{ money: 100 }' });
  run.seek(run.atMs / 2);
  expect(ask(run, 'process', { node: node.name, pid })).toMatchObject({
    state: expect.stringMatching(/money: [2-5]\d/),
  });
});
