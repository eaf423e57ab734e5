import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { describe, expect, it } from 'vitest';
import {
  actor,
  atom,
  child,
  type EntitySelf,
  entity,
  gossip,
  type Node,
  type Self,
  supervisor,
  tuple,
} from '../../../src/index.ts';
import type { Io, Key, Terminal } from '../../../src/tools/cli/command.ts';
import { runProgram } from '../../../src/tools/cli/program.ts';
import { nodeLines } from '../../../src/tools/cli/top-view.ts';
import { TopWatch } from '../../../src/tools/cli/top-watch.ts';
import { naming } from '../../support/messages.ts';
import { freeUdpPort } from '../../support/ports.ts';
import { json, nodes, run, setUp, shop } from './run-command.ts';

setUp();

const Stock = actor('stock', (_self, apples: number = 0) => ({
  apples,
  add(count: number) {
    this.apples += count;
    return this.apples;
  },
  fail() {
    throw new Error('sold out');
  },
}));

const Customer = entity('customer', (self: EntitySelf<string[]>, _key: string, saved: string[] = []) => {
  const orders = [...saved];
  self.onSave(() => orders);
  return { order: (item: string) => orders.push(item) };
});

/** This actor handles its first message until the test ends. So all later messages wait in its mailbox. */
const Printer = actor('printer', () => ({ print: (_page: number) => new Promise<void>(() => {}) }));

const Shop = supervisor('shop', { intensity: 100 }, () => [child(Stock, [10], { name: 'stock' })]);

describe('`beamish call`', () => {
  it('calls an entity through a node that hosts none', async () => {
    const host = await nodes.start({ entities: [Customer] });
    await host.connect(shop.name);
    expect(await json('call', shop.name, 'customer/ada', 'order', '"tea"')).toEqual({ result: 1 });
    expect(await host.locate(Customer('ada'))).toMatchObject({ node: host.name, isRunning: true });
  });

  it('calls the key of an entity, even if a process has the same global name', async () => {
    const host = await nodes.start({ entities: [Customer] });
    await host.connect(shop.name);
    const pid = shop.spawn(actor('namesake', () => ({ order: () => 'wrong' })));
    await shop.global.register('customer/ada', pid);
    expect(await json('call', shop.name, 'customer/ada', 'order', '"tea"')).toEqual({ result: 1 });
    await run(['stop', shop.name, 'customer/ada']);
    expect(shop.isAlive(pid)).toBe(true);
  });
});

it('commands find a process by its global name, on any node', async () => {
  const depot = await nodes.named('depot');
  await depot.connect(shop.name);
  const pid = depot.spawn(Stock, [1]);
  await depot.global.register('stock', pid);
  await shop.global.whenRegistered('stock');
  const row = { node: depot.name, name: 'stock' };
  expect(await json('ps', shop.name)).toContainEqual(expect.objectContaining(row));
  for (const { name } of [shop, depot]) {
    expect(await json('call', name, 'stock', 'add', '0')).toEqual({ result: 1 });
    expect(await json('ps', name, 'stock')).toMatchObject(row);
    expect(await json('send', name, 'stock', '1')).toMatchObject({ node: depot.name, sent: true });
  }
  let code: number | undefined;
  void run(['trace', shop.name, 'stock', '--count', '1']).then((ended) => (code = ended.code));
  while (code === undefined) await shop.call(pid, 'add', 0);
  expect(code).toBe(0);

  // A local name comes first.
  shop.spawn(Stock, [7], { name: 'stock' });
  expect(await json('call', shop.name, 'stock', 'add', '0')).toEqual({ result: 7 });
  expect(await json('stop', shop.name, 'stock')).toMatchObject({ node: shop.name });
  expect(await json('stop', shop.name, 'stock')).toMatchObject({ node: depot.name });
  expect(depot.isAlive(pid)).toBe(false);
});

describe('`beamish ps`', () => {
  it('does not call the parent of an unsupervised actor its supervisor, and shows each monitoring process once', async () => {
    const depot = await nodes.named('depot', { actors: [Stock] });
    const pid = await shop.spawnOn(depot.name, Stock, [1]);
    await new Promise((resolve) =>
      depot.spawn(async function watcher(self) {
        resolve([self.monitor(pid), self.monitor(pid)]);
        await self.receive();
      }),
    );
    const { out } = await run(['ps', depot.name, `0.${pid.id}.${pid.serial}`]);
    expect(out.join('\n')).not.toContain('supervisor');
    expect(out).toContainEqual(expect.stringMatching(/^monitored by +[\d.]+ \(watcher\)$/));
  });

  it('shows what an entity saves as its state', async () => {
    const host = await nodes.start({ entities: [Customer] });
    await host.call(Customer('ada'), 'order', 'tea');
    const [row] = (await json('ps', host.name)).filter(({ actor }) => actor === 'customer/ada');
    const { pid, state } = await json<{ pid: string; state: string }>('ps', host.name, 'customer/ada');
    expect({ pid, state }).toEqual({ pid: row?.pid, state: '["tea"]' });
  });

  it('lists the processes of all nodes, the longest mailbox first', async () => {
    const depot = await nodes.named('depot');
    await depot.connect(shop.name);
    const printer = depot.spawn(Printer, [], { name: 'printer' });
    shop.spawn(Stock, [1], { name: 'stock' });
    for (let page = 0; page < 5; page += 1) depot.cast(printer, 'print', page);
    const rows = await json('ps', shop.name);
    expect(rows[0]).toMatchObject({ node: depot.name, name: 'printer', actor: 'printer', mailbox: 4 });
    expect(rows).toContainEqual(expect.objectContaining({ node: shop.name, name: 'stock', mailbox: 0 }));
    expect(rows).not.toContainEqual(expect.objectContaining({ name: 'net_kernel' }));

    const alone = await run(['ps', shop.name, '--one-node', '--all', '--limit', '3']);
    expect(alone.out[0]).toMatch(/^node +pid +name +actor +status +mailbox +memory +restarts$/);
    expect(alone.out).toHaveLength(6);
    expect(alone.out.at(-1)).toMatch(/^There are \d+ more\. To list them, add --limit \d+$/);
  });

  it('shows one process with its restarts, links, mailbox and state, also while it is busy', async () => {
    await shop.client(Shop, shop.spawn(Shop)).whichChildren();
    await shop
      .client(Stock, 'stock')
      .fail()
      .catch(() => {});
    await shop
      .client(Shop, shop.spawn(Shop))
      .whichChildren()
      .catch(() => {});
    await expect.poll(() => shop.whereis('stock')).toBeDefined();
    expect(await json('ps', shop.name, 'stock')).toMatchObject({
      restarts: 1,
      links: [expect.stringMatching(/^0\.\d+\.0 \(shop\)$/)],
      state: '{ apples: 10 }',
    });

    // This actor has only a method. Its state could only be in variables of its function, which are not visible.
    const printer = shop.spawn(Printer);
    expect(await json('ps', shop.name, `0.${printer.id}.${printer.serial}`)).toMatchObject({
      state: 'unknown: the actor does not show it. Use self.onGetState() in the actor',
    });
    for (let page = 0; page < 13; page += 1) shop.cast(printer, 'print', page);
    const { out } = await run(['ps', shop.name, `<0.${printer.id}.${printer.serial}>`]);
    expect(out).toContain('status        running');
    expect(out).toContain('mailbox       12 messages, the oldest first:');
    expect(out).toContainEqual(expect.stringMatching(/^memory +about .* without the state$/));
    for (const command of ['ps', 'top'])
      expect((await run([command, '--help'])).out.join(' ')).toContain('not the state of an actor');
    expect(out).toContain('  print(1)');
    expect(out.at(-1)).toBe('  … and 2 more');
  });
});

it('`beamish tree` shows the children below their supervisor', async () => {
  await shop.client(Shop, shop.spawn(Shop)).whichChildren();
  const { out } = await run(['tree', shop.name]);
  expect(out).toEqual([
    expect.stringMatching(/^shop {2}0\.\d+\.0$/),
    expect.stringMatching(/^└─ stock {2}0\.\d+\.0$/),
  ]);
  const [root] = await json('tree', shop.name, '--all');
  expect(root).toMatchObject({ name: 'beamish_sup', children: expect.any(Array) });
});

it('`beamish names` shows which process has a name, and `beamish groups` shows which processes are in a group', async () => {
  const pid = shop.spawn(Stock, [1], { name: 'stock' });
  await shop.global.register('main stock', pid);
  await shop.groups.join('stocks', pid);
  await shop.groups.scope('other').join(tuple(atom('room'), 1), pid);
  const place = { node: shop.name, pid: `0.${pid.id}.${pid.serial}` };
  expect(await json('names', shop.name)).toEqual([
    { name: 'main stock', scope: 'global', ...place },
    { name: 'stock', scope: 'local', ...place },
  ]);
  expect(await json('names', shop.name, '--all')).toContainEqual(expect.objectContaining({ name: 'rex' }));
  expect(await json('groups', shop.name)).toEqual([
    { group: 'stocks', scope: 'pg', members: [place] },
    { group: '{room,1}', scope: 'other', members: [place] },
  ]);
  expect((await run(['groups', shop.name, 'cats'])).err).toMatch(/knows no group cats/);
});

it('`beamish send` ends only after the message has been delivered', async () => {
  const received: unknown[] = [];
  shop.spawn(async (self) => void received.push(await self.receive()), [], { name: 'inbox' });
  expect((await run(['send', shop.name, 'inbox', '{"apples":3}'])).code).toBe(0);
  expect(received).toEqual([{ apples: 3 }]);
  const wrong = await run(['send', shop.name, 'inbox', 'hello']);
  expect(wrong).toMatchObject({ code: 2, err: expect.stringMatching(/not JSON: hello/) });
  expect(await run(['send', shop.name, 'inbox', '1'])).toMatchObject({
    code: 1,
    err: expect.stringMatching(/has no process inbox.*beamish ps/),
  });
});

describe('`beamish stop` and `beamish drain`', () => {
  it('can end one process (`stop`)', async () => {
    const pid = shop.spawn(Stock, [1], { name: 'stock' });
    expect((await run(['stop', shop.name, 'stock'])).out).toEqual([`stock on ${shop.name} has stopped`]);
    expect(shop.isAlive(pid)).toBe(false);
  });

  it('can end a node after its running handlers have finished (`drain`)', async () => {
    let finish = (_page: string): void => {};
    let begin = (): void => {};
    const begun = new Promise<void>((resolve) => {
      begin = resolve;
    });
    const Slow = actor('slow', () => ({
      print: () => {
        begin();
        return new Promise<string>((done) => {
          finish = done;
        });
      },
    }));
    const pid = shop.spawn(Slow);
    await shop.groups.join('printers', pid);
    // A node that drains first takes its processes out of all groups.
    const left = new Promise((resolve) => shop.groups.on('leave', resolve));
    const printed = shop.client(Slow, pid, { timeout: Number.POSITIVE_INFINITY }).print();
    await begun;
    const drained = run(['drain', shop.name, '--grace-period', '60000']);
    await left;
    finish('page 1');
    expect(await printed).toBe('page 1');
    expect((await drained).out).toEqual([`${shop.name} has stopped`]);
    expect(await run(['stop', shop.name])).toMatchObject({ code: 3, err: expect.stringMatching(/doctor/) });
  });
});

describe('`beamish trace`', () => {
  it('prints the calls of an actor and their replies', async () => {
    const Twice = actor('twice', () => ({ twice: (n: number) => 2 * n }));
    const pid = shop.spawn(Twice, [], { name: 'twice' });
    const heard = run(['trace', shop.name, 'twice', '--count', '4', '--json']);
    let traced = false;
    void heard.then(() => {
      traced = true;
    });
    for (let n = 1; !traced; n += 1) await shop.call(pid, 'twice', n);
    const events = (await heard).out.map((line) => JSON.parse(line) as { kind: string; term: string });
    const first = events.find(({ kind }) => kind === 'call')!;
    const n = Number(/^\{twice,(\d+)\}$/.exec(first.term)?.[1]);
    expect(events[events.indexOf(first) + 1]).toMatchObject({ kind: 'sent', term: String(2 * n) });
  });

  it('prints what a plain function receives, and ends when the traced process ends', async () => {
    const inbox = async (self: Self): Promise<void> => {
      for await (const message of self) if (message === 'last') return;
    };
    const pid = shop.spawn(inbox, [], { name: 'inbox' });
    let heard = (): void => {};
    const begun = new Promise<void>((resolve) => {
      heard = resolve;
    });
    const ended = run(['trace', shop.name, 'inbox', '--json'], { hear: heard });
    const timer = setInterval(() => shop.send(pid, 3), 10);
    await begun;
    clearInterval(timer);
    shop.send(pid, 'last');
    const { code, err, out } = await ended;
    expect({ code, err }).toEqual({ code: 0, err: 'beamish: inbox has ended' });
    expect(JSON.parse(out[0]!)).toMatchObject({ kind: 'message', term: '3' });
    expect(JSON.parse(out.at(-1)!)).toMatchObject({ kind: 'message', term: '<<"last">>' });
  });
});

describe('`beamish top`', () => {
  it('prints the nodes, why nodes are missing, and the processes, if the output is not a terminal', async () => {
    const other = await nodes.named('other', { cookie: 'another' });
    const alone = await nodes.named('alone');
    const { nodes: rows } = await json<{ nodes: Record<string, unknown>[] }>('top', shop.name);
    expect(rows[0]).toMatchObject({ name: shop.name, isMember: true, slowestMs: expect.any(Number) });
    const problemOf = ({ name }: Node) => rows.find((row) => row.name === name)?.problem;
    expect(problemOf(other)).toMatch(/has another cookie/);
    expect(problemOf(alone)).toMatch(/no other node has found it/);
  });

  it('calls a node slow if it answers much later than the others, or very late', () => {
    const states = (...times: number[]): (string | undefined)[] =>
      nodeLines(
        { colour: false },
        times.map((slowestMs, index) => ({
          ...{ name: `n${index}@h`, isMember: true, processes: 1, memory: 1, slowestMs, problem: undefined },
        })),
        80,
      )
        .slice(1)
        .map((line) => line.split(/ {2,}/).at(-1));
    expect(states(10, 12, 200)).toEqual(['ok', 'ok', 'slow']);
    expect(states(60, 70, 65)).toEqual(['ok', 'ok', 'ok']);
    expect(states(60)).toEqual(['ok']);
    expect(states(300)).toEqual(['slow']);
  });

  it('shows no answer time for a node that does not answer any more', async () => {
    let isFrozen = false;
    const summary = async (name: string) => {
      if (isFrozen && name === 'b@h') throw new Error('no answer');
      return { nodes: ['b@h'], hidden: [], missing: [], processes: 1, memory: 1 };
    };
    const node = { name: 'cli@h', ping: async () => 'pong', names: async () => [] };
    const processes = async () => ({ total: 0, rows: [] });
    const watch = new TopWatch({ node, timeoutMs: 1_000, summary, processes } as never, 'a@h');
    const collect = async () =>
      (await watch.collect({ all: false, sort: 'mailbox', limit: 1 }, false)).nodes.map(
        ({ slowestMs, problem }) => [slowestMs === undefined, problem],
      );
    await collect();
    await watch.measured(['a@h', 'b@h']);
    expect(await collect()).toEqual([
      [false, undefined],
      [false, undefined],
    ]);
    isFrozen = true;
    expect(await collect()).toEqual([
      [false, undefined],
      [true, 'no answer'],
    ]);
    watch.stop();
  });

  it('shows a node whose gossip has another secret', async () => {
    const lan = { port: await freeUdpPort(), multicastIf: '127.0.0.1' };
    const depot = await nodes.named('depot', { discovery: gossip(lan) });
    const other = await nodes.named('other', { discovery: gossip({ ...lan, secret: 'another' }) });
    const problem = async (): Promise<unknown> => {
      const { nodes: rows } = await json<{ nodes: Record<string, unknown>[] }>('top', depot.name);
      return rows.find(({ name }) => name === other.name)?.problem;
    };
    await expect.poll(problem).toMatch(/another cluster gossips .* with another secret or none/);
  });

  it('shows a process on the screen when the user selects it, and restores the terminal', async () => {
    const printer = shop.spawn(Printer, [], { name: 'printer' });
    for (let page = 0; page < 3; page += 1) shop.cast(printer, 'print', page);
    let written = '';
    let press = (_key: Key): void => {};
    const screen = new Screen((text) => {
      written += text;
    });
    const terminal: Terminal = {
      columns: 100,
      rows: 30,
      write: screen.write,
      listen(pressed) {
        press = pressed;
        return () => {};
      },
    };
    const done = run(['top', shop.name], { terminal });
    await screen.shows(/> .*printer/);
    press({ name: 'return' });
    await screen.shows(/2 messages, the oldest first/);
    press({ name: 'escape' });
    await screen.shows(
      /^\d+ processes without those of the nodes themselves \(--all adds them\), sorted by mailbox/m,
    );
    press({ name: 'right' });
    await screen.shows(/sorted by memory/);
    press({ name: 'q' });
    expect((await done).code).toBe(0);
    expect(written.startsWith('\x1b[?1049h')).toBe(true);
    expect(written.endsWith('\x1b[?1049l')).toBe(true);
  });
});

class Screen {
  readonly #hear: (text: string) => void;
  #frame = '';
  #wake = (): void => {};

  constructor(hear: (text: string) => void) {
    this.#hear = hear;
  }

  readonly write = (text: string): void => {
    this.#hear(text);
    this.#frame = text;
    this.#wake();
  };

  async shows(pattern: RegExp): Promise<void> {
    while (!pattern.test(this.#frame))
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
  }
}

it('a command without the argument NODE uses a node of this machine that accepts the cookie', async () => {
  await nodes.named('a', { cookie: 'another' });
  for (const command of ['names', 'nodes', 'entities'])
    expect(await json(command)).toEqual(await json(command, shop.name));
  const { code, err } = await run(['names', '--cookie', 'a-third-one']);
  expect(err).toMatch(naming('cannot connect', 'this machine', 'another cookie'));
  expect(code).toBe(2);
});

it('a command without the argument NODE says that the port mapper does not answer', {
  tags: 'slow',
}, async () => {
  const sockets: Socket[] = [];
  const frozen = createServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1');
  await once(frozen, 'listening');
  nodes.atEnd(() => {
    frozen.close();
    for (const socket of sockets) socket.destroy();
  });
  const { port } = frozen.address() as AddressInfo;
  const { err } = await run(['ps', '--epmd-port', String(port)]);
  expect(err).toContain(`EPMD at 127.0.0.1, port ${port}, did not answer`);
  expect(err).toContain('Its process may be frozen');
});

it('`beamish epmd --full` prints the full names of the nodes, which other commands need', async () => {
  const other = await nodes.named('other', { cookie: 'another' });
  expect((await run(['epmd', '--full'])).out.toSorted()).toEqual([other.name, shop.name].toSorted());
});

describe('`beamish completion`', () => {
  it('prints a script with all commands for each shell', async () => {
    for (const shell of ['bash', 'zsh', 'fish']) {
      const out: string[] = [];
      const io = { out: (line: string) => out.push(line) } as unknown as Io;
      expect(await runProgram(['completion', shell], '0.0.0', io)).toBe(0);
      for (const command of ['start', 'top', 'ps', 'epmd', 'completion'])
        expect(out.join('\n')).toContain(command);
    }
  });
});
