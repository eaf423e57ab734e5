import { execFile } from 'node:child_process';
import { isIP } from 'node:net';

const SCRIPT = `require('node:dns').lookup(process.argv[1], { all: true }, (error, found) =>
  process.stdout.write(JSON.stringify({ code: error?.code, addresses: found?.map(({ address }) => address) })));`;

/**
 * Looks up the addresses of a host in a separate program. If the DNS server does not answer, a look-up takes
 * half a minute, and Node.js can neither cancel it nor exit before it ends. But we can kill the separate
 * program after `timeoutMs`.
 */
export function lookUp(host: string, timeoutMs: number): Promise<readonly string[]> {
  if (isIP(host) !== 0) return Promise.resolve([host]);
  return new Promise((resolve, reject) => {
    const options = { timeout: timeoutMs, killSignal: 'SIGKILL' } as const;
    execFile(process.execPath, ['-e', SCRIPT, host], options, (error, stdout) => {
      const { code, addresses = [] } = error === null ? (JSON.parse(stdout) as Answer) : {};
      if (addresses.length > 0) resolve(addresses);
      else reject(Object.assign(new Error(`cannot look up ${host}`), { code: code ?? 'ETIMEOUT' }));
    });
  });
}

interface Answer {
  readonly code?: string;
  readonly addresses?: readonly string[];
}
