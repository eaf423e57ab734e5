/** What a program sees when a connection ends. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { actor } from '../../../src/index.ts';
import { openCluster } from '../../support/simulated.ts';

const source = (path: string) => readFileSync(new URL(`../../../src/${path}`, import.meta.url), 'utf8');

it('the docstring of node.on() lists each reason that the compiler lets a connection end with', () => {
  const [, type = ''] = /type NodeDownReason =([^;]+);/.exec(source('core/cluster/connection.ts'))!;
  const [, list = ''] = /The reason of `nodedown` is(.+?)@example/s.exec(source('node.ts'))!;
  expect(list.match(/(?<=- `)\w+/g)).toEqual(type.match(/\w+/g));
});

it.each(['off', 'own'])(
  'a call right after a reset needs no port mapper at its peer (its own is %s)',
  async (own) => {
    const cluster = openCluster({ seed: 1 });
    const off = { discovery: {}, epmd: { mode: 'off' } } as const;
    const a = await cluster.start('a', off);
    const b = await cluster.start('b', own === 'off' ? off : { discovery: {} });
    await cluster.run(a.connect(b.name, { port: b.port! }));
    await cluster.advance(3_000);
    const pid = a.spawn(actor('one', () => ({ get: () => 1 })));
    let call!: Promise<number>;
    b.on('nodedown', () => {
      call = b.call(pid, 'get');
    });
    cluster.reset(a.name, b.name);
    await cluster.until(() => call !== undefined, { withinMs: 1_000 });
    expect(await cluster.run(call)).toBe(1);
  },
);
