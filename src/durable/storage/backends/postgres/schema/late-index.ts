/**
 * Builds the indexes that a migration leaves out if their table has rows. They are built concurrently, which
 * blocks no write.
 *
 * Each node that starts looks for the next step in the catalog, so a build that was cut off goes on. A node
 * waits while another one builds. It polls, because a build would deadlock with a statement that waits for
 * it.
 */

import { messageOf } from '../../../../../core/errors.ts';
import type { WarningCode } from '../../../../../core/platform/logger.ts';
import type { Row } from '../connection/statement.ts';
import { type LateIndex, lateIndexes } from './indexes.ts';
import { literal, quoted } from './names.ts';
import { versionCheck } from './schema.ts';

const PAUSE_MS = 1_000;
/** Nodes that begin at the same moment fail each other, so each tries a few times. */
const ATTEMPTS = 4;

interface Target {
  readonly schemaName: string;
  /** A build that has begun goes on. */
  readonly isClosed: boolean;
  warn(code: WarningCode, text: string): void;
}

/** Runs one statement, outside of a transaction block and without a time limit. */
type Run = (sql: string) => Promise<Row[]>;

/** Nobody awaits this, so it must not reject. Queries must work before it has ended. */
export async function finishIndexes(target: Target, run: Run): Promise<void> {
  for (const index of lateIndexes(target.schemaName)) await finishIndex(target, index, run);
}

async function finishIndex(target: Target, index: LateIndex, run: Run): Promise<void> {
  const { schemaName } = target;
  const { steps } = index;
  const look = `SELECT (${versionCheck(schemaName)}), ${index.lacks} AS lacks, ${index.built} AS built, EXISTS (
    SELECT FROM pg_locks JOIN pg_database d ON d.oid = database
    WHERE datname = current_database() AND mode = 'ShareUpdateExclusiveLock'
      AND relation = ${literal(`${quoted(schemaName)}.${index.table}`)}::regclass) AS busy`;
  for (let failures = 0; !target.isClosed;) {
    try {
      const { lacks, built, busy } = (await run(look))[0]!;
      if (!lacks) return;
      if (!busy) {
        for (const step of built ? steps.slice(-1) : steps) await run(step);
        return;
      }
    } catch (error) {
      failures += 1;
      if (failures === ATTEMPTS) {
        const why = messageOf((error as Error).cause ?? error);
        const cure = `Let the owner of the table run, one by one: ${steps.join('; ')}`;
        const line = `postgres() cannot build an index, so ${index.serves} are slow: ${why}. ${cure}`;
        return target.warn('POSTGRES_INDEX_MISSING', line);
      }
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS * (1 + Math.random())).unref());
  }
}
