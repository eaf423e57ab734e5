/**
 * Types the commands of README.md in new folders, as a person on a new machine, until a program gets a reply from another process. Also
 * checks that no text of the project makes people ask a registry for the package.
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
import { takesLong } from './support/needs.ts';
import { freePort } from './support/ports.ts';

const ROOT = fileURLToPath(new URL('../', import.meta.url));
const README = readFileSync(join(ROOT, 'README.md'), 'utf8');
const folder = mkdtempSync(join(tmpdir(), 'beamish-first-reply-'));
/** A repository with the files of this checkout, also those that are not committed yet. */
const source = join(folder, 'source');
let files: readonly string[];

/** To install and to build takes long on a busy machine. This limit only ends a test that hangs. */
const LONG = 1_800_000;

beforeAll(() => {
  const isLeftOut = (path: string) => /^(\.git|node_modules|dist|_build)$/.test(basename(path));
  cpSync(ROOT, source, { recursive: true, filter: (path) => !isLeftOut(path) });
  const git = (...args: string[]) => execFileSync('git', args, { cwd: source, encoding: 'utf8' });
  git('init', '--quiet');
  git('add', '--all');
  git('-c', 'user.name=test', '-c', 'user.email=test@localhost', 'commit', '--quiet', '--message=test');
  files = git('ls-files', '-z').split('\0').filter(Boolean);
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('the commands in README.md lead to a reply from another process', {
  ...takesLong,
  timeout: LONG,
}, () => {
  const [inClone = '', fromUrl = '', , fromFile = '', newFromFile = ''] = [
    ...README.matchAll(/^```\n([\s\S]+?)^```$/gm),
  ].map(([, commands]) => commands!);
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
      const found = reply.exec(line)?.[0];
      if (found !== undefined && replies.push(found) === count) process.kill(-shell.pid!, 'SIGINT');
    }
    await closed;
    if (replies.length < count) throw new Error(`no reply:\n${lines.join('\n')}`);
    return replies.slice(0, count);
  }

  const COUNT = /^shop counts \d+$/;

  it('in a clone', async () => {
    const [start = '', test] = inClone.split('\n');
    expect(test).toBe('npm ci && npm test');
    expect(await repliesTo(start, clone, /ada → ben: "apple" ⇒ "elppa"/)).toHaveLength(1);
  });

  it('in an empty folder, with the address of the repository', async () => {
    const commands = fromUrl.replace('URL', `file://${repository}`);
    expect(await repliesTo(commands, mkdir('with-url'), COUNT)).toEqual(['shop counts 11']);
  });

  it('in an empty folder, with the package as a file', async () => {
    await run('npm pack', clone);
    const [file = ''] = /[\w.-]+\.tgz/.exec(newFromFile)!;
    const empty = mkdir('with-file');
    cpSync(join(clone, file), join(empty, file));
    expect(await repliesTo(newFromFile, empty, COUNT)).toEqual(['shop counts 11']);

    const existing = mkdir('existing');
    cpSync(join(clone, file), join(existing, file));
    await run(fromFile, existing);
    expect((await run('npx beamish --version', existing)).stdout).toMatch(/^\d/);

    // `npm init` makes a CommonJS project.
    await run('npm init --yes', existing);
    const [, program = '', command = '', code = ''] =
      /^Save this program as `(.+?)`.* `(npx .+?)`:\n+```ts\n([\s\S]+?)^```/m.exec(README)!;
    writeFileSync(join(existing, program), code);
    expect((await run(command.replace('npx', 'npx --yes'), existing)).stdout).toBe('12\n');
  });

  it('in two projects at the same time, which do not share their counters', async () => {
    const projects = ['with-url/my-app', 'with-file/my-app'];
    const replies = await Promise.all(
      projects.map((project) => repliesTo('npm start', join(folder, project), COUNT, 8)),
    );
    for (const one of replies)
      expect(one).toEqual(Array.from({ length: 8 }, (_, index) => `shop counts ${11 + index}`));
  });
});

const isReleased = /^## \[\d/m.test(readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8'));

/** Before the first release, a stranger could register the name of the package, so no text may tell people to install it by name. */
describe.skipIf(isReleased)('no text makes people ask a registry for the package', () => {
  const ASKS =
    /\b(?:npm|pnpm|yarn|bun|deno)\s+(?:i|install|add|update|create|init|exec|x|dlx)\b[^`\n]*\s(?:npm:|create-)?beamish(?![\w./-])|\b(?:npx|bunx|pnpx)\s+(?:-\S+\s+)*beamish(?:@|\s+new\b)|"beamish": "[\^~*\d]|npm:beamish/;

  it.each([
    'npm install beamish tsx',
    'npm i -g beamish',
    'npm install beamish@latest',
    'pnpm add tsx beamish',
    'npm create beamish my-app',
    'npx beamish new my-app',
    'npx --yes beamish@latest top',
    '"beamish": "^0.1.0"',
  ])('recognises %s', (text) => expect(text).toMatch(ASKS));

  it.each([
    'npm install --allow-git=root git+URL',
    'npm install ./beamish-0.1.0.tgz',
    'npx ./beamish-0.1.0.tgz new my-app',
    'npx beamish top',
    'npx tsx node_modules/beamish/examples/jobs/main.ts',
  ])('allows %s', (text) => expect(text).not.toMatch(ASKS));

  it('in documents, examples, error texts and log lines', () => {
    const texts = files.filter((file) => /^(?!spec\/|bench\/|package-lock|.*\.(webp|svg)$)/.test(file));
    const found = texts.flatMap((file) =>
      readFileSync(join(source, file), 'utf8')
        .split('\n')
        .flatMap((line, index) => (ASKS.test(line) ? [`${file}:${index + 1}: ${line.trim()}`] : [])),
    );
    expect(found).toEqual([]);
  });
});
