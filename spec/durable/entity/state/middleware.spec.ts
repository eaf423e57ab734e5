/** Middleware that changes answers: each caller gets the changed answer, and the state stays as it is. */
import { describe, expect, it } from 'vitest';
import {
  type AroundCall,
  actor,
  type Deferred,
  entity,
  global,
  memory,
  ReplyError,
  withContext,
} from '../../../../src/index.ts';
import { openCluster } from '../../../support/simulated.ts';
import type { Any } from './lab.ts';

const box = () => ({ size: 1, lock: { secret: 'pin' } });
const REDACTED = { size: 1, lock: {} };

class View {
  readonly lock: object;
  constructor({ lock }: Any) {
    this.lock = lock;
  }
}

const Vault = entity('vault', { state: { box: box(), opened: 0 } }, (self) => {
  const waiting: Deferred[] = [];
  const opening = self.task(
    'open',
    async ({ sleep }, isLocked?: boolean) => {
      await sleep('delay', 2_000);
      if (isLocked) throw new ReplyError('locked', { data: box() });
      return box();
    },
    { overlap: 'queue' },
  );
  return {
    run(isLocked?: boolean) {
      self.state.opened += 1;
      return opening.run(isLocked);
    },
    later() {
      self.state.opened += 1;
      waiting.push(self.deferReply());
    },
    early() {
      self.state.opened += 1;
      self.deferReply().reply(self.state.box);
    },
    view: () => new View(self.state.box),
    refuse() {
      throw new ReplyError('locked', { data: new View(self.state.box) });
    },
    serve: () => waiting.shift()?.reply(self.state.box),
    serveAndFail() {
      const deferred = waiting.shift()!;
      deferred.reply(self.state.box);
      deferred.fail(new Error('too late'));
    },
    state: () => self.state,
  };
});

/** Uses `redact` for all callers but the owner. */
const redacting =
  (redact: (result: Any) => unknown): AroundCall =>
  async ({ method, context }, next) => {
    const isOpen = context.user === 'owner' || ['serve', 'state'].includes(method);
    try {
      return isOpen ? await next() : redact(await next());
    } catch (error) {
      delete (error as Any).data?.lock.secret;
      throw error;
    }
  };
const inPlace = (result: Any) => delete result.lock.secret && result;

async function vaultWith(aroundCall: AroundCall) {
  const cluster = openCluster({ encodeLocal: false });
  const node = await cluster.start('a@a.sim', { entities: [Vault], storage: memory(), aroundCall });
  const vault = (idempotencyKey?: string): Any => node.client(Vault('a'), { idempotencyKey });
  const ask = async (method: string, idempotencyKey?: string) =>
    (await cluster.run(Promise.all([vault(idempotencyKey)[method](), vault().serve()])))[0];
  return { cluster, vault, ask, state: () => cluster.run(vault().state()) };
}

describe.each(['run', 'later', 'early'])('the answer of the method %s()', (method) => {
  it.each<[string, (result: Any) => unknown]>([
    ['changes it', inPlace],
    ['changes it if it has a field', (result) => (result?.lock ? inPlace(result) : result)],
    ['changes a clone', (result) => inPlace(structuredClone(result))],
    ['replaces it', (result) => ({ ...result, lock: {} })],
  ])('passes middleware that %s, for the first call and for a repeat', async (_, redact) => {
    const { ask, state } = await vaultWith(redacting(redact));
    for (const key of [undefined, 'once', 'once']) expect(await ask(method, key)).toEqual(REDACTED);
    expect(await withContext({ user: 'owner' }, () => ask(method, 'once'))).toEqual(box());
    expect(await state()).toEqual({ box: box(), opened: 2 });
  });

  it('does not pass middleware again that has only handed it on', async () => {
    const seen: string[] = [];
    const { ask } = await vaultWith(async (call, next) => {
      const result = await next();
      seen.push(call.method);
      return result;
    });
    expect([await ask(method), seen]).toEqual([box(), [method, 'serve']]);
  });

  it('passes middleware that runs one call at a time', async () => {
    let last: Promise<unknown> = Promise.resolve();
    const redact = redacting(inPlace);
    const { ask } = await vaultWith(
      (call, next) => (last = last.catch(() => {}).then(() => redact(call, next))),
    );
    expect(await ask(method)).toEqual(REDACTED);
  });
});

it("the error of a run passes the middleware that has used that run's result", async () => {
  const { cluster, vault } = await vaultWith(redacting(inPlace));
  expect(
    (
      await cluster.run(
        vault()
          .run(true)
          .catch((error) => error),
      )
    ).data,
  ).toEqual(REDACTED);
});

it("after a crash, the result of a run passes the new host's middleware, as the same call", async () => {
  const cluster = openCluster();
  const calls = new Set<string>();
  const redact = redacting(inPlace);
  const aroundCall: AroundCall = (call, next) => calls.add(JSON.stringify(call)) && redact(call, next);
  const options = { entities: [Vault], storage: memory(), aroundCall };
  await cluster.start('a@a.sim', options);
  const web = await cluster.start('web@web.sim');
  await cluster.run(web.connect('a@a.sim'));
  await cluster.run(web.client(Vault('a'), { timeout: 60_000 }).state());
  const runAs = (user: string) => withContext({ user }, () => web.client(Vault('a')).run(false));
  const results = Promise.all([runAs('guest'), runAs('owner')]);
  await cluster.advance(100);
  cluster.crash('a@a.sim');
  await cluster.start('b@b.sim', options);
  await cluster.run(web.connect('b@b.sim'));
  expect(await cluster.run(results)).toEqual([REDACTED, box()]);
  expect([...calls].filter((call) => call.includes('"run"'))).toHaveLength(2);
});

it.each(['view', 'refuse'])(
  'middleware cannot change the state through a class instance from %s()',
  async (method) => {
    const { ask, state } = await vaultWith(async (call, next) => {
      if (call.method !== method) return next();
      return inPlace(await (async () => next())().catch((error) => error.data));
    });
    await expect(ask(method)).rejects.toThrow(/aroundCall has changed self.state.*plain data/);
    expect((await state()).box).toEqual(box());
  },
);

it.each(['an entity with onSave', 'a global name'])('middleware changes a copy for %s', async (kind) => {
  const setup = (self: Any) => {
    const own = box();
    self.onSave?.(() => own);
    return {
      open: () => own,
      refuse: () => Promise.reject(new ReplyError('locked', { data: own })),
      state: () => own,
    };
  };
  const Saved = entity('saved', setup);
  const cluster = openCluster({ encodeLocal: false });
  const aroundCall = redacting(inPlace);
  const node = await cluster.start('a@a.sim', { entities: [Saved], storage: memory(), aroundCall });
  await cluster.run(node.global.register('own', node.spawn(actor('own', setup))));
  const vault: Any = node.client((kind === 'a global name' ? global('own') : Saved('a')) as Any);
  expect(await cluster.run(vault.open())).toEqual(REDACTED);
  expect((await cluster.run(vault.refuse().catch((error) => error))).data).toEqual(REDACTED);
  expect(await cluster.run(vault.state())).toEqual(box());
});

it('the first outcome of a deferred reply counts, although it must pass the middleware', async () => {
  const { cluster, vault } = await vaultWith(async (_, next) => ({ ...((await next()) as object) }));
  const [answer] = await cluster.run(Promise.all([vault().later(), vault().serveAndFail()]));
  expect(answer).toEqual(box());
});
