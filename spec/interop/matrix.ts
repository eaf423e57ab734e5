/**
 * Runs the tests of this folder with several releases of OTP: `npm run test:matrix [-- 23 27 29] [--write]`.
 * `--write` writes the resulting table into MATRIX.md.
 *
 * Releases that are not installed come from conda-forge and are removed at the end, if `micromamba` or `conda` is installed. It has no
 * Elixir for OTP 23. For that release, set BEAMISH_OTP_MATRIX to a script that starts a program of a given release, as in `script 23 erl …`.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';

interface Report {
  readonly testResults: readonly {
    readonly name: string;
    readonly status: string;
    readonly message: string;
    readonly assertionResults: readonly {
      readonly status: string;
      readonly fullName: string;
      readonly failureMessages: readonly string[];
    }[];
  }[];
}

interface Counts {
  passed: number;
  failed: number;
  skipped: number;
}

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const TABLE = join(ROOT, 'spec/interop/MATRIX.md');
const BEGIN = '<!-- matrix: written by npm run test:matrix -- --write -->';
const END = '<!-- end of matrix -->';
const WITHOUT_BEAM = ['spec/interop/netns*.spec.ts'];

/** Only the installed release runs these tests. They need other programs of OTP than `erl`, or Erlang nodes in network namespaces. */
const INSTALLED_ONLY = ['spec/interop/c-and-java.spec.ts', 'spec/interop/splits.spec.ts'];

const ALL = ['23', '25', '26', '27', '28', '29'];

const given = process.argv.slice(2);
const releases = given.filter((argument) => /^\d+$/.test(argument));
const unknown = given.filter((argument) => !releases.includes(argument) && argument !== '--write');
if (unknown.length > 0) {
  console.error(`expected release numbers such as 23 27 29, and --write; got ${unknown.join(' ')}`);
  process.exit(2);
}
if (releases.length === 0) releases.push(...ALL);

const PRINT_VERSION =
  'io:format("~s ~s", [erlang:system_info(otp_release), erlang:system_info(version)]), halt().';

function versionOf(command: string, prefix: readonly string[]): string | undefined {
  const { status, stdout } = spawnSync(command, [...prefix, 'erl', '-noshell', '-eval', PRINT_VERSION], {
    encoding: 'utf8',
  });
  return status === 0 ? stdout : undefined;
}

const installed = spawnSync('erl', ['-noshell', '-eval', PRINT_VERSION], { encoding: 'utf8' }).stdout ?? '';
const columns: { release: string; version: string; counts: Map<string, Counts>; date: string }[] = [];
const work = mkdtempSync(join(tmpdir(), 'beamish-matrix-'));
let failures = 0;

try {
  for (const release of releases) {
    const isInstalled = installed.startsWith(`${release} `);
    const script = isInstalled ? undefined : scriptFor(release);
    const version = isInstalled ? installed : script && versionOf(script, [release]);
    if (version === undefined) {
      console.error(
        `cannot run OTP ${release}: install micromamba, or set BEAMISH_OTP_MATRIX to a script that runs "script ${release} erl ..."`,
      );
      failures += 1;
      continue;
    }
    console.log(`OTP ${release} (erts ${version.split(' ')[1]}) ...`);
    const counts = run(release, script);
    columns.push({ release, version, counts, date: new Date().toISOString().slice(0, 10) });
  }
} finally {
  rmSync(work, { recursive: true, force: true });
}

const table = render();
console.log(`\n${table}`);
if (given.includes('--write') && columns.length < ALL.length)
  console.error(`MATRIX.md was not changed: its table needs all of the releases ${ALL.join(', ')}`);
else if (given.includes('--write')) {
  const text = readFileSync(TABLE, 'utf8');
  const [begin, end] = [text.indexOf(BEGIN), text.indexOf(END)];
  if (begin < 0 || end < begin) throw new Error(`MATRIX.md has no lines "${BEGIN}" and "${END}"`);
  writeFileSync(TABLE, `${text.slice(0, begin)}${BEGIN}\n\n${table}\n${text.slice(end)}`);
}
process.exitCode = failures === 0 ? 0 : 1;

/** Returns a script that starts a program of this release. */
function scriptFor(release: string): string | undefined {
  const given = process.env.BEAMISH_OTP_MATRIX ?? '';
  if (given !== '' && versionOf(given, [release]) !== undefined) return given;
  const folder = join(work, release);
  const create = ['create', '-y', '-q', '-p', folder, '--override-channels', '-c', 'conda-forge'];
  const isMade = ['micromamba', 'conda'].some(
    (conda) => spawnSync(conda, [...create, `erlang=${release}`, 'elixir'], { stdio: 'ignore' }).status === 0,
  );
  if (!isMade) return undefined;
  const script = join(work, `otp-${release}`);
  writeFileSync(script, `#!/bin/sh\nshift\nPATH="${folder}/bin:$PATH" exec "$@"\n`, { mode: 0o755 });
  return script;
}

function run(release: string, script: string | undefined): Map<string, Counts> {
  const file = join(work, `${release}.json`);
  spawnSync(
    'npx',
    [
      ...[
        'vitest',
        'run',
        '--project',
        'system',
        '--project',
        'alone',
        'spec/interop',
        '--reporter=json',
        `--outputFile=${file}`,
      ],
      ...[...WITHOUT_BEAM, ...(script === undefined ? [] : INSTALLED_ONLY)].flatMap((pattern) => [
        '--exclude',
        pattern,
      ]),
    ],
    {
      cwd: ROOT,
      stdio: ['ignore', 'ignore', 'inherit'],
      env: {
        ...process.env,
        BEAMISH_REQUIRE_ALL: '1',
        ...(script !== undefined && { BEAMISH_OTP_RELEASE: release, BEAMISH_OTP_MATRIX: script }),
      },
    },
  );
  const report = JSON.parse(readFileSync(file, 'utf8')) as Report;
  const counts = new Map<string, Counts>();
  for (const suite of report.testResults) {
    const count: Counts = { passed: 0, failed: 0, skipped: 0 };
    for (const test of suite.assertionResults) {
      if (test.status === 'passed') count.passed += 1;
      else if (test.status === 'failed') {
        count.failed += 1;
        printFailure(test.fullName, test.failureMessages[0] ?? '');
      } else count.skipped += 1;
    }
    // A suite that fails before its first test counts as one failure.
    if (suite.status === 'failed' && count.failed === 0) {
      count.failed = 1;
      printFailure(basename(suite.name), suite.message);
    }
    failures += count.failed;
    counts.set(basename(suite.name).replace('.spec.ts', ''), count);
  }
  return counts;
}

function printFailure(name: string, message: string): void {
  const lines = message.split('\n', 3).map((line) => `\n    ${line.slice(0, 300)}`);
  console.log(`  FAILED ${name}${lines.join('')}`);
}

function render(): string {
  const suites = [...new Set(columns.flatMap(({ counts }) => [...counts.keys()]))].sort();
  const rows = [
    ['suite', ...columns.map(({ release }) => `OTP ${release}`)],
    ['---', ...columns.map(() => '---')],
    ...suites.map((suite) => [suite, ...columns.map(({ counts }) => cell(counts.get(suite)))]),
    ['**all**', ...columns.map(({ counts }) => `**${cell(sum(counts))}**`)],
    ['erts', ...columns.map(({ version }) => version.split(' ')[1] ?? '')],
    ['run on', ...columns.map(({ date }) => date)],
  ];
  return `${rows.map((row) => `| ${row.join(' | ')} |`).join('\n')}\n`;
}

function cell(count: Counts | undefined): string {
  if (count === undefined) return '–';
  const parts = [`${count.passed} passed`];
  if (count.failed > 0) parts.push(`${count.failed} failed`);
  if (count.skipped > 0) parts.push(`${count.skipped} skipped`);
  return parts.join(', ');
}

function sum(counts: ReadonlyMap<string, Counts>): Counts {
  const total: Counts = { passed: 0, failed: 0, skipped: 0 };
  for (const count of counts.values()) {
    total.passed += count.passed;
    total.failed += count.failed;
    total.skipped += count.skipped;
  }
  return total;
}
