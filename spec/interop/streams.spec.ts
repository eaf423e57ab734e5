import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { actor, entity, memory, type Pid, ReplyError } from '../../src/index.ts';
import { linesOfElixir } from '../support/elixir.ts';
import { needs } from '../support/needs.ts';
import { openNodes } from '../support/nodes.ts';
import { temporaryFolder } from '../support/served.ts';

it('Elixir reads the streams of actors, and actors read those of Elixir', needs('Elixir'), async () => {
  const nodes = await openNodes();
  const ended: number[] = [];
  const Counter = entity('counter', { state: { count: 0 }, storage: memory() }, (self) => ({
    add: () => ++self.state.count,
    pid: () => self.pid,
    view: () => self.latest(({ count }) => ({ count })),
  }));
  const Speaker = actor('speaker', (self) => ({
    async *count(to: number) {
      let n = 0;
      try {
        while (n < to) yield ++n;
      } finally {
        ended.push(n);
      }
    },
    async *fail() {
      yield 1;
      throw new ReplyError('no more');
    },
    counter: () => self.client(Counter('a')).pid(),
    async read(from: Pid) {
      let sum = 0;
      for await (const n of self.client(from).upto(200)) sum += n;
      for await (const line of self.client(from).endless()) return [sum, line];
      return [];
    },
  }));
  const node = await nodes.start({ entities: [Counter] });
  node.spawn(Speaker, [], { name: 'speaker' });
  const script = join(await temporaryFolder(), 'streams.exs');
  const parts = ['../../src/elixir/lib/beamish/stream.ex', 'streams.exs'];
  writeFileSync(script, parts.map((part) => readFileSync(new URL(part, import.meta.url))).join('\n'));

  expect(Object.fromEntries(await linesOfElixir(script, nodes, node.name))).toEqual({
    sum: '500500',
    first: '[1, 2]',
    mailbox: '{:messages, []}',
    error: 'no more',
    latest: '[0, 1, 2]',
    served: '[20100, "line 0"]',
    closed: 'true',
  });
  expect(ended[1]).toBeLessThanOrEqual(65);
});
