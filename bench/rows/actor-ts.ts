/**
 * The benchmark of actor-ts, with its own harness and workloads. Its folder is a checkout of version 0.16 in
 * which `npm install --omit=dev` has run. We change nothing in it.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, readdir, readFile, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { median, type Need, type Row } from '../row.ts';

export const ACTOR_TS_ARMS = 'benchmarks/comparison/js';

type Library = 'actor-ts' | 'Beamish';

interface Runtime {
  /** Follows the name of the workload. */
  readonly label: string;
  readonly command: string;
  readonly needs: readonly Need[];
}

const RUNTIMES: readonly Runtime[] = [
  { label: '', command: process.execPath, needs: [] },
  { label: ' on Bun', command: 'bun', needs: ['bun'] },
];

/** Our name for each workload, its name in actor-ts, and its unit. */
const WORKLOADS = [
  ['spawn', 'spawn batch=100', 'actors/s'],
  ['tell 1,000', 'tell-throughput batch=1k', 'messages/s'],
  ['tell 10,000', 'tell-throughput batch=10k', 'messages/s'],
  ['ask', 'ask-round-trip sequential', 'calls/s'],
  ['ping-pong', 'ping-pong exchanges=10k', 'exchanges/s'],
] as const;

/** Such a program measures for only a second, so its results differ much. */
const PROGRAMS_PER_ROUND = 3;

export function actorTsRows(folder = ''): readonly Row[] {
  return RUNTIMES.flatMap((runtime) => {
    // One program measures all workloads. So the first row of a round measures for the others.
    let rates = new Map<string, number[]>();
    const rowsOf = ([what, workload, unit]: (typeof WORKLOADS)[number]): Row[] => {
      const name = (library: Library): string => `workloads of actor-ts, ${what}${runtime.label}, ${library}`;
      return (['actor-ts', 'Beamish'] as const).map((library) => ({
        name: name(library),
        unit,
        needs: ['actor-ts', 'beamish', ...runtime.needs],
        goals: library === 'Beamish' ? [{ against: name('actor-ts'), atLeast: 1 }] : [],
        async measure() {
          const key = `${library} ${workload}`;
          if (!rates.has(key)) rates = await measureBoth(resolve(folder), runtime);
          const measured = rates.get(key);
          if (measured === undefined) throw new Error(`${folder} has no workload ${workload}`);
          rates.delete(key);
          return median(measured);
        },
      }));
    };
    return WORKLOADS.flatMap(rowsOf);
  });
}

/** Returns the operations per second, by library and workload. */
async function measureBoth(folder: string, { command }: Runtime): Promise<Map<string, number[]>> {
  const root = await mkdtemp(join(tmpdir(), 'beamish-bench-'));
  const rates = new Map<string, number[]>();
  try {
    await symlink(join(folder, 'node_modules'), join(root, 'node_modules'));
    const programs = [await bundle(folder, root, 'actor-ts'), await bundle(folder, root, 'Beamish')];
    const results = join(root, ACTOR_TS_ARMS, '../results');
    for (let i = 0; i < PROGRAMS_PER_ROUND; i++) {
      for (const program of programs) await run(command, program);
      for (const file of await readdir(results)) {
        const { framework, scenarios } = JSON.parse(await readFile(join(results, file), 'utf8'));
        for (const one of scenarios) {
          const key = `${framework.name} ${one.scenario} ${one.case}`;
          rates.set(key, [...(rates.get(key) ?? []), one.opsPerSecond]);
        }
      }
    }
    return rates;
  } finally {
    await rm(root, { recursive: true, force: true });
  }
}

async function run(command: string, program: string): Promise<void> {
  try {
    await promisify(execFile)(command, [program]);
  } catch (error) {
    // The table shows one line, and the first line of this error has only the command.
    const { stderr = '' } = error as { stderr?: string };
    throw new Error(/^\w*error\b.*/im.exec(stderr)?.[0] ?? String(error), { cause: error });
  }
}

/**
 * Makes JavaScript of the benchmark, so that no loader affects the results. The harness writes its results
 * beside the folder of the bundle.
 */
async function bundle(folder: string, root: string, library: Library): Promise<string> {
  const ours = pathToFileURL(join(import.meta.dirname, '../workers/actor-ts-arm.mjs')).href;
  const contents =
    library === 'actor-ts'
      ? `import './actor-ts.ts';`
      : `import { runArm } from './arm.ts';
         import { WORKLOAD } from './workload.ts';
         import { runOurs } from ${JSON.stringify(ours)};
         await runOurs(runArm, WORKLOAD);`;
  const outfile = join(root, ACTOR_TS_ARMS, `${library}.mjs`);
  await build({
    stdin: { contents, resolveDir: join(folder, ACTOR_TS_ARMS) },
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    packages: 'external',
    external: [ours],
    // The package of actor-ts says that its files have no side effects.
    ignoreAnnotations: true,
    logLevel: 'silent',
  });
  return outfile;
}
