/** Uses the manual's cluster name. `containers.package.spec.ts` runs its Compose file. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { newShell } from '../durable/storage/backup/manual.ts';
import { compiled } from '../support/compiled.ts';
import { blockWith } from './pages.ts';

/** Prints the exit code of `beamish ping` in the project's folder, and in a folder without a cluster name. */
const PROGRAM = `
  import { spawn } from 'node:child_process';
  import { once } from 'node:events';
  import { startNode } from ${JSON.stringify(compiled('src/index'))};
  const node = await startNode({ name: 'shop@127.0.0.1', epmd: { mode: 'embedded' }, log: 'silent' });
  for (const cwd of ['.', '..']) {
    const args = [${JSON.stringify(compiled('src/tools/cli/main'))}, 'ping', node.name, '--timeout', '60000'];
    console.log(String((await once(spawn(process.execPath, args, { cwd }), 'exit'))[0]));
  }
  await node.stop();`;

it("a cluster name gives a project its own cookie, which the command line uses in the project's folder", async () => {
  const { cwd, run } = await newShell();
  await run('mkdir shop');
  writeFileSync(join(cwd, 'shop/package.json'), `{ ${blockWith('json', '"cluster":')} }`);
  writeFileSync(join(cwd, 'shop/main.mjs'), PROGRAM);

  const script = `unset BEAMISH_COOKIE; export HOME="$PWD"; cd shop; ${process.execPath} main.mjs`;
  expect(await run(script)).toBe('0\n3\n');
});
