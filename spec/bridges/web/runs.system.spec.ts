/** Browsers that wait for the results of runs. */
import { createServer } from 'node:http';
import { afterEach, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { serve } from '../../../src/bridges/web/index.ts';
import { type AroundCall, entity, memory, ReplyError } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';
import { listening } from './connected.ts';

const nodes = useNodes();
afterEach(() => {
  vi.useRealTimers();
});

const Job = entity('job', { state: { starts: 0, answer: '' } }, (self) => {
  const work = self.task(
    'work',
    async ({ until, step, update }) => {
      await until('answer', () => self.state.answer !== '');
      const answer = update('read', (state) => state.answer);
      if (answer === 'no') throw new ReplyError('refused', { code: 'No' });
      if (answer === 'stuck') await step('fail', () => Promise.reject(new Error('down')));
      return answer;
    },
    { overlap: 'queue', retries: 0 },
  );
  return {
    run() {
      self.state.starts += 1;
      return work.run();
    },
    answer(text: string) {
      self.state.answer = text;
    },
    cancel: () => work.cancel(),
    starts: () => self.state.starts,
  };
});

async function servedJob(count = 1, aroundCall?: AroundCall) {
  const node = await nodes.start({ entities: [Job], storage: memory(), aroundCall });
  const world = { isAllowed: true, got: [], sockets: [], served: [], urls: [] };
  for (let at = 0; at < count; at++) {
    const server = createServer().on('connection', (socket) => world.sockets.push(socket));
    const authorize = (_request, user) => user;
    world.served.push(
      serve(node, server, {
        actors: { job: { actor: Job, methods: ['run', 'answer', 'cancel', 'starts'] } },
        authorize,
        allow: () => world.isAllowed,
      }),
    );
    world.urls.push(await listening(nodes, server));
  }
  class Observed extends WebSocket {
    constructor(...args) {
      super(...args);
      this.on('message', (data) => world.got.push(JSON.parse(String(data))));
    }
  }
  const browser = (user = 'ada', change = (frame) => frame) => {
    class Changed extends Observed {
      send(frame) {
        super.send(change(frame));
      }
    }
    const live = connect(world.urls, { WebSocket: Changed, credentials: () => user });
    nodes.atEnd(() => live.close());
    return live;
  };
  const started = (times: number) =>
    vi.waitUntil(() => world.got.filter(([kind]) => kind === 'started')[times - 1], { timeout: 30_000 });
  return { world, browser, started, job: node.client(Job('a')), cut: () => world.sockets.at(-1).destroy() };
}

it.each([{}, { retry: true }, { idempotencyKey: 'k' }])(
  'waits on after a lost connection, and does not repeat the method: %o',
  async (options) => {
    const { browser, started, job, cut } = await servedJob();
    const result = browser().job('a', options).run();
    await started(1);
    cut();
    await started(2);
    cut();
    await job.answer('done');
    expect([await result, await job.starts()]).toEqual(['done', 1]);
  },
);

it.each([{}, { idempotencyKey: 'k' }])(
  'gets the result through the middleware, also after a lost connection: %o',
  async (options) => {
    const { browser, started, job, cut } = await servedJob(1, async ({ method }, next) =>
      method === 'run' ? `${await next()} and checked` : next(),
    );
    const result = browser().job('a', options).run(new Date(), Uint8Array.of(1), { left: undefined });
    expect(String(await started(1))).not.toContain('ada');
    cut();
    await started(2);
    await job.answer('done');
    expect(await result).toBe('done and checked');
  },
);

it('has a default timeout only for the start, and a given one for all', async () => {
  const { browser, started, job } = await servedJob();
  const live = browser();
  await live.job('a').starts();
  const timers = vi.spyOn(globalThis, 'setTimeout');
  const result = live.job('a').run();
  const limit = timers.mock.results[timers.mock.calls.findIndex(([, ms]) => ms === 15_000)]!.value;
  const cleared = vi.spyOn(globalThis, 'clearTimeout');
  await started(1);
  expect(cleared.mock.calls.some(([timer]) => timer === limit)).toBe(true);
  vi.restoreAllMocks();
  await expect(live.job('a', { timeout: 300 }).run()).rejects.toMatchObject({ code: 'CallTimeoutError' });
  await job.answer('done');
  expect(await result).toBe('done');
});

it.each([
  ['no', { code: 'No', message: 'refused' }],
  ['cancel', { code: 'TaskCancelledError' }],
  ['stuck', { code: 'ExitError', mayHaveRun: true }],
])('fails after %s', async (end, error) => {
  const { browser, started, job } = await servedJob();
  const result = browser().job('a').run();
  result.catch(() => {});
  await started(1);
  await (end === 'cancel' ? job.cancel() : job.answer(end));
  await expect(result).rejects.toMatchObject(error);
});

it('lets its server close, and waits on at another', async () => {
  const { browser, started, job, world } = await servedJob(2);
  const result = browser().job('a').run();
  await started(1);
  const at = world.urls.findIndex((url) => url.includes(`:${world.sockets.at(-1).localPort}/`));
  await world.served[at].close();
  await started(2);
  await job.answer('done');
  expect([await result, await job.starts()]).toEqual(['done', 1]);
});

it('asks allow again', async () => {
  const { browser, started, world, cut } = await servedJob();
  const result = browser().job('a').run();
  await started(1);
  world.isAllowed = false;
  cut();
  await expect(result).rejects.toMatchObject({ code: 'forbidden', mayHaveRun: true });
});

it('gives nobody else the result, also with the ticket', async () => {
  const { browser, started, job } = await servedJob();
  const result = browser().job('a').run();
  const [, , ticket] = await started(1);
  await job.answer('secret');
  await result;
  const withTicket = (given: string) => (frame) => {
    const message = JSON.parse(frame);
    return message[0] === 'call' ? JSON.stringify([...message.slice(0, 6), '', given]) : frame;
  };
  expect(await browser('ada', withTicket(ticket)).job('a').run()).toBe('secret');
  for (const live of [browser('eve', withTicket(ticket)), browser('ada', withTicket(ticket.split('.')[0]))])
    await expect(live.job('a').run()).rejects.toThrow('does not accept the ticket');
  expect(await job.starts()).toBe(1);
});

it.each([
  ['other arguments', ['guest'], undefined],
  ['the idempotency key of another call', ['owner'], 'first'],
])('a ticket does not get around the middleware with %s', async (_, args, idempotencyKey) => {
  const { browser, started, job } = await servedJob(1, async ({ method, args }, next) =>
    method === 'run' && args[0] === 'guest' ? `${await next()}`.replace('secret', 'hidden') : next(),
  );
  await job.answer('secret');
  expect(
    await browser()
      .job('a', { idempotencyKey })
      .run(...args),
  ).toBe(idempotencyKey ? 'secret' : 'hidden');
  const [, , ticket] = await started(1);
  const other = { idempotencyKey: idempotencyKey && 'second' };
  expect(await browser().job('a', other).run('guest')).toBe('hidden');
  const withTicket = (frame) => {
    const message = JSON.parse(frame);
    return message[0] === 'call' ? JSON.stringify(message.with(7, ticket)) : frame;
  };
  await expect(browser('ada', withTicket).job('a', other).run('owner')).rejects.toThrow(
    'does not accept the ticket',
  );
});
