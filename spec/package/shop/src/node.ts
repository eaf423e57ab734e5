import { existsSync } from 'node:fs';
import { local, startNode } from 'beamish';
import { postgres } from 'beamish/postgres';
import { Customer, Mail, Order, Product } from './entities.ts';

if (existsSync('.env')) process.loadEnvFile();
export const isDev = process.argv.includes('--dev');
const db = process.env.DATABASE_URL ? postgres(process.env.DATABASE_URL) : undefined;

/** The node of a server, or of a script. */
export const node = await startNode({
  entities: [Customer, Order, Mail, Product],
  storage: db ?? local('data'),
  strict: isDev,
  ...(db && { discovery: db.discovery() }),
});

/** The drain outlasts each job. In development, a restart waits for no step: the step runs again. */
export const stop = () => node.stop({ drain: isDev ? 0 : 3_600_000 });

/** Options of calls. A busy machine answers slowly. */
export const PATIENT = { retry: true, timeout: 120_000 };
