/** A real Kubernetes API server with RBAC, on loopback. It has no kubelet, so tests set the status of pods. */
import { spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { vi } from 'vitest';
import { Authority, Files } from './certificates.ts';
import { keepErrorsOf } from './output.ts';
import { freePort } from './ports.ts';

export type ApiServer = Awaited<ReturnType<typeof startApiServer>>;

/** `etcd` and `kube-apiserver` must be in PATH. */
export async function startApiServer() {
  const files = new Files();
  const authority = new Authority();
  const { cert, key } = authority.issue({ hosts: ['127.0.0.1', 'localhost'] });
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' });
  const signingKey = files.write('signing.key', privateKey.export({ type: 'sec1', format: 'pem' }) as string);
  const admin = randomUUID();
  const port = await freePort();
  const etcd = `http://127.0.0.1:${await freePort()}`;
  const start = (program: string, flags: Record<string, string | number>) => {
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'] });
    keepErrorsOf(child);
    return { child, ended: once(child, 'exit') };
  };
  const programs = [
    start('etcd', {
      'data-dir': join(dirname(signingKey), 'etcd'),
      'listen-client-urls': etcd,
      'advertise-client-urls': etcd,
      'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
    }),
    start('kube-apiserver', {
      'etcd-servers': etcd,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'secure-port': port,
      'endpoint-reconciler-type': 'none',
      'service-cluster-ip-range': '10.96.0.0/24',
      'authorization-mode': 'RBAC',
      'token-auth-file': files.write('users.csv', `${admin},admin,1,system:masters\n`),
      'tls-cert-file': files.write('server.crt', cert),
      'tls-private-key-file': files.write('server.key', key),
      'service-account-issuer': 'https://kubernetes.default.svc',
      'service-account-key-file': signingKey,
      'service-account-signing-key-file': signingKey,
    }),
  ];

  /** Rejects unless the request succeeds. */
  async function ask(method: string, path: string, body?: object, token: string = admin): Promise<string> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const headers = { authorization: `Bearer ${token}`, 'content-type': type };
    const sent = request({ host: '127.0.0.1', port, method, path, headers, ca: authority.cert });
    const [response] = (await once(sent.end(JSON.stringify(body)), 'response')) as [IncomingMessage];
    const answer = await text(response);
    if (response.statusCode! >= 300) throw new Error(`${method} ${path}: ${response.statusCode} ${answer}`);
    return answer;
  }

  async function stop(): Promise<void> {
    for (const { child } of programs) child.kill('SIGKILL');
    await Promise.allSettled(programs.map(({ ended }) => ended));
    files.remove();
  }

  try {
    await vi.waitFor(() => ask('GET', '/readyz'), { timeout: 240_000, interval: 250 });
  } catch (error) {
    await stop();
    throw error;
  }
  return { port, ca: authority.cert, ask, stop };
}
