/** What depends on the operating system. Run it in a project that has the package: `node smoke.mjs`. */
import assert from 'node:assert/strict';
import { execFile, fork, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { entity, epmd, files, local, startNode } from 'beamish';

const Box = entity('box', { state: { n: 0, isOpen: false }, index: ['n'] }, (self) => {
  const rows = self.table('rows');
  const work = self.task('work', async ({ step, until, update }) => {
    await step('one', () => 1);
    await until('open', (state) => state.isOpen);
    update('end', (state) => (state.n += 100));
  });
  return {
    add() {
      rows.set(self.state.n++, 'row');
    },
    get: () => self.state.n,
    start: () => work.start(),
    open: () => (self.state.isOpen = true),
    remove: () => self.remove(),
  };
});

/** Some file systems refuse these names, or take two of them for the same. */
const KEYS = ['ada', 'Ada', 'con', 'nul', 'a:b', 'a\\b', 'dot.', 'é', 'e\u0301', '*?"<>|', 'k'.repeat(200)];
const STORAGES = { local, files };

const start = (name, kind, folder) =>
  startNode({
    name: `${name}-${kind}@127.0.0.1`,
    entities: [Box],
    storage: STORAGES[kind](folder),
    discovery: epmd(),
  });

const beamish = async (...args) =>
  (await promisify(execFile)(process.execPath, ['node_modules/beamish/dist/cli/main.js', ...args])).stdout;

async function failOver(context, kind) {
  const folder = mkdtempSync('smoke-');
  const other = fork(import.meta.filename, [kind, folder]);
  context.after(() => other.kill('SIGKILL'));
  assert.equal((await Promise.race([once(other, 'message'), once(other, 'exit')]))[0], 'up');
  const node = await start('b', kind, folder);
  context.after(() => node.stop());
  const each = (method) =>
    Promise.all(KEYS.map((key) => node.client(Box(key), { retry: true, timeout: 120_000 })[method]()));
  const expectAll = async (n) => assert.deepEqual(new Set(await each('get')), new Set([n]));

  for (let i = 0; i < 5; i++) await each('add');
  await each('start');
  await expectAll(5);
  assert.deepEqual(node.nodes(), [`a-${kind}@127.0.0.1`]);
  assert.match(await beamish('tasks', '--timeout', '120000'), /work/);
  assert.match(await beamish('states', 'show', `local:${folder}`, 'box/Ada'), /\bn"?: 5/);

  other.kill('SIGKILL');
  await each('open');
  while ((await each('get')).includes(5)) await setTimeout(50);
  await expectAll(105);
  assert.equal((await node.entityStates(Box, { where: { n: 105 } })).length, KEYS.length);

  await each('remove');
  await each('add');
  await expectAll(1);
  await node.stop();
  // On Windows, this fails if a database is still open.
  rmSync(folder, { recursive: true });
}

function runProgram(file, code) {
  writeFileSync(file, code);
  return spawnSync(process.execPath, [file], { encoding: 'utf8' });
}

if (process.send !== undefined) {
  await start('a', ...process.argv.slice(2));
  process.send('up');
} else {
  for (const kind of Object.keys(STORAGES))
    test(`keys and tasks in ${kind}() survive the kill of one of two nodes`, (context) =>
      failOver(context, kind));

  test('files() migrates a key of format 1, and moves foreign files aside', async () => {
    const [folder, id] = [mkdtempSync('smoke-'), '0'.repeat(24)];
    const outer = `${folder}/keys/room/42`;
    mkdirSync(`${outer}/${id}_${id}_7_`, { recursive: true });
    writeFileSync(`${outer}/${id}_${id}_7_/${id}`, Buffer.of(0xc1, 25));
    writeFileSync(`${outer}/desktop.ini`, '');
    assert.equal((await files(folder).open('room/42')).state, 25);
    assert.deepEqual(readdirSync(`${outer}.old`), ['desktop.ini']);
    rmSync(folder, { recursive: true });
  });

  test("the dashboard's policy allows its style and script, as a browser reads them", async (context) => {
    const node = await startNode({ admin: {} });
    context.after(() => node.stop());
    const response = await fetch(node.adminUrl);
    const page = (await response.text()).replaceAll('\r\n', '\n');
    for (const element of [/<style>(.*?)<\/style>/s, /<script[^>]*>(.*?)<\/script>/s]) {
      const hash = createHash('sha256').update(element.exec(page)[1]).digest('base64');
      assert.ok(response.headers.get('content-security-policy').includes(hash), String(element));
    }
  });

  test('a program ends without an error when its console closes', () => {
    const { status, signal, stderr } = runProgram(
      'hangup.mjs',
      `import { startNode } from 'beamish';
      await startNode({ stopOnSignals: true });
      setInterval(() => {}, 1_000);
      process.emit('SIGHUP', 'SIGHUP');`,
    );
    assert.equal(signal ?? status, process.platform === 'win32' ? 129 : 'SIGHUP', stderr);
  });

  test("explore's replay command runs in the shell, with the seed and the faults", () => {
    const { stdout, stderr } = runProgram(
      "ada's check.mjs",
      `import { explore } from 'beamish/testing';
      const { BEAMISH_SIM_SEED: seed, BEAMISH_SIM_FAULTS: faults } = process.env;
      if (seed) console.log(seed, Array.isArray(JSON.parse(faults).steps));
      const exploration = { programs: { idle: () => setInterval(() => {}, 1_000) }, client() {}, check() { throw new Error('wrong'); } };
      await explore(exploration, { seeds: 1, processes: 1 }).catch((error) => console.log(error.replay));`,
    );
    assert.match(stdout, /SEED=/, stderr);
    const again = spawnSync(stdout.trim(), { shell: true, encoding: 'utf8' });
    assert.equal(again.stdout, `${/SEED=(\d+)/.exec(stdout)[1]} true\n${stdout}`);
  });
}
