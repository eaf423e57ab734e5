import { beforeEach, describe, expect, it } from 'vitest';
import { type ActorSelf, actor, entity, memory, type Node } from '../../../src/index.ts';
import { collect } from '../../support/collected.ts';
import { useCluster } from '../../support/simulated.ts';

let host: Node;
let other: Node;
let polls: WeakRef<object>[];

const setup = (self: Pick<ActorSelf, 'deferReply' | 'callSignal'>) => ({
  poll(query: object) {
    polls.push(new WeakRef(query), new WeakRef(self.callSignal));
    return self.deferReply();
  },
});
const Device = entity('device', { state: {} }, setup);
const targets = { 'an actor': () => host.spawn(actor('poller', setup)), 'an entity': () => Device('1') };

const cluster = useCluster({ seed: 1 });
beforeEach(async () => {
  polls = [];
  host = await cluster.start('a', { entities: [Device], storage: memory() });
  other = await cluster.start('b');
  await cluster.advance(10_000);
});

const poll = (from: Pick<Node, 'client'>, to: unknown, options: object): Promise<unknown> =>
  (
    from.client(to as never, { timeout: Number.POSITIVE_INFINITY, ...options }) as ReturnType<typeof setup>
  ).poll({}) as never;

/** Each begins a poll, and returns the means to give it up. */
const ways: Record<string, (from: Node, to: unknown) => () => unknown> = {
  'times out': (from, to) => {
    poll(from, to, { timeout: 600 }).catch(() => {});
    return () => {};
  },
  aborts: (from, to) => {
    const controller = new AbortController();
    poll(from, to, { signal: controller.signal }).catch(() => {});
    return () => controller.abort();
  },
  ends: (from, to) => {
    const pid = from.spawn((self) => poll(self as never, to, {}));
    return () => from.exit(pid, 'kill');
  },
};

async function expectNothingHeld(giveUp: () => unknown): Promise<void> {
  await cluster.advance(500);
  expect(polls).toHaveLength(2);
  giveUp();
  await cluster.advance(1_000);
  const startMs = cluster.nowMs;
  await cluster.run(host.stop({ drain: 20_000 }));
  expect(cluster.nowMs - startMs).toBeLessThan(1_000);
}

describe.each(Object.entries(targets))('the deferred reply of %s', (_, target) => {
  for (const [way, begin] of Object.entries(ways)) {
    it(`holds no drain if its caller on the same node ${way}`, () =>
      expectNothingHeld(begin(host, target())));
    it(`holds no drain if its caller on another node ${way}`, () =>
      expectNothingHeld(begin(other, target())));
  }

  it("holds no drain if its caller's node crashes", async () => {
    poll(other, target(), {}).catch(() => {});
    await expectNothingHeld(() => cluster.crash(other.name, { silently: false }));
  });

  it('holds no memory after its callers have given up', async () => {
    const to = target();
    let ends = [host, other].flatMap((from) => Object.values(ways).map((begin) => begin(from, to)));
    await cluster.advance(500);
    for (const end of ends) end();
    ends = [];
    await cluster.advance(1_000);
    await new Promise((resolve) => setImmediate(resolve));
    collect();
    expect(polls).toHaveLength(12);
    expect(polls.map((held) => held.deref())).toEqual(polls.map(() => undefined));
  });
});
