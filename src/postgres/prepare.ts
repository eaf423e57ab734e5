/**
 * Brings the schema to the version of this release. If it has that version, this only reads, so it needs no
 * rights to create anything and takes no lock that others notice.
 */
import { OptionsError } from '../errors.ts';
import { Failure, LOCKED } from './failure.ts';
import { hasVersion, migrationScript, OLDEST_SERVER, quoted, VERSION } from './schema.ts';
import type { Row } from './statement.ts';

const RETRY_MS = 200;
/** How long a migration may run, and how long it is tried again while others have its locks. */
const MIGRATION_MS = 10_000;

interface Target {
  readonly schemaName: string;
  readonly place: string;
  readonly timeoutMs: number;
}

/** @param run - runs a script in one transaction, and returns its last rows */
export async function prepareSchema(
  { schemaName, place, timeoutMs }: Target,
  run: (script: string, timeoutMs: number) => Promise<Row[]>,
): Promise<void> {
  const refusal = (why: string): Error =>
    new OptionsError('storage', `postgres() cannot use ${place}: ${why}`);
  const limited = (script: string, limitMs = timeoutMs): Promise<Row[]> =>
    run(
      `SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
      SET LOCAL statement_timeout = ${Math.round(limitMs)}; ${script}`,
      limitMs,
    );

  const [server] = await limited(`SELECT current_setting('server_encoding') AS encoding,
    current_setting('server_version_num')::int / 10000 AS release,
    ${hasVersion(schemaName)} AS found`);
  const { encoding, release, found } = server!;
  if (Number(release) < OLDEST_SERVER)
    throw refusal(`the server is PostgreSQL ${release}. Update it to ${OLDEST_SERVER} or later`);
  if (encoding !== 'UTF8')
    throw refusal(`the database has the encoding ${encoding}. Create one with ENCODING 'UTF8'`);

  const isCurrent = async (): Promise<boolean> => {
    const [row] = await limited(`SELECT * FROM ${quoted(schemaName)}.beamish_version`);
    if (Number(row?.compatible_with) > VERSION)
      throw refusal(
        `it has version ${row!.version}, and this release of Beamish knows version ${VERSION}. Update Beamish on this node`,
      );
    return Number(row?.version) >= VERSION;
  };
  if (found && (await isCurrent())) return;

  for (const endMs = performance.now() + MIGRATION_MS; ; ) {
    try {
      await limited(migrationScript(schemaName), MIGRATION_MS);
      // A newer release may have been faster.
      await isCurrent();
      return;
    } catch (error) {
      if (!(error instanceof Failure && error.code === LOCKED) || performance.now() >= endMs) throw error;
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}
