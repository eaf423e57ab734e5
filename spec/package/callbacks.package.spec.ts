/** Entities whose `self` is used by callbacks of fastq, Bottleneck, RxJS, ioredis and pg, with real servers. */
import { spawn } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { needs } from '../support/needs.ts';
import { npmInstall, run, sharedPackage } from '../support/packed.ts';
import { freePort } from '../support/ports.ts';
import { PostgresServer } from '../support/postgres.ts';
import { ROOT } from '../support/suites.ts';

const PROGRAM = join(ROOT, 'spec/support/package/callbacks.mjs');
const LIBRARIES = ['fastq@1', 'bottleneck@2', 'rxjs@7', 'ioredis@6', 'pg@8'];

interface Case {
  readonly opener: string;
  readonly use: string;
  readonly method: string;
  readonly isAwaited: boolean;
  readonly isCured: boolean;
  readonly outcome: unknown;
  readonly isRight: boolean;
  /** The stack of the `ReadOnlyError` that the callback has caught. */
  readonly refusal?: string;
  readonly log: readonly string[];
}

/** A listener sees the live state. What a running step has opened counts as a part of that step. */
const isUndecided = ({ use, isAwaited, opener }: Case): boolean =>
  (use === 'read' && !isAwaited) || (opener === 'running step' && isAwaited && use === 'read');

/** Nothing tells this callback from a listener, whose message must outlast the failure of a method. */
const castsAsListener = ({ use, isAwaited, isRight, isCured, method }: Case): boolean =>
  use === 'cast' && isAwaited && !isCured && method === 'throws' && !isRight;

/** Outside of a handler, these uses wait until the running method ends. */
const awaitsCommit = ({ use, isAwaited }: Case): boolean => isAwaited && /commit|save|alarm/.test(use);

describe('the callbacks of real libraries', needs('PostgreSQL', 'Redis'), () => {
  const user = mkdtempSync(join(tmpdir(), 'beamish-callbacks-'));
  let cases: Case[];
  afterAll(() => rmSync(user, { recursive: true, force: true }));

  beforeAll(async () => {
    cpSync(PROGRAM, join(user, 'callbacks.mjs'));
    writeFileSync(join(user, 'package.json'), '{}');
    await npmInstall(user, ...LIBRARIES, (await sharedPackage()).filename);
    const [postgres, port] = [await PostgresServer.create(), await freePort()];
    const redis = spawn('redis-server', ['--bind', '127.0.0.1', '--port', `${port}`, '--save', ''], {
      cwd: user,
    });
    try {
      await vi.waitFor(() => run('redis-cli', ['-p', `${port}`, 'ping'], user), 60_000);
      const urls = [postgres.url, `redis://127.0.0.1:${port}`];
      const { stdout } = await run(process.execPath, ['callbacks.mjs', ...urls], user);
      cases = JSON.parse(`[${stdout.trim().replaceAll('\n', ',')}]`);
      expect(cases).toHaveLength(1_368);
    } finally {
      redis.kill('SIGKILL');
      await postgres.close();
    }
  }, 1_200_000);

  it('have the right effect, or the log says otherwise', () => {
    const silent = cases.filter((one) => !one.isRight && one.log.length === 0);
    expect(silent.filter((one) => !isUndecided(one) && !castsAsListener(one))).toEqual([]);
    for (const { outcome } of silent.filter(castsAsListener))
      expect(outcome).toEqual({ byMethod: 0, byJob: 0, seen: ['mail'] });
  });

  it('that await a commit are right, or the log reports the deadlock and its cure', () => {
    for (const { outcome, log } of cases.filter((one) => awaitsCommit(one) && !one.isRight)) {
      expect(outcome).toBe('hangs');
      expect(log).toEqual([expect.stringContaining('AsyncResource.bind()')]);
    }
  });

  it('change the state or are refused at once, and never lose a change', () => {
    const changes = cases.filter(({ use }) => use === 'change');
    expect(changes.filter(({ isRight, log }) => !isRight || log.length > 0)).toEqual([]);
    expect(changes.filter((one) => !one.isAwaited && !one.isCured && !one.refusal)).toEqual([]);
  });

  it('are refused only for a change, by an error that names its line and its cure', () => {
    const line =
      readFileSync(PROGRAM, 'utf8')
        .split('\n')
        .findIndex((text) => text.startsWith('  change:')) + 1;
    for (const { use, isAwaited, refusal } of cases.filter((one) => one.refusal)) {
      expect(use).toBe('change');
      expect(refusal).toContain(`callbacks.mjs:${line}:`);
      expect(refusal).toContain(isAwaited ? 'AsyncResource.bind()' : 'self.commit(');
    }
  });

  it('are named in the log by the line that uses self', () => {
    const lines = readFileSync(PROGRAM, 'utf8').split('\n');
    const isNamed = (use: string, text: string) =>
      lines[Number(/, at \S+callbacks\.mjs:(\d+):\d+\. /.exec(text)?.[1]) - 1]?.startsWith(`  ${use}:`);
    expect(cases.filter(({ use, log }) => !log.every((text) => isNamed(use, text)))).toEqual([]);
  });

  it('are right and log nothing after the cure that the log or the error advises', () => {
    const cured = cases.filter(({ isCured }) => isCured);
    expect(cured.filter(({ isRight, refusal, log }) => !isRight || refusal || log.length > 0)).toEqual([]);
  });

  it('log nothing if the method returns, unless they deadlock or belong to a failed call or a step', () => {
    const ordinary = cases.filter(
      (one) =>
        one.method === 'returns' &&
        !/failed|running/.test(one.opener) &&
        !(awaitsCommit(one) && one.outcome === 'hangs'),
    );
    expect(ordinary.filter(({ isRight, log }) => !isRight || log.length > 0)).toEqual([]);
  });
});
