/** Uses of alarms that are allowed, but are almost always mistakes. */
import { expect, it } from 'vitest';
import { type EntitySelf, entity, memory } from '../../../../src/index.ts';
import { simulate } from '../../../properties/common.ts';
import { warningsTo } from '../../../support/output.ts';
import { SEED } from '../../../support/seeds.ts';

/** Runs `use` in two keys. */
async function warningsOf(use: (self: Pick<EntitySelf, 'alarm' | 'onAlarm'>) => unknown): Promise<string[]> {
  using cluster = simulate(SEED, { record: false });
  const lines: string[] = [];
  const note = (line: unknown) => void lines.push(String(line));
  const Bill = entity('bill', { state: {} }, (self) => ({ use: async () => void (await use(self)) }));
  const log = warningsTo(note);
  const node = await cluster.start('a@one.sim', { entities: [Bill], storage: memory(), log, discovery: {} });
  for (const key of ['1', '2']) await cluster.run(node.client(Bill(key)).use());
  await cluster.advance(1_000);
  return lines;
}

it('a second handler replaces the first, with one warning for the entity', async () => {
  const rung: string[] = [];
  const lines = await warningsOf((self) => {
    for (const which of ['first', 'second']) self.onAlarm(() => void rung.push(which));
    return self.alarm({ in: 1 });
  });
  expect(rung).toEqual(['second', 'second']);
  expect(lines).toEqual([expect.stringMatching(/bill\/1 .*\[ALARM_HANDLER_REPLACED\]/)]);
});

it('the same handler may be set twice', async () => {
  const handler = () => {};
  expect(await warningsOf((self) => [handler, handler].map((one) => self.onAlarm(one)))).toEqual([]);
});
