import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'vitest';
import { Authority } from '../support/certificates.ts';
import { needs } from '../support/needs.ts';
import { npmInstall, run, sharedPackage } from '../support/packed.ts';

interface Runtime {
  readonly name: string;
  /** What npm must install for it. */
  readonly packages: readonly string[];
  /** Runs a file. */
  readonly command: readonly [program: string, ...args: string[]];
}

export const NODE: Runtime = { name: 'Node.js', packages: [], command: [process.execPath] };
export const OTHER_RUNTIMES: readonly Runtime[] = [
  { name: 'Bun', packages: ['bun@1'], command: ['node_modules/.bin/bun'] },
  { name: 'Deno', packages: ['deno@2'], command: ['node_modules/.bin/deno', 'run', '--allow-all'] },
];

const PROGRAMS = ['calls.mjs', 'pool.mjs'];

/** Installs a runtime and the package. Then two nodes on this runtime and an Erlang node call each other, and a pool runs. */
export function itRunsOn({ name, packages, command }: Runtime, { concurrent = false } = {}): void {
  it(`works on ${name}`, { ...needs('Erlang'), concurrent, timeout: 900_000 }, async ({
    expect,
    onTestFinished,
  }) => {
    const user = mkdtempSync(join(tmpdir(), 'beamish-runtime-'));
    onTestFinished(() => rmSync(user, { recursive: true, force: true }));
    writeFileSync(join(user, 'package.json'), '{ "type": "module" }');
    for (const file of PROGRAMS)
      cpSync(join(import.meta.dirname, '../support/package', file), join(user, file));
    const authority = new Authority();
    const { cert, key } = authority.issue({ commonName: 'node', hosts: ['127.0.0.1'] });
    writeFileSync(join(user, 'ca.pem'), authority.cert);
    writeFileSync(join(user, 'node.pem'), `${cert}${key}\n`);
    await npmInstall(user, ...packages, (await sharedPackage()).filename);
    const [program, ...args] = command;
    for (const file of PROGRAMS) await expect(run(program, [...args, file], user)).resolves.toBeDefined();
    if (name !== 'Deno') return;
    const backup = `import { local, states } from 'beamish';
      await states(local('data')).put('cart/ada', 1);
      await states(local('data')).backup('backup');`;
    writeFileSync(join(user, 'backup.mjs'), backup);
    await expect(run(program, ['run', '-RWESN', 'backup.mjs'], user)).rejects.toThrow(
      'only with --allow-all',
    );
  });
}
