/** Programs under the permission model of Node.js. */
import { execFile } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { whyNotShared } from '../../../src/durable/storage/backends/sqlite/sharing.ts';
import { compiled } from '../../support/compiled.ts';
import { freePort } from '../../support/ports.ts';

const has = (flag: string): boolean => process.allowedNodeEnvironmentFlags.has(flag);
const MODEL = [
  has('--permission') ? '--permission' : '--experimental-permission',
  ...(has('--allow-net') ? ['--allow-net'] : []),
];

/** The program may use only its own code and its folder `data`, which does not exist yet. It has no cookie. */
async function run(storage: string): Promise<{ readonly output: string; readonly data: string }> {
  const top = mkdtempSync(join(tmpdir(), 'beamish-permissions-'));
  onTestFinished(() => rmSync(top, { recursive: true }));
  const [data, index] = [join(top, 'data'), compiled('src/index')];
  const modules = join(dirname(index), '../node_modules');
  const code = [dirname(dirname(index)), realpathSync(modules)];
  const program = `
    import { entity, files, local, memory, startNode } from ${JSON.stringify(index)};
    const Counter = entity('counter', { state: { n: 0 } }, (self) => ({ add: () => (self.state.n += 1) }));
    const options = { entities: [Counter], storage: ${storage}(${storage === 'memory' ? '' : JSON.stringify(data)}) };
    const node = await startNode({ ...options, log: 'silent', epmd: { port: ${await freePort()} } }).catch((error) => {
      console.log('refused:', error.message);
      process.exit();
    });
    console.log(await node.client(Counter('a'), { timeout: 60_000 }).add());
    await node.stop();`;
  const rights = [
    ...code.map((path) => `--allow-fs-read=${path}`),
    ...['read', 'write'].map((right) => `--allow-fs-${right}=${data}*`),
  ];
  const args = [...MODEL, ...rights, '--input-type=module', '-e', program];
  const env = { PATH: process.env.PATH, HOME: top };
  return { output: (await promisify(execFile)(process.execPath, args, { env })).stdout.trim(), data };
}

it('a node without files starts with a narrow right to read', async () => {
  expect((await run('memory')).output).toBe('1');
});

it('local() can be called for a folder that the program may not read', async () => {
  const index = compiled('src/index');
  const code = [dirname(dirname(index)), realpathSync(join(dirname(index), '../node_modules'))];
  const program = `
    import { local } from ${JSON.stringify(index)};
    console.log(local('/hidden').place, local('/hidden\\n').place);`;
  const rights = code.map((path) => `--allow-fs-read=${path}`);
  const args = [...MODEL, ...rights, '--input-type=module', '-e', program];
  expect((await promisify(execFile)(process.execPath, args)).stdout).toBe('/hidden /hidden\n');
});

it('local() creates its folder with narrow rights, and chooses the same kind as without them', async () => {
  const { output, data } = await run('local');
  expect(output).toBe('1');
  expect(statSync(join(data, 'keys')).isFile()).toBe(whyNotShared(data) === undefined);
});

it('the command in the docstring of local() runs a node', async () => {
  const source = readFileSync(
    new URL('../../../src/durable/storage/backends/local.ts', import.meta.url),
    'utf8',
  );
  const args = /^ \* node (--permission .*)$/m.exec(source)![1]!.split(' ');
  const cwd = mkdtempSync(join(tmpdir(), 'beamish-permissions-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  mkdirSync(join(cwd, 'data'));
  const index = compiled('src/index');
  writeFileSync(
    join(cwd, 'server.mjs'),
    `import { entity, local, startNode } from ${JSON.stringify(index)};
    const Counter = entity('counter', { state: { n: 0 } }, (self) => ({ add: () => (self.state.n += 1) }));
    const node = await startNode({ entities: [Counter], storage: local('data'), epmd: { port: ${await freePort()} } });
    console.log(await node.client(Counter('a'), { timeout: 60_000 }).add());
    await node.stop();`,
  );
  // In an app, the package is in `node_modules`, below the working directory.
  const modules = join(dirname(index), '../node_modules');
  const code = [dirname(dirname(index)), readlinkSync(modules), realpathSync(modules)];
  const rights = code.map((path) => `--allow-fs-read=${path}`);
  const env = { PATH: process.env.PATH, HOME: cwd, BEAMISH_COOKIE: 'permissions' };
  expect((await promisify(execFile)(process.execPath, [...rights, ...args], { cwd, env })).stdout).toBe(
    '1\n',
  );
});

it('files() works where the runtime lets it sync, and otherwise refuses at the start', async () => {
  const probe = `require('node:fs/promises').open(process.execPath).then((file) => file.sync()).catch((error) => console.log(error.code))`;
  const { stdout } = await promisify(execFile)(process.execPath, [
    ...MODEL,
    '--allow-fs-read=*',
    '-e',
    probe,
  ]);
  const maySync = !stdout.includes('ERR_ACCESS_DENIED');
  const { output, data } = await run('files');
  expect(output).toMatch(maySync ? /^1$/ : /^refused: .*--permission forbids the fsync/);
  expect(existsSync(join(data, 'keys/counter'))).toBe(maySync);
});
