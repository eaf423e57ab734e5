/** Schemas for the arguments of a browser's calls, with three real libraries. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { type } from 'arktype';
import * as v from 'valibot';
import { afterEach, beforeEach, describe, expect, expectTypeOf, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { z } from 'zod';
import { connect, type Live, type LiveError } from '../../../src/bridges/browser/index.ts';
import { type ArgumentSchema, type ServedMethods, serve } from '../../../src/bridges/web/index.ts';
import { entity, memory, type Node, ReplyError } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';

let started: string[];
const nodes = useNodes();
beforeEach(() => {
  started = [];
});
afterEach(() => {
  vi.useRealTimers();
});

const Stock = entity('stock', { state: { left: 10, notes: [] as unknown[] } }, (self, key) => {
  const feed = self.feed<string>('news');
  started.push(key);
  return {
    sell: (count: number, _note?: string) => (self.state.left -= count),
    echo: (...args: unknown[]) => args,
    note: (value: unknown) => void self.state.notes.push(value),
    notes: () => self.state.notes,
    upload: (bytes: Uint8Array) => bytes.length,
    tell: (text: string) => void feed.push(text),
    news: (_from: number) => feed.since(),
    restart: () => self.exit('shutdown'),
  };
});

async function served(methods: ServedMethods['methods']) {
  const node = await nodes.start({ entities: [Stock], storage: memory() });
  const server = createServer();
  const sockets: Socket[] = [];
  const allowed: unknown[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  serve(node, server, {
    actors: { stock: { actor: Stock, methods } },
    authorize: () => 'ada',
    allow: (_user, _actor, _key, _method, args) => allowed.push(args) > 0,
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const live = connect(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/live`, { WebSocket });
  nodes.atEnd(() => {
    live.close();
    server.close();
  });
  return { live, stock: live.stock!('tea'), own: node.client(Stock('tea')), allowed, sockets };
}

const errorOf = (call: Promise<unknown>): Promise<LiveError> =>
  call.then(
    () => expect.unreachable(),
    (error) => error,
  );
const schemaOf = (validate: ArgumentSchema['~standard']['validate']) => ({ '~standard': { validate } });

describe.each([
  {
    name: 'Zod',
    count: z.number().int().positive(),
    length: z.string().transform((text) => text.length),
    optional: z.string().optional(),
    order: z.object({ items: z.array(z.object({ count: z.number() })) }),
  },
  {
    name: 'Valibot',
    count: v.pipe(v.number(), v.integer(), v.minValue(1)),
    length: v.pipe(
      v.string(),
      v.transform((text) => text.length),
    ),
    optional: v.optional(v.string()),
    order: v.object({ items: v.array(v.object({ count: v.number() })) }),
  },
  {
    name: 'ArkType',
    count: type('number.integer > 0'),
    length: type('string').pipe((text) => text.length),
    optional: type('string | undefined'),
    order: type({ items: type({ count: 'number' }).array() }),
  },
])('with $name', ({ count, length, optional, order }) => {
  it('a wrong, missing or further argument is named, and reaches neither allow nor the entity', async () => {
    const { stock, allowed } = await served({ sell: [count, optional], note: [order], notes: [] });
    for (const [call, text] of [
      ...[[undefined], [], [Number.NaN], [-1], ['1']].map(
        (args) => [() => stock.sell(...args), 'stock.sell failed: argument 1 is invalid: '] as const,
      ),
      [() => stock.sell(1, 2), 'argument 2 is invalid: '],
      [() => stock.sell(1, 'a', 'b'), 'argument 3 is one too many'],
      [() => stock.notes(undefined), 'argument 1 is one too many'],
      [() => stock.note({ items: [{ count: 'a' }] }), 'argument 1 is invalid at items.0.count: '],
      [() => stock.sell('a'.repeat(100_000)), 'argument 1'],
    ] as const) {
      const error = await errorOf(call());
      expect(error).toMatchObject({ code: 'invalid', mayHaveRun: false, data: undefined });
      expect(error.message).toContain(text);
      expect(error.message.length).toBeLessThan(400);
    }
    expect((await errorOf(stock.restart())).code).toBe('unknown');
    expect([allowed, started]).toEqual([[], []]);
    expect(await stock.sell(3)).toBe(7);
  });

  it('allow and the method get the parsed values, and a missing argument stays missing', async () => {
    const { stock, allowed } = await served({ echo: [length, optional] });
    expect([await stock.echo('tea'), await stock.echo('', 'a')]).toEqual([[3], [0, 'a']]);
    expect(allowed).toEqual([[3], [0, 'a']]);
  });
});

it('NaN is no key, which all browsers with that mistake would share', async () => {
  const { live } = await served({ notes: [] });
  await expect(live.stock!(Number.NaN as never).notes()).rejects.toThrow('it needs a key');
});

it('a default fills a missing argument, and unknown fields are stripped', async () => {
  const { stock } = await served({ echo: [z.object({ a: z.number() }), z.number().default(5)] });
  expect(await stock.echo({ a: 1, isAdmin: true })).toEqual([{ a: 1 }, 5]);
});

it('calls keep their order although an async schema ends late, or refuses', async () => {
  let release!: () => void;
  const late = new Promise<void>((resolve) => (release = resolve));
  const slow = v.pipeAsync(
    v.number(),
    v.checkAsync(async (value) => (value < 3 ? late : Promise.resolve(release())).then(() => value !== 2)),
  );
  const { stock } = await served({ note: [slow, z.string().default('')], notes: [] });
  const calls = [stock.note(1), errorOf(stock.note(2)), stock.notes(), stock.note(3), stock.notes()];
  expect(await Promise.all(calls)).toMatchObject([undefined, { code: 'invalid' }, [1], undefined, [1, 3]]);
});

it.each([
  ['throws', schemaOf(() => JSON.parse('the password'))],
  ['rejects', schemaOf(() => Promise.reject(new Error('the password')))],
  ['throws in a transform', z.number().transform(() => JSON.parse('the password'))],
])('the error of a schema that %s goes only to the log', async (_how, schema) => {
  const { stock } = await served({ sell: [schema] });
  const error = await errorOf(stock.sell(1));
  expect(error).toMatchObject({ code: 'ExitError', mayHaveRun: false });
  expect(error.message).not.toContain('password');
  await nodes.logged(/schema.*stock\.sell.*the password/, 'BROWSER_CALL_FAILED');
  expect(started).toEqual([]);
});

it('a ReplyError of a schema refuses the call with its text', async () => {
  const { stock } = await served({ sell: [schemaOf(() => Promise.reject(new ReplyError('closed')))] });
  expect(await errorOf(stock.sell(1))).toMatchObject({ code: 'ReplyError', message: 'closed' });
});

it('a schema that hangs fails its call, and the next call goes on', async () => {
  const hangs = schemaOf(() => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    queueMicrotask(() => vi.advanceTimersByTime(10_000).useRealTimers());
    return new Promise(() => {});
  });
  const { stock } = await served({ note: [hangs], notes: [] });
  expect(await Promise.all([errorOf(stock.note(1)), stock.notes()])).toMatchObject([
    { code: 'ExitError' },
    [],
  ]);
  await nodes.logged(/a schema failed.*not returned within 10000 ms/);
});

it('a feed that resumes parses what the browser has sent, not what was parsed before', {
  tags: 'slow',
}, async () => {
  const { stock, own, allowed, sockets } = await served({ news: [z.number().transform((n) => n + 1)] });
  const news = await stock.news(1);
  for (const [text, interrupt] of [
    ['a', () => {}],
    ['b', () => own.restart().catch(() => {})],
    ['c', () => sockets[0]!.destroy()],
  ] as const) {
    await interrupt();
    await own.tell(text);
    expect((await news.next()).value).toBe(text);
  }
  expect(allowed).toEqual([[2], [2], [2]]);
});

it.each([[undefined], [Number.NaN], ['tea'], []])(
  'a list of names passes %s on, and the log asks for a schema',
  async (...args) => {
    const { stock } = await served(['sell']);
    await stock.sell(1);
    expect(nodes.log.filter(({ level }) => level === 'warn')).toEqual([]);
    await stock.sell(...args);
    await nodes.logged(/stock\.sell/, 'BROWSER_ARGUMENTS_UNCHECKED');
  },
);

it.each([
  [{ sell: z.number() }, /methods\.sell.*a schema without a list/],
  [{ sell: true }, /methods\.sell.*one schema for each argument/],
  [{ sell: [z.number] }, /methods\.sell\[0\].*Standard Schema/],
  [{ 'no name': [] }, /names of methods/],
])('serve() refuses wrong schemas (%#)', async (methods, text) => {
  await expect(served(methods as never)).rejects.toThrow(text);
});

it('the compiler fits the outputs of schemas to the method, and the calls of a browser to their inputs', () => {
  const actors = {
    stock: {
      actor: Stock,
      methods: {
        sell: [z.string().transform(Number), v.optional(v.string())],
        upload: [z.instanceof(Uint8Array)],
        echo: [type('number'), z.number().default(1)],
        news: [type('string').pipe((text) => text.length)],
        notes: [],
      },
    },
  } as const;
  const compiles = (node: Node, live: Live<typeof actors>) => {
    const [server, authorize, allow, actor] = [createServer(), () => true, () => true, Stock] as const;
    serve(node, server, { actors, authorize, allow });
    serve(node, server, { authorize, allow, actors: { a: { actor, methods: { sell: [v.number()] } } } });
    // @ts-expect-error another type
    serve(node, server, { authorize, allow, actors: { a: { actor, methods: { sell: [z.string()] } } } });
    // @ts-expect-error another type
    serve(node, server, { authorize, allow, actors: { a: { actor, methods: { sell: [v.string()] } } } });
    // @ts-expect-error another type
    serve(node, server, { authorize, allow, actors: { a: { actor, methods: { sell: [type('string')] } } } });
    serve(node, server, {
      authorize,
      allow,
      // @ts-expect-error the method needs it
      actors: { a: { actor, methods: { sell: [z.number().optional()] } } },
    });
    // @ts-expect-error too few
    serve(node, server, { authorize, allow, actors: { a: { actor, methods: { sell: [] } } } });
    // @ts-expect-error too many
    serve(node, server, { authorize, allow, actors: { a: { actor, methods: { notes: [z.number()] } } } });
    // @ts-expect-error no such method
    serve(node, server, { authorize, allow, actors: { a: { actor, methods: { buy: [] } } } });
    const stock = live.stock('tea');
    expectTypeOf(stock.sell('1')).resolves.toEqualTypeOf<number>();
    expectTypeOf(stock.news('a')).toExtend<AsyncIterable<string>>();
    void [stock.sell('1', 'note'), stock.upload(new Blob([])), stock.echo(1), stock.notes()];
    // @ts-expect-error the output, not the input
    stock.sell(1);
    // @ts-expect-error too few
    stock.echo();
    // @ts-expect-error not listed
    stock.restart();
  };
  expectTypeOf(compiles).toBeFunction();
});
