import { expect, it } from 'vitest';
import {
  DeltaEncoding,
  type Pulse,
  shortened,
  type WholeBeat,
} from '../../../../src/durable/entity/host/delta-encoding.ts';
import { entity, hosts } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { startAll } from '../../../support/simulated.ts';

const beatAt = (sentMs: number, heard = ['b']) => ({
  from: 'a',
  creation: 1,
  port: 9,
  sentMs,
  hears: heard.map((name) => [name, sentMs - 1] as const),
  coordinator: 'a',
  ageMs: 0,
  coordinatorMs: sentMs,
  lostAgeMs: -1,
});

it('a node gets whole heartbeats until it confirms their outline, and again when that changes', () => {
  const [a, b] = [new DeltaEncoding('a'), new DeltaEncoding('b')];
  const [first] = a.beats(beatAt(1), ['b']) as [WholeBeat];
  expect(a.beats(beatAt(2), ['b'])).toMatchObject([beatAt(2)]);
  a.confirmed('b', first.outline!);
  const [pulse] = a.beats(beatAt(3), ['b']) as [Pulse];
  expect(b.beatOf(pulse)).toBeUndefined();
  b.gotBeat(first);
  expect(b.beatOf(pulse)).toMatchObject(beatAt(3));
  expect(a.beats(beatAt(4, ['b', 'c']), ['b'])).toMatchObject([beatAt(4, ['b', 'c'])]);
});

it('a report is short only for a node that has confirmed an outline and still knows the whole report', async () => {
  const [a, b] = [new DeltaEncoding('a'), new DeltaEncoding('b')];
  const reply = { leases: { room: 10_000 }, take: {} } as never;
  const methods: string[] = [];
  let number = 0;
  const report = async (owned: number[]) => {
    const whole = {
      host: 'a',
      creation: 1,
      number: ++number,
      neighbours: ['b'],
      entities: { room: { owned } },
    } as never;
    const answer = await a.report('b', whole, async (method, sent) => {
      methods.push(method);
      if (method === 'report') {
        b.gotReport(whole);
        return reply;
      }
      const known = b.reportOf(sent as never);
      if (known !== undefined) expect(known).toEqual(whole);
      return known !== undefined && shortened(reply, known);
    });
    expect(answer).toEqual(reply);
    return methods.splice(0);
  };
  expect([await report([1]), await report([1])]).toEqual([['report'], ['report']]);
  a.confirmed('b', 1);
  expect([await report([1]), await report([1, 2])]).toEqual([['reportAgain'], ['report']]);
  b.forget('a');
  expect(await report([1, 2])).toEqual(['reportAgain', 'report']);
});

it('what an idle connection carries grows neither with the entities nor with the nodes', {
  tags: 'slow',
}, async () => {
  const bytesOf = async (nodes: number, types: number): Promise<number> => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const names = Array.from({ length: nodes }, (_, at) => `n${at}@n${at}.sim`);
    const entities = Array.from({ length: types }, (_, at) => entity(`type${at}`, () => ({})));
    const all = await startAll(cluster, names, () => ({ entities, discovery: hosts(names) }));
    await cluster.advance(15_000);
    const read = () => {
      const { readBytes, writtenBytes } = all[1]!
        .inspect()
        .connections.find(({ name }) => name === names[0])!;
      return readBytes + writtenBytes;
    };
    const before = read();
    await cluster.advance(5_000);
    return read() - before;
  };
  expect((await bytesOf(5, 5)) / (await bytesOf(2, 1))).toBeLessThan(1.1);
});
