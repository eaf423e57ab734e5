import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { VERSION } from '../../../src/core/erlang/tools/applications.ts';
import { atom, entity, inspectTerm } from '../../../src/index.ts';
import { converged, SimCluster } from '../../../src/testing/index.ts';

it('monitoring tools show the version in package.json', () => {
  const text = readFileSync(new URL('../../../package.json', import.meta.url), 'utf8');
  expect(VERSION).toBe((JSON.parse(text) as { readonly version: string }).version);
});

it('monitoring tools show the process of a key that is too long for an atom', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const Page = entity('page', (self) => ({ pid: () => self.pid }));
  const a = await cluster.start('a', { entities: [Page], exports: { tools: true } });
  const b = await cluster.start('b');
  await cluster.until(converged, { withinMs: 10_000 });
  const pid = await cluster.run(a.call(Page(`xx${'😀'.repeat(300)}`), 'pid'));
  const shown = [
    await cluster.run(b.rpc(a.name, 'erlang', 'process_info', [pid])),
    await cluster.run(b.rpc(a.name, 'proc_lib', 'translate_initial_call', [pid])),
    await cluster.run(a.request('user_sup', atom('which_children'))),
  ];
  for (const term of shown) expect(inspectTerm(term)).toContain('page/x');
});
