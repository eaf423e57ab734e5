import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Clock } from '../../../src/core/platform/clock.ts';
import { LogRates } from '../../../src/core/platform/log-rates.ts';
import { type Log, Logger, type LogRecord, logTo } from '../../../src/core/platform/logger.ts';
import { logLine } from '../../../src/core/platform/node/output.ts';
import { CORE_WARNINGS } from '../../../src/core/platform/warnings/index.ts';
import { NETWORK_WARNINGS } from '../../../src/core/platform/warnings/network.ts';
import { NODE_WARNINGS } from '../../../src/core/platform/warnings/nodes.ts';
import { PROCESS_WARNINGS } from '../../../src/core/platform/warnings/processes.ts';
import { ENTITY_WARNINGS } from '../../../src/durable/warnings/entities.ts';
import { DURABLE_WARNINGS } from '../../../src/durable/warnings/index.ts';
import { KEY_WARNINGS } from '../../../src/durable/warnings/keys.ts';
import { TASK_WARNINGS } from '../../../src/durable/warnings/tasks.ts';
import { entity, memory } from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { errorsIn } from '../../../src/testing/explore/logged-errors.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import type { SimLog } from '../../../src/testing/simulation/sim-log.ts';
import { warningsTo } from '../../support/output.ts';

const SRC = join(import.meta.dirname, '../../../src');
const CATALOGUES = [join(SRC, 'core/platform/warnings'), join(SRC, 'durable/warnings')];

const textOf = (folder: string, leftOut = []): string =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter(({ name, parentPath }) => /\.(ts|ex)$/.test(name) && !leftOut.includes(parentPath))
    .map(({ name, parentPath }) => readFileSync(join(parentPath, name), 'utf8'))
    .join('\n');

describe('each warning code', () => {
  const codes = Object.keys({ ...CORE_WARNINGS, ...DURABLE_WARNINGS });

  it('is in upper snake case, and has a docstring of whole sentences', () => {
    const text = CATALOGUES.map((folder) => textOf(folder)).join('\n');
    expect(codes.filter((code) => !/^[A-Z][A-Z\d]*(_[A-Z\d]+)+$/.test(code))).toEqual([]);
    expect(codes.filter((code) => !new RegExp(`\\.\\s+\\*/\\s+${code}:`).test(text))).toEqual([]);
  });

  it('is used in the source', () => {
    const text = textOf(SRC, CATALOGUES);
    // A line that is printed without the logger has its code in its text.
    expect(codes.filter((code) => !text.includes(`'${code}'`) && !text.includes(` [${code}]`))).toEqual([]);
  });

  it('is named in another spec, whose test provokes it', () => {
    const exclude = ['spec/properties/mutants', '**/node_modules'];
    const text = globSync(['spec/**/*.ts', 'src/elixir/test/*.exs'], { cwd: join(SRC, '..'), exclude })
      .map((file) => join(SRC, '..', file))
      .filter((file) => file !== import.meta.filename)
      .map((file) => readFileSync(file, 'utf8'))
      .join('\n');
    const named = new Set(text.match(/\b[A-Z][A-Z\d_]+\b/g));
    expect(codes.filter((code) => !named.has(code))).toEqual([]);
  });

  it('is in only one file of the catalogue', () => {
    const all = [
      NODE_WARNINGS,
      NETWORK_WARNINGS,
      PROCESS_WARNINGS,
      ENTITY_WARNINGS,
      KEY_WARNINGS,
      TASK_WARNINGS,
    ].flatMap((part) => Object.keys(part));
    expect(all.sort()).toEqual(codes.toSorted());
  });
});

describe('a warning', () => {
  const ABOUT = { key: 'order/42', task: 'pay', step: 'charge#2' };
  const FIELDS = { node: 'a@one', area: 'process', code: 'TASK_STUCK', ...ABOUT };

  function open(log?: Log) {
    const records: LogRecord[] = [];
    const time = { ms: 0 };
    const clock = { nowMs: () => time.ms, wallMs: () => time.ms } as Clock;
    const logger = new Logger(log ?? { write: (record) => void records.push(record) }, clock, 'a@one');
    logger.addWarnings(DURABLE_WARNINGS);
    return { logger, records, time };
  }

  it('reaches env.log with its fields, and with the level and the area of its code', () => {
    const { logger, records } = open();
    const error = new Error('declined');
    logger.report('TASK_STUCK', 'stuck', { ...ABOUT, thrown: error, per: 'hidden' });
    expect(records).toStrictEqual([{ level: 'warn', message: 'stuck', error, ...FIELDS }]);
  });

  it('reaches a logger like pino with its fields first, and with its code after the text', () => {
    const calls: unknown[][] = [];
    const ignore = (): void => {};
    const warn = (...args: unknown[]) => calls.push(args);
    const { logger } = open(logTo({ debug: ignore, info: ignore, warn, error: ignore, bindings: ignore }));
    const err = new Error('declined');
    logger.report('TASK_STUCK', 'stuck', { ...ABOUT, thrown: err });
    expect(calls).toStrictEqual([[{ ...FIELDS, err }, 'stuck [TASK_STUCK]']]);
  });

  it('has its code before a stack, on stderr and in the recent lines', () => {
    const { logger, records } = open();
    logger.report('TASK_STUCK', 'Error: declined\nat pay.ts:1:2');
    expect(logLine(records[0]!, new Date(0))).toBe(
      '1970-01-01T00:00:00.000Z warn a@one process: Error: declined [TASK_STUCK]\n    at pay.ts:1:2',
    );
    expect(logger.recent(-1)).toMatchObject([{ message: 'Error: declined [TASK_STUCK]\nat pay.ts:1:2' }]);
  });

  it('is limited by its code, entity and task, but not by its key, step or text', () => {
    const { logger, records, time } = open();
    expect([
      logger.report('TASK_STUCK', 'first', ABOUT),
      logger.report('TASK_STUCK', 'another text', ABOUT),
      logger.report('TASK_STUCK', 'another key', { ...ABOUT, key: 'order/43/a' }),
      logger.report('TASK_STUCK', 'another step', { ...ABOUT, step: 'ship' }),
      logger.report('TASK_STUCK', 'another entity', { ...ABOUT, key: 'cart/42' }),
      logger.report('TASK_STUCK', 'another task', { ...ABOUT, task: 'refund' }),
      logger.report('TASK_STUCK', 'another peer', { ...ABOUT, per: 'b@two' }),
      logger.report('ACTOR_OVERLOADED', 'another code', ABOUT),
    ]).toEqual([true, false, false, false, true, true, true, true]);
    time.ms = 59_999;
    expect(logger.report('TASK_STUCK', 'too soon', ABOUT)).toBe(false);
    time.ms = 60_000;
    logger.report('TASK_STUCK', 'later', ABOUT);
    expect(records.at(-1)!.message).toBe('later (and 4 more like this since the last such line)');
  });

  it('keeps its fields when a node forwards it for a worker, and is not limited again', () => {
    const { logger, records } = open();
    const record = { ...FIELDS, level: 'warn', area: 'process', message: 'stuck' } as const;
    logger.forward(record);
    logger.forward(record);
    expect(records).toStrictEqual([record, record]);
  });

  it('is written once for 300 stuck runs whose steps are named after their items', async () => {
    const Job = entity('job', { state: {} }, (self, id: string) => {
      const fail = () => Promise.reject(new Error('the provider is down'));
      const send = self.task('send', ({ step }) => step(`mail ${id}`, fail, { retries: 0 }));
      return { start: () => send.start(), status: () => send.status };
    });
    const fields: unknown[] = [];
    const note = (text: unknown, given: unknown): void => {
      if (String(text).includes('the provider is down')) fields.push(given);
    };
    const log = warningsTo(note);
    const cluster = new SimCluster({ seed: 1 });
    try {
      const node = await cluster.start('a@one.sim', { entities: [Job], storage: memory(), log });
      const jobs = Array.from({ length: 300 }, (_, id) => node.client(Job(`${id}`)));
      await cluster.run(Promise.all(jobs.map((job) => job.start())));
      await cluster.advance(5_000);
      const statuses = await cluster.run(Promise.all(jobs.map((job) => job.status())));
      expect(new Set(statuses)).toEqual(new Set(['stuck']));
      expect(fields).toMatchObject([
        {
          code: 'TASK_STUCK',
          key: expect.stringMatching(/^job\/\d+$/),
          task: 'send',
          step: expect.stringMatching(/^mail \d+$/),
        },
      ]);
    } finally {
      await cluster.dispose();
    }
  });

  it("about a crashed key has that key, and has its code in the timeline but not in explore's list", async () => {
    const Fragile = entity('fragile', (_self, _key: string) => ({
      crash: (): void => {
        throw new Error('broken');
      },
    }));
    const cluster = new SimCluster({ seed: 1 });
    try {
      const node = await cluster.start('a@one.sim', { entities: [Fragile] });
      await expect(cluster.run(node.client(Fragile('7')).crash())).rejects.toThrow('broken');
      const { records } = runtimeOf(node).env.log as SimLog;
      expect(records).toContainEqual(expect.objectContaining({ code: 'PROCESS_CRASHED', key: 'fragile/7' }));
      const { events } = cluster.timeline;
      expect(events.map(({ detail }) => detail)).toContainEqual(
        expect.stringMatching(/^error process: .*broken \[PROCESS_CRASHED\]$/m),
      );
      expect(errorsIn(events, true)).toEqual([expect.stringMatching(/\(fragile\/7\) crashed: .*broken$/)]);
    } finally {
      await cluster.dispose();
    }
  });
});

describe('the table of log rates', () => {
  const SUBJECTS = 100_000;
  /** Returns how many lines are written, if each subject has one. */
  function flood(rates: LogRates, nowMs: number): number {
    let written = 0;
    for (let subject = 0; subject < SUBJECTS; subject++)
      if (rates.admit('flood', `${subject}`, 60_000, nowMs) !== undefined) written += 1;
    return written;
  }

  it('stays bounded with 100,000 subjects, and still limits them', () => {
    const rates = new LogRates();
    // 1,000 subjects have a limit of their own, and all others share one.
    expect(flood(rates, 0)).toBe(1_001);
    expect(rates.size).toBe(1_001);
    expect(flood(rates, 30_000)).toBe(0);
    expect(flood(rates, 60_000)).toBe(1_001);
    expect(rates.size).toBe(1_001);
  });

  it('still admits the first line of another topic while it is full', () => {
    const rates = new LogRates();
    flood(rates, 0);
    expect(rates.admit('other', 'a', 60_000, 1)).toBe(0);
    expect(rates.admit('other', 'b', 60_000, 2)).toBeUndefined();
  });
});
