/** Programs that serve pages, for tests in a real browser. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';
import { keepErrorsOf } from './output.ts';

/** A browser and three programs are slow on a busy machine. This time limit only ends a test that hangs. */
export const LONG = { timeout: 240_000 };

export interface Served {
  readonly child: ChildProcess;
  readonly lines: string[];
}

export async function temporaryFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'beamish-served-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  return folder;
}

/** Starts a TypeScript program, and resolves when it has printed a line that begins with `Open`. */
export async function startServer(
  file: string,
  args: readonly unknown[],
  cwd: string,
  variables: object,
): Promise<Served> {
  const tsx = createRequire(import.meta.url).resolve('tsx');
  const child = spawn(process.execPath, ['--import', tsx, file, ...args.map(String)], {
    cwd,
    env: { ...process.env, ...variables },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  keepErrorsOf(child);
  onTestFinished(() => kill(child));
  const lines: string[] = [];
  createInterface({ input: child.stdout }).on('line', (line) => lines.push(line));
  await expect
    .poll(() => child.exitCode ?? lines.some((line) => line.startsWith('Open ')), LONG)
    .not.toBe(false);
  expect(child.exitCode).toBeNull();
  return { child, lines };
}

export async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill('SIGKILL');
  await once(child, 'exit');
}

export async function open(
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 390, height: 560 }, ...options });
  // Playwright needs no timeout of its own, because the test has a timeout.
  context.setDefaultTimeout(0);
  const page = await context.newPage();
  await page.goto(url);
  return page;
}

/** Returns the list with the element at `first` in front. */
export const rotated = <T>(list: readonly T[], first: number): T[] => [
  ...list.slice(first),
  ...list.slice(0, first),
];
