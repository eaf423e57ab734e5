import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { copies, entity, files, local, states } from '../../../src/index.ts';
import type { Io } from '../../../src/tools/cli/command.ts';
import { runProgram } from '../../../src/tools/cli/program.ts';
import { ADA, Cart, done, fill, RICH, shop, Till } from '../../durable/entity/operations/states/cases.ts';
import { Nodes } from '../../support/nodes.ts';
import { nodes, setUp } from './run-command.ts';
import { runStates, statesJson } from './run-states.ts';

setUp();

const top = mkdtempSync(join(tmpdir(), 'beamish-states-'));
afterAll(() => rmSync(top, { recursive: true }));
const newFolder = (): string => mkdtempSync(join(top, 'files-'));

async function filled(): Promise<readonly [argument: string, folder: string]> {
  const folder = newFolder();
  await states(await shop()).copy(files(folder));
  return [`files:${folder}`, folder];
}

function fileWith(content: string | Buffer, name = 'state.json'): string {
  const file = join(newFolder(), name);
  writeFileSync(file, content);
  return file;
}

/** As a node of another program has it: this program does not know that it is the same folder. */
const foreign = (folder: string) => {
  const { open, save, remove, due, keys } = files(folder);
  return { open, save, remove, due, keys, place: folder };
};

it('list prints entities and keys, and control characters stay text', async () => {
  const [storage, folder] = await filled();
  await states(files(folder)).put('x/\x1b[2J\nb', 1);
  expect((await runStates('list', storage)).out).toEqual([
    'entity  keys',
    'cart       2',
    'till       1',
    'x          1',
  ]);
  expect((await runStates('list', storage, 'x')).out).toEqual(['"x/\\u001b[2J\\nb"']);
  expect(await statesJson('list', storage, 'x')).toEqual(['x/\x1b[2J\nb']);
});

it('reindex says that files() has no index, and refuses an unknown entity', async () => {
  const [storage] = await filled();
  expect((await runStates('reindex', storage, 'cart')).out).toEqual([
    'cart has no index entries, so queries read its states',
  ]);
  expect(await statesJson('reindex', storage, 'cart')).toEqual({ keys: 0 });
  expect((await runStates('reindex', storage, 'crat')).err).toContain('has no states of crat');
});

it('put takes what show has printed, also with a byte order mark, and changes no value', async () => {
  const [storage, folder] = await filled();
  await states(files(folder)).put('cart/ada', RICH);
  for (const flags of [[], ['--json']]) {
    const text = (await runStates('show', storage, 'cart/ada', ...flags)).out.join('\r\n');
    for (const file of [fileWith(text), fileWith(`\ufeff${text}`)]) {
      expect(await statesJson('put', storage, 'cart/ada', file)).toEqual({ key: 'cart/ada', version: 2 });
      expect(await states(files(folder)).show('cart/ada')).toStrictEqual({ ...ADA, state: RICH });
    }
  }
  const { err } = await runStates('put', storage, 'cart/ada', fileWith('{"state":1,"alarms":[]}'));
  expect(err).toContain('put does not change "alarms"');
});

it('show prints tasks and schedules, and put keeps them', async () => {
  const folder = newFolder();
  const Trial = entity('trial', { state: { days: 14 } }, (self) => {
    const end = self.task('end', ({ sleep }) => sleep('trial', 1e9));
    self.onAlarm(() => {});
    self.alarm({ cron: '0 3 1 1 *', timeZone: 'Europe/Berlin' }, 'yearly');
    return { begin: () => end.start(), status: () => end.status };
  });
  const node = await nodes.start({ entities: [Trial], storage: files(folder) });
  await node.client(Trial('ada')).begin();
  await expect.poll(() => node.client(Trial('ada')).status(), { timeout: 60_000 }).toBe('waiting');
  await node.stop();
  const shown = await statesJson('show', `files:${folder}`, 'trial/ada');
  expect(shown).toMatchObject({
    alarms: [{ name: 'yearly', cron: '0 3 1 1 *', timeZone: 'Europe/Berlin' }],
    tasks: [{ name: 'end', status: 'waiting' }],
  });
  await statesJson('put', `files:${folder}`, 'trial/ada', fileWith(JSON.stringify(shown)));
  expect(await statesJson('show', `files:${folder}`, 'trial/ada')).toEqual(shown);
});

it('copy reports damaged keys and conflicts with exit code 1, and put --repair mends', async () => {
  const [[from, folder], to] = [await filled(), `files:${newFolder()}`];
  writeFileSync(join(folder, 'keys/cart/ada'), 'junk');
  await statesJson('put', to, 'till', fileWith('{"state":{"sum":9}}'));
  expect(await runStates('copy', from, to)).toEqual({
    code: 1,
    out: [
      'copied 2 keys',
      'till differs between the source and the target',
      expect.stringMatching(/^cart\/ada has failed: .*damaged/),
    ],
    err: `beamish: nodes refuse cart in ${to.slice('files:'.length)} until a copy succeeds\nbeamish: the copy has left out 2 keys. To replace the states in the target, add --overwrite, which also deletes those of the named keys that the source lacks. To replace a damaged value, run: beamish states put STORAGE ENTITY/KEY FILE --repair`,
  });
  const file = fileWith('{"state":{},"version":2,"idempotencyKeys":3}');
  expect((await runStates('show', from, 'cart/ada')).err).toMatch(/states put .* --repair$/);
  expect((await runStates('put', from, 'cart/ada', file)).err).toMatch(/use --repair$/);
  expect(await runStates('put', from, 'cart/ada', file, '--repair')).toMatchObject({
    code: 0,
    err: 'beamish: --repair does not restore "idempotencyKeys". The key has 0',
  });
  expect(await statesJson('copy', from, to, '--overwrite')).toEqual(done(2, 2));
  expect(await statesJson('copy', to, to, 'cart', '--as', 'basket')).toEqual(done(3));
  expect((await runStates('remove', to, 'cart')).err).toContain('add --all');
  expect(await statesJson('remove', to, 'cart', '--all')).toEqual({ removed: 3 });
  expect(await statesJson('list', to)).toEqual([
    { entity: 'basket', keys: 2 },
    { entity: 'till', keys: 1 },
  ]);
});

it('a node of this machine that hosts the entity prevents changes, but only of its own storage', async () => {
  const [storage, folder] = await filled();
  const host = await nodes.start({ entities: [Cart], storage: foreign(folder) });
  const before = readFileSync(join(folder, 'keys/cart/ada'));
  const { code, err } = await runStates('remove', `${storage}/.`, 'cart/ada');
  expect([code, err]).toEqual([1, expect.stringContaining(`${host.name} hosts cart`)]);
  expect(readFileSync(join(folder, 'keys/cart/ada'))).toEqual(before);
  expect(await statesJson('copy', storage, `files:${newFolder()}`)).toEqual(done(4));
  expect(await statesJson('remove', storage, 'till')).toEqual({ removed: 1 });
  expect(await statesJson('remove', storage, 'cart/ada', '--ignore', host.name)).toEqual({ removed: 1 });
});

it('local: is a source and a target, and a node that uses the folder prevents changes', async () => {
  const [[, from], folder] = [await filled(), join(newFolder(), 'new')];
  expect((await runStates('list', `local:${folder}`)).err).toContain('there is no folder');
  expect(await statesJson('copy', `local:${from}`, `local:${folder}`)).toEqual(done(4));
  expect(await statesJson('list', `local:${folder}`, 'cart')).toHaveLength(2);
  const { open, save, remove, due, keys, close } = local(folder);
  const storage = { open, save, remove, due, keys, close, place: folder };
  const host = await nodes.start({ entities: [Cart], storage });
  const isSqlite = statSync(join(folder, 'keys')).isFile();
  for (const same of [`local:${folder}`, isSqlite ? `sqlite:${folder}/keys` : `files:${folder}`])
    expect((await runStates('remove', same, 'cart/ada')).err).toContain(`${host.name} hosts cart`);
  expect(await statesJson('remove', `local:${folder}`, 'till')).toEqual({ removed: 1 });
});

it('a node that cannot be asked prevents changes, and so does a host in the cluster of a node', async () => {
  const [storage, folder] = await filled();
  const stranger = await nodes.start({ cookie: 'another cookie' });
  expect((await runStates('remove', storage, 'till')).err).toContain(`${stranger.name} cannot be asked`);
  await stranger.stop();
  const elsewhere = await Nodes.open();
  nodes.atEnd(() => elsewhere.close());
  const host = await elsewhere.start({ entities: [Till], storage: foreign(folder) });
  await (await nodes.start()).connect(host.name, { port: host.port! });
  expect((await runStates('remove', storage, 'till')).err).toContain(`${host.name} hosts till`);
});

it('copies() is read through a running node, and cannot be changed', async () => {
  const [a, b] = await nodes.pair({ entities: [Cart, Till], storage: copies(1) });
  await a.connect(b.name);
  await expect.poll(() => b.inspect().entities.hosted.cart?.shards).toBe(512);
  await expect.poll(() => a.inspect().entities.hosted.cart?.shards).toBe(512);
  await fill(a);
  const [pid, folder] = [await a.call(Cart('ada'), 'pid'), newFolder()];
  expect(await statesJson('copy', `copies:${a.name}`, `files:${folder}`)).toEqual(done(4));
  expect(await states(files(folder)).show('cart/ada')).toEqual(ADA);
  expect([await a.call(Cart('ada'), 'add', 1), await a.call(Cart('ada'), 'pid')]).toEqual([4, pid]);
  expect((await runStates('remove', `copies:${a.name}`, 'till')).err).toContain('only their methods');
});

it("a module gives a user's storage", async () => {
  const backends = JSON.stringify(join(import.meta.dirname, '../../durable/storage/storage-backends.ts'));
  const module = fileWith(
    `import { jsonStorage } from ${backends}; export const storage = jsonStorage();`,
    'own.ts',
  );
  expect(await statesJson('copy', (await filled())[0], module)).toEqual(done(4));
  expect(await statesJson('show', module, 'till')).toMatchObject({ state: { sum: 1 } });
  expect((await runStates('list', fileWith('export const a = 1;', 'no.mjs'))).err).toContain(
    'exports no storage',
  );
});

it('a wrong command line has exit code 2', async () => {
  const [storage] = await filled();
  const wrong: readonly (readonly [readonly string[], string])[] = [
    [['lst', storage], 'one of list, show'],
    [['list'], 'usage: beamish states list'],
    [['list', 'data'], 'files:FOLDER'],
    [['list', storage, '--overwrite'], 'list has no flag --overwrite'],
    [['list', storage, '--schema', 's'], '--schema needs'],
    [['remove', 'postgres://host/db', 'a/b', '--ignore', 'a@b'], '--ignore are for'],
    [['copy', storage, storage, '--as', 'b'], 'exactly one ENTITY'],
    [['put', storage, 'a/b', fileWith('{"items":[]}')], 'expected { "state"'],
    [['put', storage, 'a/b', fileWith('{"state":')], 'cannot use'],
    [['put', storage, 'a/b', fileWith(Buffer.from('\ufeff{"state":1}', 'utf16le'))], 'Save it as UTF-8'],
    [['put', storage, 'a/b', fileWith('\ufeff{"state":9007199254740993}')], '$bigint'],
    [['put', storage, 'a/b', fileWith('{"state":9007199254740993}')], 'JSON would round'],
  ];
  for (const [args, text] of wrong)
    expect(await runStates(...args)).toEqual({ code: 2, out: [], err: expect.stringContaining(text) });
});

it.each(['bash', 'zsh', 'fish'])('%s completes the actions', async (shell) => {
  const out: string[] = [];
  await runProgram(['completion', shell], '0.0.0', {
    out: (line: string) => out.push(line),
  } as unknown as Io);
  expect(out.filter((line) => line.includes('list show put remove copy'))).toHaveLength(1);
});

it('show without a storage asks a node, prints the same, and starts no key', async () => {
  const [storage, folder] = await filled();
  const expected = await statesJson('show', storage, 'cart/ada');
  await states(files(folder)).put('cart/app.js', { items: [] });
  const host = await nodes.start({ entities: [Cart, Till], storage: foreign(folder) });
  const other = await nodes.start();
  await other.connect(host.name);
  expect(await statesJson('show', other.name, 'cart/ada')).toEqual(expected);
  expect(await statesJson('show', 'cart/app.js', '--node', host.name)).toMatchObject({
    state: { items: [] },
  });
  expect(await statesJson('show', host.name, 'till')).toHaveProperty('state');
  expect((await host.locate(Cart('ada'))).isRunning).toBe(false);
  expect((await runStates('show', host.name, 'cart/bob2')).err).toContain('cart/bob2 has no state');
  expect((await runStates('show', host.name, 'cart')).err).toContain('cart has keys');
  expect((await runStates('show', 'cart/ada', '--schema', 'x')).err).toContain('no flag --schema');
  for (const lone of [storage, 'host=db password=hunter2'])
    expect((await runStates('show', lone)).err).toMatch(/^beamish: states: usage: [^=]*$/);
});
