import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { STEPS } from '../../../examples/cluster/steps.ts';
import { needs } from '../../support/needs.ts';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
const FOLDER = /\S+beamish-demo-\w+/;

const children: ChildProcess[] = [];
const errors: string[] = [];
afterAll(() => {
  for (const child of children) child.kill('SIGKILL');
});

function launch(...args: string[]): { child: ChildProcess; lines: AsyncIterator<string> } {
  const child = spawn(process.execPath, ['--import', 'tsx', 'examples/cluster/main.ts', ...args], {
    cwd: ROOT,
    stdio: ['pipe', 'pipe', 'pipe'],
  });
  children.push(child);
  errors.length = 0;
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
  it('with `--once`, another node finishes the order of a killed node, and the program exits with 0', async () => {
    const { child, lines } = launch('--once');
    const closed = once(child, 'close');
    const all = await rest(lines);
    const text = all.join('\n');
    expect(
      all.filter((line) => line.includes('s ✔ ')),
      text,
    ).toHaveLength(STEPS.length + 1);
    const first = /Step 1 runs on (\w+)/.exec(text)?.[1];
    expect(text).toContain(`${first} has ended (SIGKILL)`);
    expect(text).toMatch(new RegExp(`Step 2 runs on (?!${first})`));
    const ben = /ben starts as process (\d+)/.exec(text)?.[1];
    expect(text).toContain(`ada spawns an actor on ben, and it answers from OS process ${ben}`);
    expect(text).toContain('counts 1 request, 1 charge');
    expect(all.filter((line) => line.length > 80)).toEqual([]);
    expect((await closed)[0]).toBe(0);
    expect(errors).toEqual([]);
    expect(existsSync(FOLDER.exec(text)![0])).toBe(false);
  });

  // These tests share one run, because a start is slow.
  describe('with `--plain`', { tags: 'slow' }, () => {
    let run: ReturnType<typeof launch>;
    let erl: string;
    beforeAll(async () => {
      run = launch('--plain');
      erl = await until(run.lines, /^ERL_EPMD_PORT=\d+ erl /);
      await until(run.lines, /^Type lines/);
    }, 600_000);

    it('an Erlang node can join with the printed command', needs('Erlang'), async () => {
      // The printed command opens a shell. Here erl has to end after the call.
      const command = erl.replace(/ -eval "(.*)\."$/, ' -noshell -eval "$1, halt()."');
      const { stdout } = await promisify(execFile)('bash', ['-c', command]);
      expect(stdout).toMatch(/<<"HELLO \(from Node\.js /);
      await until(run.lines, /another node greets ada: hello/);
    });

    it('the program reads commands from stdin, and stops at its end', async () => {
      const { child, lines } = run;
      const closed = once(child, 'close');
      child.stdin?.write('@ben Hello, wörld 👋\n');
      expect(await until(lines, / → ben: /)).toContain('"Hello, wörld 👋" ⇒ "👋 dlröw ,olleH"');

      child.stdin?.write('/kill ada\n');
      await until(lines, /(ben|cyd) notices that ada is gone/);
      child.stdin?.end();
      expect((await rest(lines)).join('\n')).toContain('✔ all nodes stop');
      expect((await closed)[0]).toBe(0);
    });
  });

  it('SIGTERM stops the program and the processes that it has started, even in the middle of a step', {
    tags: 'slow',
  }, async () => {
    const { child, lines } = launch('--once');
    const closed = once(child, 'close');
    const folder = FOLDER.exec(await until(lines, FOLDER))![0];
    expect(existsSync(folder)).toBe(true);
    const osPid = Number(/process (\d+)/.exec(await until(lines, /ada starts as process/))?.[1]);
    child.kill('SIGTERM');
    await rest(lines);
    expect((await closed)[0]).toBe(1);
    expect(() => process.kill(osPid, 0)).toThrow(/ESRCH/);
    expect(existsSync(folder)).toBe(false);
  });

  it('an unknown option is an error', { tags: 'slow' }, async () => {
    const { child, lines } = launch('--twice');
    const closed = once(child, 'close');
    await rest(lines);
    expect((await closed)[0]).toBe(1);
    expect(errors.join('')).toBe("Unknown option '--twice'\nusage: npm start -- [--once | --plain]\n");
  });
});
