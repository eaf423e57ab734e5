/**
 * The life of a shop, from `beamish new` to the erasure of a customer, with the packed package, pm2 and PostgreSQL. The shop's files are in
 * shop/. The story is the test at the end of this file. After each part, it counts the effects at the fake providers.
 *
 * The name of an order begins with its part, as in `deploy-3`. A long job is a request that the providers hold until the story releases it.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished, vi } from 'vitest';
import { needs } from '../support/needs.ts';
import { keepOutput } from '../support/output.ts';
import { npmInstall, run, sharedPackage } from '../support/packed.ts';
import { freePort } from '../support/ports.ts';
import { PostgresServer } from '../support/postgres.ts';
import { type Effect, Providers } from '../support/providers.ts';

const SHOP = join(import.meta.dirname, 'shop');
const CUSTOMERS = ['ada', 'ben', 'cleo', 'dora'];
/** Every fifth order is sold out. */
const TEN_ITEMS = Array.from({ length: 10 }, (_, index) => (index % 5 === 4 ? 'unicorn' : 'tea'));
const EFFECTS_OF_TEN = { reserve: 10, charge: 10, ship: 8, mail: 8, refund: 2, release: 2 };
/** On a busy machine, 100,000 rows would take minutes. */
const ROWS = 10_000;

/** Repeats the assertions until they hold. The timeout only ends a test that hangs. */
const eventually = <T>(check: () => T | Promise<T>) => vi.waitFor(check, { interval: 100, timeout: 180_000 });

function killGroup(leader: number): void {
  try {
    process.kill(-leader, 'SIGKILL');
  } catch {
    // All of its processes have ended.
  }
}

/** A developer's machine: a folder that is also the home, and programs that end with the test. */
class Machine {
  readonly home = mkdtempSync(join(tmpdir(), 'beamish-shop-'));
  readonly app = join(this.home, 'shop');
  readonly #logs = join(this.home, 'logs');
  readonly #env: NodeJS.ProcessEnv;
  readonly #running = new Map<number, Promise<unknown>>();
  #commands = 0;
  #isOver = false;

  constructor(variables: NodeJS.ProcessEnv) {
    this.#env = {
      ...process.env,
      ...variables,
      // A new user has no cookie. An empty DATABASE_URL would hide that of `.env`.
      BEAMISH_COOKIE: undefined,
      DATABASE_URL: undefined,
      PATH: `${this.app}/node_modules/.bin:${this.home}/node_modules/.bin:${process.env.PATH}`,
      HOME: this.home,
      BEAMISH_HOST: '127.0.0.1',
      PM2_HOME: join(this.home, 'pm2'),
      PM2_DISABLE_VERSION_CHECK: 'true',
      PM2_DISCRETE_MODE: 'true',
      npm_config_update_notifier: 'false',
    };
    mkdirSync(this.#logs);
    onTestFinished(() => this.#end());
  }

  /** Starts a program in the shop's folder, in its own process group. Its output goes to the log `name`. */
  start(name: string, [program, ...args]: readonly string[], variables = {}) {
    // After a timeout, the story goes on.
    if (this.#isOver) throw new Error('the test has ended');
    const log = openSync(join(this.#logs, `${name}.log`), 'w');
    const env = { ...this.#env, ...variables };
    const child = spawn(program!, args, { cwd: this.app, env, detached: true, stdio: ['ignore', log, log] });
    closeSync(log);
    const ended = once(child, 'exit').then(([code]) => {
      this.#running.delete(child.pid!);
      killGroup(child.pid!);
      return code;
    });
    if (child.pid !== undefined) this.#running.set(child.pid, ended);
    return { ended, pressCtrlC: () => process.kill(-child.pid!, 'SIGINT') };
  }

  /** Returns the output of a command, which must succeed. */
  async run(...command: string[]): Promise<string> {
    const name = `command-${this.#commands++}`;
    const code = await this.start(name, command).ended;
    const output = this.log(name);
    rmSync(join(this.#logs, `${name}.log`));
    expect(code, `${command.join(' ')}\n${output}`).toBe(0);
    return output;
  }

  log(name: string): string {
    const file = join(this.#logs, `${name}.log`);
    return existsSync(file) ? readFileSync(file, 'utf8') : '';
  }

  /** The servers in a log, the oldest first. */
  servers(name: string) {
    const log = this.log(name);
    return [...log.matchAll(/^(\d+) serves as (\S+)\n/gm)].map(([, pid, node]) => ({
      pid: Number(pid),
      node: node!,
      hasDrain: log.includes(`\n${pid} drains\n`),
      hasStopped: log.includes(`\n${pid} has stopped\n`),
    }));
  }

  /** Saves the shop's entities with these replacements. */
  edit(...changes: [from: string, to: string][]): void {
    const file = join(this.app, 'src/entities.ts');
    let code = readFileSync(file, 'utf8');
    for (const [from, to] of changes) {
      expect(code).toContain(from);
      code = code.replace(from, to);
    }
    writeFileSync(file, code);
  }

  async #end(): Promise<void> {
    this.#isOver = true;
    for (const pid of this.#running.keys()) killGroup(pid);
    await Promise.all(this.#running.values());
    for (const file of readdirSync(this.#logs))
      keepOutput(`\n${file}:\n${readFileSync(join(this.#logs, file), 'utf8').slice(-4_000)}`);
    rmSync(this.home, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** A running shop from the outside: its port and its providers. */
class Shop {
  readonly port: number;
  readonly providers: Providers;
  /** How many of the providers' requests `effects()` has counted. */
  #counted = 0;

  constructor(port: number, providers: Providers) {
    this.port = port;
    this.providers = providers;
  }

  get variables() {
    return { PORT: String(this.port), PROVIDER_URL: this.providers.url };
  }

  /** Never retries. Each call has its own connection, so that pm2's instances take turns. */
  async call(path: string, ...args: unknown[]) {
    const sent = request(`http://127.0.0.1:${this.port}/${path}`, { method: 'POST', agent: false });
    const [response] = await once(sent.end(JSON.stringify(args)), 'response');
    const body = await text(response);
    if (response.statusCode !== 200) throw new Error(`${path}: ${body}`);
    return JSON.parse(body);
  }

  /** The customers take turns. Returns the names of the orders. */
  order(part: string, items: readonly string[] = TEN_ITEMS): Promise<string[]> {
    return Promise.all(
      items.map(async (item, index) => {
        await this.call(`customer/${CUSTOMERS[index % CUSTOMERS.length]}/order`, `${part}-${index}`, item);
        return `${part}-${index}`;
      }),
    );
  }

  /** Orders ten items, and returns when the providers hold `count` requests for the effect. */
  async orderAndHold(part: string, effect: Effect, count: number): Promise<string[]> {
    this.providers.hold(effect, part);
    const orders = await this.order(part);
    await eventually(() => expect(this.providers.held).toHaveLength(count));
    return orders;
  }

  requests(part: string, outcome: string) {
    return this.providers.requests.filter(
      (one) => one.order.startsWith(`${part}-`) && one.outcome === outcome,
    );
  }

  /** Waits until the orders and their mails have ended. Then counts all effects since the last count, of any order. */
  async effects(orders: readonly string[]): Promise<Partial<Record<Effect, number>>> {
    for (const order of orders)
      await eventually(async () => {
        const status = await this.call(`order/${order}/status`);
        expect(status, order).toMatch(/shipped|cancelled/);
        if (status === 'shipped') expect(await this.call(`mail/${order}/status`), order).toBe('done');
      });
    const { requests } = this.providers;
    const counts: Partial<Record<Effect, number>> = {};
    for (const { effect, outcome } of requests.slice(this.#counted))
      if (outcome === 'done') counts[effect] = (counts[effect] ?? 0) + 1;
    this.#counted = requests.length;
    // In the counts, a doubled effect could hide a missing one.
    const all = requests.filter((one) => one.outcome === 'done').map((one) => `${one.effect} ${one.order}`);
    expect(
      all.filter((effect, index) => all.indexOf(effect) < index),
      'doubled effects',
    ).toEqual([]);
    return counts;
  }
}

const TITLE =
  'a shop has each effect once, from `beamish new` through deploys and outages to a restore drill';

it(TITLE, { ...needs('PostgreSQL'), timeout: 1_200_000 }, async () => {
  const postgres = await PostgresServer.create();
  onTestFinished(() => postgres.close());
  const providers = await Providers.start();
  const shop = new Shop(await freePort(), providers);
  const machine = new Machine({ ...shop.variables, ERL_EPMD_PORT: String(await freePort()) });

  const part = (title: string) => keepOutput(`${new Date().toISOString()} ${title}\n`);
  const script = (...args: string[]) => machine.run('node', ...args);
  const serving = (log = 'shop') => machine.servers(log).filter((server) => !server.hasDrain);
  const instances = (count: number) => eventually(() => expect(serving()).toHaveLength(count));
  const tasks = (action: string, ...args: string[]) =>
    machine.run('beamish', 'tasks', action, serving().at(-1)!.node, ...args, '--timeout=120000');
  const stuck = async () => new Set((await tasks('list', 'order', '--status=stuck')).match(/order\/\S+/g));

  /** Runs a command of pm2 that stops some instances while they send mails. A mail ends only after its instance has begun to drain. */
  async function duringLongJobs(name: string, stops: number, ...command: string[]): Promise<void> {
    const orders = await shop.orderAndHold(name, 'mail', 8);
    const waiting = new Set(serving().map(({ pid }) => pid));
    const releaseInTurn = async () => {
      for (let turn = 0; turn < stops; turn++) {
        const { pid } = await eventually(() => {
          const next = machine.servers('shop').find((server) => server.hasDrain && waiting.has(server.pid));
          expect(next, 'an instance that drains').toBeDefined();
          return next!;
        });
        waiting.delete(pid);
        // The shop takes orders meanwhile.
        orders.push(...(await shop.order(`during-${name}-${turn}`, ['tea'])));
        providers.release(pid);
      }
    };
    await Promise.all([machine.run('pm2', ...command), releaseInTurn()]);
    expect(providers.held.length, 'mails of the instances that stay').toBeLessThan(8);
    providers.release();
    const [all, shipped] = [10 + stops, 8 + stops];
    expect(await shop.effects(orders)).toEqual({
      ...EFFECTS_OF_TEN,
      reserve: all,
      charge: all,
      ship: shipped,
      mail: shipped,
    });
    expect(shop.requests(name, 'repeated'), 'interrupted steps').toEqual([]);
  }

  part('begin as `beamish new`');
  writeFileSync(join(machine.home, 'package.json'), '{}');
  await npmInstall(machine.home, (await sharedPackage()).filename, 'pm2');
  await run('npx', ['beamish', 'new', 'shop'], machine.home);
  await npmInstall(machine.app);
  const dev = machine.start('dev', ['npm', '--script-shell=bash', 'run', 'dev']);
  await eventually(() => expect(machine.log('dev')).toContain('Open http'));
  // Of the template's files, the shop replaces only main.ts. The watcher must see that change last.
  cpSync(SHOP, machine.app, { recursive: true, force: false });
  writeFileSync(join(machine.app, 'src/main.ts'), readFileSync(join(SHOP, 'src/main.ts')));
  await eventually(() => expect(serving('dev')).toHaveLength(1));
  await machine.run('npm', 'run', 'check');
  const where = await script('--input-type=module', '-e', "console.log(import.meta.resolve('beamish'))");
  expect(where).toContain('/shop/node_modules/beamish/dist/');
  expect(await shop.effects([])).toEqual({});

  part('seed by a script beside the server');
  await script('src/seed.ts', ...CUSTOMERS);
  const seeded = CUSTOMERS.map((customer) => `seed-${customer}`);
  expect(await shop.effects(seeded)).toEqual({ reserve: 4, charge: 4, ship: 4, mail: 4 });
  expect(new Set(providers.requests.map(({ pid }) => pid))).toEqual(new Set([serving('dev')[0]!.pid]));

  part('edit in watch mode');
  let orders = await shop.orderAndHold('watch', 'charge', 10);
  const beforeSave = providers.held[0]!.pid;
  machine.edit(['is on its way', 'has left us']);
  // The restart interrupts the charges, and the new server repeats them.
  await eventually(() => expect(providers.held.filter(({ pid }) => pid !== beforeSave)).toHaveLength(10));
  machine.edit(['const DAY =', 'const DAY = =']);
  await eventually(() => expect(machine.log('dev')).toContain('ERR_INVALID_TYPESCRIPT_SYNTAX'));
  providers.release();
  machine.edit(['const DAY = =', 'const DAY =']);
  expect(await shop.effects(orders)).toEqual(EFFECTS_OF_TEN);
  expect(providers.requests.findLast(({ effect }) => effect === 'mail')!.text).toBe('Your order has left us');
  dev.pressCtrlC();
  await dev.ended;

  part('run under pm2');
  // Without a daemon, pm2 and its instances stay in the process group that ends with the test.
  machine.start('pm2', ['pm2', 'start', 'ecosystem.config.cjs', '--no-daemon']);
  await instances(2);
  await duringLongJobs('pm2', 2, 'reload', 'shop');

  part('move from local() to PostgreSQL, with orders that wait for a retry');
  providers.down.add('ship');
  orders = await shop.order('move');
  await eventually(() =>
    expect(new Set(shop.requests('move', 'down').map(({ order }) => order)).size).toBe(10),
  );
  await machine.run('pm2', 'stop', 'shop');
  providers.down.clear();
  await machine.run('beamish', 'states', 'copy', 'local:data', postgres.url);
  rmSync(join(machine.app, 'data'), { recursive: true });
  writeFileSync(join(machine.app, '.env'), `DATABASE_URL=${postgres.url}\n`);
  await machine.run('pm2', 'start', 'shop');
  await instances(2);
  expect(await shop.effects(orders)).toEqual(EFFECTS_OF_TEN);

  part('deploy during long jobs, and rename a field');
  machine.edit(
    [
      "{ state: { name: ''",
      "{ version: 2, upgrade: ({ name, ...rest }) => ({ ...rest, fullName: name }), state: { fullName: ''",
    ],
    ['self.state.name', 'self.state.fullName'],
  );
  await duringLongJobs('deploy', 2, 'reload', 'shop');
  for (const key of CUSTOMERS)
    expect(await shop.call(`customer/${key}/get`)).toEqual({
      fullName: `${key} Example`,
      email: `${key}@example.test`,
      orders: expect.arrayContaining([`seed-${key}`]),
    });

  part('ship a typo that throws after the charge, and fix it');
  machine.edit(['details.item.', 'details.itme.']);
  await machine.run('pm2', 'reload', 'shop');
  orders = await shop.order('typo');
  await eventually(async () =>
    expect(await stuck()).toEqual(new Set(orders.map((order) => `order/${order}`))),
  );
  expect(await shop.effects([])).toEqual({ reserve: 10, charge: 10 });
  machine.edit(['details.itme.', 'details.item.']);
  await machine.run('pm2', 'reload', 'shop');
  expect(await shop.effects(orders)).toEqual({ ship: 8, mail: 8, refund: 2, release: 2 });

  part('let providers fail: shipping for some attempts, and the stock until runs are stuck');
  providers.down.add('ship').add('release');
  orders = await shop.order('outage');
  await eventually(() => expect(shop.requests('outage', 'down').length).toBeGreaterThanOrEqual(20));
  providers.down.delete('ship');
  await eventually(async () => expect(await stuck()).toEqual(new Set(['order/outage-4', 'order/outage-9'])));
  providers.down.clear();
  await tasks('retry', 'order', '--all');
  expect(await shop.effects(orders)).toEqual(EFFECTS_OF_TEN);

  part('cancel orders during the charge, the sleep and the shipment, and too late');
  for (const effect of ['charge', 'ship'] as const) {
    providers.hold(effect, `cancel-${effect}`);
    orders = await shop.order(`cancel-${effect}`, ['tea', 'tea']);
    await eventually(() => expect(providers.held).toHaveLength(2));
    for (const order of orders) expect(await shop.call(`order/${order}/cancel`)).toBe(true);
    expect(await shop.effects(orders)).toEqual({ reserve: 2, charge: 2, [effect]: 2, refund: 2, release: 2 });
    providers.release();
  }
  orders = await shop.order('cancel-sleep', ['preorder']);
  await eventually(async () => expect(await shop.call('order/cancel-sleep-0/status')).toBe('paid'));
  await tasks('cancel', 'order/cancel-sleep-0');
  expect(await shop.call('order/seed-ada/cancel')).toBe(false);
  expect(await shop.effects(orders)).toEqual({ reserve: 1, charge: 1, refund: 1, release: 1 });

  part('import rows beside orders');
  const rows = Array.from({ length: ROWS }, (_, index) => `p${index},${index}`);
  writeFileSync(join(machine.app, 'products.csv'), rows.join('\n'));
  const products = () =>
    postgres.query(`
      SELECT (state->>'imports')::int AS imports, count(*)::int FROM beamish.states
      WHERE entity = 'product' AND key = 'p' || (state->>'cents') GROUP BY 1`);
  [orders] = await Promise.all([
    eventually(async () => expect(await products()).not.toEqual([])).then(() => shop.order('import')),
    script('src/import.ts', 'products.csv'),
  ]);
  expect(await products()).toEqual([{ imports: 1, count: ROWS }]);
  expect(await shop.effects(orders)).toEqual(EFFECTS_OF_TEN);

  part('scale up, and down during long jobs');
  [orders] = await Promise.all([shop.order('up'), machine.run('pm2', 'scale', 'shop', '4')]);
  await instances(4);
  expect(await shop.effects(orders)).toEqual(EFFECTS_OF_TEN);
  await duringLongJobs('down', 3, 'scale', 'shop', '1');

  part('back up while orders are open');
  const dump = (...flags: string[]) =>
    machine.run(join(postgres.bin, 'pg_dump'), '--schema=beamish', ...flags, postgres.url);
  const open = await shop.orderAndHold('backup', 'ship', 10);
  await dump('--format=custom', '--file=beamish.dump');
  providers.release();
  expect(await shop.effects(open)).toEqual(EFFECTS_OF_TEN);

  part('rehearse a restore beside production, with the same cookie and other providers');
  const drill = new Shop(await freePort(), await Providers.start());
  const DATABASE_URL = postgres.urlOf('drill');
  await postgres.query('CREATE DATABASE drill');
  const flags = ['--single-transaction', '--no-owner', '--no-privileges', `--dbname=${DATABASE_URL}`];
  await machine.run(join(postgres.bin, 'pg_restore'), ...flags, 'beamish.dump');
  const copy = machine.start('drill', ['node', 'src/main.ts'], {
    ...drill.variables,
    DATABASE_URL,
  });
  await eventually(() => expect(serving('drill')).toHaveLength(1));
  expect(await drill.effects(open)).toEqual({ ship: 8, mail: 8, refund: 2, release: 2 });
  // So real providers would have ignored these requests. The mails are new runs, with new keys.
  const keysOf = (one: Shop) =>
    one
      .requests('backup', 'done')
      .flatMap(({ effect, order, key }) => (effect === 'mail' ? [] : `${effect} ${order} ${key}`));
  expect(keysOf(shop)).toEqual(expect.arrayContaining(keysOf(drill)));
  expect(await drill.effects(await drill.order('drill'))).toEqual(EFFECTS_OF_TEN);
  expect(await shop.effects(await shop.order('production'))).toEqual(EFFECTS_OF_TEN);
  expect(await shop.call('order/drill-0/status')).toBe('unknown');
  expect(await drill.call('order/production-0/status')).toBe('unknown');
  copy.pressCtrlC();
  expect(await copy.ended).toBe(0);
  expect(await drill.effects([])).toEqual({});

  part('erase a customer who has an open order');
  await shop.order('erase', ['preorder']);
  await eventually(async () => expect(await shop.call('order/erase-0/status')).toBe('paid'));
  const traces = async (...words: string[]) => {
    const all = await dump();
    return words.filter((word) => all.includes(word) || all.includes(Buffer.from(word).toString('hex')));
  };
  const personal = ['ada Example', 'ada@example.test', 'ben@example.test'];
  expect(await traces(...personal)).toEqual(personal);
  for (const order of (await shop.call('customer/ada/get')).orders)
    for (const entity of ['order', 'mail']) await shop.call(`${entity}/${order}/erase`);
  await shop.call('customer/ada/erase');
  expect(await traces(...personal)).toEqual(['ben@example.test']);
  await expect(shop.order('erased', ['tea'])).rejects.toThrow('unknown customer');
  expect(await stuck()).toEqual(new Set());

  part('close the shop');
  await machine.run('pm2', 'stop', 'shop');
  expect(await shop.effects([])).toEqual({ reserve: 1, charge: 1 });
  await eventually(() => expect(machine.servers('shop').filter((server) => !server.hasStopped)).toEqual([]));
});
