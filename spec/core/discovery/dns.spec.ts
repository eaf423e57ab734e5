import { expect, it } from 'vitest';
import { type DnsOptions, dns } from '../../../src/core/discovery/dns.ts';
import type { StrategyContext } from '../../../src/core/discovery/strategy.ts';
import { world } from './virtual.ts';

const INTERVAL_MS = 1_000;

/** Starts `dns()`. Each look-up takes the next answer. */
async function lab(answers: (readonly string[] | Error)[], options: Partial<DnsOptions> = {}) {
  const asked: unknown[][] = [];
  const events: string[] = [];
  const addresses = async (...question: unknown[]) => {
    asked.push(question);
    const answer = answers.shift() ?? [];
    if (answer instanceof Error) throw answer;
    return answer;
  };
  const resolver = { lookup: async () => [], addresses, services: async () => [] };
  const { clock, ...parts } = world({ resolver });
  const context: Partial<StrategyContext> = {
    ...parts,
    self: { name: 'shop@10.0.0.1', port: 1, creation: 1 },
    topology: 'pods',
    found: (name) => void events.push(`found ${name}`),
    gone: (name) => void events.push(`gone ${name}`),
  };
  await dns({ query: 'shop', basename: 'shop', interval: INTERVAL_MS, ...options }).start(
    context as StrategyContext,
  );
  await clock.advance(1);
  return { asked, events, clock };
}

it('dns() asks for addresses of the same kind as the address of its own node', async () => {
  const { asked, events } = await lab([['10.0.0.1', '10.0.0.2']]);
  expect(asked).toEqual([['shop', '10.0.0.1']]);
  expect(events).toEqual(['found shop@10.0.0.1', 'found shop@10.0.0.2']);
});

it('dns() with `disconnectRemoved` keeps its nodes if a look-up fails', async () => {
  const answers = [['10.0.0.2', '10.0.0.3'], new Error('queryA ETIMEOUT shop'), ['10.0.0.2']];
  const { events, clock } = await lab(answers, { disconnectRemoved: true });
  events.length = 0;
  await clock.advance(INTERVAL_MS);
  expect(events).toEqual([]);
  await clock.advance(INTERVAL_MS);
  expect(events).toEqual(['found shop@10.0.0.2', 'gone shop@10.0.0.3']);
});
