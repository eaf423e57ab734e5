// This program is compiled but does not run. Its project has pg and @types/pg.
import { postgres } from 'beamish/postgres';
import { Client, Pool } from 'pg';

postgres(new Pool());
// @ts-expect-error one connection is not enough
postgres(new Client());
