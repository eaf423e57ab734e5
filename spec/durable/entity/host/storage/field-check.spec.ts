/** A host refuses code that would read the default of a renamed field. */
import { describe, expect, it } from 'vitest';
import { copies, entity, hosts, memory, type Storage, singleton, states } from '../../../../../src/index.ts';
import { useCluster } from '../../../../support/simulated.ts';
import { slowExcept } from '../../../../support/slow.ts';
import { jsonStorage } from '../../../storage/storage-backends.ts';

let starts = 0;
const cluster = useCluster({ seed: 3, latencyMs: [1, 3] });

type Fields = Record<string, unknown>;
const REFUSAL = 'has lost the field credit and gained balance';
const [CREDIT, BOTH, BALANCE] = [{ credit: 0 }, { credit: 0, balance: 0 }, { balance: 0 }];

const wallet = (state: Fields, more = {}) =>
  entity('wallet', { state, ...more }, (self) => ({
    set: (fields: Fields) => void Object.assign(self.state, fields),
    read: () => self.state,
  }));
const ada = wallet({})('ada');

const nextName = () => `app@host${++starts}.sim`;
const host = (storage: Storage, state: Fields, more = {}) => ({ entities: [wallet(state, more)], storage });

/** Runs the code once. Returns the state of the key, after it has got the fields. */
async function deploy(storage: Storage, state: Fields, fields: Fields = {}, more = {}): Promise<unknown> {
  const node = await cluster.start(nextName(), host(storage, state, more));
  const read = await cluster.run(node.call(ada, 'set', fields).then(() => node.call(ada, 'read')));
  await cluster.run(node.stop());
  return read;
}

/** A custom backend that can be down or slow, and lists its calls. */
function watched(inner = jsonStorage()) {
  const database = { isDown: false, delayMs: 0, calls: [] as string[] };
  const before = async (method: string, key: string): Promise<void> => {
    database.calls.push(`${method} ${key}`);
    if (database.delayMs > 0)
      await new Promise<void>((go) => void cluster.clock.setTimeout(go, database.delayMs));
    if (database.isDown) throw new Error('the database is down');
  };
  const storage: Storage = {
    ...inner,
    open: (key) => before('open', key).then(() => inner.open(key)),
    save: (key, ...rest) => before('save', key).then(() => inner.save(key, ...rest)),
    keys: (name) => before('keys', name).then(() => inner.keys(name)),
  };
  return { database, storage };
}

const pass = (ms: number) => cluster.run(new Promise<void>((go) => void cluster.clock.setTimeout(go, ms)));

slowExcept(describe, 0).each([
  ['memory()', memory],
  ['a custom backend', jsonStorage],
])('with %s', (_, make) => {
  it('a rename fails the start, and the error offers three cures', async () => {
    const storage = make();
    await deploy(storage, CREDIT, { credit: 100 });
    await expect(cluster.start(nextName(), host(storage, BALANCE))).rejects.toThrow(
      /lost the field credit and gained balance.*set version: 2.*keep credit.*states remove STORAGE wallet --all/,
    );
    const upgrade = ({ credit }: Fields) => ({ balance: credit });
    expect(await deploy(storage, BALANCE, {}, { version: 2, upgrade })).toEqual({ balance: 100 });
  });

  it('a rename passes after a deploy with both fields, and so does each rollback', async () => {
    const storage = make();
    for (const state of [CREDIT, BOTH, CREDIT, BOTH, BALANCE, CREDIT, BALANCE, BOTH])
      expect(await deploy(storage, state, { credit: 100 })).toMatchObject(
        state.credit === 0 ? { credit: 100 } : BALANCE,
      );
  });

  it('a rename passes once the keys are deleted', async () => {
    const storage = make();
    await deploy(storage, CREDIT, { credit: 100 });
    expect(await states(storage).remove('wallet', { all: true })).toBe(1);
    expect(await deploy(storage, BALANCE, { balance: 1 })).toEqual({ balance: 1 });
    expect(await deploy(storage, CREDIT)).toMatchObject(CREDIT);
  });

  it('a field of another type may replace a field', async () => {
    const storage = make();
    await deploy(storage, { tags: [], credit: 0 }, { credit: 100 });
    expect(await deploy(storage, { place: {}, note: '' })).toMatchObject({ note: '' });
  });

  it.each([
    [null, ''],
    [undefined, ''],
    ['', null],
    ['', undefined],
  ])('a rename from the default %j to %j is refused', async (before, after) => {
    const storage = make();
    await deploy(storage, { credit: before }, { credit: 'much' });
    await expect(cluster.start(nextName(), host(storage, { balance: after }))).rejects.toThrow(REFUSAL);
    const forgets = { version: 2, upgrade: (old: Fields) => old };
    await expect(deploy(storage, { balance: after }, {}, forgets)).rejects.toThrow(REFUSAL);
  });

  it('an upgrade may skip an empty value of a field whose new default is null', async () => {
    const storage = make();
    await deploy(storage, { credit: '' }, { paid: true });
    const upgrade = ({ credit }: Fields) => (credit ? { balance: credit } : {});
    expect(await deploy(storage, { balance: null }, {}, { version: 2, upgrade })).toEqual({ balance: null });
  });

  it('a field of a deploy that was rolled back cannot be renamed either', async () => {
    const storage = make();
    await deploy(storage, {});
    await deploy(storage, CREDIT, { credit: 100 });
    await deploy(storage, {});
    await expect(cluster.start(nextName(), host(storage, BALANCE))).rejects.toThrow(REFUSAL);
  });

  it('a copy takes the record along, in place of that of the target', async () => {
    const [source, target] = [make(), make()];
    await deploy(source, { cents: 0 });
    await deploy(source, CREDIT, { credit: 100 });
    await cluster.run((await cluster.start(nextName(), host(target, BALANCE))).stop());
    expect(await states(source).copy(target, { entities: ['wallet'] })).toMatchObject({ copied: 1 });
    await expect(cluster.start(nextName(), host(target, BALANCE))).rejects.toThrow(REFUSAL);
    expect(await deploy(target, { cents: 0 })).toEqual({ cents: 0, credit: 100 });
  });

  it('a call never reads the default of a singleton with a renamed field', async () => {
    const storage = make();
    const add = async (field: string): Promise<unknown> => {
      const Till = singleton('till', { state: { [field]: 0 } }, (self) => ({
        add: () => ++self.state[field]!,
      }));
      const node = await cluster.start(`till@host${++starts}.sim`, { entities: [Till], storage });
      return await cluster.run(node.call(Till(), 'add').finally(() => node.stop()));
    };
    await add('credit');
    await expect(add('balance')).rejects.toThrow(REFUSAL);
    expect(await add('credit')).toBe(2);
  });

  it('keys without a record show a rename too', async () => {
    const storage = make();
    await states(storage).put('wallet/ada', { credit: 100 });
    await expect(deploy(storage, BALANCE)).rejects.toThrow(REFUSAL);
    expect(await deploy(storage, { credit: 0, points: 0 })).toEqual({ credit: 100, points: 0 });
    await expect(cluster.start(nextName(), host(storage, BALANCE))).rejects.toThrow(REFUSAL);
  });

  it('a new version does not excuse an upgrade that forgets the renamed field', async () => {
    const storage = make();
    await deploy(storage, { credit: 0, euros: 0 }, { credit: 100, euros: 1 });
    const state = { balance: 0, cents: 0, points: 0 };
    const forgets = (old: Fields) => ({ ...old, cents: Number(old.euros) * 100 });
    await expect(deploy(storage, state, {}, { version: 2, upgrade: forgets })).rejects.toThrow(REFUSAL);
    const upgrade = (old: Fields) => ({ ...forgets(old), balance: old.credit });
    expect(await deploy(storage, state, {}, { version: 2, upgrade })).toMatchObject({
      balance: 100,
      points: 0,
    });
  });
});

it('without a record, a field that was removed long ago is no rename', async () => {
  const storage = memory();
  await states(storage).put('wallet/ada', { credit: 100 });
  await states(storage).put('wallet/ben', { credit: 100, balance: 5 });
  expect(await deploy(storage, BALANCE)).toMatchObject(BALANCE);
});

it.each([
  ['has another type', 'much', 1, true],
  ['is null in each key', null, 3, true],
  ['is null in each key that is read', null, 120, false],
])('the stored states decide if a field with the default null %s', async (_, credit, count, passes) => {
  const storage = memory();
  await deploy(storage, { credit: null }, { credit, paid: true });
  for (let key = 0; key < count; key += 1) await states(storage).put(`wallet/${key}`, { credit });
  if (passes) expect(await deploy(storage, BALANCE)).toMatchObject(BALANCE);
  else await expect(cluster.start(nextName(), host(storage, BALANCE))).rejects.toThrow(REFUSAL);
});

it('the record is no key of a list, and a renamed entity gets it too', async () => {
  const storage = memory();
  await deploy(storage, CREDIT, { credit: 100 });
  expect(await states(storage).copy(storage, { entities: ['wallet'], as: 'purse' })).toMatchObject({
    copied: 1,
  });
  expect(await states(storage).list()).toEqual(['purse/ada', 'wallet/ada']);
  expect([...(await storage.keys('beamish.fields'))].sort()).toEqual(['purse', 'wallet']);
});

it('a node that only queries refuses a renamed field too', async () => {
  const storage = memory();
  await deploy(storage, CREDIT, { credit: 100 });
  const node = await cluster.start('report@report.sim', { storage });
  await expect(cluster.run(node.entityStates(wallet(BALANCE)))).rejects.toThrow(REFUSAL);
  await expect(
    cluster.run(node.entityKeys(wallet(BALANCE, { index: ['balance'] }), { where: BALANCE })),
  ).rejects.toThrow(REFUSAL);
  expect(await cluster.run(node.entityStates(wallet(BOTH)))).toMatchObject([{ state: { credit: 100 } }]);
});

it('copies() is exempt', async () => {
  const old = await cluster.start(nextName(), host(copies(), CREDIT));
  await cluster.run(old.call(ada, 'set', { credit: 100 }));
  const options = { entities: [wallet(BALANCE)], storage: copies(), discovery: hosts([old.name]) };
  const next = await cluster.start('next@next.sim', options);
  await pass(5_000);
  await cluster.run(old.stop({ drain: 5_000 }));
  expect(await cluster.run(next.call(ada, 'read'))).toEqual({ credit: 100, balance: 0 });
});

it('a start without a suspicion lists no keys, and writes only a new set of fields', async () => {
  const { database, storage } = watched();
  await deploy(storage, CREDIT, { credit: 100 });
  for (const [state, methods] of [
    [CREDIT, ['open']],
    [BOTH, ['open', 'save']],
  ] as const) {
    database.calls = [];
    await cluster.run((await cluster.start(nextName(), host(storage, state))).stop());
    expect(database.calls).toEqual(methods.map((method) => `${method} beamish.fields/wallet`));
  }
});

it('a start opens no key of a custom backend, which an old host may run', async () => {
  const { database, storage } = watched();
  await states(storage).put('wallet/ada', { credit: 100 });
  database.calls = [];
  await cluster.start(nextName(), host(storage, BOTH));
  await pass(3_000);
  expect(database.calls).not.toContain('open wallet/ada');
});

it('a custom backend whose keys() fails still loads, and refuses a rename', async () => {
  const storage = { ...jsonStorage(), keys: () => Promise.reject(new Error('not implemented')) };
  await deploy(storage, CREDIT, { credit: 100 });
  expect(await deploy(storage, CREDIT)).toEqual({ credit: 100 });
  await expect(deploy(storage, BALANCE)).rejects.toThrow(REFUSAL);
});

it('hosts that start together all pass, and the record keeps the set of each', async () => {
  const { database, storage } = watched();
  database.delayMs = 5;
  const sets = [CREDIT, BALANCE, { cents: 0 }];
  const nodes = await Promise.all(
    [...sets, ...sets, ...sets].map((state) => cluster.start(nextName(), host(storage, state))),
  );
  await pass(3_000);
  await cluster.run(Promise.all(nodes.map((node) => node.stop())));
  for (const state of sets) expect(await deploy(storage, state, { paid: true })).toMatchObject(state);
});

describe('a node that starts while the database is down', () => {
  async function nodeAfterOutage(state: Fields) {
    const { database, storage } = watched();
    await deploy(storage, CREDIT, { credit: 100 });
    database.isDown = true;
    const node = await cluster.start(nextName(), host(storage, state));
    await expect(cluster.run(node.call(ada, 'read'))).rejects.toThrow('the database is down');
    database.isDown = false;
    database.calls = [];
    return { node, database };
  }

  it('runs its keys as soon as the database is back', async () => {
    const { node } = await nodeAfterOutage(BOTH);
    expect(await cluster.run(node.call(ada, 'read'))).toEqual({ credit: 100, balance: 0 });
  });

  it.each([0, 2_000])('stops for a rename, and opens no key for a call after %i ms', async (ms) => {
    const { node, database } = await nodeAfterOutage(BALANCE);
    if (ms > 0) await pass(ms);
    for (const part of [REFUSAL, '[STATE_FIELD_RENAMED]'])
      expect(String(cluster.timeline).includes(part)).toBe(ms > 0);
    await expect(cluster.run(node.call(ada, 'read'))).rejects.toThrow(REFUSAL);
    expect(database.calls).not.toContain('open wallet/ada');
  });
});

describe.each([
  ['memory()', memory],
  ['a custom backend', jsonStorage],
])('with %s, an upgrade that forgets a renamed field', (_, make) => {
  const forgets = { version: 2, upgrade: (old: Fields) => old };

  it.each([
    [100, 0],
    [true, false],
    ['free', ''],
  ])('is refused if %j would replace %j', async (usual, stored) => {
    const storage = make();
    await states(storage).put('wallet/ada', { credit: stored });
    await expect(deploy(storage, { balance: usual }, {}, forgets)).rejects.toThrow(REFUSAL);
  });

  it.each([[0], [false], [''], [[]]])(
    'is refused although the first key has the default %j',
    async (usual) => {
      const storage = make();
      await deploy(storage, { credit: usual }, { paid: true });
      await expect(deploy(storage, { balance: usual }, {}, forgets)).rejects.toThrow(REFUSAL);
      const upgrade = ({ credit }: Fields) => (String(credit) === String(usual) ? {} : { balance: credit });
      expect(await deploy(storage, { balance: usual }, {}, { version: 2, upgrade })).toEqual({
        balance: usual,
      });
    },
  );
});
