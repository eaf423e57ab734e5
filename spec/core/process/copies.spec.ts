// biome-ignore-all lint/suspicious/noExplicitAny: the same checks run on values of many types
import { beforeEach, describe, expect, it } from 'vitest';
import { actor, entity, global, memory, type Node, ReplyError, topic, tuple } from '../../../src/index.ts';
import { useCluster } from '../../support/simulated.ts';

class Refused extends ReplyError {}

const setup = (self: any) => {
  const kept: any[] = [];
  self.onMessage((message: unknown) => void kept.push(message));
  return {
    add: (value: unknown) => void kept.push(value),
    all: () => kept,
    later: () => self.deferReply().reply(kept),
    failLater: () => self.deferReply().fail(tuple(kept)),
    refuse() {
      throw new Refused('no', { data: kept });
    },
    async *items() {
      yield kept;
      throw new Refused('no', { data: kept });
    },
    cycle() {
      const circle: unknown[] = [];
      circle.push(circle);
      return circle;
    },
    async *cycles() {
      yield this.cycle();
    },
  };
};
const Archive = actor('archive', setup);
const Sensor = entity('sensor', setup);
const Stored = entity('stored', { state: {} }, setup);

let host: Node;
let other: Node;
const cluster = useCluster({ seed: 1, encodeLocal: false });
beforeEach(async () => {
  host = await cluster.start('a@a.sim', { entities: [Sensor, Stored], storage: memory() });
  other = await cluster.start('b@b.sim');
  await cluster.run(other.connect(host.name));
  await cluster.run(host.global.register('archive', host.spawn(Archive, [], { name: 'here' })));
  await cluster.run(other.global.whenRegistered('archive'));
});

const errorOf = (promise: Promise<unknown>): Promise<any> => cluster.run(promise.catch((error) => error));

describe.each([
  ['a global name', global('archive')],
  ['an entity without state', Sensor('a')],
  ['an entity with state', Stored('a')],
] as [string, any][])('%s', (_, to) => {
  describe.each(['its own', 'another'])('that is called from %s node', (where) => {
    const node = () => (where === 'another' ? other : host);
    const client = (): any => node().client(to);

    it('gets each argument and message as it was when it was sent', async () => {
      const reading = { value: 1 };
      const called = client().add(reading);
      reading.value = 2;
      node().cast(to, 'add', reading);
      reading.value = 3;
      node().send(to, reading);
      reading.value = 4;
      await cluster.run(called);
      expect(await cluster.run(client().all())).toEqual([{ value: 1 }, { value: 2 }, { value: 3 }]);
    });

    it('gives answers that its next method does not change', async () => {
      await cluster.run(client().add(1));
      const answers = Promise.all([
        client().all(),
        client().later(),
        client()
          .refuse()
          .catch((error: ReplyError) => error.data),
        client()
          .failLater()
          .catch((error: any) => error.reason.at(0)),
        client().add(2),
      ]);
      expect(await cluster.run(answers)).toEqual([[1], [1], [1], [1], undefined]);
    });

    it('shares neither the items nor the error of a stream', async () => {
      const items = (await cluster.run(client().items())) as AsyncIterator<unknown[]>;
      (await cluster.run(items.next())).value.push('mine');
      (await errorOf(items.next())).data.push('mine');
      expect(await cluster.run(client().all())).toEqual([]);
    });

    it('refuses an argument that contains itself', async () => {
      const circle: unknown[] = [];
      circle.push(circle);
      expect(await errorOf(client().add(circle))).toMatchObject({ code: 'EncodeError', mayHaveRun: false });
    });
  });
});

it.each([global('archive'), Sensor('a')] as any[])(
  '%s survives a result that contains itself',
  async (to) => {
    const client: any = host.client(to);
    await cluster.run(client.add(1));
    expect((await errorOf(client.cycle())).message).toContain('contains itself');
    const items = (await cluster.run(client.cycles())) as AsyncIterator<unknown>;
    expect((await errorOf(items.next())).message).toContain('contains itself');
    expect(await cluster.run(client.all())).toEqual([1]);
  },
);

it('a pid and a local name share objects, and a global name shares instances and clients', async () => {
  const [plain, instance, client] = [{}, new (class Own {})(), host.client(Archive, 'here')];
  host.send(host.whereis('here')!, plain);
  host.cast('here' as any, 'add', plain);
  host.global.send('archive', { plain, instance, client });
  const [byPid, byName, byGlobal] = await cluster.run(client.all());
  expect(byPid).toBe(plain);
  expect(byName).toBe(plain);
  expect(byGlobal.plain).not.toBe(plain);
  expect(byGlobal.instance).toBe(instance);
  expect(byGlobal.client === client).toBe(true);
  expect(await errorOf(host.client(Archive, global('archive')).refuse())).toBeInstanceOf(Refused);
});

it('a local call copies its arguments once, and its result once', async () => {
  for (const to of [global('archive'), Sensor('a'), Stored('a')] as any[]) {
    const client: any = host.client(to);
    // Each copy of an array calls `slice`.
    const core = Object.freeze(['core']);
    const slice = Array.prototype.slice;
    let copies = 0;
    await cluster.run(client.all());
    Array.prototype.slice = function (this: unknown[], ...args) {
      if (this[0] === 'core') copies += 1;
      return slice.apply(this, args);
    };
    try {
      await cluster.run(client.add(core));
      await cluster.run(client.all());
    } finally {
      Array.prototype.slice = slice;
    }
    expect(copies).toBe(2);
  }
});

it("a subscriber sees neither another one's changes, nor the later ones of the publisher", async () => {
  const scores = topic<number[]>('scores');
  const [one, two] = [host.subscribe(scores), host.subscribe(scores)];
  const value = [1];
  host.publish(scores, value);
  value.push(2);
  (await cluster.run(one.next())).value.push(3);
  expect((await cluster.run(two.next())).value).toEqual([1]);
});

it('an entity that throws one error again gives each caller its data of that moment', async () => {
  const data = { left: 0 };
  const soldOut = new ReplyError('sold out', { data });
  const Shelf = entity('shelf', { state: {} }, () => ({
    take(left: number) {
      data.left = left;
      throw soldOut;
    },
  }));
  const node = await cluster.start('c@c.sim', { entities: [Shelf], storage: memory() });
  const errors = [];
  for (const left of [1, 2]) errors.push(await errorOf(node.client(Shelf('a')).take(left)));
  expect(errors.map((error) => error.data)).toEqual([{ left: 1 }, { left: 2 }]);
});

it.each([undefined, 'once'])(
  'with the idempotency key %s, middleware changes an error once for each call',
  async (idempotencyKey) => {
    const Vault = entity('vault', { state: { box: { size: 1, secret: 'pin' } } }, (self) => ({
      open() {
        throw new ReplyError('locked', { data: self.state.box });
      },
    }));
    const aroundCall = async (_call, next) => {
      try {
        return await next();
      } catch (error: any) {
        delete error.data.secret;
        error.data.size *= 10;
        throw error;
      }
    };
    const node = await cluster.start('c@c.sim', { entities: [Vault], storage: memory(), aroundCall });
    const vault = node.client(Vault('a'), { idempotencyKey });
    for (const _call of [1, 2, 3]) expect((await errorOf(vault.open())).data).toEqual({ size: 10 });
  },
);

it.each([undefined, 'once'])(
  'with the idempotency key %s, middleware changes a result once, and not the state',
  async (idempotencyKey) => {
    const Vault = entity('vault', { state: { box: { size: 1, secret: 'pin' } } }, (self) => ({
      open: () => self.state.box,
      secret: () => self.state.box.secret,
    }));
    const aroundCall = async (call, next) => {
      const result = await next();
      if (call.method !== 'open') return result;
      delete result.secret;
      result.size *= 10;
      return result;
    };
    const node = await cluster.start('c@c.sim', { entities: [Vault], storage: memory(), aroundCall });
    const vault = node.client(Vault('a'), { idempotencyKey });
    for (const _call of [1, 2, 3]) expect(await cluster.run(vault.open())).toEqual({ size: 10 });
    expect(await cluster.run(node.client(Vault('a')).secret())).toBe('pin');
  },
);
