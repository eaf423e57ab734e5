/**
 * Follows the guides whose programs run at the same time: writes their files to an empty folder, and runs their commands in order.
 * `spec/package.spec.ts` checks the types of these files.
 */
import { spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { needs, takesLong } from '../support/needs.ts';
import { freePort } from '../support/ports.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
/** A paragraph, a block of code, and what the code prints. */
const STEPS =
  /^(.+(?:\n.+)*\n\n)?```(ts|js|sh|erlang|elixir)\n([\s\S]+?)\n```(?:\n\n```text\n([\s\S]+?\n)```)?$/gm;
/** Each step starts a program, which takes long on a busy machine. This limit only ends a test that hangs. */
const LONG = { timeout: 300_000 };

/** A shell that keeps its variables, as `iex` does. It reads one block of code from each line, in base 64, and prints the value. */
const SHELL = `
  Enum.reduce(IO.stream(), [], fn line, variables ->
    {value, variables} = line |> String.trim() |> Base.decode64!() |> Code.eval_string(variables)
    IO.inspect(value, width: :infinity)
    variables
  end)`;

/**
 * @param section - the heading of the part to follow. Without it, follows the whole guide
 * @returns the languages of the blocks that were run
 */
async function follow(guide: string, section?: string): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'beamish-guide-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  await symlink(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  await writeFile(join(folder, 'package.json'), '{ "type": "module" }');
  const { BEAMISH_COOKIE: _, ...variables } = process.env;
  const env = {
    ...variables,
    HOME: folder,
    ERL_EPMD_PORT: String(await freePort()),
    LC_ALL: 'C.UTF-8',
  };

  const start = (file: string, ...args: string[]) => {
    const child = spawn(file, args, { cwd: folder, env, stdio: ['pipe', 'pipe', 'inherit'] });
    onTestFinished(() => void child.kill('SIGKILL'));
    child.stdout.setEncoding('utf8');
    return child;
  };
  /** Resolves with the next output when it is as long as expected, or when the program has ended. The program may continue. */
  const outputOf = (child: ReturnType<typeof start>, expected: string): Promise<string> =>
    new Promise((resolve, reject) => {
      let output = '';
      child.once('error', reject);
      child.stdout.removeAllListeners('data').on('data', (text) => {
        output += text;
        if (output.length >= expected.length) resolve(output);
      });
      child.stdout.once('end', () => resolve(output));
    });

  let shell: ReturnType<typeof start> | undefined;
  const done: string[] = [];
  const text = await readFile(join(ROOT, guide), 'utf8');
  const part =
    section === undefined ? text : text.split(/^## /m).find((one) => one.startsWith(`${section}\n`))!;
  for (const [, before, kind, code, output] of part.matchAll(STEPS)) {
    // A result can also be a comment in the last line.
    const printed = output ?? /# (.+)$/.exec(code!)?.[1]?.concat('\n') ?? '';
    const run = (file: string, ...args: string[]) => outputOf(start(file, ...args), printed);
    const runFile = (file: string) => run(process.execPath, '--import', 'tsx', file);
    const [, command] = /^(?:npx tsx|node) (.+)$/.exec(code!) ?? [];
    if (kind === 'ts' || kind === 'js') {
      const [, saved] = /`(\w+\.m?[tj]s)`:$/m.exec(before ?? '') ?? [];
      const file = saved ?? `program${done.length}.ts`;
      await writeFile(join(folder, file), code!);
      if (printed !== '') expect(await runFile(file)).toBe(printed);
      else if (saved === undefined) {
        // The reader sees nothing, but the test must know when the program is ready.
        await writeFile(join(folder, file), `${code}\nconsole.log('ready');`);
        expect(await outputOf(start(process.execPath, '--import', 'tsx', file), 'ready\n')).toBe('ready\n');
      }
    } else if (command !== undefined) expect(await runFile(command)).toBe(printed);
    else if (kind === 'erlang') {
      const print = `io:format("~p~n", [${code!.replace(/\.$/, '')}])`;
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
  return done.join(' ');
}

it('the guide to the first actor works in a new project', { ...LONG, ...takesLong }, async () => {
  expect(await follow('examples/first-actor/README.md')).toBe('ts sh ts sh sh sh');
});

describe('the program and the Elixir code work together', { ...needs('Erlang', 'Elixir'), ...LONG }, () => {
  it.each([
    ['examples/erlang/README.md', undefined, 'js sh erlang elixir elixir js sh'],
    ['examples/values/README.md', "JSON instead of Erlang's terms", 'ts elixir'],
    ['examples/supervision/README.md', 'From Elixir', 'ts elixir elixir elixir'],
  ])('in %s', async (guide, section, blocks) => {
    expect(await follow(guide, section)).toBe(blocks);
  });
});
