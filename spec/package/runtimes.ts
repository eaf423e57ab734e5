import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'vitest';
import { Authority } from '../support/certificates.ts';
import { needs } from '../support/needs.ts';
import { npmInstall, run, sharedPackage } from '../support/packed.ts';

/** The npm package of a runtime, and the command that runs a file. */
type Runtime = readonly [from: string, command: string];

export const NEWEST_NODE: Runtime = [`node-${process.platform}-${process.arch}@26`, 'node'];
export const OTHER_RUNTIMES: readonly Runtime[] = [
  ['bun@1', 'bun'],
  ['deno@2', 'deno run --allow-all'],
];

/** Installs a runtime and the package, and lets two nodes on this runtime and an Erlang node call each other. */
export function itRunsOn([from, command]: Runtime, { concurrent = false } = {}): void {
  it(`works on ${from}`, { ...needs('Erlang'), concurrent, timeout: 900_000 }, async ({
    expect,
    onTestFinished,
  }) => {
    const user = mkdtempSync(join(tmpdir(), 'beamish-runtime-'));
    onTestFinished(() => rmSync(user, { recursive: true, force: true }));
    writeFileSync(join(user, 'package.json'), '{ "type": "module" }');
    cpSync(join(import.meta.dirname, '../support/package/calls.mjs'), join(user, 'calls.mjs'));
    const authority = new Authority();
    const { cert, key } = authority.issue({ commonName: 'node', hosts: ['127.0.0.1'] });
    writeFileSync(join(user, 'ca.pem'), authority.cert);
    writeFileSync(join(user, 'node.pem'), `${cert}${key}\n`);
    await npmInstall(user, from, (await sharedPackage()).filename);
    const [program, ...args] = command.split(' ');
    await expect(
      run(join(user, 'node_modules/.bin', program!), [...args, 'calls.mjs'], user),
    ).resolves.toBeDefined();
    if (program !== 'deno') return;
    const backup = `import { local, states } from 'beamish';
      await states(local('data')).put('cart/ada', 1);
      await states(local('data')).backup('backup');`;
    writeFileSync(join(user, 'backup.mjs'), backup);
    await expect(
      run(join(user, 'node_modules/.bin/deno'), ['run', '-RWESN', 'backup.mjs'], user),
    ).rejects.toThrow('only with --allow-all');
  });
}
