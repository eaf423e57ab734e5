/** Follows the guides for frameworks, each in a new project of the framework's own starter. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import { describe, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../src/bridges/browser/index.ts';
import { launchBrowser } from '../support/browser.ts';
import { needs } from '../support/needs.ts';
import { answers, WebApp } from '../support/web-app.ts';

const ADD_ONE = '++self.state.count';
const ADD_TEN = '(self.state.count += 10)';
/** A line of the node's log that asks somebody to act. The tests run production builds under `strict` on purpose. */
const COMPLAINT = /^(\S+ )?(warn|error) \S+@(?!.*\[STRICT_IN_PRODUCTION\])/m;

/** Opens a page in two browsers that share nothing. The test fails if the code of a page throws. */
async function openTwice(url: string): Promise<[Page, Page]> {
  await answers(url);
  const browser = await launchBrowser();
  const errors: string[] = [];
  onTestFinished(async () => {
    await browser.close();
    expect(errors).toEqual([]);
  });
  const open = async () => {
    const page = await (await browser.newContext()).newPage();
    page.setDefaultTimeout(120_000);
    page.on('pageerror', (error) => errors.push(error.message));
    await page.goto(url);
    return page;
  };
  return [await open(), await open()];
}

const counterOf = (page: Page) => page.locator('button', { hasText: /\d/ }).first();

async function expectCount(pages: readonly Page[], count: number): Promise<void> {
  for (const page of pages)
    await expect.poll(() => counterOf(page).textContent()).toMatch(new RegExp(`\\b${count}\\b`));
}

/** Clicks in the first page, and all pages show the new count. */
async function expectClick(pages: readonly Page[], from: number, to: number): Promise<void> {
  await expectCount(pages, from);
  await counterOf(pages[0]!).click();
  await expectCount(pages, to);
}

/** Waits until earlier edits have taken effect: lets the pages show a field with 1000 more, and then as before. */
async function expectNewCode(
  app: WebApp,
  file: string,
  field: string,
  shows: (more: number) => Promise<void>,
) {
  const show = async (from: string, to: string, more: number) => {
    // Vite's watcher drops a change that comes within 50 ms of the last one, and no event tells the end of that.
    await sleep(200);
    app.edit(file, `=> state.${field}${from}`, `=> state.${field}${to}`);
    await shows(more);
  };
  await show('', ' + 1000', 1000);
  await show(' + 1000', '', 0);
}

const expectNewCount = (app: WebApp, file: string, pages: readonly Page[], count: number) =>
  expectNewCode(app, file, 'count', (more) => expectCount(pages, count + more));

/** The whole files that the guides link to. The path is relative to the guides' folder. */
const SNIPPETS = '../../examples/snippets/README';

/** Without a name, it logs out. */
async function logIn(page: Page, name?: string): Promise<void> {
  if (name) page.once('dialog', (dialog) => dialog.accept(name));
  await page.getByRole('button', { name: name ? 'Log in' : 'Log out' }).click();
}

/** Opens a page with the same cookies. */
async function otherTab(page: Page): Promise<Page> {
  const tab = await page.context().newPage();
  await tab.goto(page.url());
  return tab;
}

/** Returns the commands of the guide for Vite. The server listens only on the loopback interface. */
async function productionOf(app: WebApp) {
  const [, build = '', serve = ''] = /```sh\n(.+)\nHOST=\S+ (.+)\n```/.exec(
    await app.read('frameworks', ['Vite']),
  )!;
  return { build, serve: `env HOST=localhost ${serve}` };
}

async function viteApp(): Promise<WebApp> {
  const app = await WebApp.create('create-vite@9', 'create-vite app --template react-ts --no-interactive');
  await app.install(/`npm install (.+?)`/.exec(await app.read('frameworks', ['Vite']))![1]!);
  app.edit('tsconfig.node.json', '"vite.config.ts"', '"vite.config.ts", "server"');
  await app.save('react');
  await app.save('frameworks', ['Vite']);
  return app;
}

describe('the guides for React and Vite', needs('Chromium'), () => {
  it('keeps the chat through edits, a broken edit, a restart of Vite, and a production build', async () => {
    const app = await viteApp();
    const port = await app.port(3000);
    const said: string[] = [];
    const expectHello = async (pages: readonly Page[], text: string) => {
      await pages[0]!.getByRole('button').click();
      said.push(text);
      for (const page of pages) {
        await page.getByText(`2 here, ${said.length} messages`).waitFor();
        await expect.poll(() => page.locator('li').allTextContents()).toEqual(said);
      }
    };
    const dev = app.start(`npm run dev -- --port ${port} --strictPort`);
    const pages = await openTwice(`http://localhost:${port}/`);
    const expectReloaded = () =>
      expectNewCode(app, 'server/actors.ts', 'said', async (more) => {
        for (const page of pages) await page.getByText(`here, ${said.length + more} messages`).waitFor();
      });
    await expectHello(pages, 'Hello');

    await pages[0].evaluate('window.isSamePage = true');
    app.edit('server/actors.ts', 'said, text }', 'said, text: text.toUpperCase() }');
    await expectReloaded();
    await expectHello(pages, 'HELLO');
    app.edit('src/App.tsx', 'Say hello', 'Greet');
    await pages[0].getByText('Greet').waitFor();
    expect(await pages[0].evaluate('window.isSamePage')).toBe(true);

    app.edit('server/actors.ts', 'export const actors', 'export broken actors');
    await expect.poll(dev.output).toContain('export broken actors');
    app.edit('server/actors.ts', 'export broken actors', 'export const actors');
    await expectReloaded();

    const reloads = pages.map((page) => page.waitForEvent('load'));
    app.edit('vite.config.ts', "name: 'entities'", "name: 'actors'");
    await Promise.all(reloads);
    await expectHello(pages, 'HELLO');
    await expectReloaded();
    await dev.end('SIGINT');
    expect(dev.output()).not.toMatch(COMPLAINT);
    for (const page of pages) await page.close();

    const { build, serve } = await productionOf(app);
    await app.run(build);
    const first = app.start(serve);
    const built = await openTwice(`http://localhost:${port}/any/route`);
    await expectHello(built, 'HELLO');
    await first.end('SIGTERM');
    expect(first.output()).not.toMatch(COMPLAINT);
    app.start(serve);
    await expectHello(built, 'HELLO');
  });

  it('logs users in and out with a cookie, in development and in production', async () => {
    const app = await viteApp();
    const section = await app.read('react', ['Login and logout']);
    app.edit('src/App.tsx', '<main>', `<main>${/`(<Login.*?)`/.exec(section)![1]}`);
    app.edit('src/App.tsx', /^export default/m, `${/```tsx\n(.*?)```/s.exec(section)![1]}export default`);
    const port = await app.port(3000);
    await app.run('npm run build');
    for (const command of [`npm run dev -- --port ${port} --strictPort`, 'node server/main.ts']) {
      const server = app.start(command);
      const pages = await openTwice(`http://localhost:${port}/`);
      const expectHere = async (...names: string[]) => {
        const here = async (page: Page) =>
          (await page.getByText('Here:').innerText()).match(/Ada|Ben|guest/g)?.sort();
        for (const page of pages) await expect.poll(() => here(page)).toEqual(names);
      };
      await expectHere('guest', 'guest');
      await logIn(pages[0], 'Ada');
      await expectHere('Ada', 'guest');
      await logIn(pages[0], 'Ben');
      await expectHere('Ben', 'guest');
      const tab = await otherTab(pages[0]);
      await tab.getByText(/Here:.*Ben/).waitFor();
      await logIn(pages[0]);
      await expectHere('guest', 'guest', 'guest');
      for (const page of [...pages, tab]) await page.close();
      await server.end('SIGINT');
      expect(server.output()).not.toMatch(COMPLAINT);
    }
  });
});

describe('the guide for Next.js', needs('Chromium'), () => {
  async function nextApp(): Promise<WebApp> {
    const options = '--ts --app --empty --no-src-dir --no-tailwind --skip-install --disable-git --yes';
    const app = await WebApp.create('create-next-app@16', `create-next-app app ${options}`);
    await app.install();
    await app.save('nextjs', ['A live counter', 'Route handlers and server actions']);
    app.edit('app/layout.tsx', /^/, "import '@/lib/beamish';\n");
    return app;
  }

  async function expectToWork(app: WebApp, development: string, production: string): Promise<void> {
    const url = `http://localhost:${await app.port(3000)}/`;
    const post = async () => (await fetch(`${url}count`, { method: 'POST' })).json();
    const dev = app.start(development);
    const pages = await openTwice(url);
    await expectClick(pages, 0, 1);
    expect(await post()).toBe(2);
    app.edit('lib/beamish.ts', ADD_ONE, ADD_TEN);
    await expectNewCount(app, 'lib/beamish.ts', pages, 2);
    await expectClick(pages, 2, 12);
    expect(await post()).toBe(22);
    for (const page of pages) await page.close();
    await dev.end('SIGINT');
    expect(dev.output()).not.toMatch(COMPLAINT);

    await app.run('npm run build');
    const server = app.start(production, { NODE_ENV: 'production' });
    const built = await openTwice(url);
    await expectClick(built, 22, 32);
    expect(await post()).toBe(42);
    await expectCount(built, 42);
    expect(server.output()).not.toMatch(COMPLAINT);
  }

  it('keeps the count through an edit and a production build, with the server of Next.js', async () => {
    const app = await nextApp();
    const address = `--hostname localhost --port ${await app.port(3000)}`;
    await expectToWork(app, `npm run dev -- ${address}`, `npm start -- ${address}`);
  });

  it('logs a user in and out with a cookie, also in another tab', async () => {
    const app = await nextApp();
    expect(await app.save('react', ['Login and logout'])).toEqual(['server/session.ts']);
    await app.save('nextjs', ['Login and logout', 'Server rendering']);
    const section = await app.read('nextjs', ['Login and logout']);
    app.edit('lib/beamish.ts', /^/, "import { Session, userOf } from '../server/session';\n");
    app.edit('lib/beamish.ts', '[Counter]', '[Counter, Session]');
    app.edit('lib/beamish.ts', 'authorize: () => true', /`(authorize: .*?)`/.exec(section)![1]!);
    await app.save(SNIPPETS, ['Next.js']);
    await app.run('npm run build');
    const port = await app.port(3000);
    const server = app.start(`npm start -- --hostname localhost --port ${port}`);
    const [page, guest] = await openTwice(`http://localhost:${port}/`);
    await logIn(page, 'Ada');
    const tab = await otherTab(page);
    await expectClick([page, tab], 0, 1);
    await logIn(page);
    for (const one of [page, tab, guest]) await one.getByText('Log in').waitFor();
    await logIn(page, 'Ben');
    await expectClick([page], 1, 2);
    const rendered = await page.goto(`http://localhost:${port}/rendered`);
    expect(await rendered!.text()).toContain('Count: <!-- -->2');
    await page.getByText('Count: 2').waitFor();
    expect(server.output()).not.toMatch(COMPLAINT);
  });

  it('keeps the count through an edit and a production build, with a custom server', async () => {
    const app = await nextApp();
    const section = await app.read('nextjs', ['A custom server']);
    const [server, ending] = [...section.matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, code]) => code!);
    app.write('server.mjs', server!);
    app.edit('lib/beamish.ts', /^export const getNode.*/ms, ending!);
    app.edit('lib/live.ts', /ws:\/\/localhost:\d+/, '');
    await expectToWork(app, 'node server.mjs', 'node server.mjs');
  });
});

describe('the guide for NestJS', () => {
  it('keeps the count through an edit and a production build, and finishes a call at SIGTERM', async () => {
    const options = '--skip-install --skip-git --skip-skills --no-observe --no-interactive -p npm';
    const app = await WebApp.create('@nestjs/cli@12', `nest new app ${options}`);
    await app.install();
    await app.save('frameworks', ['NestJS']);
    await app.save(SNIPPETS, ['NestJS']);
    const host = `localhost:${await app.port(3000)}`;
    const add = async () => (await fetch(`http://${host}/counters/a`, { method: 'POST' })).text();
    const greeting = async () => (await fetch(`http://${host}/`)).text();

    const dev = app.start('npm run start:dev');
    await answers(`http://${host}/`);
    const live = connect(`ws://${host}/live`, { WebSocket });
    const reading = new AbortController();
    onTestFinished(() => reading.abort());
    let seen: unknown;
    void (async () => {
      for await (seen of live.counter!('a', { signal: reading.signal }).count!());
    })().catch((error) => (seen = error));
    expect(await add()).toBe('Hello World! You are number 1.');
    await expect.poll(() => seen).toBe(1);

    app.edit('src/counters.ts', ADD_ONE, ADD_TEN);
    app.edit('src/app.service.ts', 'Hello World!', 'Welcome!');
    await expect.poll(greeting).toBe('Welcome!');
    expect(await add()).toBe('Welcome! You are number 11.');
    await expect.poll(() => seen).toBe(11);
    await dev.end('SIGINT');
    expect(dev.output()).not.toMatch(COMPLAINT);
    expect(dev.output()).not.toContain('EADDRINUSE');

    // This call is still running when the signal comes.
    const waits =
      "(console.log('waits'), await new Promise((go) => process.once('SIGTERM', () => setTimeout(go, 500))))";
    app.edit('src/counters.ts', 'add: () => ', `add: async () => ${waits} ?? `);
    await app.run('npm run build');
    const built = app.start('node dist/main');
    await answers(`http://${host}/`);
    const last = add();
    await expect.poll(built.output).toContain('waits');
    const ended = built.end('SIGTERM');
    expect(await last).toBe('Welcome! You are number 21.');
    await ended;
    expect(built.output()).not.toMatch(COMPLAINT);
    app.start('node dist/main');
    await expect.poll(() => seen).toBe(21);
  });
});
