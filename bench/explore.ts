/**
 * Measures how many runs `explore` does, with a program of `node:http` and with Fastify, in one process.
 *
 *   node --import tsx bench/explore.ts PROJECT [--seeds N] [--shared]
 *
 * PROJECT is a folder in which beamish, fastify and vite are installed. `--shared` gives the programs the
 * option `shared: true`. CPU time includes the processes that replace a large one, so this needs a POSIX shell.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';

const PROGRAMS = {
  http: `import { createServer } from 'node:http';
    createServer((_, response) => response.end('tea')).listen(80);`,
  fastify: `import Fastify from 'fastify';
    await Fastify().get('/', async () => 'tea').listen({ port: 80, host: '0.0.0.0' });`,
};

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seeds: { type: 'string', default: '300' }, shared: { type: 'boolean', default: false } },
});
if (positionals.length !== 1) throw new Error('give the folder of a project: bench/explore.ts PROJECT');
const seeds = Number(values.seeds);

const testOf = (file: string): string => `import { explore } from 'beamish/testing';
  const ask = () => fetch('http://shop.sim/', { signal: AbortSignal.timeout(5_000) }).then((answer) => answer.text());
  await explore({
    programs: { shop: [${JSON.stringify(file)}, ${values.shared ? '{ shared: true }' : '{}'}] },
    client: async () => { for (let i = 0; i < 3; i++) await ask().catch(() => {}); },
    check: () => ask().catch(ask),
  }, { seeds: ${seeds}, processes: 1 });`;

/** The last line of `times` has the user and system time of all children: `0m1.5s 0m0.2s`. */
function cpuSeconds(output: string): number {
  const times = output
    .trim()
    .split('\n')
    .at(-1)!
    .matchAll(/(\d+)m([\d.]+)s/g);
  return [...times].reduce((sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds), 0);
}

const folder = mkdtempSync(join(resolve(positionals[0]!), 'bench-'));
try {
  console.log(
    `Node.js ${process.version}, ${seeds} seeds, ${values.shared ? 'shared: true' : 'default options'}\n`,
  );
  console.log('| program | runs per second | runs per CPU second |\n|---|--:|--:|');
  for (const [name, code] of Object.entries(PROGRAMS)) {
    const [program, test] = [join(folder, `${name}.mjs`), join(folder, 'test.mjs')];
    writeFileSync(program, code);
    writeFileSync(test, testOf(program));
    const startMs = performance.now();
    const output = execFileSync('sh', ['-c', '"$0" "$1" && times', process.execPath, test], {
      encoding: 'utf8',
    });
    const seconds = (performance.now() - startMs) / 1_000;
    console.log(`| ${name} | ${(seeds / seconds).toFixed(1)} | ${(seeds / cpuSeconds(output)).toFixed(1)} |`);
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
