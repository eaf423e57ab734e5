/** A real host is killed or frozen, or loses its connections, at each point of the first write of a job. */
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { schemaScript } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import * as beamish from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { Program } from '../../../../support/program.ts';
import { EarlierRelease, LAST_RELEASE, needsCommit } from '../../../../support/releases/earlier.ts';
import { jobIn, POINTS } from './first-write-job.ts';
import { startNetwork } from './network.ts';
import { releasedSchema } from './released-schema.ts';
import { holding, newSchema, storageAt, useServer, waitingForLocks } from './server.ts';

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const FAULTS = ['a kill', 'a freeze', 'lost answers'] as const;
const PATIENT = { timeout: 90_000 };

describe('the first write of a job', { ...needs('PostgreSQL', 'PgBouncer'), tags: 'slow' }, () => {
  const running = useServer();

  async function survives(fault: (typeof FAULTS)[number], file: string, isOld: boolean): Promise<void> {
    const { server } = running;
    const [schema, network] = [newSchema(), await startNetwork(server.port)];
    if (isOld) await server.query(releasedSchema(8, schema));
    await server.query(`${schemaScript(schema)} CREATE FUNCTION ${schema}.stall() RETURNS trigger
      LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END';
      CREATE CONSTRAINT TRIGGER stall AFTER INSERT ON ${schema}.states INITIALLY DEFERRED
      FOR EACH ROW WHEN (NEW.key = 'in the write') EXECUTE FUNCTION ${schema}.stall()`);
    const commit = await holding(server, 'SELECT pg_advisory_xact_lock(1)');
    const main = [
      pathOf('first-write-host.ts'),
      file,
      network.url,
      schema,
      fault === 'lost answers' ? '5000' : '60000',
    ];
    const host = new Program([process.execPath, '--import', 'tsx', ...main]);
    await host.until((lines) => lines.includes('at after the write'));
    await expect.poll(() => waitingForLocks(server)).toBe(1);
    const blanks = await server.query(`SELECT FROM ${schema}.absent`);
    expect(blanks.length > 0).toBe(isOld);
    const has = (what: string, point: string): boolean => host.lines.includes(`${what} ${point}`);
    const goOn = async (): Promise<void> => {
      host.write('go on');
      await host.until(() => POINTS.every((point) => has('added', point) || has('failed', point)));
    };

    if (fault === 'a freeze') void host.end('SIGSTOP');
    if (fault === 'lost answers') {
      network.dropAnswers();
      await Promise.all([commit(), goOn()]);
      // It gets its lease back, and runs the jobs that were stored.
      const left = `SELECT FROM ${schema}.states WHERE state->'isDone' = 'false'`;
      await expect.poll(() => server.query(left), PATIENT).toEqual([]);
    }
    if (fault !== 'a freeze') await host.end('SIGKILL');

    const steps: string[] = [];
    const Job = jobIn(beamish, (id) => steps.push(id));
    const storage = storageAt(server.url, { schema });
    const node = await beamish.startNode({ entities: [Job], storage, epmd: { mode: 'off' } });
    onTestFinished(() => node.stop());
    const read = (point: string) => node.client(Job(point), PATIENT).read();
    const readAdds = () => Promise.all(POINTS.map(async (point) => (await read(point)).adds));
    const reading = readAdds();
    await read('before the open');
    await commit();
    const found = await reading;
    if (fault === 'a freeze') {
      void host.end('SIGCONT');
      host.write('go on');
      // It has sent the writes that it can, when its next run has a row.
      await expect.poll(() => server.query(`SELECT FROM ${schema}.hosts`), PATIENT).toHaveLength(2);
      await host.end('SIGKILL');
    }
    const stored = await server.query(`SELECT key FROM ${schema}.states WHERE entity = 'job'`);
    expect(stored.map(({ key }) => key).sort()).toEqual(POINTS.filter((_, at) => found[at]).sort());
    for (const [at, point] of POINTS.entries())
      if (has('added', point) || point === 'after the write') expect(found[at], point).toBe(1);

    for (const point of POINTS) {
      await node.client(Job(point), { ...PATIENT, idempotencyKey: 'add' }).add();
      await expect.poll(() => read(point), PATIENT).toEqual({ adds: 1, isDone: true });
    }
    const earlier = host.lines.flatMap((line) => /^step (.*)/.exec(line)?.[1] ?? []);
    expect([...earlier, ...steps].sort()).toEqual([...POINTS].sort());
  }

  it.each(FAULTS)('survives %s, and no step runs twice', { timeout: 180_000 }, (fault) =>
    survives(fault, pathOf('first-write-release.ts'), false),
  );

  describe('on a host of 0.3.0', needsCommit(LAST_RELEASE), () => {
    let old: EarlierRelease;
    beforeAll(async () => {
      old = await EarlierRelease.build(LAST_RELEASE, ['storage/postgres']);
    });
    afterAll(() => old.remove());

    it.each(FAULTS)('survives %s in a roll, and no step runs twice', { timeout: 180_000 }, (fault) =>
      survives(fault, old.file, true),
    );
  });
});
