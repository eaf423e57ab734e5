/** Follows a guide whose programs run at the same time: writes its files to an empty folder, and runs its commands in order. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished } from 'vitest';
import { compiled, installBundle } from './compiled.ts';
import { within } from './netns/ip.ts';
import { keepErrorsOf } from './output.ts';
import { freePort } from './ports.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
/** A paragraph, a block of code, and what the code prints. */
const STEPS =
  /^(.+(?:\n.+)*\n\n)?```(ts|js|diff|sh|erlang|elixir)\n([\s\S]+?)\n```(?:\n\n```text\n([\s\S]+?\n)```)?$/gm;

/** A shell that keeps its variables, as `iex` does. It reads one block of code from each line, in base 64, and prints the value. */
const SHELL = `
  Enum.reduce(IO.stream(), [], fn line, variables ->
    {value, variables} = line |> String.trim() |> Base.decode64!() |> Code.eval_string(variables)
    IO.inspect(value, width: :infinity)
    variables
  end)`;

async function emptyProject(user: string | undefined): Promise<string> {
  const parent = await mkdtemp(join(tmpdir(), 'beamish-guide-'));
  onTestFinished(() => rm(parent, { recursive: true }));
  await symlink(join(user ?? ROOT, 'node_modules'), join(parent, 'node_modules'));
  const folder = join(parent, 'app');
  await mkdir(folder);
  await writeFile(join(folder, 'package.json'), '{ "type": "module" }');
  if (user === undefined) installBundle(folder);
  return folder;
}

/** Applies a `diff` block, whose hunks are separated by lines `@@`. */
function patched(text: string, diff: string): string {
  return diff.split('\n@@\n').reduce((before, hunk) => {
    const without = (sign: string) =>
      hunk
        .split('\n')
        .flatMap((line) => (line.startsWith(sign) ? [] : [line.slice(1)]))
        .join('\n');
    expect(before).toContain(without('+'));
    return before.replace(without('+'), () => without('-'));
  }, text);
}

/**
 * @param sections - the headings of the parts to follow. Without them, follows the whole guide
 * @param user - a project that has the packed package. Without it, the programs import the bundle of `compiled.ts`
 * @param place - an existing folder for the files, which then stay, and a network namespace for the programs
 * @returns the languages of the blocks that were run
 */
export async function follow(
  guide: string,
  sections?: readonly string[],
  user?: string,
  place?: { folder: string; namespace: string },
): Promise<string> {
  const folder = place?.folder ?? (await emptyProject(user));
  const beamish = user ? join(user, 'node_modules/beamish/dist/cli/main.js') : compiled('src/tools/cli/main');
  const { BEAMISH_COOKIE: _, TSX_TSCONFIG_PATH: __, ...variables } = process.env;
  const env = {
    ...variables,
    HOME: folder,
    ERL_EPMD_PORT: String(await freePort()),
    LC_ALL: 'C.UTF-8',
  };

  const children: ChildProcess[] = [];
  let stdout = '';
  const start = (...command: [string, ...string[]]) => {
    const [file, ...args] = place ? within(place.namespace, command, { cwd: folder }) : command;
    const child = spawn(file, args, { cwd: folder, env });
    keepErrorsOf(child);
    const ended = new Promise((resolve) => child.once('exit', resolve).once('error', resolve));
    // The folder can only be removed when no program writes to it.
    onTestFinished(async () => {
      child.kill('SIGKILL');
      await ended;
    });
    children.push(child);
    child.stdout.setEncoding('utf8').on('data', (text) => {
      stdout += text;
    });
    return child;
  };
  /** Resolves with the next output when it is as long as expected, or when the program has ended. The program may continue. */
  const outputOf = (child: ReturnType<typeof start>, expected: string): Promise<string> =>
    new Promise((resolve, reject) => {
      let output = '';
      child.once('error', reject);
      child.stdout.on('data', (text) => {
        output += text;
        if (output.length >= expected.length) resolve(output);
      });
      child.stdout.once('end', () => resolve(output));
    });

  let shell: ReturnType<typeof start> | undefined;
  const done: string[] = [];
  let text = await readFile(guide, 'utf8');
  // The guides of released versions use tsx.
  const loader = /^npx tsx /m.test(text) ? ['--import', 'tsx'] : [];
  const ports = new Map<string, number>();
  for (const port of ['8080', '8081']) ports.set(port, await freePort());
  text = text.replace(/\b808[01]\b/g, (port) => String(ports.get(port)));
  const section = (heading: string) => text.split(/^## /m).find((one) => one.startsWith(`${heading}\n`));
  const part = sections?.map(section).join('') ?? text;
  for (const [, before, kind, code, output] of part.matchAll(STEPS)) {
    // A result can also be a comment in the last line.
    const printed = output ?? /# (.+)$/.exec(code!)?.[1]?.concat('\n') ?? '';
    const run = (file: string, ...args: string[]) => outputOf(start(file, ...args), printed);
    const runFile = (...args: string[]) => run(process.execPath, ...loader, ...args);
    const [, command] = /^(?:npx tsx|node) (.+)$/.exec(code!) ?? [];
    const [, method = '', url] = /^curl -X (\w+) '(.+)'$/.exec(code!) ?? [];
    const [, cli] = /^npx beamish (.+)$/.exec(code!) ?? [];
    const [, saved] = /`([\w.]+\.m?[tj]s)`:$/m.exec(before ?? '') ?? [];
    const [outcome, failure] = /It fails with `(.+?)`|Now it passes/.exec(before ?? '') ?? [];
    const [kill, node] = /^Kill the (?:first .*|node `(\w+)` with) Ctrl\+C/.exec(before ?? '') ?? [];
    if (kill !== undefined) {
      const running = children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
      const victim = running.find(({ spawnargs }) => node === undefined || spawnargs.at(-1) === node)!;
      victim.kill('SIGINT');
      await once(victim, 'exit');
    }
    if (kind === 'diff') {
      const file = join(folder, saved!);
      await writeFile(file, patched(await readFile(file, 'utf8'), code!));
    } else if (outcome !== undefined) {
      const child = start(process.execPath, ...loader, command!);
      const [out, errors, [exitCode]] = await Promise.all([
        child.stdout.toArray(),
        child.stderr.toArray(),
        once(child, 'exit'),
      ]);
      // The guide shows only a part of the report.
      const report = [...out, ...errors].join('').replace(/^ +/gm, '');
      expect([exitCode, report]).toEqual([failure ? 1 : 0, expect.stringContaining(failure ?? '')]);
      expect(report).toContain(printed);
    } else if (cli !== undefined) {
      const answer = () => run(process.execPath, beamish, ...cli.split(' '));
      // A reader types more slowly than nodes connect, or a standby takes over from a killed node.
      const mayBeEarly = cli.startsWith('nodes ') || node !== undefined;
      await (mayBeEarly ? expect.poll(answer) : expect(await answer())).toBe(printed);
    } else if (kind === 'ts' || kind === 'js') {
      const file = saved ?? `program${done.length}.ts`;
      await writeFile(join(folder, file), code!);
      if (printed !== '') expect(await runFile(file)).toBe(printed);
      else if (saved === undefined) {
        // The reader sees nothing, but the test must know when the program is ready.
        await writeFile(join(folder, file), `${code}\nconsole.log('ready');`);
        expect(await outputOf(start(process.execPath, ...loader, file), 'ready\n')).toBe('ready\n');
      }
    } else if (command !== undefined) expect(await runFile(...command.split(' '))).toBe(printed);
    else if (url !== undefined) expect(await (await fetch(`http://${url}`, { method })).text()).toBe(printed);
    else if (kind === 'erlang') {
      const print = `io:format("~p~n", [begin ${code!.replace(/\.$/, '')} end])`;
      // This node stays, as the shell of the reader does.
      expect(await run('erl', '-noshell', '-name', 'joe@127.0.0.1', '-eval', print)).toBe(printed);
    } else if (kind === 'elixir') {
      shell ??= start('elixir', '--name', 'jose@127.0.0.1', '-e', SHELL);
      const answer = outputOf(shell, printed);
      shell.stdin.write(`${Buffer.from(code!).toString('base64')}\n`);
      expect(await answer).toBe(printed);
    } else throw new Error(`this test cannot run: ${code}`);
    done.push(kind!);
  }
  for (const [, line] of part.matchAll(/\b(?:shop|It) prints `(.+?)`/g))
    await expect.poll(() => stdout.split(line!).length - 1).toBe(1);
  return done.join(' ');
}
