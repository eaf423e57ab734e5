/** Pages follow a feed in a simulated cluster, while nodes crash, drain and lose connections, and pages reload. */
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { serve } from '../../../src/bridges/web/index.ts';
import { entity, type FeedPosition, type FeedState, hosts, memory, startNode } from '../../../src/index.ts';
import { explore } from '../../../src/testing/index.ts';
import { overSeeds, seedsFor } from '../../support/seeds.ts';

const SERVERS = ['a', 'b', 'c'];

/** In a partition, a reader can reach a stale process. Only then may it get events again, after `missed`. */
const run = { saved: 0, hasStaleRead: false };

const Log = entity('log', (self, _key, saved?: FeedState<string>) => {
  const events = self.feed(saved);
  const isBehind = () => events.state().events.length < run.saved;
  // Only a second process of the key can overtake this one. To start with an old state is no excuse.
  const hasStartedBehind = isBehind();
  self.onSave(() => events.state());
  return {
    add: async (event: string) => {
      events.push(event);
      const { length } = events.state().events;
      await self.save();
      run.saved = Math.max(run.saved, length);
    },
    events: (after?: FeedPosition) => {
      run.hasStaleRead ||= isBehind() && !hasStartedBehind;
      return events.since(after);
    },
    all: () => events.state().events,
  };
});
const actors = { log: { actor: Log, methods: ['add', 'events', 'all'] } };

function programs() {
  Object.assign(run, { saved: 0, hasStaleRead: false });
  const real = memory();
  // A save takes time, so that crashes also hit between an event and its save.
  const save: typeof real.save = (...args) => sleep(150).then(() => real.save(...args));
  const entities = [Log.with({ storage: { ...real, save } })];
  const discovery = hosts(SERVERS.map((name) => `${name}@${name}.sim`));
  const main = (name: string) => async () => {
    const node = await startNode({
      name: `${name}@${name}.sim`,
      cookie: 'log',
      discovery,
      entities,
      netTickTime: 8_000,
      stopOnSignals: { drain: 3_000 },
    });
    serve(node, createServer().listen(80), { actors, authorize: () => true, allow: () => true });
  };
  return Object.fromEntries(SERVERS.map((name) => [name, main(name)]));
}

const page = (first: number) =>
  connect<typeof actors>(
    SERVERS.map((_, i) => `ws://${SERVERS[(first + i) % SERVERS.length]}.sim/live`),
    { WebSocket },
  );

/**
 * Follows the feed without end. A page that reloads begins again with its position after that many events.
 *
 * A stale process rewinds the reader. The next resume repeats `events(position)`, and cannot begin before that
 * position, so it can skip events that the reader already has. `missed` tells of both jumps. The reader keeps
 * what it has got, so only an event that never came leaves a hole.
 */
async function read(first: number, reloadAfter: number, got: string[]): Promise<void> {
  let nextIndex = 0;
  for (let position: FeedPosition | undefined; ; await sleep(100)) {
    const live = page(first);
    // Only the first call of a feed can fail.
    const events = await live
      .log('1')
      .events(position)
      .catch(() => undefined);
    let missed = 0;
    try {
      for await (const event of events ?? []) {
        position = events!.position;
        if (events!.missed > missed) {
          // A position begins with the number of its event, counted from 1.
          if (run.hasStaleRead) nextIndex = Number.parseInt(String(position), 10) - 1;
          else got[nextIndex++] = 'missed';
        }
        missed = events!.missed;
        got[nextIndex++] = event;
        if (nextIndex % reloadAfter === 0) break;
      }
    } finally {
      live.close();
    }
  }
}

async function client() {
  const readers: string[][] = [[], [], []];
  for (const [first, got] of readers.entries())
    read(first, first === 0 ? 3 : 1_000, got).catch((error) => got.push(String(error)));
  const log = page(0).log('1');
  const confirmed: string[] = [];
  for (let n = 0; n < 40; n++) {
    await log.add(String(n)).then(
      () => confirmed.push(String(n)),
      () => {},
    );
    await sleep(400 * Math.random());
  }
  return { readers, confirmed };
}

it('no event is lost, doubled or out of order', { tags: 'slow' }, async () => {
  const seeds = seedsFor(10, [240_579_591, 686_279_744]);
  let events = 0;
  onTestFinished(() => void vi.unstubAllEnvs());
  await overSeeds(seeds, async (seed) => {
    // Without this variable, `explore` always begins with seed 1.
    vi.stubEnv('BEAMISH_SIM_SEED', String(seed));
    await explore(
      {
        programs,
        client,
        check: async ({ readers, confirmed }) => {
          const log = page(1).log('1');
          await log.add('last');
          await sleep(20_000);
          const all = await log.all();
          expect(all).toEqual(expect.arrayContaining(confirmed));
          for (const got of readers) expect(got).toEqual(all);
          events += all.length;
        },
      },
      {
        faults: ['crash', 'stop', 'restart', 'partition', 'hold', 'pause', 'reset', 'halfOpen'],
      },
    );
  });
  expect(events).toBeGreaterThan(seeds.length * 20);
});
