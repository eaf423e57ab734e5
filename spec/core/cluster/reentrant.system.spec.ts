/** Encoding a message can run code of the user: getters, iterators and proxies. That code may use the node, too. */
import { beforeEach, describe, expect, it } from 'vitest';
import {
  actor,
  at,
  atom,
  ImproperList,
  type Node,
  type NodeOptions,
  type Pid,
  tuple,
} from '../../../src/index.ts';
import { collector, useNodes } from '../../support/nodes.ts';

const nodes = useNodes();

/** Lengths of messages. The second message needs a longer buffer, and the third message is sent in fragments. */
const SIZES = [10, 100_000, 2_000_000];

describe.each<[string, NodeOptions]>([
  ['MessagePack', {}],
  ['an Erlang term', { payload: 'etf' }],
])('code that runs while a message is encoded as %s', (_, options) => {
  let a: Node;
  let b: Node;
  let sink: ReturnType<typeof collector>;
  beforeEach(async () => {
    [a, b] = await Promise.all([nodes.start(options), nodes.start(options)]);
    await a.connect(b.name);
    sink = collector(b, 'sink');
  });

  const send = (message: unknown): void => void a.send(at(b.name, 'sink'), message);

  it.each(SIZES)('can send messages from a getter in a message of %i bytes', async (bytes) => {
    const text = 'x'.repeat(bytes);
    send('before');
    send({
      text,
      get inner() {
        send('one');
        send({ text, two: atom('two') });
        return 'value';
      },
      last: [1, 2, 3],
    });
    send('after');
    expect(await sink.take(5)).toEqual([
      'before',
      { text, inner: 'value', last: [1, 2, 3] },
      'one',
      { text, two: atom('two') },
      'after',
    ]);
  });

  it('can send messages from a proxy, an iterator and a nested getter', async () => {
    const watched = (target: object): object =>
      new Proxy(target, {
        get: (from, key, receiver) => {
          if (key === '0' || key === 'a') send(String(key));
          return Reflect.get(from, key, receiver);
        },
      });
    const chatty = Object.defineProperty(new Map([[1, 2]]), Symbol.iterator, {
      value: function* (this: Map<number, number>) {
        send('iterated');
        yield* this.entries();
      },
    });
    const deep = {
      get outer() {
        send({
          get inner() {
            send('deepest');
            return 2;
          },
        });
        return 1;
      },
    };
    for (const message of [watched([7, 8]), watched({ a: 1 }), chatty, deep, 'end']) send(message);
    const got: unknown[] = [];
    while (got.at(-1) !== 'end') got.push(...(await sink.take(1)));
    expect(got).toContainEqual([7, 8]);
    expect(got).toContainEqual({ a: 1 });
    expect(got).toContainEqual(new Map([[1, 2]]));
    expect(got).toContainEqual({ outer: 1 });
    expect(got).toContainEqual({ inner: 2 });
    for (const word of ['0', 'a', 'iterated', 'deepest']) expect(got).toContain(word);
    expect(a.nodes('connected')).toEqual([b.name]);
  });

  it('can call and monitor processes, even if the encoding of the message then fails', async () => {
    const Adder = actor('adder', () => ({ add: (x: number, y: number) => x + y }));
    const adder = b.spawn(Adder);
    const outcome = await new Promise<unknown[]>((resolve) => {
      a.spawn(async (self) => {
        let answer: Promise<number> | undefined;
        let watched: unknown;
        const message = {
          get answer() {
            answer ??= self.call(adder, 'add', 1, 2);
            watched ??= self.monitor(adder);
            return () => {};
          },
        };
        let refused = '';
        try {
          self.send(at(b.name, 'sink'), message);
        } catch (error) {
          refused = (error as Error).name;
        }
        const sum = await answer;
        self.exit(adder, atom('kill'));
        const down = (await self.receive()) as { ref: unknown };
        resolve([refused, sum, String(down.ref) === String(watched)]);
      });
    });
    expect(outcome).toEqual(['EncodeError', 3, true]);
  });

  it('gets an EncodeError at once if it sends a message that cannot be encoded', async () => {
    const refused: string[] = [];
    send({
      get inner() {
        try {
          send({ deep: [() => {}] });
        } catch (error) {
          refused.push((error as Error).message);
        }
        return 1;
      },
    });
    expect(await sink.take(1)).toEqual([{ inner: 1 }]);
    expect(refused).toEqual([expect.stringContaining('value.deep[0]')]);
  });

  it('can change the map or array that is being encoded', async () => {
    const map = new Map<unknown, unknown>();
    const once = (change: () => void) => {
      let done = false;
      return {
        get value() {
          if (!done) change();
          done = true;
          return 0;
        },
      };
    };
    map.set(
      'grows',
      once(() => map.set('new', 1)),
    );
    map.set(
      'shrinks',
      once(() => map.delete('gone')),
    );
    map.set(
      'moves',
      once(() => map.delete('grows') && map.set('grows', 2)),
    );
    map.set('gone', 3);
    send(map);
    const list: unknown[] = [];
    list.push(
      once(() => list.push(1)),
      2,
    );
    send(list);
    const [gotMap, gotList] = await sink.take(2);
    // The receiver gets the map as it was before the changes, or after them. Both have four keys.
    expect(Object.keys(gotMap instanceof Map ? Object.fromEntries(gotMap) : (gotMap as object))).toHaveLength(
      4,
    );
    expect((gotList as unknown[]).slice(0, 2)).toEqual([{ value: 0 }, 2]);
    const short: unknown[] = [once(() => short.pop()), 2];
    try {
      send(short);
    } catch (error) {
      expect((error as Error).message).toMatch(/became shorter/);
    }
    send('end');
    while ((await sink.take(1))[0] !== 'end');
    expect(a.nodes('connected')).toEqual([b.name]);
  });

  it.each([
    [
      'a Map that iterates over its values',
      () => {
        const map = new Map([
          ['a', [1n, 2]],
          ['b', [1n, 3]],
          ['c', [2n]],
        ]);
        return Object.defineProperty(map, Symbol.iterator, { value: map.values });
      },
    ],
    [
      'a Map that iterates over triples',
      () => {
        return Object.defineProperty(new Map([['a', 1n]]), Symbol.iterator, {
          value: function* (this: Map<string, bigint>) {
            for (const pair of this.entries()) yield [...pair, 3n];
          },
        });
      },
    ],
    [
      'an AggregateError whose `errors` changes from an array to a number',
      () => {
        let reads = 0;
        return Object.defineProperty(new AggregateError([]), 'errors', {
          get: () => (reads++ === 0 ? [] : 5),
        });
      },
    ],
    [
      'an improper list that has lost its elements',
      () => {
        const elements = [1];
        const list = new ImproperList(elements, 2);
        elements.pop();
        return list;
      },
    ],
  ])('does not break the connection if the message is %s', async (_what, make) => {
    const lost = new Promise((resolve) => a.on('nodedown', (_node, reason) => resolve(reason)));
    try {
      send(make());
    } catch (error) {
      expect((error as Error).name).toBe('EncodeError');
    }
    send('end');
    const untilEnd = async (): Promise<unknown> => {
      while ((await sink.take(1))[0] !== 'end');
      return 'end';
    };
    expect(await Promise.race([untilEnd(), lost])).toBe('end');
  });

  it.each([300_000, 0])(
    'can disconnect the node that receives the message, behind %i bytes',
    async (bytes) => {
      if (bytes > 0) send('x'.repeat(bytes));
      const disconnects = {
        get inner() {
          a.disconnect(b.name);
          return 1;
        },
      };
      send(tuple(new Uint8Array(1_000), disconnects));
      await a.connect(b.name);
      send('again');
      const got: unknown[] = [];
      while (got.at(-1) !== 'again') got.push(...(await sink.take(1)));
      expect(got).toEqual(['again']);
    },
  );

  it('can send messages from the arguments of a remote spawn and from an exit reason', async () => {
    const Greeter = actor('greeter', (self, words: unknown) => {
      self.send(at(b.name, 'sink'), words);
      return {};
    });
    const c = await nodes.start({ ...options, actors: [Greeter] });
    const greeter = await a.spawnOn(c.name, Greeter, [
      {
        get word() {
          a.send(at(c.name, 'nobody'), 'x');
          return 'hello';
        },
      },
    ]);
    expect(await sink.take(1)).toEqual([{ word: 'hello' }]);
    const reason = {
      get why() {
        send('exit');
        return 'because';
      },
    };
    const seen = new Promise((resolve) => {
      a.spawn(async (self) => {
        self.monitor(greeter as Pid);
        self.exit(greeter as Pid, reason);
        resolve(await self.receive());
      });
    });
    expect(await seen).toMatchObject({ reason: { why: 'because' } });
    expect(await sink.take(1)).toEqual(['exit']);
  });
});
