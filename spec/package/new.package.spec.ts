/** `beamish new`, run from an installed package. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  cpSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../src/bridges/browser/index.ts';
import lint from '../../src/tools/lint/index.ts';
import { launchBrowser, paleTexts } from '../support/browser.ts';
import { naming } from '../support/messages.ts';
import { needs } from '../support/needs.ts';
import { keepErrorsOf } from '../support/output.ts';
import {
  linkModules,
  npmInstall,
  type Packed,
  run,
  sharedPackage,
  unpackInto,
  userVariables,
} from '../support/packed.ts';
import { freePort } from '../support/ports.ts';
import { PostgresServer } from '../support/postgres.ts';

const folder = mkdtempSync(join(tmpdir(), 'beamish-new-'));
const user = join(folder, 'user');
let installed: string;
let packed: Packed;

beforeAll(async () => {
  packed = await sharedPackage();
  installed = await unpackInto(user);
  linkModules(user);
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

it.each([
  ['a version', { dependencies: { beamish: '^0.1.0' } }, /^\^\d/],
  ['a tag', { devDependencies: { beamish: 'latest' } }, /^\^\d/],
  ['a tarball', { dependencies: { beamish: 'file:../beamish.tgz' } }, /^file:beamish-.*\.tgz$/],
  ['a Git repository', { dependencies: { beamish: 'git+ssh://git@host/beamish.git' } }, /^file:beamish-/],
  ['a workspace', { dependencies: { beamish: 'workspace:*' } }, /^file:beamish-/],
  [
    'a version that is overridden',
    { dependencies: { beamish: '^0.1.0' }, resolutions: { beamish: 'file:beamish.tgz' } },
    /^file:beamish-/,
  ],
  ['another package that depends on it', {}, /^file:beamish-/],
])(
  'a project made by an installation from %s gets it from there, or as a file',
  async (_from, manifest, expected) => {
    writeFileSync(join(user, 'package.json'), JSON.stringify(manifest));
    const app = join(folder, 'made');
    onTestFinished(() => rmSync(app, { recursive: true }));
    await run(process.execPath, [join(installed, 'dist/cli/main.js'), 'new', app], user);
    const { dependencies } = JSON.parse(readFileSync(join(app, 'package.json'), 'utf8'));
    expect(dependencies.beamish).toMatch(expected);
    const files = readdirSync(app).filter((name) => name.endsWith('.tgz'));
    expect(files.map((name) => `file:${name}`)).toEqual(
      dependencies.beamish.startsWith('file:') ? [dependencies.beamish] : [],
    );
  },
);

it('a project made by an installation with hard links, as by pnpm, gets all files', async () => {
  writeFileSync(join(user, 'package.json'), '{}');
  const app = join(folder, 'made');
  const twin = join(installed, 'dist/twin.js');
  linkSync(join(installed, 'dist/index.js'), twin);
  onTestFinished(() => {
    for (const path of [app, twin]) rmSync(path, { recursive: true });
  });
  await run(process.execPath, [join(installed, 'dist/cli/main.js'), 'new', app], user);
  const { stdout } = await run('tar', ['-tvzf', join(app, basename(packed.filename))], user);
  expect(stdout).toContain('dist/twin.js');
  expect(stdout.split('\n').filter((line) => line.startsWith('h'))).toEqual([]);
});

it('`beamish doctor` works without the package pg, although DATABASE_URL is set', async () => {
  const variables = ['DATABASE_URL=postgres://127.0.0.1/shop', `ERL_EPMD_PORT=${await freePort()}`];
  const doctor = [process.execPath, join(installed, 'dist/cli/main.js'), 'doctor', '--no-gossip'];
  const ask = (...flags: string[]) => run('env', [...variables, ...doctor, '--cookie=c', ...flags], user);
  expect((await ask()).stdout).toMatch(naming('not checked', 'package pg'));
  await expect(ask('--schema=shop')).rejects.toMatchObject({
    stdout: expect.stringContaining('Run: npm install pg'),
    stderr: 'beamish: 1 of 3 checks failed\n',
  });
});

it('the project of `beamish new --cluster` installs all that its check and its test need', async () => {
  writeFileSync(join(user, 'package.json'), '{}');
  await run(process.execPath, [join(installed, 'dist/cli/main.js'), 'new', '--cluster', 'tickets'], folder);
  const app = join(folder, 'tickets');
  await npmInstall(app);
  await run('npm', ['run', 'check'], app);
  expect((await run('npm', ['test'], app)).stdout).toContain('pass 1');
});

describe('the project of `npx beamish new my-app`', { timeout: 600_000 }, () => {
  const parent = join(folder, 'newcomer');
  const app = join(parent, 'my-app');
  let env: NodeJS.ProcessEnv;

  beforeAll(async () => {
    mkdirSync(parent);
    writeFileSync(join(parent, 'package.json'), '{}');
    await npmInstall(parent, packed.filename);
    const { stdout } = await run('npx', ['beamish', 'new', 'my-app'], parent);
    expect(stdout).toContain('cd my-app && npm install && npm start');
    // The new project needs nothing outside of its folder.
    rmSync(join(parent, 'node_modules'), { recursive: true });
    await npmInstall(app);
    // A new user has no cookie. An empty DATABASE_URL would hide that of `.env`.
    const { BEAMISH_COOKIE: _, DATABASE_URL: __, ...variables } = userVariables();
    env = { ...variables, HOME: parent, ERL_EPMD_PORT: String(await freePort()), PORT: '0' };
  }, 600_000);
  beforeEach(() => {
    for (const name of ['data', '.env']) rmSync(join(app, name), { recursive: true, force: true });
  });

  /** Runs `npm start`. Where `sh` is Bash, as on macOS, the app is npm's child, and gets its signals. */
  function spawnApp(more = {}, cwd = app, command = ['start']) {
    const npm = spawn('npm', ['--script-shell=bash', ...command], {
      cwd,
      env: { ...env, ...more },
      detached: true,
    });
    keepErrorsOf(npm);
    let output = '';
    for (const stream of [npm.stdout, npm.stderr]) stream.on('data', (text) => (output += text));
    const ended = once(npm, 'close').then(([code]) => code);
    onTestFinished(async () => {
      if (npm.exitCode === null && npm.signalCode === null) process.kill(-npm.pid!, 'SIGKILL');
      await ended;
    });
    const prints = (pattern: RegExp) => vi.waitUntil(() => pattern.exec(output), { timeout: 300_000 });
    return { ended, prints, output: () => output, pressCtrlC: () => process.kill(-npm.pid!, 'SIGINT') };
  }

  async function appWithPage(more = {}, cwd = app, command?: string[]) {
    const copy = spawnApp(more, cwd, command);
    const [, url, pid] = await copy.prints(/Open (\S+) \(process (\d+)\)/);
    const live = connect(`${url}/live`, { WebSocket, retry: true, timeout: 300_000 });
    onTestFinished(() => live.close());
    return { ...copy, url, pid: Number(pid), live, guest: live.customer('guest') };
  }

  async function shipped(guest) {
    for await (const orders of guest.orders()) if (orders.at(-1)?.status === 'shipped') return orders;
  }

  /** Changes a file until the test ends. */
  function edit(name: string, from: string | RegExp, to: string): void {
    const file = join(app, name);
    const code = readFileSync(file, 'utf8');
    expect(code).toMatch(from);
    onTestFinished(() => writeFileSync(file, code));
    writeFileSync(file, code.replace(from, to));
  }

  it('passes its checks, which leave its shapes as they are', async () => {
    const shapes = () =>
      ['shipped', 'cancelled'].map((name) => readFileSync(join(app, `src/${name}.shapes.json`), 'utf8'));
    const before = shapes();
    expect((await run('npm', ['run', 'check'], app)).stdout).not.toContain('beamish(');
    await run('npm', ['test'], app);
    expect(shapes()).toEqual(before);
  });

  it('has the recommended lint rules, and fails its check if a body reads the clock', async () => {
    expect(JSON.parse(readFileSync(join(app, '.oxlintrc.json'), 'utf8')).rules).toEqual(
      lint.configs.recommended.rules,
    );
    edit('src/customer.ts', '{index}', '{Date.now()}');
    await expect(run('npm', ['run', 'check'], app)).rejects.toThrow('beamish(replay)');
  });

  it('fails its test if a step is renamed', async () => {
    edit('src/customer.ts', "step('cancel'", "step('refund'");
    await expect(run('npm', ['test', '--', '--test-name-pattern=still fit'], app)).rejects.toThrow(
      'would no longer fit',
    );
  });

  it('has a provider that refuses the requests of a cancelled purchase, and no others', async () => {
    const program = `const { fakeProvider: provider } = await import('./src/provider.ts');
      await provider.cancel({ id: 'ada/10', item: 'tea' }, 'key');
      for (const id of ['ada/10', 'ada/1'])
        for (const action of ['charge', 'ship'])
          await provider[action]({ id, item: 'tea' }, action + id).catch((error) => console.log(error.name));`;
    const { stdout } = await run(process.execPath, ['--input-type=module', '-e', program], app);
    expect(stdout.match(/\w+ed|ReplyError/g)).toEqual([
      'cancelled',
      'ReplyError',
      'ReplyError',
      'charged',
      'shipped',
    ]);
  });

  describe('with the tools of the manual', () => {
    const manual = (page: string) => readFileSync(new URL(`../../docs/${page}.md`, import.meta.url), 'utf8');
    const watchers = manual('getting-started/installation') + manual('../examples/new/README');
    const write = (name: string, text: string) => writeFileSync(join(app, name), text);

    beforeAll(async () => {
      await npmInstall(app, '--no-save', 'jest', '@swc/jest', '@swc/core', 'vitest', 'nodemon', 'pino');
      const [, name, config] = /^\/\/ (jest\.config\.\w+)\n([^`]+)/m.exec(manual('testing/actors'));
      write(name, config);
      cpSync(new URL('../support/tooling/cases.js', import.meta.url), join(app, 'cases.js'));
    }, 600_000);

    it.each([/^npm run dev/m, /^npx nodemon.*/m].map((line) => line.exec(watchers)[0]))(
      'finishes a step that ten saves have interrupted under `%s`',
      async (command) => {
        const endless = '(console.log("charging 0"), new Promise(() => {}))';
        edit('src/provider.ts', "record('charged', purchase, key)", endless);
        // So a restart that drains never ends, or the watcher says that it kills the app.
        edit('src/main.ts', '10_000', '3_600_000');
        const dev = await appWithPage({ PORT: String(await freePort()) }, app, [
          'exec',
          '-c',
          command.replace('npx ', ''),
        ]);
        expect((await fetch((await dev.prints(/Dashboard: (\S+)/))[1])).status).toBe(200);
        await dev.guest.order('tea');
        for (let save = 0; save < 10; save++) {
          await dev.prints(new RegExp(`charging ${save}`));
          edit('src/provider.ts', `charging ${save}`, `charging ${save + 1}`);
        }
        await dev.prints(/charging 10/);
        edit('src/provider.ts', 'new Promise(() => {})', "record('charged', purchase, key)");
        await dev.prints(/has shipped/);
        expect(readFileSync(join(app, 'data/provider.log'), 'utf8').match(/^\w+/gm)).toEqual([
          'charged',
          'shipped',
        ]);
        expect(dev.output()).not.toMatch(/stuck|killing|Cannot listen/i);
      },
    );

    it('gives pino the error of a step, with its key and its stack', async () => {
      const [, setup] = /```js\n(import pino[^`]+)const node/.exec(manual('operations/monitoring'));
      edit('src/main.ts', 'const node = await startNode({', `${setup}$& log,`);
      edit('src/provider.ts', "record('charged', purchase, key)", "Promise.reject(new TypeError('no card'))");
      const copy = await appWithPage();
      await copy.guest.order('tea');
      expect(JSON.parse((await copy.prints(/^\{.*"err".*\n/m))[0])).toMatchObject({
        code: expect.any(String),
        key: 'customer/guest',
        task: 'fulfil',
        step: expect.stringContaining('charge'),
        err: { type: 'TypeError', stack: expect.stringContaining('provider.ts') },
      });
    });

    it('passes its tests in Jest', async () => {
      edit('src/customer.test.ts', /.*'node:test';/, '');
      expect((await run('npx', ['jest', '--testTimeout=600000', 'customer'], app)).stderr).toContain(
        '3 passed',
      );
    });

    it.each([
      ['jest', 'cases(globalThis, jest)'],
      ['vitest', "const vitest = await import('vitest'); cases(vitest, vitest.vi)"],
    ])(
      'hangs no call under the fake timers of %s, even if they begin before the import',
      async (runner, code) => {
        onTestFinished(() => {
          for (const name of ['timers.test.js', 'timers-first.test.js']) rmSync(join(app, name));
        });
        write('timers.test.js', `import { cases } from './cases.js'; ${code}`);
        write(
          'fake.js',
          `${runner === 'jest' ? 'jest' : "import { vi } from 'vitest'; vi"}.useFakeTimers();`,
        );
        write('timers-first.test.js', `import './fake.js'; import './timers.test.js';`);
        const { stdout, stderr } = await run(
          'npx',
          [runner, 'timers', '--watch=false', '--testTimeout=60000'],
          app,
        );
        expect(stdout + stderr).toContain('44 passed');
      },
    );

    it('can export what Beamish returns with `declaration: true`', async () => {
      onTestFinished(() => rmSync(join(app, 'src/exports.ts')));
      cpSync(new URL('../support/tooling/exports.ts', import.meta.url), join(app, 'src/exports.ts'));
      await run('npx', ['tsc', '--declaration'], app);
    });
  });

  it.each(['charge', 'ship'])('fails its test if the step %s has no idempotency key', async (step) => {
    edit('src/customer.ts', `${step}(purchase, idempotencyKey)`, `${step}(purchase)`);
    await expect(run('npm', ['test'], app)).rejects.toThrow(
      new RegExp(`'${step} tea',[\\s#+]+'${step} tea'`),
    );
  });

  it('shows orders live, as text, also on a phone', needs('Chromium'), async () => {
    const { url } = await appWithPage();
    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const context = await browser.newContext({ viewport: { width: 390, height: 700 } });
    context.setDefaultTimeout(0);
    const errors: unknown[] = [];
    context.on('weberror', (error) => errors.push(error.error()));
    const [one, other] = [await context.newPage(), await context.newPage()];
    for (const page of [one, other]) await page.goto(url);
    const items = ['<img src=x onerror=alert(1)>', 'W'.repeat(80), 'tea'];
    // So the server refuses the last item.
    await one.getByLabel('Item').evaluate((input) => input.removeAttribute('pattern'));
    for (const item of [...items, ' ']) {
      await one.getByLabel('Item').fill(item);
      await one.getByRole('button').click();
    }
    await one.getByRole('alert').getByText(/\S/).waitFor();
    await other.locator('li', { hasText: 'shipped' }).first().waitFor();
    const rows = await other.locator('li').evaluateAll((all) => all.map((li) => li.firstChild.data));
    expect(rows).toEqual(items.toReversed());
    expect(await other.evaluate('document.documentElement.scrollWidth')).toBe(390);
    expect([await paleTexts(one), errors]).toEqual([[], []]);
  });

  it('serves only its page, and refuses wrong arguments and the keys of others', async () => {
    const { url, live, guest } = await appWithPage();
    expect(url).toMatch(/^http:\/\/127\.0\.0\.1:/);
    for (const path of ['/package.json', '/main.ts', '//'])
      expect((await fetch(url + path)).status).toBe(404);
    for (const item of [undefined, 1, '', 'x'.repeat(81)])
      await expect(guest.order(item)).rejects.toMatchObject({ code: 'invalid' });
    await expect(live.customer('ada').order('tea')).rejects.toMatchObject({ code: 'forbidden' });
  });

  it('says what to do if its port is taken or is no number', async () => {
    for (const PORT of [new URL((await appWithPage()).url).port, 'abc']) {
      const copy = spawnApp({ PORT });
      expect(await copy.ended).toBe(1);
      expect(copy.output()).toContain(`Cannot listen on 127.0.0.1:${PORT}. Set another PORT`);
    }
  });

  it('stops gracefully at Ctrl+C, and finishes the order after its next start', async () => {
    const first = await appWithPage();
    await first.guest.order('tea');
    first.pressCtrlC();
    expect(await first.ended).toBe(0);
    expect(await shipped((await appWithPage()).guest)).toEqual([{ item: 'tea', status: 'shipped' }]);
  });

  it('refuses new connections while its node drains', async () => {
    edit(
      'src/provider.ts',
      "record('charged', purchase, key)",
      '(console.log("charging"), new Promise(() => {}))',
    );
    edit(
      'src/main.ts',
      'await node.stop({ drain: isDev ? 0 : 10_000',
      'console.log("draining"); await node.stop({ drain: 3_600_000',
    );
    const copy = await appWithPage();
    await copy.guest.order('tea');
    await copy.prints(/charging/);
    copy.pressCtrlC();
    await copy.prints(/draining/);
    await expect(fetch(copy.url)).rejects.toMatchObject({ cause: { code: 'ECONNREFUSED' } });
  });

  it('starts without its development dependencies', async () => {
    const production = join(parent, 'production');
    cpSync(app, production, { recursive: true, filter: (path) => basename(path) !== 'node_modules' });
    await run('npm', ['ci', '--omit=dev', '--prefer-offline', '--no-audit'], production);
    expect((await fetch((await appWithPage({}, production)).url)).status).toBe(200);
  });

  it('stays apart from a copy of the project with the same cookie', async () => {
    const staging = join(parent, 'staging');
    for (const name of ['src', 'package.json'])
      cpSync(join(app, name), join(staging, name), { recursive: true });
    symlinkSync(join(app, 'node_modules'), join(staging, 'node_modules'));
    const cookie = { BEAMISH_COOKIE: 'the-same-secret-in-both-places' };
    for (const copy of [await appWithPage(cookie), await appWithPage(cookie, staging)]) {
      await copy.guest.order('tea');
      expect(await shipped(copy.guest)).toEqual([{ item: 'tea', status: 'shipped' }]);
      expect(copy.output()).not.toContain('Connected to');
    }
  });

  async function failOver(more = {}) {
    const copies = [await appWithPage(more), await appWithPage(more)];
    for (const copy of copies) await copy.prints(/Connected to/);
    await copies[0].guest.order('tea');
    const hasCharged = (copy) => copy.output().includes('has charged');
    const owner = await vi.waitUntil(() => copies.find(hasCharged), { timeout: 300_000 });
    process.kill(owner.pid, 'SIGKILL');
    const other = copies.find((copy) => copy !== owner);
    expect(await shipped(other.guest)).toEqual([{ item: 'tea', status: 'shipped' }]);
    const effects = readFileSync(join(app, 'data/provider.log'), 'utf8').match(/^\w+/gm);
    expect(effects).toEqual(['charged', 'shipped']);
  }

  it('finishes an order in a second copy if the first is killed', () => failOver());

  it('does so with PostgreSQL, if .env has DATABASE_URL', needs('PostgreSQL'), async () => {
    const server = await PostgresServer.create();
    onTestFinished(() => server.close());
    writeFileSync(join(app, '.env'), `DATABASE_URL="${server.url}"\n`);
    await failOver({ BEAMISH_HOST: '127.0.0.1' });
    expect(
      await server.query(
        "SELECT key, state->'orders' AS orders FROM beamish.states WHERE entity NOT LIKE 'beamish.%'",
      ),
    ).toEqual([{ key: 'guest', orders: [{ item: 'tea', status: 'shipped' }] }]);
    expect(readdirSync(join(app, 'data'))).toEqual(['provider.log']);
  });
});
