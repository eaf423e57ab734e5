/** A PostgreSQL server with its default durability, for one measurement. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { freePorts, HOST, retry } from './servers.mjs';

/** PostgreSQL refuses to run as root. */
const NOBODY = 65_534;
/** The unit of the times in /proc. */
const TICK_US = 10_000;

/**
 * @param {string} bin the folder with the programs of PostgreSQL
 * @param {string} folder an empty folder for the data
 * @param {...string} settings such as `work_mem=8MB`
 */
export async function startDatabase(bin, folder, ...settings) {
  const options = { cwd: folder, ...(process.getuid() === 0 && { uid: NOBODY, gid: NOBODY }) };
  if (options.uid !== undefined) chownSync(folder, NOBODY, NOBODY);
  const setup = ['-D', 'data', '-U', 'postgres', '--auth=trust', '-E', 'UTF8', '--no-locale', '--no-sync'];
  execFileSync(join(bin, 'initdb'), setup, options);
  const [port] = await freePorts(1);
  // With `mmap`, a killed server leaves no files in /dev/shm.
  const more = ['dynamic_shared_memory_type=mmap', ...settings].flatMap((setting) => ['-c', setting]);
  const args = ['-D', 'data', '-h', HOST, '-p', `${port}`, '-k', '', ...more];
  const server = spawn(join(bin, 'postgres'), args, { ...options, stdio: ['ignore', 'ignore', 'inherit'] });
  process.once('exit', () => server.kill('SIGQUIT'));
  const url = `postgres://postgres@${HOST}:${port}/postgres`;
  const pool = new pg.Pool({ connectionString: url }).on('error', () => {});
  await retry(() => pool.query('SELECT'));
  // A killed server would leave its segment of System V memory behind. Now Linux frees it when the server ends.
  const segment = readFileSync(join(folder, 'data/postmaster.pid'), 'utf8').split('\n')[6].match(/\d+$/)[0];
  execFileSync('ipcrm', ['-m', segment]);
  const number = async (text) => Number((await pool.query({ text, rowMode: 'array' })).rows[0][0]);
  return {
    url,
    pool,
    /** Returns the result of a query with one row and one column. */
    number,
    /** Returns the CPU time of all processes of the server, and the bytes of its write-ahead log. */
    async used() {
      const children = readFileSync(`/proc/${server.pid}/task/${server.pid}/children`, 'utf8').match(/\d+/g);
      const us = [server.pid, ...children].reduce((sum, pid) => sum + cpuUs(pid), 0);
      return { us, bytes: await number("SELECT pg_current_wal_insert_lsn() - '0/0'") };
    },
    async stop() {
      await pool.end();
      server.kill('SIGQUIT');
      await once(server, 'exit');
    },
  };
}

/**
 * Returns the CPU time of this process and of the database, if there is one. The bytes are all that the process
 * has given to `write`, or those in the log of the database.
 */
export async function used(database) {
  const server = await database?.used();
  const { user, system } = process.cpuUsage();
  const bytes = server?.bytes ?? Number(/wchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))[1]);
  return { us: user + system + (server?.us ?? 0), bytes };
}

/** With the children that have ended. */
function cpuUs(pid) {
  try {
    const times = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ').slice(11, 15);
    return times.reduce((sum, ticks) => sum + ticks * TICK_US, 0);
  } catch {
    // It has just ended.
    return 0;
  }
}
