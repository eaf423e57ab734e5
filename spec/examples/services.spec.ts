import { readFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { SimCluster } from '../../src/testing/index.ts';

const FOLDER = fileURLToPath(new URL('../../examples/services/', import.meta.url));

/** Answers each statement like PostgreSQL, and saves nothing. */
function serveStatements(): void {
  const message = (type: string, body: Buffer | string = '') => {
    const head = Buffer.alloc(5, type);
    head.writeInt32BE(Buffer.byteLength(body) + 4, 1);
    return Buffer.concat([head, Buffer.from(body)]);
  };
  const ready = message('Z', 'I');
  const answers: Record<string, Buffer> = {
    P: message('1'),
    B: message('2'),
    D: message('n'),
    E: message('C', 'INSERT 0 1\0'),
    S: ready,
  };
  createServer((socket) => {
    let isOpen = false;
    let rest = Buffer.alloc(0);
    socket.on('error', () => {});
    socket.on('data', (chunk) => {
      rest = Buffer.concat([rest, chunk]);
      // The first message has no type.
      for (let start = isOpen ? 1 : 0; rest.length >= start + 4; start = 1) {
        const end = start + rest.readInt32BE(start);
        if (rest.length < end) return;
        socket.write(isOpen ? (answers[String.fromCharCode(rest[0]!)] ?? '') : message('R', Buffer.alloc(4)));
        if (!isOpen) socket.write(ready);
        isOpen = true;
        rest = rest.subarray(end);
      }
    });
  }).listen(5432);
}

it('the shop of the guide crashes when its idle connection to the database breaks, as the guide says', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('db', serveStatements);
  const env = { PORT: '80', PGHOST: 'db.sim', PGUSER: 'postgres', PGDATABASE: 'postgres' };
  await cluster.program('shop', `${FOLDER}shop.ts`, { env });
  const order = async () => (await fetch('http://shop.sim/tea')).text();
  expect(await cluster.as('customer', order)).toBe('thank you');
  cluster.reset('shop', 'db');
  await cluster.advance(1_000);
  expect(cluster.isAlive('shop')).toBe(false);
  expect(cluster.timeline.toString()).toContain('crash uncaught error: Error: read ECONNRESET');
});

it('the guide shows the code of its example', async () => {
  const guide = await readFile(`${FOLDER}README.md`, 'utf8');
  const shown = /^```ts\n(const pool .*?)^```/ms.exec(guide)![1]!;
  expect(await readFile(`${FOLDER}shop.ts`, 'utf8')).toContain(shown);
});
