/** Streams that resume, while their host is frozen and its connections stay open. */
import { describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../../../src/bridges/browser/index.ts';
import { entity, memory } from '../../../../../src/index.ts';
import { worldOf } from '../../../../bridges/web/rooms-world.ts';
import { SEED } from '../../../../support/seeds.ts';
import { openCluster, startHosts } from '../../../../support/simulated.ts';

const HOSTS = ['a@a.sim', 'b@b.sim'];
const OUTSIDER = 'reader@reader.sim';
/** The guarantee for calls, and a second for the repeated call. */
const FAILOVER_MS = 16_000;

const Room = entity('room', { state: { count: 0 } }, (self) => {
  let follows = 0;
  const feed = self.feed<number>('events');
  const people = self.presence<string>();
  return {
    say: () => void feed.push(++self.state.count),
    events: () => {
      follows += 1;
      return feed.since();
    },
    count: () => self.latest((state) => state.count),
    people: (name: string) => people.enter(name),
    facts: () => ({ node: self.node, follows, people: people.list() }),
  };
});

function follow<T>(stream: AsyncIterable<T>): T[] {
  const items: T[] = [];
  void (async () => {
    for await (const item of stream) items.push(item);
  })().catch(() => {});
  return items;
}

async function roomWithFollower(frozen: string, reader: string) {
  const cluster = openCluster({ seed: SEED });
  const entities = [Room.with({ storage: memory() })];
  await startHosts(cluster, HOSTS, { entities }, reader === OUTSIDER ? [OUTSIDER] : []);
  await cluster.advance(5_000);
  const clientOf = (node: string, key: number) => cluster.node(node).client(Room(`k${key}`));
  let key = 0;
  while ((await cluster.run(clientOf(reader, key).facts())).node !== frozen) key += 1;
  const room = clientOf(reader, key);
  const got = [follow(room.events()), follow(room.count()), follow(room.people('ada'))] as const;
  await cluster.advance(100);
  await cluster.run(room.say());
  await cluster.advance(100);
  return { cluster, got, other: clientOf(HOSTS.find((host) => host !== frozen)!, key) };
}

describe('a frozen host', () => {
  it.each([
    ['a@a.sim', OUTSIDER],
    ['b@b.sim', OUTSIDER],
    ['a@a.sim', 'b@b.sim'],
  ])('%s loses its readers on %s together with its keys', async (frozen, reader) => {
    const { cluster, got, other } = await roomWithFollower(frozen, reader);
    cluster.pause(frozen);
    await cluster.advance(FAILOVER_MS);
    expect((await cluster.run(other.facts())).people).toEqual(['ada']);
    await cluster.run(other.say());
    await cluster.advance(100);
    expect([got[0], got[1].at(-1)]).toEqual([[1, 2], 2]);
    cluster.resume(frozen);
    await cluster.advance(20_000);
    await cluster.run(other.say());
    await cluster.advance(100);
    expect([got[0], got[1].at(-1), got[2].at(-1)]).toEqual([[1, 2, 3], 3, ['ada']]);
  });

  it('keeps its readers if it wakes up before the failover', async () => {
    const { cluster, got, other } = await roomWithFollower('b@b.sim', OUTSIDER);
    cluster.pause('b@b.sim');
    await cluster.advance(7_000);
    cluster.resume('b@b.sim');
    await cluster.advance(3_000);
    await cluster.run(other.say());
    await cluster.advance(100);
    expect([got[0], (await cluster.run(other.facts())).follows]).toEqual([[1, 2], 1]);
  });

  it('loses the browsers that share its feed and its list of users', async () => {
    using world = await worldOf(SEED, ['host1', 'host2', 'web'], 100, 60_000);
    const { cluster } = world;
    const browsers = await world.act(() =>
      ['ada', 'bob'].map((user) => {
        const live = connect<typeof world.actors>(`ws://web.sim/live?${user}`, { WebSocket });
        return {
          live,
          events: follow(live.room('tea').all('red')),
          lists: follow(live.room('tea').people()),
        };
      }),
    );
    await world.call('say', ['red', 2]);
    await cluster.advance(1_000);
    const frozen = await world.host();
    cluster.pause(`${frozen}@${frozen}.sim`);
    await cluster.advance(FAILOVER_MS);
    await world.call('say', ['red', 1]);
    await world.read('people', [], { user: 'eve' });
    await cluster.advance(500);
    for (const { events, lists } of browsers) {
      expect(events.map(({ n }) => n)).toEqual([1, 2, 3]);
      expect(lists.at(-1).toSorted()).toEqual(['ada', 'bob', 'eve']);
    }
    await world.act(() => browsers.map(({ live }) => live.close()));
  });
});
