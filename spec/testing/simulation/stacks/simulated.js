/** `node simulated.js STACK restart` and `node simulated.js STACK explore` test an app in the simulator. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { explore, pglite, SimCluster } from 'beamish/testing';
import { STACKS } from './stacks.js';

const [name, test] = process.argv.slice(2);
const stack = await STACKS[name]();

const listen = () => ({ HOST: '0.0.0.0', PORT: '3000' });
const at = (program) => `${program}.sim:3000`;
const apps = stack.programs({ listen, at, DATABASE_URL: 'postgres://postgres@db.sim/postgres' });
const programs = { ...(stack.sql !== undefined && { db: [pglite({ sql: stack.sql }), {}] }), ...apps };

async function timelineOfRestart(seed) {
  const cluster = new SimCluster({ seed });
  const ask = async (word) => {
    // An app may listen or connect after its main module has ended.
    await cluster.advance(5_000);
    // A new client has no connection to a machine that has crashed.
    await cluster.as(word, () => stack.ask(at, word));
  };
  try {
    for (const [program, [source, options]] of Object.entries(programs))
      await cluster.program(program, source, options);
    await ask('ada');
    for (const app of Object.keys(apps)) cluster.crash(app);
    for (const app of Object.keys(apps)) await cluster.restart(app);
    await ask('bob');
    for (const app of Object.keys(apps)) await cluster.stop(app);
    for (const app of Object.keys(apps)) await cluster.restart(app);
    await ask('eve');
    await cluster.as('eve', () => stack.kept?.(at, ['ada', 'bob', 'eve']));
  } catch (error) {
    console.log(cluster.timeline.toString());
    throw error;
  }
  const timeline = cluster.timeline.toString();
  cluster.dispose();
  return timeline;
}

/** Returns the words that the app has confirmed. A request may fail, but no answer may be wrong. */
async function client() {
  const confirmed = [];
  for (let count = 1; count <= 8; count++) {
    try {
      await stack.ask(at, `ada${count}`);
      confirmed.push(`ada${count}`);
    } catch (error) {
      if (error.code === 'ERR_ASSERTION') throw error;
    }
    // The faults of a run last between a tenth of a second and a minute.
    await sleep(25 * 2 ** count);
  }
  return confirmed;
}

async function check(confirmed, cluster) {
  const listening = new Set();
  for (const { node, event, detail } of cluster.timeline.events) {
    if (event === 'start') listening.delete(node);
    if (event === 'listen') listening.add(node);
    if (event === 'crash' && listening.has(node)) assert.doesNotMatch(detail, /uncaught|exit/);
  }
  await stack.ask(at, 'bob');
  await stack.kept?.(at, [...confirmed, 'bob']);
}

if (test === 'restart') assert.equal(await timelineOfRestart(1), await timelineOfRestart(1));
else await explore({ programs, client, check }, { seeds: 20, recoverMs: stack.recoverMs });
