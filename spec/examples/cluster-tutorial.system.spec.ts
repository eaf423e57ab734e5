/** The cluster tutorial and the project of `beamish new --cluster`, from the packed package. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { follow } from '../support/follow.ts';
import { needs } from '../support/needs.ts';
import { ip, within } from '../support/netns/ip.ts';
import { describeNetns } from '../support/netns/lab.ts';
import { keepErrorsOf } from '../support/output.ts';
import { linkModules, run, unpackInto, userVariables } from '../support/packed.ts';

describeNetns('a project from `beamish new --cluster`', () => {
  let user: string;
  let installed: string;

  beforeAll(async () => {
    user = mkdtempSync(join(tmpdir(), 'beamish-cluster-'));
    installed = await unpackInto(user);
    linkModules(user);
    // As if from the registry, so that `new` packs nothing.
    writeFileSync(join(user, 'package.json'), '{ "dependencies": { "beamish": "latest" } }');
  });
  afterAll(() => rmSync(user, { recursive: true, force: true }));

  /** Creates a project, and a machine without a network for it. */
  async function create(name: string) {
    await run(process.execPath, [join(installed, 'dist/cli/main.js'), 'new', '--cluster', name], user);
    const folder = join(user, name);
    symlinkSync(join(user, 'node_modules'), join(folder, 'node_modules'));
    ip('netns', 'add', name);
    onTestFinished(() => void ip('netns', 'del', name));
    ip('-n', name, 'link', 'set', 'lo', 'up');
    return { folder, namespace: name };
  }

  it('has the files with which the tutorial ends', {
    ...needs('Erlang', 'Elixir'),
    tags: 'slow',
  }, async () => {
    const place = await create('tutorial');
    const guide = join(installed, 'docs/getting-started/cluster-tutorial.md');
    expect(await follow(guide, undefined, user, place)).toBe(
      'ts ts sh sh sh sh ts sh sh sh sh sh sh ts ts sh diff sh diff sh erlang elixir',
    );

    const read = (...path: string[]) => readFileSync(join(place.folder, ...path), 'utf8').trimEnd();
    const files = readdirSync(join(place.folder, 'src'));
    expect(files).toEqual(readdirSync(place.folder).filter((file) => file.endsWith('.ts')));
    const [secret] = /tutorial-[0-9a-f]{8}/.exec(read('src/main.ts'));
    for (const file of files) expect(read('src', file)).toBe(read(file).replace('change me', secret));
  });

  it('starts nodes that fail over, and passes its test', async () => {
    const { folder, namespace } = await create('tickets');
    const { BEAMISH_COOKIE: _, ...variables } = userVariables();
    const start = (...command: string[]) => {
      const [program, ...args] = within(namespace, command, { cwd: folder });
      const child = spawn(program, args, { env: { ...variables, HOME: folder }, detached: true });
      keepErrorsOf(child);
      const ended = once(child, 'exit');
      const kill = async () => {
        if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid, 'SIGKILL');
        await ended;
      };
      onTestFinished(kill);
      return { stdout: child.stdout, kill };
    };
    const startNode = async (...name: string[]) => {
      const { stdout, kill } = start('npm', 'start', '--silent', ...name);
      return { name: /^(\S+) is up/.exec(String(await once(stdout, 'data')))[1], kill };
    };
    const beamish = (...args: string[]) =>
      text(start(process.execPath, join(installed, 'dist/cli/main.js'), ...args).stdout);
    const next = (node: string, name: string) =>
      vi.waitUntil(() => beamish('call', node, name, 'next'), { timeout: 120_000 });

    const first = await startNode();
    expect(await next(first.name, 'tickets')).toBe(`"number 1 from ${first.name}"\n`);
    const b = await startNode('b');
    expect(await next(b.name, 'tickets')).toBe(`"number 2 from ${first.name}"\n`);
    await first.kill();
    expect(await next(b.name, 'tickets')).toBe('"number 1 from b@127.0.0.1"\n');
    await text(start('npm', 'run', 'spawn', 'b', 'parcels').stdout);
    expect(await beamish('call', b.name, 'parcels', 'next')).toBe('"number 1 from b@127.0.0.1"\n');

    expect((await run('npm', ['test'], folder)).stdout).toContain('pass 1');
  });
});
