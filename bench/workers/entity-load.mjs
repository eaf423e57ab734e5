import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { entity, hosts, memory, sqlite, startNode } from '../../dist/index.js';
import { postgres } from '../../dist/postgres/index.js';
import { startDatabase } from './database.mjs';
import { serve } from './serve.mjs';

serve({ overload, alarms, unchanged, idle });

/** The simulator replaces the timers of the program, so the worker of `alarms` does not load it. */
async function simulate() {
  const { SimCluster } = await import('../../dist/testing/index.js');
  return new SimCluster({ seed: 1, record: false });
}

/** A key whose save takes 5 ms gets calls from another node for 20 s. The last 10 s count. */
async function overload({ times }) {
  const capacity = 200;
  const cluster = await simulate();
  const states = memory();
  const save = (...args) =>
    states.save(...args).then(() => new Promise((done) => setTimeout(done, 1_000 / capacity)));
  const ran = new Set();
  const Hot = entity(
    'hot',
    (self) => {
      self.onSave(() => ran.size);
      return { add: (id) => ran.add(id) && self.save() };
    },
    { storage: { ...states, save } },
  );
  await cluster.start('a@a.sim', { entities: [Hot] });
  const caller = await cluster.start('b@b.sim', { discovery: hosts(['a@a.sim']) });
  await cluster.run(caller.call(Hot('k'), 'add', -1));
  const count = 20 * capacity * times;
  const failed = [];
  for (let id = 0; id < count; id += 1)
    cluster.clock.setTimeout(
      () => caller.call(Hot('k'), 'add', id).catch(() => id >= count / 2 && failed.push(id)),
      (20_000 * id) / count,
    );
  await cluster.advance(26_000);
  await cluster.dispose();
  return {
    answered: (100 * (count / 2 - failed.length)) / (10 * capacity),
    ran: (100 * failed.filter((id) => ran.has(id)).length) / failed.length,
  };
}

const cpuMs = () => {
  const { user, system } = process.threadCpuUsage?.() ?? process.cpuUsage();
  return (user + system) / 1_000;
};

/** The keys set their alarms and stop. Then the wall clock jumps to that time, while another key is called. */
async function alarms({ kind, count, bin }) {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-alarms-'));
  const database = kind === 'postgres' ? await startDatabase(bin, folder) : undefined;
  const storage =
    kind === 'memory' ? memory() : { sqlite, postgres }[kind](database?.url ?? join(folder, 'states.db'));
  const now = Date.now;
  const dueMs = now() + 86_400_000;
  const rings = new Uint8Array(count);
  let [rung, running] = [0, 0];
  const Job = entity(
    'job',
    (self, key, saved = 0) => {
      running += 1;
      self.onStop(() => void running--);
      self.onSave(() => saved);
      self.onAlarm(() => {
        if (rings[key]++ === 0) rung += 1;
      });
      return { plan: () => self.alarm(dueMs), save: () => self.save() };
    },
    { storage, idleTimeout: 1_000 },
  );
  const node = await startNode({
    listen: { host: '127.0.0.1' },
    epmd: { mode: 'off' },
    name: 'alarms@127.0.0.1',
    entities: [Job],
  });
  let next = 0;
  const plan = async () => {
    while (next < count) await node.call(Job(String(next++)), 'plan');
  };
  await Promise.all(Array.from({ length: 200 }, plan));
  while (running > 0) await sleep(100);

  const shiftMs = dueMs - now();
  Date.now = () => now() + shiftMs;
  const startMs = performance.now();
  let waitCpuMs = 0;
  // The time of the pause counts too, because a call may arrive in any moment.
  while (rung < count) {
    const beforeMs = cpuMs();
    await sleep(1);
    await node.call(Job('other'), 'save');
    waitCpuMs = Math.max(waitCpuMs, cpuMs() - beforeMs);
  }
  const ms = performance.now() - startMs;
  while (running > 0) await sleep(100);
  const failed = node.inspect().counters['entity.alarm_failed.job'] ?? 0;
  await node.stop();
  await database?.stop();
  rmSync(folder, { recursive: true });
  return { ms, waitCpuMs, wrong: failed + rings.filter((times) => times !== 1).length };
}

/** Returns `memory()`, and the names and keys of its calls. */
function counted() {
  const calls = [];
  const count = ([name, method]) => [
    name,
    typeof method === 'function' ? (...args) => calls.push(`${name} ${args[0]}`) && method(...args) : method,
  ];
  return { calls, storage: Object.fromEntries(Object.entries(memory()).map(count)) };
}

const counter = (self, _key, saved = 0) => {
  self.onSave(() => saved);
  return { read: () => saved, save: () => self.save() };
};

/** Half of 1,000 keys have a saved state. All are read, stop, are read, move twice, and stop with their node. */
async function unchanged({ hasState }) {
  const cluster = await simulate();
  const { calls, storage } = counted();
  const settings = { storage, idleTimeout: 30_000 };
  const Count = hasState
    ? entity('count', { ...settings, state: { count: 0 } }, (self) => ({
        read: () => self.state.count,
        save: () => ++self.state.count,
      }))
    : entity('count', counter, settings);
  const writes = () => calls.filter((call) => /^(save|remove) count\//.test(call)).length;
  const options = { entities: [Count], discovery: hosts(['a@a.sim', 'b@b.sim']) };
  const a = await cluster.start('a@a.sim', options);
  const all = (method, length) =>
    cluster.run(Promise.all(Array.from({ length }, (_, at) => a.call(Count(`k${at}`), method))));
  await all('save', 500);
  if (writes() !== 500) throw new Error(`500 changed keys have made ${writes()} writes`);
  calls.length = 0;
  await all('read', 1_000);
  await cluster.advance(35_000);
  await all('read', 1_000);
  const b = await cluster.start('b@b.sim', options);
  await cluster.advance(10_000);
  await cluster.run(a.stop({ drain: 10_000 }));
  await cluster.run(b.stop());
  await cluster.dispose();
  return { writes: writes() };
}

async function idle({ nodes, types, seconds }) {
  const cluster = await simulate();
  const { calls, storage } = counted();
  const entities = Array.from({ length: types }, (_, at) => entity(`type${at}`, counter, { storage }));
  const names = Array.from({ length: nodes }, (_, at) => `n${at}@n${at}.sim`);
  for (const name of names) await cluster.start(name, { entities, discovery: hosts(names) });
  await cluster.advance(20_000);
  const bytes = () =>
    cluster
      .nodes()
      .flatMap((node) => node.inspect().connections)
      .reduce((sum, { readBytes }) => sum + readBytes, 0);
  const before = bytes();
  calls.length = 0;
  await cluster.advance(1_000 * seconds);
  const result = {
    statements: (60 * calls.length) / seconds,
    kilobytes: (bytes() - before) / seconds / 1_000,
  };
  await cluster.dispose();
  return result;
}
