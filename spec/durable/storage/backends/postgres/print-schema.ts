import { runProgram } from '../../../../../src/tools/cli/program.ts';

/** Runs `beamish schema`. */
export async function printSchema(...flags: string[]): Promise<{ code: number; out: string; err: string }> {
  const printed = { out: '', err: '' };
  const code = await runProgram(['schema', ...flags], '0.0.0', {
    out: (line) => (printed.out += `${line}\n`),
    err: (line) => (printed.err += `${line}\n`),
    colour: false,
    terminal: undefined,
    variable: () => undefined,
    onStop: () => () => {},
  });
  return { code, ...printed };
}
