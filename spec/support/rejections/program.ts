/**
 * Runs one scene as a program, because the tests check how the program ends. Arguments: the name of the scene, and `on` or
 * `off` for the option `asyncContext`. Prints a line of JSON for each event.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { describeReason } from '../../../src/core/process/reasons.ts';
import { actor, Down, type Node, startNode } from '../../../src/index.ts';

const say = (what: unknown): void => console.log(JSON.stringify(what));

const [scene = '', asyncContext] = process.argv.slice(2);

const start = (name: string): Promise<Node> =>
  startNode({
    name,
    cookie: 'c',
    listen: false,
    epmd: { mode: 'off' },
    ...(asyncContext === undefined ? {} : { asyncContext: asyncContext === 'on' }),
    env: { ...platformEnv(), log: { write: ({ level, code }) => say({ log: code ?? level }) } },
  });

const fail = async (what: string): Promise<never> => {
  await Promise.resolve();
  throw new RangeError(what);
};

const Careless = actor('careless', (self) => {
  let heard = 0;
  self.onMessage(() => {
    heard += 1;
  });
  return {
    // Each method returns a result, but also leaves behind a promise that is rejected and that no code awaits.
    now: () => {
      void fail('left behind by a synchronous handler');
      return heard;
    },
    later: async () => {
      await Promise.resolve();
      void delay(1).then(() => fail('left behind by an asynchronous handler'));
      return heard;
    },
    call: () => {
      void self.call('nobody', 'anything');
      return heard;
    },
  };
});

const endOf = (node: Node, act: () => unknown, name = 'careless'): Promise<string> =>
  new Promise((resolve, reject) => {
    node.spawn(async (self) => {
      try {
        self.monitor(name);
        act();
        const down = await self.receive((message): message is Down => message instanceof Down);
        resolve(describeReason(down.reason));
      } catch (error) {
        reject(error);
      }
    });
  });

const scenes: Record<string, () => Promise<void>> = {
  async handlers() {
    const node = await start('a@127.0.0.1');
    for (const method of ['now', 'later', 'call'] as const) {
      node.spawn(Careless, [], { name: 'careless' });
      const end = endOf(node, () => node.call<typeof Careless, typeof method>('careless' as never, method));
      say({ method, end: (await end).split(', [')[0] });
    }
    say({ alive: await node.ping('a@127.0.0.1'), left: node.registered().includes('careless') });
    await node.stop();
  },
  async bodies() {
    const [a, b] = [await start('a@127.0.0.1'), await start('b@127.0.0.1')];
    for (const node of [a, b]) {
      node.spawn(
        async (self) => {
          await self.receive();
          void fail(`of ${self.node}`);
          await self.receive();
        },
        [],
        { name: 'careless' },
      );
      say({ end: (await endOf(node, () => node.send('careless', 'go'))).split(', [')[0] });
    }
    await a.stop();
    await b.stop();
  },
  async late() {
    const node = await start('a@127.0.0.1');
    node.spawn(
      (self) => {
        // This code continues after its process has ended. The end causes the first error, so only the second one is logged.
        void delay(1).then(() => self.receive());
        void delay(2).then(() => fail('long after'));
      },
      [],
      { name: 'careless' },
    );
    const logged = (): number | undefined => node.inspect().counters['process.late_rejection'];
    while (logged() === undefined) await delay(1);
    say({ counters: logged() });
    await node.stop();
  },
  /** Code of an actor continues after the node has stopped, so its `send` fails. */
  async loops() {
    const node = await start('a@127.0.0.1');
    const stopped = once(process, 'stopped');
    node.spawn(
      actor('loop', (self) => {
        void stopped.then(() => self.send(self.pid, 'next'));
        return {};
      }),
      [],
    );
    await delay(1);
    await node.stop();
    process.emit('stopped' as never);
    await delay(1);
    say('goes on');
  },
  async listeners() {
    const node = await start('a@127.0.0.1');
    const uncaught = once(process, 'uncaughtException');
    node.spawn(
      async (self) => {
        const { signal } = self;
        signal.addEventListener('abort', () => {
          throw new RangeError('in a listener');
        });
        signal.addEventListener('abort', ({ type }) => say({ heard: type }));
        await self.receive();
      },
      [],
      { name: 'careless' },
    );
    await delay(1);
    say({ end: await endOf(node, () => node.exit(node.whereis('careless')!, 'kill')) });
    say({ uncaught: String((await uncaught)[0]) });
    await node.stop();
  },
  async callers() {
    const node = await start('a@127.0.0.1');
    const Server = actor('server', (self) => ({
      crash: (): never => self.exit('shutdown'),
      refuse: () => {
        const deferred = self.deferReply<void>();
        setTimeout(() => deferred.fail('shutdown'), 1);
        return deferred;
      },
    }));
    const server = node.spawn(Server, []);
    // The caller does not handle the error of its call. So the caller must end, and not the process that refused the call.
    const caller = (method: 'refuse' | 'crash') =>
      node.spawn(
        async (self) => {
          await self.receive();
          void self.call(server, method);
          await self.receive();
        },
        [],
        { name: 'careless' },
      );
    caller('refuse');
    say({ end: await endOf(node, () => node.send('careless', 'go')), server: node.isAlive(server) });
    caller('crash');
    const serverEnds = endOf(node, () => {}, 'server');
    node.register('server', server);
    say({ end: await endOf(node, () => node.send('careless', 'go')), server: node.isAlive(server) });
    await serverEnds;
    await node.stop();
  },
  async callbacks() {
    const node = await start('a@127.0.0.1');
    const Callbacks = actor('callbacks', () => ({
      timer: () => void setTimeout(() => void fail('in a timer'), 1),
      immediate: () => void setImmediate(async () => await fail('in an immediate')),
      socket: () => {
        const server = createServer((socket) => {
          socket.destroy();
          server.close();
          void fail('in a socket');
        });
        server.listen(0, '127.0.0.1', () => connect((server.address() as AddressInfo).port, '127.0.0.1'));
      },
    }));
    for (const method of ['timer', 'immediate', 'socket'] as const) {
      node.spawn(Callbacks, [], { name: 'careless' });
      const end = endOf(node, () => node.call<typeof Callbacks, typeof method>('careless' as never, method));
      say({ method, end: (await end).split(', [')[0] });
    }
    await node.stop();
  },
  async own() {
    const node = await start('a@127.0.0.1');
    const pid = node.spawn(
      actor('own', () => ({ fail: () => fail('of a handler') })),
      [],
    );
    say({ call: String(await node.call(pid, 'fail').catch((error) => error.message)).split(', [')[0] });
    say({ alive: await node.ping(node.name), listeners: process.listenerCount('unhandledRejection') });
    await node.stop();
  },
  async defaults() {
    const node = await start('a@127.0.0.1');
    say({ listeners: process.listenerCount('unhandledRejection') });
    await node.stop();
  },
  async program() {
    await start('a@127.0.0.1');
    await scenes.alone!();
  },
  async alone() {
    void fail('of the program');
    void fail('and another');
    await delay(10);
    say('goes on');
    process.exit();
  },
  async programListens() {
    const node = await start('a@127.0.0.1');
    const heard = once(process, 'unhandledRejection');
    void fail('of the program');
    say({ heard: String((await heard)[0]) });
    await node.stop();
  },
  async programCatches() {
    const node = await start('a@127.0.0.1');
    process.on('uncaughtException', (error: Error & { code?: unknown }) =>
      say({ caught: error.code ?? `${error}` }),
    );
    void fail('of the program');
    void Promise.reject('a text');
    void Promise.reject(AbortSignal.abort().reason);
    // Rejections in processes still end the process.
    node.spawn(Careless, [], { name: 'careless' });
    const end = endOf(node, () => node.call<typeof Careless, 'now'>('careless' as never, 'now'));
    say({ end: (await end).split(', [')[0] });
    await node.stop();
  },
};

await scenes[scene]?.();
