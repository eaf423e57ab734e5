import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterEach, describe, expect, it } from 'vitest';
import { STEPS, STOP_STEP } from '../../../examples/cluster/steps.ts';
import { needs } from '../../support/needs.ts';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));

const children: ChildProcess[] = [];
const errors: string[] = [];
afterEach(() => {
  errors.length = 0;
  for (const child of children.splice(0)) child.kill('SIGKILL');
});

function launch(...args: string[]): { child: ChildProcess; lines: AsyncIterator<string> } {
  const child = spawn(process.execPath, ['--import', 'tsx', 'examples/cluster/main.ts', ...args], {
    cwd: ROOT,
    stdio: ['pipe', 'pipe', 'pipe'],
  });
  children.push(child);
  child.stderr?.setEncoding('utf8').on('data', (text: string) => errors.push(text));
  if (child.stdout === null) throw new Error('no stdout');
  return { child, lines: createInterface({ input: child.stdout })[Symbol.asyncIterator]() };
}

async function until(lines: AsyncIterator<string>, pattern: RegExp): Promise<string> {
  const seen: string[] = [];
  for (;;) {
    const { value, done } = await lines.next();
    if (done === true)
      throw new Error(`no line matched ${pattern}; there were:\n${[...seen, ...errors].join('\n')}`);
    seen.push(value);
    if (pattern.test(value)) return value;
  }
}

async function rest(lines: AsyncIterator<string>): Promise<string[]> {
  const all: string[] = [];
  for (let next = await lines.next(); next.done !== true; next = await lines.next()) all.push(next.value);
  return all;
}

// The program starts several processes, which is slow on a busy machine. The timeout only ends a test that hangs.
describe('`npm start`', { timeout: 600_000 }, () => {
  it('with `--once`, the program runs all steps and exits with 0', async () => {
    const { child, lines } = launch('--once');
    const closed = once(child, 'close');
    const steps = (await rest(lines)).filter((line) => /^ *[\d.]+s {2}(ok|FAILED) /.test(line));
    expect(steps.map((line) => line.replace(/^ *[\d.]+s {2}(\w+) +([^:]+):.*$/, '$1 $2'))).toEqual(
      [...STEPS, STOP_STEP].map(({ title }) => `ok ${title}`),
    );
    expect((await closed)[0]).toBe(0);
  });

  it('with `--plain`, the program reads commands from stdin', async () => {
    const { child, lines } = launch('--plain');
    const closed = once(child, 'close');
    await until(lines, /^Type lines/);

    child.stdin?.write('@ben Hello, wörld 👋\n');
    expect(await until(lines, / → ben: /)).toContain('"Hello, wörld 👋" ⇒ "👋 dlröw ,olleH"');

    child.stdin?.write('/kill ada\n');
    await until(lines, /(ben|cyd) notices: nodedown ada@127\.0\.0\.1/);
    child.stdin?.end();
    expect((await rest(lines)).join('\n')).toMatch(/ok {5}all nodes stop/);
    expect((await closed)[0]).toBe(0);
  });

  it('an Erlang node can join with the printed command', needs('Erlang'), async () => {
    const { child, lines } = launch('--plain');
    const closed = once(child, 'close');
    const erl = await until(lines, /^ERL_EPMD_PORT=\d+ erl /);
    await until(lines, /^Type lines/);
    // The printed command opens a shell. Here erl has to end after the call.
    const command = erl.replace(/ -eval "(.*)\."$/, ' -noshell -eval "$1, halt()."');
    const { stdout } = await promisify(execFile)('bash', ['-c', command]);
    expect(stdout).toMatch(/<<"HELLO \(from Node\.js /);
    await until(lines, /another node greets ada: hello/);
    child.stdin?.end();
    await rest(lines);
    expect((await closed)[0]).toBe(0);
  });

  it('SIGTERM stops the program and the processes that it has started, even in the middle of a step', async () => {
    const { child, lines } = launch('--once');
    const closed = once(child, 'close');
    const osPid = Number(/process (\d+)/.exec(await until(lines, /ada starts as process/))?.[1]);
    child.kill('SIGTERM');
    await rest(lines);
    expect((await closed)[0]).toBe(1);
    expect(() => process.kill(osPid, 0)).toThrow(/ESRCH/);
  });

  it('an unknown option is an error', async () => {
    const { child, lines } = launch('--twice');
    const closed = once(child, 'close');
    await rest(lines);
    expect((await closed)[0]).toBe(1);
    expect(errors.join('')).toBe("Unknown option '--twice'\nusage: npm start -- [--once | --plain]\n");
  });
});
