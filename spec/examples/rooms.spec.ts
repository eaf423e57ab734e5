import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Browser, Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { draw, launchBrowser } from '../support/browser.ts';
import { needs, takesLong } from '../support/needs.ts';
import { freePort } from '../support/ports.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));

/** A browser and three programs are slow on a busy machine. This time limit only ends a test that hangs. */
const LONG = { timeout: 600_000 };

interface Server {
  readonly child: ChildProcess;
  readonly lines: string[];
  readonly url: string;
}

async function startServer(cwd: string, epmdPort: number): Promise<Server> {
  const args = [
    '--import',
    createRequire(import.meta.url).resolve('tsx'),
    join(ROOT, 'examples/rooms/server.ts'),
  ];
  const env = { ...process.env, ERL_EPMD_PORT: String(epmdPort) };
  const child = spawn(process.execPath, args, { cwd, env, stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => stop(child));
  const lines: string[] = [];
  createInterface({ input: child.stdout }).on('line', (line) => lines.push(line));
  const url = () => lines.find((line) => line.startsWith('Open '))?.slice('Open '.length);
  await expect.poll(url, LONG).toBeDefined();
  return { child, lines, url: url()! };
}

async function stop(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill('SIGKILL');
  await once(child, 'exit');
}

async function enter(
  browser: Browser,
  url: string,
  name: string,
  colorScheme: 'light' | 'dark',
): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 390, height: 560 }, colorScheme });
  // Playwright needs no timeout of its own, because the test has a timeout.
  context.setDefaultTimeout(0);
  const page = await context.newPage();
  await page.goto(url);
  await page.getByLabel('Your name').fill(name);
  await page.getByRole('button', { name: 'Enter' }).click();
  return page;
}

it('rooms/: three people go on talking when the node of their room is killed', {
  ...takesLong,
  ...needs('Chromium'),
  ...LONG,
}, async () => {
  const folder = await mkdtemp(join(tmpdir(), 'beamish-rooms-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const epmdPort = await freePort();
  const servers = await Promise.all([1, 2, 3].map(() => startServer(folder, epmdPort)));
  for (const { lines } of servers)
    await expect.poll(() => lines.filter((line) => line.startsWith('Connected')).length, LONG).toBe(2);

  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const names = ['Ada', 'Ben', 'Cyd'] as const;
  const pages = await Promise.all(
    names.map((name, i) => enter(browser, servers[i]!.url, name, i === 1 ? 'dark' : 'light')),
  );
  const said: string[] = [];
  const say = async (name: (typeof names)[number], text: string) => {
    const page = pages[names.indexOf(name)]!;
    await page.getByLabel('Message', { exact: true }).fill(text);
    await page.getByRole('button', { name: 'Send' }).click();
    said.push(`${name}\n${text}`);
    for (const one of pages)
      await expect.poll(() => one.getByRole('log').getByRole('listitem').allInnerTexts(), LONG).toEqual(said);
  };

  await say('Ada', 'Is anybody here?');
  await say('Ben', 'Yes, I am.');
  await say('Ada', 'What happens if a server is killed while we talk?');
  const host = servers.find(({ lines }) =>
    lines.findLast((line) => line.startsWith('Room'))?.endsWith('runs here.'),
  );
  await stop(host!.child);
  await say('Ben', 'Let us try it.');
  await say('Ada', 'Nothing has happened.');
  for (const i of [0, 1]) await draw(pages[i]!, `rooms/${names[i]!.toLowerCase()}.webp`);
  await say('Cyd', 'I am still here, too.');
});
