import { runProgram } from '../../../src/tools/cli/program.ts';
import type { Finding } from '../../../src/tools/doctor/index.ts';

export interface Result {
  readonly code: number;
  readonly findings: readonly Finding[];
  readonly err: string;
  readonly failures: Readonly<Record<string, string>>;
}

export async function doctor(...args: string[]): Promise<Result> {
  const out: string[] = [];
  const err: string[] = [];
  const code = await runProgram(['doctor', '--json', ...args], '0.0.0', {
    out: (line) => out.push(line),
    err: (line) => err.push(line),
    colour: false,
    terminal: undefined,
    variable: (name) => process.env[name],
    onStop: () => () => {},
  });
  const findings = JSON.parse(out.join('') || '[]') as Finding[];
  return { code, findings, err: err.join('\n'), failures: failuresOf(findings) };
}

export const failuresOf = (findings: readonly Finding[]) =>
  Object.fromEntries(findings.filter(({ ok }) => !ok).map(({ check, text }) => [check, text]));
