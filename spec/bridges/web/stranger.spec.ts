/** One client sends valid and damaged frames. Another one's calls and feeds must stay right. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { pack } from '../../../src/bridges/browser/protocol.ts';
import { serve } from '../../../src/bridges/web/index.ts';
import { entity, hosts, memory, startNode, topic } from '../../../src/index.ts';
import { Dice, mutate } from '../../fuzz/mutate.ts';
import { simulate } from '../../properties/common.ts';
import { overSeeds, seedsFor, timeoutFor } from '../../support/seeds.ts';

const URL = 'ws://web.sim/live';
const EVENTS = 40;

const Room = entity('room', { state: {} }, (self, key) => {
  const feed = self.feed<{ user: unknown; text: unknown }>('said', { keep: 10_000 });
  const people = self.presence<unknown>();
  return {
    say: (text: unknown) => feed.push({ user: self.context.user, text }),
    shout: (text: string) => text.toUpperCase(),
    messages: (after?: number) => feed.since(after),
    people: () => people.enter(self.context.user),
    cursors: () => self.subscribe(topic(key)),
    async *letters(text: string) {
      yield* text.split('');
    },
  };
});
const actors = {
  room: { actor: Room, methods: ['say', 'shout', 'messages', 'people', 'cursors', 'letters', 'constructor'] },
};

const deep = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth);
const VALUES = [
  ...['null', '0', '-1', '1e400', '"tea"', '"\\ud800"', '"3@x"', '[]', '{}', '{"__proto__":{"a":1}}'],
  ...[deep(61), deep(150), deep(5_000), `"${'x'.repeat(40_000)}"`, `"${'x'.repeat(300_000)}"`],
  ...['undefined', 'bigint', 'date', 'map', 'set', 'bytes', 'part', 'object'].flatMap((kind) =>
    ['"12"', '[[1,2]]', '1e300'].map((content) => `{"$":"${kind}","v":${content}}`),
  ),
];
const METHODS = [
  'say',
  'say',
  'shout',
  'messages',
  'messages',
  'people',
  'cursors',
  'letters',
  'constructor',
  'a b',
];

function frameOf(dice: Dice, lastId: number): Buffer {
  const value = () => dice.pick(VALUES);
  const id = lastId - dice.roll(5);
  const call = (rest: string) => `["call",${lastId},"room","tea","${dice.pick(METHODS)}",${rest}]`;
  const frames = [
    ...Array(4).fill(() => call(`[${value()}]`)),
    () => call('[]'),
    () => call(`[],${value()},${value()}`),
    () => call(`[${value()}],{"$":"undefined"},{"$":"undefined"},["key",true,1000]`),
    () =>
      call(
        `[]${',{"$":"undefined"}'.repeat(3)},${dice.pick([value(), '{"isRepeat":true}', `{"round":${value()}}`])}`,
      ),
    () => `["call",${lastId},"room",${value()},"say",[]]`,
    () => `["more",${id},${dice.pick([0, 1, 64, 2 ** 53 - 1])}]`,
    () => `["more",${id},64]`,
    () => `["cancel",${id}]`,
    () => dice.pick(['["tick"]', '["ping"]', '["hello",{"binary":true}]', `["hello",${value()}]`]),
    () => pack(['call', lastId, 'room', 'tea', 'say', [new Uint8Array(dice.roll(30_000))]]),
  ];
  return Buffer.from(dice.pick(frames)());
}

/** Returns how many answers it has got. */
async function stranger(seed: number): Promise<number> {
  const dice = new Dice(seed);
  let answers = 0;
  let socket: WebSocket | undefined;
  for (let id = 5; id < 250; id += 1) {
    if (socket?.readyState !== WebSocket.OPEN) {
      socket = new WebSocket(`${URL}?eve`, { autoPong: dice.roll(2) === 0 });
      socket.on('error', () => {}).on('message', () => answers++);
      await once(socket, 'open');
      if (dice.roll(10) > 0) socket.send(JSON.stringify(['hello', { binary: dice.roll(2) === 0 }]));
    }
    const frame = frameOf(dice, id);
    const odd = dice.roll(40);
    if (odd < 3) socket.send(mutate(dice, frame, [frameOf(dice, id)]), { binary: odd === 0 });
    else socket.send(frame, { binary: frame[0] === 0 });
    if (odd === 3) socket.pong(Buffer.from(Float64Array.of(dice.pick([NaN, 1e300, -1])).buffer).reverse());
    if (odd === 4) socket.pause();
    if (odd === 6 || odd === 7) socket.resume();
    if (odd === 5) socket.terminate();
    if (odd > 20) await sleep(30);
  }
  return answers;
}

async function guest() {
  const statuses: string[] = [];
  const onStatus = (status: string) => statuses.push(status);
  const room = connect<typeof actors>(`${URL}?ada`, { WebSocket, onStatus }).room('tea');
  const [heard, shouted]: unknown[][] = [[], []];
  let people: unknown[] = [];
  let letters = '';
  const failed = (error: unknown) => statuses.push(String(error));
  (async () => {
    for await (people of room.people());
  })().catch(failed);
  const slow = (async () => {
    for await (const letter of room.letters('x'.repeat(400))) letters += await sleep(10, letter);
  })().catch(failed);
  const read = (async () => {
    for await (const { user, text } of room.messages())
      if (user === 'ada' && heard!.push(text) === EVENTS) break;
  })().catch(failed);
  for (let count = 0; count < EVENTS; count += 1) {
    await room.say(count);
    shouted!.push(await room.shout(`a${count}`));
    await sleep(100);
  }
  await Promise.all([read, slow]);
  return { heard, shouted, statuses, letters: letters.length, isPresent: people.includes('ada') };
}

const seeds = seedsFor(60);

it('a stranger harms only itself', { tags: 'slow', timeout: timeoutFor(seeds) }, async () => {
  await overSeeds(seeds, async (seed) => {
    using cluster = simulate(seed, { latencyMs: 2, record: false });
    const entities = [Room.with({ storage: memory() })];
    // With an even seed, the room is on another node.
    const host = seed % 2 === 0 ? 'host' : 'web';
    for (const name of new Set([host, 'web']))
      await cluster.program(name, async () => {
        const node = await startNode({
          name: `${name}@${name}.sim`,
          cookie: 'tea',
          discovery: hosts([`${host}@${host}.sim`]),
          entities: name === host ? entities : [],
          log: 'silent',
        });
        serve(node, createServer().listen(80), {
          actors,
          authorize: ({ url }) => url!.split('?')[1],
          allow: () => true,
        });
      });
    await cluster.advance(3_000);
    const [answers, seen] = await cluster.as('browsers', () => Promise.all([stranger(seed), guest()]));
    const counts = Array.from({ length: EVENTS }, (_, count) => count);
    expect(seen).toEqual({
      heard: counts,
      shouted: counts.map((count) => `A${count}`),
      statuses: ['connecting', 'open'],
      letters: 400,
      isPresent: true,
    });
    expect(answers).toBeGreaterThan(30);
  });
});
