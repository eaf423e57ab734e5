import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { fakeProvider } from '../../examples/order/fake-provider.ts';
import { freePort } from '../support/ports.ts';
import { kill, LONG, startServer, temporaryFolder } from '../support/served.ts';

const example = (file: string) => fileURLToPath(new URL(`../../examples/order/${file}`, import.meta.url));

it('order/: the order has at most 40 lines, and its README links to them', () => {
  const source = readFileSync(example('order.ts'), 'utf8');
  expect(source.trimEnd().split('\n').length).toBeLessThanOrEqual(40);
  expect(readFileSync(example('README.md'), 'utf8')).toContain('](order.ts)');
});

it('order/: a waiting order is in the nightly report, and is shipped after kill -9', {
  tags: 'slow',
}, async () => {
  const provider = fakeProvider(0).listen(0, '127.0.0.1');
  await once(provider, 'listening');
  onTestFinished(() => void provider.close().closeAllConnections());
  const [folder, port] = [await temporaryFolder(), await freePort()];
  const variables = {
    PORT: String(port),
    PROVIDER_URL: `http://127.0.0.1:${(provider.address() as AddressInfo).port}`,
    DATABASE_URL: '',
    CRON: '* * * * * *',
    ERL_EPMD_PORT: String(await freePort()),
  };
  const request = (method: string, path: string) => fetch(`http://127.0.0.1:${port}${path}`, { method });
  const ask = async (method: string, path: string) => (await request(method, path)).json();

  const first = await startServer(example('main.ts'), [], folder, variables);
  expect(await ask('PUT', '/orders/a')).toBe(true);
  await ask('PUT', '/orders/b-declined');
  await expect.poll(() => first.lines, LONG).toContain('waiting for a webhook: a');
  await kill(first.child);

  await startServer(example('main.ts'), [], folder, variables);
  await ask('POST', '/webhook/a');
  await expect.poll(() => ask('GET', '/orders/a'), LONG).toBe('shipped');
  await expect.poll(() => ask('GET', '/orders/b-declined'), LONG).toBe('declined');
  expect(await ask('PUT', '/orders/a')).toBe(false);
  await ask('PUT', '/orders/c');
  await expect.poll(() => ask('GET', '/orders/c'), LONG).toBe('waiting');
  await ask('DELETE', '/orders/c');
  await expect.poll(() => ask('GET', '/orders/c'), LONG).toBe('refunded');
  expect(await ask('GET', '/stock')).toBe(99);
  expect(await (await fetch(`${variables.PROVIDER_URL}/effects/a`)).json()).toEqual(['charge', 'ship']);
  expect((await request('GET', '/webhook/a')).status).toBe(404);
});
