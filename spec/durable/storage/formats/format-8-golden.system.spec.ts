/**
 * What 0.4.0 has stored, in each backend. Every later release must read it, and continue its work with the
 * same idempotency keys. Until `FORMAT` changes, it must also write the same fields.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { gunzipSync } from 'node:zlib';
import { afterAll, describe, expect, it } from 'vitest';
import { FIELD_RECORDS } from '../../../../src/durable/storage/contract/reserved-keys/field-records.ts';
import { STAMPS } from '../../../../src/durable/storage/contract/reserved-keys/stamps.ts';
import { type Head, MARK } from '../../../../src/durable/storage/formats/appended.ts';
import {
  type StepRecord,
  stepsOf,
  type Unstored,
} from '../../../../src/durable/storage/formats/stored-tasks.ts';
import { files, local, type Storage, sqlite, states } from '../../../../src/index.ts';
import { needs } from '../../../support/needs.ts';
import type { Any } from '../../entity/state/lab.ts';
import { useServer } from '../backends/postgres/server.ts';
import { fillBank, finishBank, finishSends, goldenSchema } from './golden-bank.ts';
import { copiesAfter, databaseIn, folderIn, loadDump, readGolden } from './golden-files.ts';

const top = mkdtempSync(join(tmpdir(), 'beamish-golden-8-'));
afterAll(() => rmSync(top, { recursive: true }));

const ATTEMPTS = readGolden('attempts-8.json');
const goldenFolder = (): Storage => files(folderIn(top, readGolden('files-8.json').files));
const goldenDatabase = (): string => databaseIn(top, 'sqlite-format-8.db');

/** The values of these fields are random, or texts for people. */
const VARYING = ['error', 'message', 'why', 'writer', 'id', 'argsText'];
const VERSIONS = [MARK, 'rules'];

/** Keeps names and words, and replaces numbers, ids and texts with their types. */
function shapeOf(value: unknown, field = ''): unknown {
  if (Array.isArray(value)) return value.map((one) => shapeOf(one, field));
  if (typeof value === 'object' && value !== null) {
    const fields = Object.entries(value).filter(([name]) => name !== 'stack');
    return Object.fromEntries(fields.map(([name, one]) => [name, shapeOf(one, name)]));
  }
  const isWord = typeof value === 'string' && /^[a-z ./:]{1,40}$/.test(value) && !VARYING.includes(field);
  return isWord || typeof value === 'boolean' || value === null || VERSIONS.includes(field)
    ? value
    : typeof value;
}

/** Leaves out what depends on timing: the marks of crash loops, and which steps are still in the head. */
async function shapesIn(storage: Storage): Promise<Record<string, Any>> {
  const read = async (key: string): Promise<Any> => (await storage.open(key)).state;
  const shapes: Record<string, unknown> = { [STAMPS]: typeof (await read(STAMPS)) };
  for (const entity of ['account', 'payer', 'booking']) {
    shapes[`${FIELD_RECORDS}/${entity}`] = await read(`${FIELD_RECORDS}/${entity}`);
    for (const key of await storage.keys(entity)) {
      const stored = await read(`${entity}/${key}`);
      const { deaths, events, ...head } = stored;
      shapes[`${entity}/${key}`] = shapeOf({
        ...head,
        tasks: head.tasks?.map((task: Any) => ({ ...task, steps: stepsOf(task, stored) })),
        events: events?.map(([, , event]: Any) => event).filter((event: Any) => event.index === undefined),
      });
    }
  }
  await storage.close?.();
  return shapes;
}

it('the golden keys have the fields that format 8 has added', async () => {
  const text = JSON.stringify(await shapesIn(goldenFolder()));
  const added = `alarmIds asksMs cancelledTasks expiresMs fields gets hadChild hasSent isHeld isUndone keys
    lingerMs needsForce rules since timeoutMs wasInterrupted`.split(/\s+/);
  expect(added.filter((name) => !text.includes(`"${name}":`))).toEqual([]);
});

// The type check freezes the names that no golden key has. The first two need a key that fills its share of
// the heap, and only the sweep reads the last.
['isHeavy', 'lacksResult', 'isFinished'] satisfies (keyof (Unstored & StepRecord & Head))[];

describe('files()', () => {
  it('writes the fields of the golden folder', async () => {
    const folder = folderIn(top);
    await fillBank(() => files(folder));
    expect(await shapesIn(files(folder))).toEqual(await shapesIn(goldenFolder()));
  });

  it('opens a folder of format 8, and its work goes on', async () => {
    expect(await finishBank(goldenFolder())).toEqual(ATTEMPTS.files);
  });
});

it('copies() takes the messages of format 8, and their work goes on', async () => {
  expect(await finishBank(copiesAfter('copies-format-8.json'))).toEqual(ATTEMPTS.copies);
});

describe('sqlite()', () => {
  it('opens a database of format 8, and its work goes on', async () => {
    expect(await finishBank(sqlite(goldenDatabase()))).toEqual(ATTEMPTS.sqlite);
  });

  it('still checks the checksum of a golden state', async () => {
    const file = goldenDatabase();
    {
      using database = new DatabaseSync(file);
      const stateOf = "(SELECT state FROM entities WHERE key = 'account/held')";
      database.exec(`UPDATE entities SET state = ${stateOf} WHERE key = 'account/exact'`);
    }
    await expect(states(sqlite(file)).show('account/exact')).rejects.toThrow('checksum');
  });

  it('restores a backup of 0.4.0, and its work goes on', async () => {
    const [backup, file] = [join(folderIn(top), 'backup.db'), join(folderIn(top), 'states.db')];
    writeFileSync(backup, gunzipSync(Buffer.from(readGolden('backups-8.json').sqlite, 'base64')));
    await states(sqlite(file)).restore(backup);
    expect(await finishBank(sqlite(file))).toEqual(ATTEMPTS.sqlite);
  });
});

it.each(Object.entries({ files, local }))(
  '%s() restores a backup of files by 0.4.0, and its work goes on',
  async (_, storageAt) => {
    const folder = folderIn(top);
    await states(storageAt(folder)).restore(folderIn(top, readGolden('backups-8.json').files));
    expect(await finishBank(storageAt(folder))).toEqual(ATTEMPTS.files);
  },
);

describe('postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();

  it('opens the golden dump of version 9, and its runs, sends and lock go on', async () => {
    const { server } = running;
    loadDump(server, 'postgres-9.sql');
    // The dump has short names for these fields.
    const tasksIn = async (storage: Storage) =>
      Object.entries(await shapesIn(storage)).flatMap(([key, shape]) =>
        key.startsWith('booking/') ? [[key, shape.tasks]] : [],
      );
    expect(Object.fromEntries(await tasksIn(goldenSchema(server)))).toEqual(
      Object.fromEntries(await tasksIn(goldenFolder())),
    );
    expect(await finishSends(server)).toEqual(ATTEMPTS.postgres);
  });
});
