// Runs each `*.test.ts` below `src`. Neither the shell of Windows nor Node.js 20 expands such a pattern.
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';

const tests = readdirSync('src', { recursive: true }).filter((name) => name.endsWith('.test.ts'));
const args = ['--import', 'tsx', '--test', ...process.argv.slice(2), ...tests.map((name) => `src/${name}`)];
process.exitCode = spawnSync(process.execPath, args, { stdio: 'inherit' }).status ?? 1;
