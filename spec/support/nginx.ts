import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { freePort } from './ports.ts';

/** Runs nginx in `folder` until the test ends. @param server - returns the text of its block `server` */
export async function startNginx(folder: string, server: (port: number) => string) {
  const port = await freePort();
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'];
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off;
    pid nginx.pid;
    # Without this, the old workers would keep their WebSockets after a reload.
    worker_shutdown_timeout 100ms;
    events {}
    http {
      access_log off;
      ${temporary.map((kind) => `${kind}_temp_path ${kind};`).join('\n')}
      server {
        ${server(port)}
      }
    }`,
  );
  const child = spawn('nginx', ['-p', folder, '-c', 'nginx.conf', '-e', 'error.log'], { stdio: 'inherit' });
  const exited = once(child, 'exit');
  // After SIGKILL, the workers would go on.
  onTestFinished(async () => void (await Promise.all([child.kill('SIGTERM'), exited])));
  await expect.poll(() => readFileSync(join(folder, 'nginx.pid'), 'utf8')).toContain(child.pid);
  return { port, reload: () => child.kill('SIGHUP') };
}
