/** A PostgreSQL server on a host of the chaos network. Its files are in memory, and only programs in the network see them. */
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { postgresFolder } from '../../support/needs.ts';
import type { Network } from '../network.ts';

const FOLDER = '/run/beamish-postgres';
/** PostgreSQL refuses to run as root. */
const USER = 65_534;
const AS_USER = ['setpriv', `--reuid=${USER}`, `--regid=${USER}`, '--clear-groups'];

/** Resolves when the server accepts connections. Returns a function that ends it, or undefined if none is installed. */
export async function startDatabase(network: Network, host: number): Promise<(() => void) | undefined> {
  const bin = postgresFolder();
  if (bin === undefined) return undefined;
  const data = join(FOLDER, 'data');
  await network.run(host, ['install', '-d', '-o', String(USER), FOLDER]);
  const setup = [join(bin, 'initdb'), '-D', data, '-U', 'postgres', '--auth=trust', '--no-sync'];
  await network.run(host, [...AS_USER, ...setup]);
  const access = 'echo host all all 10.77.0.0/24 trust >>"$0"/pg_hba.conf';
  await network.run(host, ['sh', '-c', access, data]);
  const settings = ['-D', data, '-k', FOLDER, '-c', 'listen_addresses=*', '-c', 'fsync=off'];
  const server = network.spawn(host, [...AS_USER, join(bin, 'postgres'), ...settings]);
  await new Promise<void>((resolve, reject) => {
    const lines: string[] = [];
    createInterface({ input: server.stderr }).on('line', (line) => {
      if (line.includes('ready to accept connections')) resolve();
      if (lines.length < 50) lines.push(line);
    });
    server.once('exit', () => reject(new Error(`PostgreSQL has ended:\n${lines.join('\n')}`)));
  });
  // With SIGQUIT, the server ends at once, with all its processes.
  return () => server.kill('SIGQUIT');
}
