/** A page chooses its idempotency keys itself, also for `retry`, so it can send one key with two calls. */
import { on, once } from 'node:events';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { encode } from '../../../src/bridges/browser/protocol.ts';
import { Once } from '../../../src/core/process/index.ts';
import { entity, memory } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';
import { slowExcept } from '../../support/slow.ts';
import { connected, HELLO } from './connected.ts';

const nodes = useNodes();

const Vault = entity('vault', { state: { opened: 0 } }, (self) => {
  const task = self.task('open', async (_, result: string) => result);
  return {
    open: (_box: string, _stamp?: number) => ++self.state.opened,
    ping: () => 'pong',
    run: () => task.run('pin'),
    greet: () => task.run('hello'),
  };
});

let stamps = 0;
const schemaOf = (parse: (value: unknown) => unknown) => ({
  '~standard': { version: 1, vendor: 'spec', validate: (value: unknown) => ({ value: parse(value) }) },
});
const methods = {
  open: [schemaOf(String), schemaOf((stamp) => stamp ?? ++stamps)],
  ping: [],
  run: [],
  greet: [],
};

slowExcept(describe, 0).each(['its host', 'another node'])('a key from a page at %s', (server) => {
  async function page(isExplicit = false) {
    const host = await nodes.start({ entities: [Vault], storage: memory() });
    const web = server === 'its host' ? host : await nodes.start();
    if (web !== host) await web.connect(host.name);
    const { url } = await connected(nodes, web, { vault: { actor: Vault, methods } } as never);
    const socket = new WebSocket(url);
    nodes.atEnd(() => socket.terminate());
    await once(socket, 'message');
    socket.send(HELLO);
    let id = 0;
    const tickets: string[] = [];
    const send = async (method: string, args: unknown[], ticket?: string): Promise<unknown> => {
      socket.send(
        encode(['call', ++id, 'vault', '1', method, args, undefined, ticket, ['k', isExplicit, 15_000]]),
      );
      for await (const [data] of on(socket, 'message')) {
        const [what, , value] = JSON.parse(String(data));
        if (what !== 'started') return value.code ?? value;
        tickets.push(value);
      }
    };
    const resume = (method: string) => send(method, [], tickets[0]);
    return Object.assign((method: string, ...args: unknown[]) => send(method, args), { resume });
  }

  it('answers only the same method and arguments, even if a schema gives them a new default', async () => {
    const call = await page();
    expect(await call('open', 'a')).toBe(1);
    expect([await call('ping'), await call('open', 'b')]).toEqual(['OptionsError', 'OptionsError']);
    expect(await call('open', 'a')).toBe(1);
  });

  it('gives the result of a run to no other method', async () => {
    const call = await page();
    expect([await call('run'), await call('ping'), await call('run')]).toEqual([
      'pin',
      'OptionsError',
      'pin',
    ]);
  });

  it.each([false, true])(
    'gives an old ticket no result of a later use of the key (explicit: %s)',
    async (isExplicit) => {
      const call = await page(isExplicit);
      expect([await call('greet'), await call.resume('greet')]).toEqual(['hello', 'hello']);
      vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 2 * 86_400_000 });
      onTestFinished(() => void vi.useRealTimers());
      expect([await call('run'), await call.resume('greet')]).toEqual(['pin', 'ExitError']);
    },
  );

  it.each([0, 1])('commits once if attempt %i passes a server that sends no hash', async (earlier) => {
    const call = await page();
    const { of } = Once;
    for (const attempt of [0, 1]) {
      using spy = vi.spyOn(Once, 'of');
      if (attempt === earlier)
        spy.mockImplementation((...args) =>
          Object.defineProperty(of(...args), 'callHash', { get: () => '', set() {} }),
        );
      expect(await call('open', 'a')).toBe(1);
    }
  });
});
