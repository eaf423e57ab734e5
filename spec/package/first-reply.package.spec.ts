/**
 * Types the commands of README.md and of the page on installation in new folders, as a person on a new
 * machine, until a program gets a reply from another process.
 */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../src/bridges/browser/index.ts';
import { freePort } from '../support/ports.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const README = readFileSync(join(ROOT, 'README.md'), 'utf8');
const INSTALLATION = readFileSync(join(ROOT, 'docs/getting-started/installation.md'), 'utf8');
const folder = mkdtempSync(join(tmpdir(), 'beamish-first-reply-'));
/** A repository with the files of this checkout, also those that are not committed yet. */
const source = join(folder, 'source');

/** To install and to build takes long on a busy machine. This limit only ends a test that hangs. */
const LONG = 1_800_000;

beforeAll(() => {
  const isLeftOut = (path: string) => /^(\.git|node_modules|dist|_build)$/.test(basename(path));
  cpSync(ROOT, source, { recursive: true, filter: (path) => !isLeftOut(path) });
  const git = (...args: string[]) => execFileSync('git', args, { cwd: source, encoding: 'utf8' });
  git('init', '--quiet');
  git('add', '--all');
  git('-c', 'user.name=test', '-c', 'user.email=test@localhost', 'commit', '--quiet', '--message=test');
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** The code blocks without a language. */
const commandsIn = (text: string): string[] =>
  [...text.matchAll(/^```(\w*)\n([\s\S]+?)^```$/gm)]
    .filter(([, language]) => language === '')
    .map(([, , commands]) => commands!);

/** Does what the page of a new project does. */
async function orderTea(app: string): Promise<void> {
  const live = connect(`${app}/live`, { WebSocket, timeout: LONG });
  await live.customer('guest').order('tea');
  live.close();
}

describe('the commands for installing lead to a reply from another process', {
  timeout: LONG,
}, () => {
  const [inClone = ''] = commandsIn(README);
  const [fromUrl = '', intoProject = '', fromFile = '', newFromFile = ''] = commandsIn(INSTALLATION);
  const repository = join(folder, 'beamish.git');
  const clone = join(folder, 'beamish');
  let env: NodeJS.ProcessEnv;

  beforeAll(async () => {
    const variables = Object.entries(process.env).filter(
      ([name]) => !/^(npm_|NODE_|BEAMISH_|VITEST)/.test(name),
    );
    env = {
      ...Object.fromEntries(variables),
      HOME: mkdir('home'),
      PORT: '0',
      ERL_EPMD_PORT: String(await freePort()),
      // Only the downloads are not those of a new machine.
      npm_config_cache: execFileSync('npm', ['config', 'get', 'cache'], { encoding: 'utf8' }).trim(),
      npm_config_prefer_offline: 'true',
    };
    await run(`git clone -q --bare ${source} ${repository} && git clone -q ${repository} ${clone}`, folder);
  }, LONG);

  function mkdir(name: string): string {
    mkdirSync(join(folder, name));
    return join(folder, name);
  }

  const run = (commands: string, cwd: string) =>
    promisify(execFile)('bash', ['-ec', commands], { cwd, env, maxBuffer: 2 ** 26 });

  /** Runs commands until they have printed as many replies as wanted. Then presses Ctrl+C. */
  async function repliesTo(
    commands: string,
    cwd: string,
    reply: RegExp,
    count = 1,
  ): Promise<readonly string[]> {
    const shell = spawn('bash', ['-ec', commands], {
      cwd,
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const closed = once(shell, 'close');
    const lines: string[] = [];
    const replies: string[] = [];
    shell.stderr.setEncoding('utf8').on('data', (text: string) => lines.push(text));
    for await (const line of createInterface({ input: shell.stdout })) {
      lines.push(line);
      const [, app] = /^Open (\S+) \(process/.exec(line) ?? [];
      if (app !== undefined) await orderTea(app);
      const found = reply.exec(line)?.[0];
      if (found !== undefined && replies.push(found) === count) process.kill(-shell.pid!, 'SIGINT');
    }
    await closed;
    if (replies.length < count) throw new Error(`no reply:\n${lines.join('\n')}`);
    return replies.slice(0, count);
  }

  const EVENT = /^(The provider has|Connected to) .*/;
  const CHARGED = 'The provider has charged "tea"';

  it('in a clone', async () => {
    const [start = '', test] = inClone.split('\n');
    expect(test).toBe('npm ci && npm test');
    expect(await repliesTo(start, clone, /ada → ben: "apple" ⇒ "elppa"/)).toHaveLength(1);
  });

  it('in an empty folder, with the address of the repository', async () => {
    const commands = fromUrl.replace('URL', `file://${repository}`);
    expect(await repliesTo(commands, mkdir('with-url'), EVENT)).toEqual([CHARGED]);
  });

  it('in an existing project, with the address of the repository', async () => {
    const project = mkdir('existing-with-url');
    writeFileSync(join(project, 'package.json'), '{}');
    await run(intoProject.replace('URL', `file://${repository}`), project);
    expect((await run('node_modules/.bin/beamish --version', project)).stdout).toMatch(/^\d/);
  });

  it('in an empty folder, with the package as a file', async () => {
    await run('npm pack', clone);
    const [file = ''] = /[\w.-]+\.tgz/.exec(newFromFile)!;
    // Without `--prefix`, npx would look for the file beside this `package.json`.
    writeFileSync(join(mkdir('outer'), 'package.json'), '{}');
    const empty = mkdir('outer/with-file');
    cpSync(join(clone, file), join(empty, file));
    expect(await repliesTo(newFromFile, empty, EVENT)).toEqual([CHARGED]);

    const existing = mkdir('existing');
    cpSync(join(clone, file), join(existing, file));
    await run(fromFile, existing);
    expect((await run('npx beamish --version', existing)).stdout).toMatch(/^\d/);

    // `npm init` makes a CommonJS project.
    await run('npm init --yes', existing);
    const [, command = '', program = '', code = ''] = /`(node (\S+))` twice:\n+```ts\n([\s\S]+?)^```/m.exec(
      README,
    )!;
    writeFileSync(join(existing, program), code);
    // The program kills itself, so the command fails.
    for (const stdout of ['10\n', '20\n'])
      await expect(run(command, existing)).rejects.toMatchObject({ stdout });
  });

  it('in two projects at the same time, which do not form one cluster', async () => {
    const projects = ['with-url/my-app', 'outer/with-file/my-app'];
    for (const project of projects) rmSync(join(folder, project, 'data'), { recursive: true });
    const replies = await Promise.all(
      projects.map((project) => repliesTo('npm start', join(folder, project), EVENT, 2)),
    );
    for (const one of replies) expect(one).toEqual([CHARGED, 'The provider has shipped "tea"']);
  });
});
