/** Prints the end of the log of `.ci/run`, and keeps the times of all spec files in `.reports/ci.json`. Its arguments are the steps' folders. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { printReport, type Report, saveReport } from '../spec/support/summary.ts';

const LOG_LINES = 60;

const OUTCOMES: Readonly<Record<string, string>> = { 0: 'passed', skipped: 'skipped' };

let skippedSteps = 0;
const reports = process.argv.slice(2).map((folder): Report => {
  const read = (name: string): string => readFileSync(join(folder, name), 'utf8').trimEnd();
  const [code = '', seconds = '', ...words] = read('outcome').split(' ');
  const command = words.join(' ');
  console.log(`${seconds.padStart(8)} s  ${OUTCOMES[code] ?? 'FAILED'}  ${command}`);
  if (code === 'skipped') skippedSteps += 1;
  const report: Report = existsSync(join(folder, 'report.json'))
    ? JSON.parse(read('report.json'))
    : { files: [], failures: [] };
  if (code in OUTCOMES || report.failures.length > 0) return report;
  // A step can fail without a failed test: a type error, a crash, or no test at all.
  const end = read('log').split('\n').slice(-LOG_LINES).join('\n');
  return { ...report, failures: [`FAILED ${command}, with the exit code ${code}\n${end}`] };
});

const files = reports.flatMap((report) => report.files);
const failures = reports.flatMap((report) => report.failures);
saveReport('.reports/ci.json', { files, failures });
printReport({ files, failures });

const total = (state: 'passed' | 'skipped'): number => files.reduce((sum, file) => sum + file[state], 0);
console.log(
  `\n${total('passed')} passed, ${failures.length} failed, ${total('skipped') + skippedSteps} skipped`,
);
process.exitCode = failures.length === 0 && total('passed') > 0 ? 0 : 1;
