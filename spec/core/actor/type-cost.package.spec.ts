import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';

/* The number of type instantiations does not depend on the machine. One method and its calls need about 280. */
const ACTORS = 60;
const METHODS = 20;
const MAX_INSTANTIATIONS_PER_METHOD = 300;

const ROOT = resolve(import.meta.dirname, '../../..');
const INDEX = join(ROOT, 'src/index.ts');

let dir: string;
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'beamish-types-'));
  await writeFile(join(dir, 'package.json'), '{"type":"module"}');
});
afterAll(() => rm(dir, { recursive: true }));

const range = (count: number) => Array.from({ length: count }, (_, i) => i);

function program(): string {
  const actors = range(ACTORS).map((a) => {
    const methods = range(METHODS).map(
      (h) =>
        `m${h}: (a: number, b: { k${h}: string; list: readonly number[] }) => ({ sum: a + start, key: b.k${h} }),`,
    );
    return `export const A${a} = actor('a${a}', (_self, start: number) => ({\n${methods.join('\n')}\n}));`;
  });
  const uses = range(ACTORS).map((a) => {
    const calls = range(METHODS).map(
      (h) => `total += (await node.call(pid, 'm${h}', 1, { k${h}: '', list: [] })).sum;
        total += (await client.m${h}(1, { k${h}: '', list: [] })).sum;
        node.cast(there, 'm${h}', 1, { k${h}: '', list: [] });
        total += (await node.call(at<typeof A${a}>('b@h', 'x'), 'm${h}', 1, { k${h}: '', list: [] })).sum;`,
    );
    return `export async function use${a}(node: Node): Promise<number> {
      let total = 0;
      const pid = node.spawn(A${a}, [1]);
      const client = node.client(A${a}, global('n${a}'));
      const there = await node.spawnOn('b@h', A${a}, [2]);
      ${calls.join('\n')}
      return total;
    }`;
  });
  return `import { actor, at, child, global, type Node, supervisor } from '${INDEX}';
    ${actors.join('\n')}
    declare module '${INDEX}' { interface GlobalNames { ${range(ACTORS)
      .map((a) => `n${a}: typeof A${a};`)
      .join(' ')} } }
    ${uses.join('\n')}
    export const Top = supervisor('top', {}, () => [${range(ACTORS).map((a) => `child(A${a}, [${a}], { id: 'a${a}' })`)}]);
    export const mistake = (node: Node) => node.call(global('n59'), 'm19', 1, { k18: '', list: [] });`;
}

async function check(source: string): Promise<{ errors: string[]; instantiations: number }> {
  await writeFile(join(dir, 'main.ts'), source);
  const config = {
    extends: join(ROOT, 'tsconfig.json'),
    compilerOptions: {
      rewriteRelativeImportExtensions: false,
      typeRoots: [join(ROOT, 'node_modules/@types')],
    },
    files: ['main.ts'],
    include: [join(ROOT, 'src/**/*.d.ts')],
  };
  await writeFile(join(dir, 'tsconfig.json'), JSON.stringify(config));
  const output = await new Promise<string>((done) => {
    // Parallel checkers repeat each other's work, by an amount that depends on how they share the files.
    const args = ['--singleThreaded', '--extendedDiagnostics', '--pretty', 'false', '-p', dir];
    execFile(join(ROOT, 'node_modules/.bin/tsc'), args, (_error, stdout) => done(stdout));
  });
  const count = /^Instantiations:\s+(\d+)$/m.exec(output)?.[1];
  if (count === undefined)
    throw new Error(`the compiler printed no number of instantiations: ${output.slice(0, 1_000)}`);
  return {
    errors: output.split('\n').filter((line) => line.includes('error TS')),
    instantiations: Number(count),
  };
}

it('the compiler checks 60 actors with 20 methods each at a low cost, and finds the one mistake in 4,800 calls', async () => {
  const empty = await check(`import { startNode } from '${INDEX}';\nvoid startNode;`);
  const full = await check(program());
  expect(empty.errors).toEqual([]);
  expect(full.errors).toEqual([expect.stringMatching(/TS2353.*'k18' does not exist in type/)]);
  const perMethod = (full.instantiations - empty.instantiations) / (ACTORS * METHODS);
  expect(perMethod).toBeLessThan(MAX_INSTANTIATIONS_PER_METHOD);
  expect(perMethod).toBeGreaterThan(0);
});
