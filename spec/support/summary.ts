/**
 * The end of the log of a run: the skipped tests, the ten slowest files, and last each failed test with its seed, its output and the
 * command that repeats it. It also writes them to `.reports/SUITE.json`, or to BEAMISH_REPORT. The JSON reporter of Vitest is not enough: its
 * times leave out imports and `beforeAll`, where the builds are.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { inspect, stripVTControlCharacters } from 'node:util';
import type { SerializedError, UserConsoleLog } from 'vitest';
import type { Reporter, TestCase, TestModule, TestSuite, Vitest } from 'vitest/node';
import { shellCommand, shellOf } from '../../src/testing/simulation/shell-command.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** The end of what a failed test, its nodes and its child processes have written. */
    output?: string;
    /** Why a test is skipped, and what to do about it. */
    readonly skippedBecause?: string;
  }
}

export interface Report {
  readonly files: readonly FileReport[];
  /** One text for each failed test, failed hook, file that cannot be loaded, and unhandled error. */
  readonly failures: readonly string[];
}

interface FileReport {
  readonly suite: string;
  readonly file: string;
  readonly seconds: number;
  readonly passed: number;
  readonly skipped: number;
}

type Task = TestCase | TestSuite | TestModule;

/** A longer error or output loses its middle. */
const MAX_LINES = 80;
const MAX_LINE_LENGTH = 500;

export default class Summary implements Reporter {
  #vitest!: Vitest;
  /** What each test has written with `console`, by its id. */
  readonly #logs = new Map<string | undefined, string>();

  onInit(vitest: Vitest): void {
    this.#vitest = vitest;
  }

  onUserConsoleLog({ taskId, content }: UserConsoleLog): void {
    this.#logs.set(taskId, (this.#logs.get(taskId) ?? '') + content);
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly SerializedError[], reason: string): void {
    if (modules.length === 0 || reason === 'interrupted') return;
    const failures: string[] = [];
    for (const module of modules) {
      for (const task of [module, ...module.children.allSuites(), ...module.children.allTests()])
        if (errorsOf(task).length > 0) failures.push(this.#failure(task, errorsOf(task)));
      if (module.state() === 'pending' || module.state() === 'queued')
        failures.push(
          this.#failure(module, [{ name: 'Error', message: 'its worker has ended before the last test' }]),
        );
    }
    for (const error of unhandled) {
      const module = modules.find(({ moduleId }) => moduleId === error.VITEST_TEST_PATH);
      if (module === undefined) failures.push(`FAILED outside of a test\n${describe(error)}`);
      else
        failures.push(
          this.#failure(module, [{ ...error, name: `${error.type ?? 'Unhandled'}: ${error.name}` }]),
        );
    }
    const report: Report = { files: modules.map(fileReport), failures };
    this.#logs.clear();
    const { root, tagsFilter, testNamePattern } = this.#vitest.config;
    const name = [...new Set(report.files.map(({ suite }) => suite))].sort().join('+');
    saveReport(process.env.BEAMISH_REPORT ?? join(root, '.reports', `${name}.json`), report);
    if (testNamePattern === undefined) printSkipped(modules);
    if (tagsFilter?.includes('!slow')) printSlow(modules);
    for (const seed of new Set(modules.map(({ project }) => project.config.env.BEAMISH_SEED)))
      if (seed !== '1') console.log(`\nThe first seed: BEAMISH_SEED=${seed}`);
    printReport(report);
  }

  #failure(task: Task, errors: readonly SerializedError[]): string {
    const module = task.type === 'module' ? task : task.module;
    const { name: suite, config } = module.project;
    // A test that tries several seeds names the one that has failed.
    const one = /^seed (\d+) failed/.exec(errors[0]!.message)?.[1];
    const runs = one === undefined ? process.env.BEAMISH_RUNS : 1;
    const variables = {
      BEAMISH_SEED: `${one ?? config.env.BEAMISH_SEED}`,
      ...(runs && { BEAMISH_RUNS: `${runs}` }),
    };
    const filter = task.type === 'module' ? [] : ['-t', patternOf(task) + (task.type === 'test' ? '$' : ' ')];
    const words = ['npx', 'vitest', 'run', '--project', suite, module.relativeModuleId, ...filter];
    const output =
      (this.#logs.get(task.id) ?? '') + ((task.type === 'test' ? task : module).meta().output ?? '');
    return [
      `FAILED ${module.relativeModuleId}${task.type === 'module' ? '' : ` > ${task.fullName}`}`,
      ...errors.map(describe),
      ...(output === '' ? [] : ['  Output:', excerpt(output)]),
      `  Repeat it on Node.js ${process.versions.node} with:`,
      `    ${shellCommand(shellOf(process), variables, words)}`,
    ].join('\n');
  }
}

export function saveReport(file: string, report: Report): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, JSON.stringify(report, undefined, 2));
}

export function printReport({ files, failures }: Report): void {
  const slowest = files.toSorted((one, other) => other.seconds - one.seconds).slice(0, 10);
  const lines = slowest.map(
    ({ suite, file, seconds }) => `${seconds.toFixed(1).padStart(8)} s  ${suite.padEnd(7)}  ${file}`,
  );
  if (lines.length > 1) console.log(`\nThe slowest files:\n${lines.join('\n')}`);
  for (const failure of failures) console.log(`\n${failure}`);
}

function printSkipped(modules: readonly TestModule[]): void {
  const reasons = new Map<string, Set<string>>();
  for (const module of modules)
    for (const test of module.children.allTests('skipped')) {
      const reason = test.meta().skippedBecause;
      if (reason !== undefined)
        reasons.set(reason, (reasons.get(reason) ?? new Set()).add(module.relativeModuleId));
    }
  for (const [reason, files] of reasons)
    console.log(`\nSkipped, because ${reason}:\n  ${[...files].join('\n  ')}`);
}

function printSlow(modules: readonly TestModule[]): void {
  const skipped = modules.flatMap((module) => [...module.children.allTests('skipped')]);
  const count = skipped.filter(({ tags }) => tags.includes('slow')).length;
  if (count > 0)
    console.log(`\nSkipped for the tag slow: ${count}. To run them: npx vitest run --project SUITE FILE`);
}

function fileReport(module: TestModule): FileReport {
  const { setupDuration, collectDuration, duration } = module.diagnostic();
  return {
    suite: module.project.name,
    file: module.relativeModuleId,
    seconds: Math.round(setupDuration + collectDuration + duration) / 1_000,
    passed: [...module.children.allTests('passed')].length,
    skipped: [...module.children.allTests('skipped')].length,
  };
}

function errorsOf(task: Task): readonly SerializedError[] {
  if (task.type !== 'test') return task.errors();
  const result = task.result();
  return result.state === 'failed' ? result.errors : [];
}

/** A test can throw any value. */
function describe(error: SerializedError): string {
  const { name, message, diff, stacks = [], cause } = error;
  const title = message === undefined ? inspect(error) : `${name ?? 'Thrown'}: ${message}`;
  const own = stacks.filter(({ file }) => !file.includes('/node_modules/'));
  const places = own.slice(0, 4).map(({ file, line }) => `  at ${file}:${line}`);
  const text = excerpt([title, ...(diff ? [diff] : []), ...places].join('\n'));
  return cause === undefined || cause === null ? text : `${text}\n${describe(cause)}`;
}

function excerpt(text: string): string {
  const lines = stripVTControlCharacters(text).trimEnd().split('\n');
  const leftOut = lines.length - MAX_LINES;
  if (leftOut > 1) lines.splice(MAX_LINES / 2, leftOut, `… ${leftOut} more lines …`);
  return lines.map((line) => `    ${line.slice(0, MAX_LINE_LENGTH)}`).join('\n');
}

/** `-t` takes a regular expression, and joins the titles with spaces. */
function patternOf(task: TestCase | TestSuite): string {
  const title = task.name.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
  return task.parent.type === 'module' ? `^${title}` : `${patternOf(task.parent)} ${title}`;
}
