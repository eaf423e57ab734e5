/** `serve()` opens only what the app has said that it should open. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { beforeEach, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { type ServedActors, type ServeOptions, serve } from '../../../src/bridges/web/index.ts';
import { actor, entity, memory, type Node, OptionsError, singleton } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';
import { HELLO } from './connected.ts';

let node: Node;
let started: string[];
const nodes = useNodes();
beforeEach(async () => {
  started = [];
  node = await nodes.start({ entities: [Account], storage: memory() });
});

const Account = entity('bank-account', { state: { balance: 100 } }, (self, key) => {
  started.push(key);
  const events = self.feed<number>('events');
  const people = self.presence<unknown>();
  return {
    read: () => self.state.balance,
    reset: () => {
      self.state.balance = 0;
    },
    events: () => events.since(),
    people: () => people.enter(self.context.user),
    balance: () => self.latest((state) => state.balance),
    async *count() {
      yield 1;
    },
  };
});
const METHODS = ['read', 'events', 'people', 'balance', 'count'];
const actors = { account: { actor: Account, methods: METHODS } };
const authorize = () => ({ id: 'ada' });
const allow = () => true;

function refusal(options: unknown): OptionsError {
  try {
    serve(node, createServer(), options as never);
  } catch (error) {
    expect(error).toBeInstanceOf(OptionsError);
    return error as OptionsError;
  }
  throw new Error('serve() has started');
}

/** Returns the options that the error names, and the lines of code that it shows. */
function adviceFor(options: unknown) {
  const lines = refusal(options).message.split('\n');
  return {
    options: lines.filter((line) => line[0] !== ' ').map((line) => line.split(':')[0]),
    code: lines.filter((line) => line[0] === ' ').map((line) => line.split(' // ')[0]!.trim()),
  };
}

/** Returns a function that calls as a script would, without the client's checks. It returns the first answer. */
async function page(options: Partial<ServeOptions<ServedActors, { id: string }>>) {
  const server = createServer();
  serve<ServedActors, { id: string }>(node, server, { actors, authorize, allow, ...options });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const socket = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/live`);
  nodes.atEnd(() => [socket.terminate(), server.close()]);
  await once(socket, 'message');
  socket.send(HELLO);
  let id = 0;
  return async (name: string, key: string, method: string, ...rest: unknown[]) => {
    socket.send(JSON.stringify(['call', ++id, name, key, method, [], ...rest]));
    const [kind, , value] = JSON.parse(String((await once(socket, 'message'))[0]));
    return kind === 'error' ? value.code : value;
  };
}

it('serve() and its types refuse each omission, and leave the server and the actors alone', () => {
  const server = createServer();
  const events = server.eventNames();
  // @ts-expect-error: authorize is missing
  expect(() => serve(node, server, { actors, allow })).toThrow(/^authorize: serve\(\) needs/);
  // @ts-expect-error: allow is missing
  expect(() => serve(node, server, { actors, authorize })).toThrow(/^allow: serve\(\) needs/);
  const noMethods = /^actors\.account\.methods: serve\(\) needs/;
  // @ts-expect-error: methods is missing
  expect(() => serve(node, server, { actors: { account: Account }, authorize, allow })).toThrow(noMethods);
  const account = { actor: Account };
  // @ts-expect-error: methods is missing
  expect(() => serve(node, server, { actors: { account }, authorize, allow })).toThrow(noMethods);
  expect([server.eventNames(), started]).toEqual([events, []]);
  // The path is still free.
  serve(node, server, { actors, authorize, allow });
});

it('one error has the line for each omission, with the names of the call', () => {
  const clock = node.spawn(actor('timer', () => ({ now: () => 12 })));
  const Board = singleton('board', () => ({ top: () => 1 }));
  const methods = 'methods: { yourMethod: [z.string()] } },';
  expect(
    adviceFor({ actors: { clock, "ada's": Board, account: { actor: Account }, fine: actors.account } }),
  ).toEqual({
    options: ['authorize', 'allow', 'actors.clock.methods', "actors.ada's.methods", 'actors.account.methods'],
    code: [
      'authorize: (request, credentials) => userOf(credentials),',
      'authorize: () => true,',
      "allow: (user, actor, key) => actor === 'account' && key === user.id,",
      'allow: () => true,',
      `clock: { actor: clock, ${methods}`,
      `'ada\\'s': { actor: Board, ${methods}`,
      `account: { actor: BankAccount, ${methods}`,
    ],
  });
  expect(refusal({ actors, authorize }).message).toMatch(/user\.id, .*returns \{ id \}.*key === user$/m);
  const keyless = { authorize, actors: { board: { actor: Board, methods: ['top'] } } };
  expect(adviceFor(keyless).code[0]).toBe("allow: (user, actor) => actor === 'board' && mayUse(user),");
  expect(adviceFor(undefined).options).toEqual(['authorize', 'allow']);
});

it.each(['authorize', 'allow'])('only a function counts as %s', (option) => {
  const given = (value: unknown) => refusal({ actors, authorize, allow, [option]: value }).message;
  for (const nothing of [undefined, null, false]) expect(given(nothing)).toMatch(`${option}: serve() needs`);
  expect(given(true)).toMatch(`${option}: expected a function`);
});

it.each([[null], [true], ['*'], [['*']], [{ '*': [] }], [['$beamish:await']]])(
  'methods: %j opens nothing',
  (methods) => {
    const options = { actors: { account: { actor: Account, methods } }, authorize, allow };
    expect(refusal(options).message).toMatch(/^actors\.account\.methods: expected/);
  },
);

it('the suggested rule keeps a user from each kind of method of another key, which does not start', async () => {
  const [line] = adviceFor({ actors, authorize }).code;
  const call = await page(new Function(`return { ${line} }`)());
  for (const key of ['ben', '*', 'ada/', 'Ada', '__proto__'])
    for (const method of METHODS) expect(await call('account', key, method)).toBe('forbidden');
  // A position and a ticket are no way around `allow`.
  expect(await call('account', 'ben', 'events', '0', '0.x')).toBe('forbidden');
  expect(started).toEqual([]);
  expect(await call('account', 'ada', 'read')).toBe(100);
});

it('a page reaches no unlisted or inherited name', async () => {
  const call = await page({});
  for (const name of ['reset', '__proto__', 'constructor', 'toString', 'get', '*', '$beamish:await']) {
    expect(await call('account', 'ada', name)).toBe('unknown');
    expect(await call(name, 'ada', 'read')).toBe('unknown');
  }
  expect(started).toEqual([]);
});

it('an allow that does not say true opens nothing, also if it throws or hangs', async () => {
  let answer: () => unknown;
  const call = await page({ allow: () => answer() as boolean });
  for (const value of [undefined, null, 1, 'true', {}, [], allow])
    for (answer of [() => value, async () => value])
      expect(await call('account', 'ada', 'read')).toBe('forbidden');
  for (answer of [() => JSON.parse('{'), () => Promise.reject(new Error('down'))])
    expect(await call('account', 'ada', 'read')).toBe('ExitError');
  answer = () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    queueMicrotask(() => vi.advanceTimersByTime(10_000).useRealTimers());
    return new Promise(() => {});
  };
  expect(await call('account', 'ada', 'read')).toBe('ExitError');
  expect(started).toEqual([]);
});
