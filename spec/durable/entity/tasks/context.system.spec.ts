import { describe, expect, it } from 'vitest';
import { MARK } from '../../../../src/durable/storage/formats/appended.ts';
import {
  type AroundCall,
  actor,
  entity,
  memory,
  ReplyError,
  states,
  withContext,
} from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { simulate } from '../../../properties/common.ts';
import { SEED } from '../../../support/seeds.ts';
import { jsonStorage } from '../../storage/storage-backends.ts';
import { type Any, DAY, MINUTE, type Program, SECOND, warnings, world } from './world.ts';

const as = <T>(user: string, run: () => T): T => withContext({ user }, run);
const KEPT = { options: { context: true } };

describe('with context: true', () => {
  const watching =
    (seen: unknown[]): Program =>
    async ({ step, update, until, self }) => {
      await step('first', () => void seen.push(self.context.user));
      await until('go', (state: Any) => state.go);
      update('look', () => void seen.push(self.context.user));
      await step('second', async ({ attempt }: Any) => {
        if (attempt === 1) throw new Error('again');
        await self.commit(() => void seen.push(self.context.user));
      });
    };

  it.each(['none', 'crash', 'stop'] as const)(
    'steps, retries and updates have the context of the start, and not that of later calls (restart: %s)',
    async (how) => {
      const seen: unknown[] = [];
      using w = await world(watching(seen), { ...KEPT, storage: jsonStorage() });
      await as('ada', () => w.call('start'));
      await as('eve', () => w.call('start'));
      await w.advance(SECOND);
      if (how !== 'none') await w.deploy(watching(seen), how);
      await as('bob', () => w.call('set', 'go', true));
      await w.advance(MINUTE);
      expect(seen).toEqual(['ada', 'ada', 'ada']);
    },
  );

  it('the next run has its own context, or none', async () => {
    const seen: unknown[] = [];
    using w = await world(({ step, self }) => step('a', () => void seen.push(self.context)), KEPT);
    for (const user of ['ada', undefined, 'bob']) {
      await (user === undefined ? w.call('start') : as(user, () => w.call('start')));
      await w.advance(SECOND);
    }
    expect(seen).toEqual([{ user: 'ada' }, {}, { user: 'bob' }]);
    expect(Object.isFrozen(seen[0])).toBe(true);
  });

  it("an operator's retry, the listeners of a signal and a compensation keep it", async () => {
    const seen: unknown[] = [];
    const program: Program = async ({ step, self }) => {
      const note = () => void seen.push(self.context.user);
      await step('fails', ({ attempt }: Any) => (attempt === 1 ? Promise.reject(new Error('no')) : note()));
      const aborted = (signal: AbortSignal) =>
        new Promise((_, reject) => signal.addEventListener('abort', () => reject(note())));
      await step('hangs', ({ signal }: Any) => aborted(signal)).catch(() => step('undo', note));
    };
    using w = await world(program, { options: { context: true, retries: 0 } });
    await as('ada', () => w.call('start'));
    await w.advance(SECOND);
    await as('root', () => w.command('retry'));
    await w.advance(SECOND);
    await as('bob', () => w.call('cancel'));
    await w.advance(SECOND);
    expect(seen).toEqual(['ada', 'ada', 'ada']);
  });

  it('a context is stored only while its run lasts, and the tools do not show it', async () => {
    using w = await world(({ sleep }) => sleep('night', DAY), { ...KEPT, storage: jsonStorage() });
    await as('s3cret', () => w.call('start'));
    await w.advance(SECOND);
    expect(JSON.stringify(await w.stored())).toContain('s3cret');
    const { tasks } = runtimeOf(w.node).entities;
    const shown = [await w.cluster.run(tasks.timelines('job', '1', 10)), await w.cluster.run(tasks.counts())];
    expect(JSON.stringify(shown)).toContain('night');
    expect(JSON.stringify(shown)).not.toContain('s3cret');
    await w.advance(2 * DAY);
    expect(JSON.stringify(await w.stored())).not.toContain('s3cret');
  });

  it('a wrong value is refused', async () => {
    using w = await world(() => {}, { options: { context: { user: 'ada' } } });
    await expect(w.look()).rejects.toThrow(/context/);
  });
});

it('without the option, a run has no context, and stores none', async () => {
  const seen: unknown[] = [];
  using w = await world(async ({ step, update, until, self }) => {
    update('look', () => void seen.push(self.context));
    await step('a', () => void seen.push(self.context));
    await until('never', () => false);
  });
  await as('grace', () => w.call('start'));
  await w.advance(SECOND);
  expect(seen).toEqual([{}, {}]);
  expect(JSON.stringify(await w.stored())).not.toContain('grace');
});

it('a key of a format that is newer than this release is refused by name', async () => {
  const storage = jsonStorage();
  const value = { [MARK]: 99, version: Number.MAX_SAFE_INTEGER, state: {}, alarms: {} };
  await storage.save('job/1', value, (await storage.open('job/1')).token, { shard: 0, alarm: undefined });
  await expect(states(storage).show('job/1')).rejects.toThrow('format 99');
  using w = await world(() => {}, { storage });
  await expect(w.look()).rejects.toThrow('job/1 is stored in format 99');
});

describe('a call of a step, under middleware that needs a user', () => {
  const Stock = entity('stock', { state: {} }, (self) => ({
    reserve: () => self.context.user,
    soldOut() {
      throw new ReplyError('reserve needs a user');
    },
  }));
  const Desk = actor('desk', (self) => ({ reserve: () => self.client(Stock('tea')).reserve() }));

  async function order({
    options = {},
    method = 'reserve',
    isFar,
    payload,
    viaActor,
    Thrown = ReplyError,
  }: Any) {
    using cluster = simulate(SEED, { record: false });
    const { log, lines } = warnings();
    const aroundCall: AroundCall = ({ actor: name, context }, next) => {
      if (name === 'stock' && context.user === undefined && method === 'reserve')
        throw new Thrown('reserve needs a user');
      return next();
    };
    const Order = entity('order', { state: { got: '' } }, (self: Any) => {
      const ask = () => (viaActor ? node.client(Desk, desk) : self.client(Stock('tea')))[method]();
      // The step hides the refusal from the body.
      const body = async ({ step, update }: Any) => {
        const got = await step('reserve', () => ask().catch(() => 'sold out'));
        update('got', (state: Any) => (state.got = got));
      };
      const fulfil = self.task('fulfil', body, options);
      return { place: () => fulfil.start(), got: () => self.state.got };
    });
    const common = { storage: memory(), aroundCall, ...(payload && { payload }) };
    const node = await cluster.start('a@a.sim', {
      ...common,
      log,
      entities: isFar ? [Order] : [Order, Stock],
    });
    if (isFar) await cluster.start('b@b.sim', { ...common, entities: [Stock] });
    const desk = node.spawn(Desk);
    await cluster.advance(10 * SECOND);
    const client: Any = node.client(Order('1'));
    await cluster.run(as('ada', () => client.place()));
    await cluster.advance(10 * SECOND);
    return { got: await cluster.run(client.got()), lines };
  }

  const WAYS = [
    {},
    { isFar: true },
    { isFar: true, payload: 'etf' },
    { isFar: true, viaActor: true },
    { isFar: true, Thrown: Error },
  ];

  it.each(WAYS)('is refused without the option, and the log has the cure (%o)', async (way) => {
    expect(await order(way)).toEqual({
      got: 'sold out',
      lines: [
        expect.stringMatching(
          /"reserve" of the task "fulfil" of order\/1 .*aroundCall has refused.*needs a user.*\{ context: true \}\).*\[STEP_WITHOUT_CONTEXT\]/,
        ),
      ],
    });
  });

  it.each(WAYS.slice(0, 4))('passes with the option (%o)', async (way) => {
    expect(await order({ ...way, options: { context: true } })).toEqual({ got: 'ada', lines: [] });
  });

  it.each(WAYS.slice(0, 3))("is not logged for the method's own error with that text (%o)", async (way) => {
    expect(await order({ ...way, method: 'soldOut' })).toEqual({ got: 'sold out', lines: [] });
  });

  it('is logged with another cure if the start had no context', async () => {
    const Safe = actor('safe', () => ({ open() {} }));
    const aroundCall: AroundCall = ({ actor: name }, next) =>
      name === 'safe' ? Promise.reject(new ReplyError('no')) : next();
    const program: Program = ({ step, self }) => step('a', () => self.client(Safe, safe).open());
    using w = await world(program, { ...KEPT, nodeOptions: { aroundCall } });
    const safe = w.node.spawn(Safe);
    await w.call('start');
    await w.advance(SECOND);
    expect(w.lines[0]).toContain('this run was started without one');
  });
});
