/** For workers that start other servers. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

export const HOST = '127.0.0.1';
const STARTS_WITHIN_MS = 60_000;

export async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, HOST));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}

export async function retry(attempt) {
  for (const endMs = performance.now() + STARTS_WITHIN_MS; ; await sleep(200))
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > endMs) throw error;
    }
}
