/** The packed package beside real frameworks, and with Java's HTTP client on each runtime. */
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { NODE, OTHER_RUNTIMES } from '../../package/runtimes.ts';
import { Authority } from '../../support/certificates.ts';
import { needs } from '../../support/needs.ts';
import { npmInstall, run, sharedPackage } from '../../support/packed.ts';

const folders: string[] = [];
afterAll(() => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true });
});

async function install(...packages: readonly string[]): Promise<string> {
  const user = mkdtempSync(join(tmpdir(), 'beamish-hosts-'));
  folders.push(user);
  writeFileSync(join(user, 'package.json'), '{ "type": "module" }');
  cpSync(join(import.meta.dirname, '../../support/package/hosts'), user, { recursive: true });
  await npmInstall(user, 'ws@8', ...packages, (await sharedPackage()).filename);
  return user;
}

describe('frameworks', () => {
  let user: string;
  beforeAll(async () => {
    const sockets = ['fastify@5', '@fastify/websocket@11', 'socket.io@4', 'socket.io-client@4'];
    user = await install(...sockets, 'vite@8', 'next@16', 'react@19', 'react-dom@19');
  });

  it.each([
    'fastify',
    'socket.io before serve()',
    'socket.io after serve()',
    'vite dev',
    'vite preview',
    'next dev',
    'next start',
  ])('browsers and the clients of %s share one server', async (name) => {
    expect((await run(process.execPath, ['frameworks.mjs', name], user)).stdout).toContain('both work');
  });
});

it.each([NODE, ...OTHER_RUNTIMES])(
  'on $name, requests that offer HTTP/2 get the same answers as without serve()',
  needs('Java'),
  async ({ packages, command }) => {
    const user = await install(...packages);
    const authority = new Authority();
    const certificate = { ca: authority.cert, ...authority.issue({ hosts: ['127.0.0.1'] }) };
    writeFileSync(join(user, 'certificate.json'), JSON.stringify(certificate));
    const [program, ...args] = command;
    const { stdout } = await run(program, [...args, 'offers.mjs'], user);
    expect(stdout).toBe('http\nhttps\nallowHTTP1\n');
  },
);
