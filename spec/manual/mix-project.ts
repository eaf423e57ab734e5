/** Runs the manual's Elixir code and commands in a Mix project. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { Lab } from '../interop/lab.ts';
import { keepErrorsOf } from '../support/output.ts';
import { blockWith } from './pages.ts';

/** As `blockWith()`, but the addresses of the page's machines become 127.0.0.1. */
export const localBlockWith = (language: string, piece: string): string =>
  blockWith(language, piece).replace(/10\.0\.0\.\d+/g, '127.0.0.1');

const MIX_EXS = `defmodule MyApp.MixProject do
  use Mix.Project
  def project, do: [app: :my_app, version: "0.1.0", releases: [my_app: [include_erts: false]]]
end`;

/** Makes the project `my_app`. Its programs use the port mapper of `lab`, and end with the test. */
export async function mixProject(files: Record<string, string>) {
  const cwd = mkdtempSync(join(tmpdir(), 'beamish-my-app-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const [name, text] of Object.entries({ 'mix.exs': MIX_EXS, ...files })) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), text);
  }
  const lab = await Lab.open();
  onTestFinished(() => lab.close());
  const env = { ...process.env, HOME: cwd, ERL_EPMD_PORT: String(lab.epmdPort), LC_ALL: 'C.UTF-8' };

  function start(command: string) {
    const child = spawn('sh', ['-c', `exec env ${command}`], { cwd, env });
    keepErrorsOf(child);
    const ended = once(child, 'exit');
    onTestFinished(async () => {
      child.kill('SIGKILL');
      await ended;
    });
    let output = '';
    child.stdout.setEncoding('utf8').on('data', (text) => {
      output += text;
    });
    return {
      ended,
      type: (lines: string) => void child.stdin.write(`${lines}\n`),
      prints: (text: string) => expect.poll(() => output).toContain(text),
    };
  }
  return { lab, start };
}
