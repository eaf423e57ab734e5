import pg from 'pg';
import { serveChat } from './chat.js';

const pool = new pg.Pool({
  connectionString: process.env.DATABASE_URL,
  // The adapter sends nothing on the connection that listens. After a silent crash of the database it would wait forever.
  keepAlive: true,
  keepAliveInitialDelayMillis: 10_000,
});
// The adapter has no listener for errors of that connection, so one would end the process.
pool.on('connect', (client) => client.on('error', (error) => console.error(error.message)));
serveChat(pool);
