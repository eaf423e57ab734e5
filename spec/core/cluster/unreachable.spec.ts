import { createServer } from 'node:net';
import { describe, expect, it } from 'vitest';
import { actor, at, atom, ExitError, type Node, type Pid, type Self } from '../../../src/index.ts';
import { errorNaming } from '../../support/messages.ts';
import { once, useNodes } from '../../support/nodes.ts';
import { freePort } from '../../support/ports.ts';

const Stock = actor('stock', (self) => ({
  get: () => 1,
  never: () => new Promise<void>(() => {}),
  refuse: () => {
    const answer = self.deferReply();
    answer.fail(atom('closed'));
    return answer;
  },
  end: () => self.exit(atom('closed')),
}));

const nodes = useNodes();

describe('a request to a node that cannot be reached', () => {
  const requests: Readonly<Record<string, (from: Node | Self, to: string) => Promise<unknown>>> = {
    call: (from, to) => from.call(at(to, 'stock'), 'get'),
    request: (from, to) => from.request(at(to, 'stock'), atom('get')),
    client: (from, to) => from.client(Stock, at(to, 'stock')).get(),
    spawnOn: (from, to) => from.spawnOn(to, Stock),
    rpc: (from, to) => (from as Node).rpc(to, 'erlang', 'node'),
  };

  it.each([
    ['has another cookie', /cookies may differ/],
    ['does not run', /no node named nobody/],
    ['has an unknown host', /ENOTFOUND|EAI_AGAIN/],
    ['refuses the connection', /ECONNREFUSED/],
  ])(
    'rejects with the error of connect() as its cause if that node %s',
    { tags: 'slow' },
    async (problem, text) => {
      const here = await nodes.start();
      const names: Record<string, () => Promise<string> | string> = {
        'has another cookie': async () => (await nodes.start({ cookie: 'another' })).name,
        'does not run': () => 'nobody@127.0.0.1',
        'has an unknown host': () => 'stock@unknown.invalid',
        'refuses the connection': async () => {
          const port = await freePort();
          await here.connect('closed@127.0.0.1', { port }).catch(() => {});
          return 'closed@127.0.0.1';
        },
      };
      const to = await names[problem]!();
      const expected: Error = await here.connect(to).then(
        () => expect.unreachable(),
        (error) => error,
      );
      expect(expected.message).toMatch(text);
      const self = await new Promise<Self>((resolve) => {
        here.spawn(async (own) => {
          resolve(own);
          await own.receive();
        });
      });
      for (const [name, request] of Object.entries(requests))
        for (const from of name === 'rpc' ? [here] : [here, self]) {
          const error: ExitError = await request(from, to).then(
            () => expect.unreachable(),
            (thrown) => thrown,
          );
          expect(error).toBeInstanceOf(ExitError);
          expect(error.reason).toBe(atom('noconnection'));
          expect(error.cause).toMatchObject({ message: expected.message, constructor: expected.constructor });
          expect(error.message).toContain(`(noconnection): ${expected.message}`);
        }
    },
  );

  it('fails with an error that says that the node is not connected yet, if the time limit ends first', async () => {
    const silent = createServer(() => {}).listen(0, '127.0.0.1');
    nodes.atEnd(() => silent.close());
    await new Promise((resolve) => silent.once('listening', resolve));
    const { port } = silent.address() as { port: number };
    const here = await nodes.start();
    const connecting = here.connect('dark@127.0.0.1', { port }).catch(() => {});
    const client = here.client(Stock, at('dark@127.0.0.1', 'stock'), { timeout: 10 });
    await expect(client.get()).rejects.toThrow(
      errorNaming('CallTimeoutError', 'stock', 'dark@127.0.0.1', 'not connected yet', '10 ms'),
    );
    await here.stop();
    await connecting;
  });

  it('fails with an error that says why the connection was lost', async () => {
    const [here, there] = await nodes.pair({ actors: [Stock] });
    const pid = await here.spawnOn(there.name, Stock);
    const failed = here.call(pid, 'never').catch((error: ExitError) => error.message);
    const down = once(here, 'nodedown', there.name);
    here.disconnect(there.name);
    await down;
    expect(await failed).toContain(`the connection to ${there.name} was lost (disconnect)`);
  });
});

it.each(['here', 'on another node'])(
  'the error of a failed call says whether an actor %s has refused the call or has exited',
  async (where) => {
    const [here, there] = await nodes.pair();
    const home = where === 'here' ? here : there;
    await here.connect(there.name);
    const pid: Pid<typeof Stock> = home.spawn(Stock, [], { name: 'stock' });
    for (const to of [pid, at<typeof Stock>(home.name, 'stock')])
      await expect(here.call(to, 'refuse')).rejects.toThrow(
        /^call of refuse failed: \S.* refused it \(closed\)$/,
      );
    await expect(here.call(pid, 'end')).rejects.toThrow(/^call of end failed: \S.* exited \(closed\)$/);
  },
);
