/** Runs the commands of the page "Backups", and the bank of `bank-program.ts`, as OS processes. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { compiled } from '../../../support/compiled.ts';
import { freePort } from '../../../support/ports.ts';

const PAGE = readFileSync(new URL('../../../../docs/operations/backups.md', import.meta.url), 'utf8');
const BANK = compiled('spec/durable/storage/backup/bank-program');
export const CLI = compiled('src/tools/cli/main');

export function commandsOf(heading: string, block = 0): string {
  const section = PAGE.split('\n## ').find((text) => text.startsWith(heading))!;
  return [...section.matchAll(/```sh\n(.*?)\n```/gs)][block]![1]!;
}

export function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "beamish backup's-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

export async function newShell(variables: Record<string, string> = {}) {
  const cwd = newFolder();
  const env = { ...process.env, ERL_EPMD_PORT: String(await freePort()), ...variables };
  const run = async (script: string): Promise<string> => {
    const text = script.replaceAll('npx beamish', `${process.execPath} ${CLI}`);
    return (await promisify(execFile)('sh', ['-ec', text], { cwd, env })).stdout;
  };
  return {
    cwd,
    run,
    /** Returns a function that kills the bank. */
    async startBank(storage: string): Promise<() => Promise<unknown>> {
      const bank = spawn(process.execPath, [BANK, 'load', storage], {
        cwd,
        env,
        stdio: ['pipe', 'pipe', 'inherit'],
      });
      const exit = once(bank, 'exit');
      const kill = async () => {
        bank.kill('SIGKILL');
        expect(await exit).toEqual([null, 'SIGKILL']);
      };
      onTestFinished(kill);
      await Promise.race([once(bank.stdout, 'data'), exit]);
      return kill;
    },
    /** Returns the number of entries in the ledgers. */
    async audit(storage: string): Promise<number> {
      const sums = JSON.parse(await run(`${process.execPath} ${BANK} audit ${storage}`));
      expect(sums).toMatchObject({ balance: 20_000, booked: 20_000 });
      return sums.entries;
    },
  };
}
