/** How the programs find each other, and where the states are. On several machines, give all of them the same secret as BEAMISH_COOKIE. */
import { epmd, local } from 'beamish';
import { postgres } from 'beamish/postgres';

// With DATABASE_URL, PostgreSQL does both, on any number of machines. Without it, the project runs on this machine alone.
const db = process.env.DATABASE_URL ? postgres(process.env.DATABASE_URL) : undefined;

export const discovery = db?.discovery() ?? epmd();
export const storage = db ?? local('data');
