import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { median, type Row } from '../row.ts';

const PACKAGE = new URL('../../dist/index.js', import.meta.url).href;
const STARTS = 7;

/** Returns the processor time that a new program has used when it has run `code`. */
async function processorMs(code: string): Promise<number> {
  const program = `${code}; const { user, system } = process.cpuUsage(); console.log(String(user + system));`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
  return Number(stdout) / 1_000;
}

export const importRows: readonly Row[] = [
  {
    name: 'import, more than an empty program',
    unit: 'ms of processor time',
    needs: ['beamish'],
    goals: [{ atMost: 100 }],
    async measure() {
      const more: number[] = [];
      for (let i = 0; i < STARTS; i++)
        more.push((await processorMs(`import ${JSON.stringify(PACKAGE)}`)) - (await processorMs('')));
      return median(more);
    },
  },
];
