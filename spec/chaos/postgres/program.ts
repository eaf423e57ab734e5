/**
 * One node of the plan `postgres`. It makes the calls that it reads from stdin, and writes their results and
 * the start of each handler to stdout. Arguments: the number of its host and the URL of the database. If the
 * names of all nodes follow, it is a node of the control run.
 */
import { createInterface } from 'node:readline';
import { BeamishError, entity, hosts, type NodeOptions, ReplyError, startNode } from 'beamish';
import { postgres } from 'beamish/postgres';
import { Pool } from 'pg';
import { postgres as withoutArbiter } from '../../../examples/postgres/storage.ts';
import { isRefused } from '../data/plan.ts';
import { type FromNode, now, type Request, type Result, type ToNode } from './protocol.ts';

const IDLE_MS = 10_000;
const DRAIN_MS = 30_000;
const WEEK_MS = 7 * 24 * 3_600_000;
const KEEP = 5;
const TICK_MS = 100;
const STALL_MS = 1_000;

const [host, url = '', ...names] = process.argv.slice(2);
const owner = Number(host);
const tell = (message: FromNode): void => void process.stdout.write(`${JSON.stringify(message)}\n`);

let awakeMs = now();
setInterval(() => {
  const stoodMs = now() - awakeMs;
  if (stoodMs > STALL_MS) console.error(`stood still for ${Math.round(stoodMs)} ms`);
  awakeMs = now();
}, TICK_MS);

/**
 * A freeze can fall between the check of the lease and the first line of a handler. That handler has started
 * in time, but reads the clock too late. So the first one after a freeze is not reported.
 */
function reportStart(key: string, process: string, add?: number): void {
  const atMs = now();
  if (atMs - awakeMs > STALL_MS) console.error(`stood still for ${Math.round(atMs - awakeMs)} ms`);
  else tell({ type: 'handler', start: { key, process, atMs, add } });
  awakeMs = atMs;
}

let processes = 0;
const state = { numbers: [] as number[], alarms: 0 };
const Numbers = entity('numbers', { state, idleTimeout: IDLE_MS }, (self, key) => {
  processes += 1;
  const id = `host ${host}, pid ${process.pid}, process ${processes}`;
  // The feed gets each number too, so the two show whether each write was atomic.
  const feed = self.feed<number>('numbers', { keep: KEEP });
  const [events, last] = [feed.state().events.join(), self.state.numbers.slice(-KEEP).join()];
  if (events !== last)
    tell({ type: 'problem', key, text: `the feed ends with ${events}, the list with ${last}` });
  const push = (number: number): void => {
    feed.push(number);
    self.state.numbers.push(number);
  };
  self.onAlarm((name) => {
    reportStart(key, id);
    if (name === 'next week') return tell({ type: 'problem', key, text: 'an alarm rang a week early' });
    push(-Number(name));
    self.state.alarms -= 1;
    // So each key has an alarm during the whole run.
    void self.alarm({ in: WEEK_MS }, 'next week');
  });
  return {
    read: () => {
      reportStart(key, id);
      return { numbers: self.state.numbers, owner };
    },
    add: (number: number, alarmMs: number | null) => {
      reportStart(key, id, number);
      push(number);
      if (alarmMs !== null) {
        self.state.alarms += 1;
        void self.alarm(alarmMs, String(number));
      }
      if (isRefused(number)) throw new ReplyError('refused');
      return { numbers: self.state.numbers, owner };
    },
  };
});

function clusterOptions(): NodeOptions {
  if (names.length === 0) {
    const db = postgres(url);
    return { storage: db, discovery: db.discovery() };
  }
  const storage = withoutArbiter(new Pool({ connectionString: url, connectionTimeoutMillis: 3_000 }));
  return { name: names[owner]!, storage, discovery: hosts(names, { interval: 1_000 }) };
}

const node = await startNode({
  ...clusterOptions(),
  cookie: 'chaos',
  entities: [Numbers],
  admin: {},
  log: 'info',
  stopOnSignals: { drain: DRAIN_MS },
});
const readyUrl = new URL('/ready', node.adminUrl);

async function call({ key, add, alarmMs, options }: Request): Promise<Result> {
  const startMs = now();
  try {
    const client = node.client(Numbers(key), options);
    const answer = await (add === undefined ? client.read() : client.add(add, alarmMs ?? null));
    return { startMs, endMs: now(), ...answer };
  } catch (error) {
    const mayHaveRun = !(error instanceof BeamishError) || error.mayHaveRun;
    return { startMs, endMs: now(), error: String(error), mayHaveRun };
  }
}

/** 0 if the server does not answer. */
async function readiness(): Promise<number> {
  try {
    const response = await fetch(readyUrl);
    await response.text();
    return response.status;
  } catch {
    return 0;
  }
}

// When the test ends, stdin is closed, and this node ends too.
createInterface({ input: process.stdin })
  .on('line', async (line) => {
    const { id, request } = JSON.parse(line) as ToNode;
    tell({ type: 'answer', id, value: await (request === 'ready' ? readiness() : call(request)) });
  })
  .on('close', () => process.exit(0));
tell({ type: 'started', name: node.name });
