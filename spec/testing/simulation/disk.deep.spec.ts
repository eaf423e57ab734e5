import fs from 'node:fs';
import fsp from 'node:fs/promises';
import { createServer } from 'node:http';
import { describe, expect, it } from 'vitest';
import { explore } from '../../../src/testing/index.ts';
import { runs } from '../../support/seeds.ts';

describe('explore with its default settings', () => {
  const shop = (save: (file: fsp.FileHandle) => unknown, options = {}) =>
    explore(
      {
        programs: {
          async shop() {
            const file = await fsp.open('orders', 'a');
            createServer(async ({ url }, response) => {
              if (url === '/') return void response.end(fs.readFileSync('orders'));
              await file.write(`\n${url}\n`);
              await save(file);
              response.end();
            }).listen(80);
          },
        },
        async client() {
          const confirmed: string[] = [];
          for (const order of ['/tea', '/milk', '/salt'])
            await fetch(`http://shop.sim${order}`).then(
              () => confirmed.push(order),
              () => {},
            );
          return confirmed;
        },
        async check(confirmed) {
          const orders = (await (await fetch('http://shop.sim/')).text()).split('\n');
          for (const order of confirmed) if (!orders.includes(order)) throw new Error(`${order} is lost`);
        },
      },
      { processes: 1, ...options },
    );

  it('finds a service that never syncs', async () => {
    await expect(shop(() => {})).rejects.toThrow('is lost');
  });

  it('finds a service that answers while its sync is running', async () => {
    await expect(shop((file) => void file.sync())).rejects.toThrow('is lost');
  });

  it('passes a service that syncs first, and the others with loseUnsynced: false', async () => {
    await shop((file) => file.sync(), { seeds: runs(100) });
    await shop(() => {}, { seeds: runs(100), cluster: { loseUnsynced: false } });
  });
});
