import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { files, states } from '../../../src/index.ts';
import { type Beam, describeBeam, startBeam } from '../../support/beam.ts';
import { compiled } from '../../support/compiled.ts';
import { CONTAINER, childrenOf, describeContainer, process1Of } from '../../support/container.ts';
import { naming } from '../../support/messages.ts';
import { keepErrorsOf } from '../../support/output.ts';
import { freePort } from '../../support/ports.ts';
import { variants } from '../../support/seeds.ts';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
const COOKIE = 'command_line_cookie';

let directory: string;
let epmdPort: number;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'beamish-cli-'));
  epmdPort = await freePort();
});
afterAll(() => rm(directory, { recursive: true, force: true }));

function launch(args: readonly string[], env: Record<string, string> = {}): ChildProcess {
  return spawn(process.execPath, [compiled('src/tools/cli/main'), ...args], {
    cwd: ROOT,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ERL_EPMD_PORT: String(epmdPort), BEAMISH_COOKIE: COOKIE, ...env },
  });
}

interface Result {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

async function run(...args: string[]): Promise<Result> {
  const child = launch(args);
  const [out, err, [code]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'close'),
  ]);
  return { code: code as number | null, out, err };
}

async function text(stream: AsyncIterable<unknown> | null): Promise<string> {
  let all = '';
  for await (const chunk of stream ?? []) all += String(chunk);
  return all;
}

class Running {
  readonly child: ChildProcess;
  readonly #events: AsyncIterator<string>;

  constructor(args: readonly string[], env: Record<string, string> = {}) {
    this.child = launch(['start', '--json', ...args], env);
    this.child.stderr?.resume();
    if (this.child.stdout === null) throw new Error('no stdout');
    this.#events = createInterface({ input: this.child.stdout })[Symbol.asyncIterator]();
  }

  async event(): Promise<Record<string, unknown>> {
    const { value, done } = await this.#events.next();
    if (done === true) throw new Error('the program has ended');
    return JSON.parse(value) as Record<string, unknown>;
  }

  async eventOf(kind: string): Promise<Record<string, unknown>> {
    for (;;) {
      const event = await this.event();
      if (event.event === kind) return event;
    }
  }

  async end(signal: NodeJS.Signals): Promise<unknown> {
    const closed = once(this.child, 'close');
    this.child.kill(signal);
    for (let next = await this.#events.next(); next.done !== true; next = await this.#events.next()) {
      // Read everything, so that the pipe can close.
    }
    return (await closed)[0];
  }
}

async function moduleFile(name: string, body: string): Promise<string> {
  const file = join(directory, name);
  const library = pathToFileURL(compiled('src/index')).href;
  await writeFile(
    file,
    `import { actor, entity, singleton, tuple, atom } from ${JSON.stringify(library)};\n${body}`,
  );
  return file;
}

describe('beamish start --cores', () => {
  // With one core no nodes would connect, and with 64 cores the tests would take long.
  const count = 3;
  const preload = `import os from 'node:os';
    import { syncBuiltinESMExports } from 'node:module';
    os.availableParallelism = () => ${count};
    syncBuiltinESMExports();`;
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}` };

  it('runs one node for each core, which connect to each other, and stops them all', async () => {
    const all = new Running(['--cores', '--name', 'shop@127.0.0.1', '--no-gossip'], env);
    const up: Record<string, unknown>[] = [];
    const connected = new Set<string>();
    while (up.length < count || connected.size < count * (count - 1)) {
      const event = await all.event();
      if (event.event === 'up') up.push(event);
      if (event.event === 'nodeup') connected.add(`${event.node} ${event.name}`);
    }
    const names = [
      'shop@127.0.0.1',
      ...Array.from({ length: count - 1 }, (_, i) => `shop-${i + 2}@127.0.0.1`),
    ];
    expect(up.map(({ name }) => name).sort()).toEqual(names.sort());
    expect(new Set(up.map(({ port }) => port)).size).toBe(count);
    const closed = once(all.child, 'close');
    // systemd sends the signal to all processes of a service.
    for (const pid of [...childrenOf(all.child), all.child.pid!]) process.kill(pid, 'SIGTERM');
    for (let stopped = 0; stopped < count; stopped += 1) await all.eventOf('stopped');
    expect(await closed).toEqual([0, null]);
    expect((await run('epmd')).out).not.toContain('shop');
  });

  it('stops all nodes and says why if the second one cannot start', { tags: 'slow' }, async () => {
    const taken = new Running(['--name', 'taken-2@127.0.0.1', '--no-gossip']);
    await taken.eventOf('up');
    const child = launch(['start', '--cores', '--name', 'taken@127.0.0.1', '--no-gossip'], env);
    const [out, err, [code]] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    await taken.end('SIGTERM');
    expect(err).toMatch(/taken-2[\s\S]*\nbeamish: a node could not start; see the error above\n$/);
    expect(err).not.toMatch(/^\s+at /m);
    expect(out).toContain('taken@127.0.0.1 has stopped');
    expect(code).toBe(1);
  });

  it('starts a crashed first node with the same name, and with the others as peers', {
    tags: 'slow',
  }, async () => {
    const all = new Running(['--cores', '--no-gossip'], { ...env, BEAMISH_HOST: '127.0.0.1' });
    const { name } = await all.eventOf('up');
    for (let started = 1; started < count; started += 1) await all.eventOf('up');
    const flagsOf = (pid: number) => readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
    const peerCounts = () =>
      childrenOf(all.child).map((pid) => flagsOf(pid).filter((flag) => flag === '--peer').length);
    process.kill(childrenOf(all.child).find((pid) => !flagsOf(pid).includes('--name'))!, 'SIGKILL');
    const again = await all.eventOf('up');
    const counts = peerCounts();
    await all.end('SIGTERM');
    expect(again.name).toBe(name);
    expect(counts).toEqual([2, 2, 2]);
  });

  it('stops all nodes when it is killed itself', { tags: 'slow' }, async () => {
    const all = new Running(['--cores', '--name', 'killed@127.0.0.1', '--no-gossip'], env);
    await all.eventOf('nodeup');
    await all.end('SIGKILL');
    // The first node was the port mapper.
    await expect.poll(async () => (await run('epmd')).code, { interval: 500 }).not.toBe(0);
  });
});

it('a command prints its whole output to a slow reader', { tags: 'slow' }, async () => {
  const storage = join(directory, 'large');
  await states(files(storage)).put('cart/large', { text: 'x'.repeat(2_000_000) });
  const child = launch(['states', 'show', `files:${storage}`, 'cart/large']);
  await once(child.stdout!, 'readable');
  // Longer than the program lets loaded modules go on.
  await Promise.race([once(child, 'exit'), setTimeout(1_500)]);
  expect(await text(child.stdout)).toSatisfy((out: string) => out.length > 2_000_000);
});

describe('the command', () => {
  let shop: Running;

  beforeAll(async () => {
    const file = await moduleFile(
      'stock.mjs',
      `export const Worker = actor('worker', () => ({ work: () => 'done' }));
       const Stock = actor('stock', (self, n) => ({
         get: () => n,
         add: (by) => (n += by),
         pair: () => tuple(atom('ok'), n),
         list: () => ({ items: [1, 'two', null, true] }),
         echo: (value) => value,
         openAccounts: (keys) => Promise.all(keys.map((key) => self.call(Account(key), 'open'))),
       }));
       export default (node) => void node.spawn(Stock, [10], { name: 'stock' });
       export const Account = entity('account', () => ({ open: () => 'opened' }));
       export const Queue = singleton('queue', () => ({ submit: (job) => job }));`,
    );
    shop = new Running(['--name', 'shop@127.0.0.1', '--no-gossip', '--load', file]);
    const up = await shop.event();
    expect(up).toEqual({ event: 'up', name: 'shop@127.0.0.1', port: expect.any(Number) });
    expect(up.port).toBeGreaterThan(0);
  });
  afterAll(async () => {
    await shop.end('SIGTERM');
  });

  it('`ping` prints how long the answer took', async () => {
    const { code, out } = await run('ping', 'shop@127.0.0.1');
    expect(out).toMatch(/^pong from shop@127\.0\.0\.1 in \d+\.\d\d ms\n$/);
    expect(code).toBe(0);
  });

  it('`call` accepts JSON arguments, also negative numbers', async () => {
    expect(await run('call', 'shop@127.0.0.1', 'stock', 'add', '-2')).toEqual({
      code: 0,
      out: '8\n',
      err: '',
    });
    expect(await run('call', 'shop@127.0.0.1', 'stock', 'list')).toMatchObject({
      out: '{"items":[1,"two",null,true]}\n',
    });
    expect(await run('call', 'shop@127.0.0.1', 'stock', 'echo', '{"a":["b",1.5]}', '--json')).toMatchObject({
      out: '{"result":{"a":["b",1.5]}}\n',
    });
  });

  it('`call` starts the process of an entity, and says so if no node has the entity', async () => {
    expect((await run('call', 'shop@127.0.0.1', 'account/b', 'open')).out).toBe('"opened"\n');
    expect((await run('call', 'shop@127.0.0.1', 'shed/1', 'open')).err).toMatch(
      naming('no connected node', 'shed', 'option entities'),
    );
  });

  it('`call` prints tuples in Erlang syntax', { tags: 'slow' }, async () => {
    const call = async (...args: string[]) => (await run('call', 'shop@127.0.0.1', 'stock', ...args)).out;
    const count = Number(await call('add', '0'));
    expect(await call('pair')).toBe(`{ok,${count}}\n`);
    expect(await call('pair', '--json')).toBe(`{"term":"{ok,${count}}"}\n`);
  });

  it('`entities` shows all entities, the keys of one entity, and where a key lives', {
    timeout: 180_000,
    tags: 'slow',
  }, async () => {
    await run('call', 'shop@127.0.0.1', 'stock', 'openAccounts', '["b", "a", "c"]');
    const all = await run('entities', 'shop@127.0.0.1');
    expect(all.err).toBe('');
    expect(all.out.split('\n')).toEqual([
      'entity   node            shards  running  alarms  state',
      'account  shop@127.0.0.1    1024        3       0  ready',
      'queue    shop@127.0.0.1       1        1       0  ready',
      '',
      'shop@127.0.0.1 decides where keys live',
      '',
    ]);
    const page = await run('entities', 'shop@127.0.0.1', 'account', '--limit', '2');
    expect(page.out).toMatch(
      /\n\nkey {2}process\na {4}runs on shop@127\.0\.0\.1\nb {4}runs on shop@127\.0\.0\.1\n\n.* --after=b\n$/,
    );
    const rest = await run('entities', 'shop@127.0.0.1', 'account', '--after=b', '--json');
    expect(JSON.parse(rest.out)).toMatchObject({
      hosts: [{ entity: 'account', node: 'shop@127.0.0.1' }],
      keys: [{ key: 'c', node: 'shop@127.0.0.1' }],
      hasMore: false,
    });
    expect((await run('entities', 'shop@127.0.0.1', 'account', 'a')).out).toMatch(
      /^key {6}account\/a\nnode {5}shop@127\.0\.0\.1\nprocess {2}runs since \d{4}-\S+Z\nshard {4}\d+, given to the node by shop@127\.0\.0\.1\n$/,
    );
    expect((await run('entities', 'shop@127.0.0.1', 'account', 'z')).out).toMatch(
      /the next message starts it/,
    );
    expect((await run('entities', 'shop@127.0.0.1', 'queue')).out).toMatch(
      /^key {6}queue\n.*\n.* runs since/,
    );
  });

  it('`debug` changes the log of a running node', { tags: 'slow' }, async () => {
    expect((await run('debug', 'shop@127.0.0.1', 'discovery', 'on')).out).toBe(
      'shop@127.0.0.1: debug discovery on\n',
    );
    expect((await run('debug', 'shop@127.0.0.1', 'discovery', 'off', '--json')).out).toBe(
      '{"node":"shop@127.0.0.1","area":"discovery","on":false}\n',
    );
    const wrong = await run('debug', 'shop@127.0.0.1', 'weather', 'on');
    expect(wrong.err).toMatch(naming(/^beamish: /, 'node, epmd, discovery', 'on or off', 'got "weather"'));
  });

  it('`epmd` lists the nodes of a machine, and `nodes` lists the connections of a node', {
    tags: 'slow',
  }, async () => {
    const depot = new Running(['--name', 'depot@127.0.0.1', '--no-gossip']);
    await depot.eventOf('up');
    expect((await run('epmd')).out).toMatch(/^depot {2}\d+\nshop {3}\d+\n$/);
    expect(JSON.parse((await run('epmd', '--json')).out)).toMatchObject([
      { name: 'depot' },
      { name: 'shop' },
    ]);
    expect((await run('nodes', 'shop@127.0.0.1', '--json')).out).toBe('[]\n');
    expect(await depot.end('SIGINT')).toBe(0);
    // The port mapper removes the name when the node ends.
    expect(JSON.parse((await run('epmd', '--json')).out)).toMatchObject([{ name: 'shop' }]);
  });

  it('prints an error as one line on stderr, and has a different exit code for each kind of error', {
    timeout: 180_000,
    tags: 'slow',
  }, async () => {
    const cases: [string[], RegExp, code?: number][] = [
      [['call', 'shop@127.0.0.1', 'nobody', 'get'], /has no process nobody/],
      [['call', 'shop@127.0.0.1', 'stock', 'nope'], /\{undef,\s?nope\}/],
      [
        ['call', 'shop@127.0.0.1', 'stock', 'add', 'two'],
        /argument 1 of add is not JSON: two; .* stock\/add/,
        2,
      ],
      [
        ['entities', 'shop@127.0.0.1', 'shed'],
        /no connected node has shed .*; known entities: account, queue$/m,
      ],
      [['call', 'shop@127.0.0.1', 'stock', 'add', '9007199254740993'], /JSON would round/, 2],
      [['send', 'shop@127.0.0.1', 'stock', '[9007199254740993]'], /JSON would round/, 2],
      [['entities', 'shop@127.0.0.1', '--after', 'a'], /--limit and --after need an ENTITY/, 2],
      [['ping', 'gone@127.0.0.1'], /cannot connect to gone.*run: beamish doctor gone@127\.0\.0\.1$/m, 3],
      [['ping', 'shop@127.0.0.1', '--cookie', 'wrong'], /handshake/, 3],
      [['ping', 'shop'], /expected the name of a node, .* got "shop"/, 2],
      [['start', '--name', 'shop@127.0.0.1', '--no-gossip'], /already/],
      [['start', '--load', join(directory, 'absent.mjs')], /the file does not exist/, 2],
      [['start', '--multicast-addr', '10.0.0.1'], /multicast/],
      [['dashboard', 'shop@127.0.0.1', '--host', ''], /--host needs an address/, 2],
      [['dance'], /unknown command dance; the commands are new, start, top, dashboard, ps/, 2],
    ];
    for (const [args, text, expected = 1] of variants(cases, 3)) {
      const { code, out, err } = await run(...args);
      expect(err).toMatch(/^beamish: [^\n]+\n$/);
      expect(err).toMatch(text);
      expect(err).not.toContain(COOKIE);
      expect(out).toBe('');
      expect(code).toBe(expected);
    }
  });
});

describe('`beamish start`', () => {
  it('stops cleanly on SIGINT, SIGTERM and SIGHUP, also while a function of a loaded module runs', {
    tags: 'slow',
  }, async () => {
    const file = await moduleFile('endless.mjs', 'export default () => new Promise(() => {});');
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
      const node = new Running(['--name', 'brief@127.0.0.1', '--no-gossip', '--load', file]);
      await node.eventOf('up');
      expect(await node.end(signal)).toBe(0);
    }
  });

  it('ends when its node is stopped from outside, also if a loaded module keeps a timer', {
    tags: 'slow',
  }, async () => {
    const file = await moduleFile('timer.mjs', 'export default () => void setInterval(() => {}, 1_000);');
    const node = new Running(['--name', 'busy@127.0.0.1', '--no-gossip', '--load', file]);
    await node.eventOf('up');
    const closed = once(node.child, 'close');
    expect((await run('stop', 'busy@127.0.0.1')).code).toBe(0);
    expect(await closed).toEqual([0, null]);
  });

  it('exits with 1 if its node stops itself for a renamed field', { tags: 'slow' }, async () => {
    // The node cannot read a custom backend by itself, so only the first load shows it the old field.
    const file = await moduleFile(
      'renamed.mjs',
      `const storage = {
         open: async (key) => ({ state: key === 'wallet/ada' ? { credit: 100 } : undefined, token: 1 }),
         save: async () => {},
         remove: async () => {},
         due: async () => [],
         keys: async () => ['ada'],
       };
       export const Wallet = entity('wallet', { state: { balance: 0 }, storage }, () => ({ read() {} }));
       export default (node) => node.client(Wallet('ada')).read().catch(() => {});`,
    );
    const { code, err } = await run('start', '--no-gossip', '--load', file);
    expect(err).toContain('STATE_FIELD_RENAMED');
    expect(code).toBe(1);
  });

  it('adds an address of this machine to a name without a host', { tags: 'slow' }, async () => {
    const node = new Running(['--name', 'nearby', '--no-gossip']);
    expect(await node.eventOf('up')).toMatchObject({ name: 'nearby@127.0.0.1' });
    await node.end('SIGTERM');
    const other = new Running(['--name', 'nearby', '--no-gossip'], { BEAMISH_HOST: 'localhost' });
    expect(await other.eventOf('up')).toMatchObject({ name: 'nearby@localhost' });
    await other.end('SIGTERM');
  });

  it('refuses a module without actors and without a default function', async () => {
    const file = await moduleFile('empty.mjs', 'export const answer = 42;');
    const { code, err } = await run('start', '--no-gossip', '--load', file);
    expect(err).toMatch(/^beamish: .*empty\.mjs exports no actor\(\), .*\n$/);
    expect(code).toBe(2);
  });

  it('uses TLS with `--tls cookie`, and so does `beamish ping`', { tags: 'slow' }, async () => {
    const node = new Running(['--name', 'sealed@127.0.0.1', '--no-gossip', '--tls', 'cookie']);
    await node.eventOf('up');
    expect(await run('ping', 'sealed@127.0.0.1', '--tls', 'cookie')).toMatchObject({ code: 0, err: '' });
    expect((await run('ping', 'sealed@127.0.0.1')).err).toMatch(/the peer speaks TLS.*option tls/);
    expect((await run('ping', 'sealed@127.0.0.1', '--tls', 'yes')).err).toMatch(/expected the word 'cookie'/);
    expect(await node.end('SIGTERM')).toBe(0);
  });

  it('prints events when other nodes connect and disconnect', { tags: 'slow' }, async () => {
    const node = new Running(['--name', 'watch@127.0.0.1', '--no-gossip']);
    await node.eventOf('up');
    await run('ping', 'watch@127.0.0.1');
    expect(await node.eventOf('nodeup')).toMatchObject({ name: expect.stringMatching(/^beamish-cli-/) });
    expect(await node.eventOf('nodedown')).toMatchObject({ name: expect.stringMatching(/^beamish-cli-/) });
    expect(await node.end('SIGTERM')).toBe(0);
  });
});

it('`beamish start` writes log lines of level info and above to stderr', async () => {
  const node = new Running(['--no-gossip'], { ERL_EPMD_PORT: String(await freePort()) });
  let log = '';
  node.child.stderr?.on('data', (chunk) => {
    log += String(chunk);
  });
  await node.eventOf('up');
  await node.end('SIGTERM');
  expect(log).toMatch(/Z info \S+ epmd: this node is the port mapper/);
  expect(log).not.toContain(' debug ');
});

it('start --load says what a TypeScript file lacks', async () => {
  const load = async (name: string, code: string): Promise<string> => {
    await writeFile(join(directory, name), code);
    return (await run('start', '--load', join(directory, name))).err;
  };
  expect(await load('enum.mts', 'export enum Size { small }')).toMatch(/enum.*--import tsx/);
  expect(await load('importer.mts', "import './absent.ts';")).toMatch(/Cannot find module .*absent\.ts/);
});

it.runIf(existsSync('/dev/full'))(
  'a full disk causes an error on stderr and the exit code 1',
  { tags: 'slow' },
  async () => {
    const full = openSync('/dev/full', 'w');
    const end = async (argument: string, stdout: 'pipe' | number, stderr: 'pipe' | number) => {
      const child = spawn(process.execPath, [compiled('src/tools/cli/main'), argument], {
        cwd: ROOT,
        stdio: ['ignore', stdout, stderr],
      });
      const [err, [code]] = await Promise.all([text(child.stderr), once(child, 'close')]);
      return { err, code };
    };
    expect(await end('--help', full, 'pipe')).toEqual({
      err: 'beamish: cannot write the output: ENOSPC\n',
      code: 1,
    });
    expect(await end('dance', 'pipe', full)).toEqual({ err: '', code: 2 });
    expect(await end('--help', 'pipe', full)).toEqual({ err: '', code: 0 });
    closeSync(full);
  },
);

describeContainer('as process 1 of a container, the command line', () => {
  it('ends by a signal for which a command does not listen', async () => {
    const file = await moduleFile(
      'waits.mjs',
      "console.log('loading'); await new Promise((resolve) => setTimeout(resolve, 1_000_000));",
    );
    const [program, ...args] = [
      ...CONTAINER,
      process.execPath,
      compiled('src/tools/cli/main'),
      'start',
      '--load',
      file,
    ];
    const child = spawn(program!, args, { cwd: ROOT, stdio: ['ignore', 'pipe', 'pipe'] });
    keepErrorsOf(child);
    const closed = once(child, 'close');
    await once(createInterface({ input: child.stdout }), 'line');
    process.kill(process1Of(child), 'SIGTERM');
    expect(await closed).toEqual([143, null]);
  });
});

describe('--help', () => {
  it('explains the program and each command', { tags: 'slow' }, async () => {
    const overview = await run('--help');
    expect(overview.code).toBe(0);
    const commands = ['start', 'ping', 'nodes', 'entities', 'call', 'epmd', 'doctor'];
    for (const command of commands) expect(overview.out).toContain(`\n  ${command}`);
    for (const command of variants(commands, 6)) {
      const { code, out } = await run(command, '--help');
      expect(out).toMatch(new RegExp(`^Usage: beamish ${command} `));
      expect(code).toBe(0);
    }
    expect((await run('--version')).out).toMatch(/^\d+\.\d+\.\d+(-dev)?\n$/);
  });
});

describeBeam('with a real Erlang node, the command line', () => {
  let beam: Beam;

  beforeAll(async () => {
    // This Beamish node is the port mapper, with which the Erlang node registers.
    const mapper = new Running(['--name', 'mapper@127.0.0.1', '--no-gossip']);
    await mapper.eventOf('up');
    beam = await startBeam({ name: 'erl_cli@127.0.0.1', cookie: COOKIE, epmdPort });
    return async () => {
      await beam.stop();
      await mapper.end('SIGTERM');
    };
  });

  it('can ping the node and list its connections', { tags: 'slow' }, async () => {
    expect(await run('ping', 'erl_cli@127.0.0.1')).toMatchObject({ code: 0, err: '' });
    await beam.eval("net_adm:ping('mapper@127.0.0.1')");
    expect(await run('nodes', 'erl_cli@127.0.0.1')).toEqual({ code: 0, out: 'mapper@127.0.0.1\n', err: '' });
  });
});
