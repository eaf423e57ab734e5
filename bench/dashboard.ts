/**
 * `npm run bench:dashboard`: opens the dashboard of a large cluster in Chromium, and measures what it costs
 * the browser and the nodes.
 *
 *   --nodes N        nodes in the cluster (default 100), all connected to each other
 *   --processes N    processes in the cluster (default 10,000)
 *   --seconds N      duration of each measurement (default 15)
 *   --picture P.png  also saves a picture of each view: P-Overview.png, P-Processes.png and so on
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { Page } from 'playwright-core';
import { launchBrowser } from '../spec/support/browser.ts';
import { Fleet } from './fleet.ts';
import { withinLimit } from './watchdog.ts';
import type { Worker } from './worker.ts';

const NODES_PER_PROCESS = 33;
const JOIN_WITHIN_MS = 300_000;
const VIEWS = ['Overview', 'Processes', 'Names', 'Groups', 'Entities', 'Pools'];

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '100' },
    processes: { type: 'string', default: '10000' },
    seconds: { type: 'string', default: '15' },
    picture: { type: 'string' },
  },
});
const [count, processes, seconds] = [values.nodes, values.processes, values.seconds].map(Number) as [
  number,
  number,
  number,
];
if (!(count >= 2 && processes >= count && seconds > 0))
  throw new Error('--nodes needs at least 2, --processes at least one for each node, --seconds more than 0');

const fleet = new Fleet();
const browser = await launchBrowser();
try {
  const names = Array.from({ length: count - 1 }, (_, i) => `shop-${i + 1}@127.0.0.1`);
  const { name: _, ...common } = await fleet.nodeOptions('');
  const options = { ...common, processes: Math.floor(processes / count) - 1 };
  const front = fleet.worker('dashboard');
  const first = await front.ask<{ readonly name: string; readonly port: number; readonly adminUrl: string }>(
    'start',
    { ...options, names: ['front@127.0.0.1'], admin: {} },
  );
  const others: Worker[] = [];
  for (let i = 0; i < names.length; i += NODES_PER_PROCESS) {
    const worker = fleet.worker('dashboard');
    others.push(worker);
    await worker.ask('start', {
      ...options,
      names: names.slice(i, i + NODES_PER_PROCESS),
      first: { name: first.name, port: first.port },
    });
  }
  const joined = [front, ...others].map((worker) => worker.ask('joined', { count: count - 1 }));
  await withinLimit(Promise.all(joined), JOIN_WITHIN_MS, () => fleet.describe());
  console.log(`${count} nodes with ${processes} processes are connected`);
  // Soon after its start, a process still compiles code.
  await sleep(10_000);
  const idle = await costs(front, others);
  console.log(`without a page: ${idle}`);

  const page = await (await browser.newContext({ viewport: { width: 1_280, height: 900 } })).newPage();
  page.setDefaultTimeout(120_000);
  page.on('pageerror', (error) => console.log(`error in the page: ${error.message}`));
  const events = await listenForEvents(page);
  await page.addInitScript(`
    longTasks = [];
    new PerformanceObserver((list) => longTasks.push(...list.getEntries().map(({ duration }) => duration)))
      .observe({ type: 'longtask', buffered: true });
  `);
  const startMs = performance.now();
  await page.goto(first.adminUrl);
  await page.getByRole('heading', { name: `${count} nodes` }).waitFor();
  console.log(`first picture after ${seconds3(performance.now() - startMs)}`);
  await page.locator('.tile p', { hasText: /^\s*[\d.]+ m?s/ }).waitFor();
  console.log(`complete after ${seconds3(performance.now() - startMs)}`);
  console.log(`longest task of the browser while the page opens: ${await longestTask(page)}`);
  const opened = events.splice(0);
  console.log(`largest message to the page while it opens: ${kib(Math.max(...opened))}`);
  const { length } = VIEWS;
  for (const [index, view] of VIEWS.entries()) {
    await page.getByRole('link', { name: view }).click();
    const cost = index === 0 ? await costs(front, others) : await sleep((seconds * 1_000) / length);
    console.log(`${view}: longest task ${await longestTask(page)}${cost === undefined ? '' : `; ${cost}`}`);
    if (values.picture !== undefined)
      await page.screenshot({ path: values.picture.replace('.png', `-${view}.png`), fullPage: true });
    await longestTask(page);
  }
  console.log(`average message later: ${kib(events.reduce((sum, bytes) => sum + bytes, 0) / events.length)}`);
} finally {
  await browser.close();
  await fleet.end();
}

async function listenForEvents(page: Page): Promise<number[]> {
  const sizes: number[] = [];
  const session = await page.context().newCDPSession(page);
  await session.send('Network.enable');
  session.on('Network.eventSourceMessageReceived', ({ data }) => sizes.push(Buffer.byteLength(data)));
  return sizes;
}

async function longestTask(page: Page): Promise<string> {
  const tasks = await page.evaluate<number[]>('longTasks.splice(0)');
  return tasks.length === 0 ? 'below 50 ms' : `${Math.round(Math.max(...tasks))} ms`;
}

async function costs(front: Worker, others: readonly Worker[]): Promise<string> {
  const used = () => Promise.all([front, ...others].map((worker) => worker.ask<number>('cpuMs')));
  const before = await used();
  const startMs = performance.now();
  await sleep(seconds * 1_000);
  const [serving, ...rest] = (await used()).map(
    (ms, i) => ((ms - before[i]!) / (performance.now() - startMs)) * 100,
  ) as [number, ...number[]];
  const average = rest.reduce((sum, one) => sum + one, 0) / (count - 1);
  return `the serving node uses ${serving.toFixed(1)} % of a core, an average other node ${average.toFixed(2)} %`;
}

function seconds3(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}

function kib(bytes: number): string {
  return `${(bytes / 1_024).toFixed(0)} KiB`;
}
