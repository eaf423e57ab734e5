import { createServer } from 'node:http';
import { describe, expect, it } from 'vitest';
import { kubernetes } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { naming } from '../../support/messages.ts';
import { type Answer, failure, lab, page, pod, SHOP } from './kubernetes-lab.ts';

describe('a look-up of kubernetes()', () => {
  it('gives up on pages without end', { tags: 'slow' }, async () => {
    const { look } = await lab({ plain: true });
    expect(await look(page([], 'again'))).toEqual([failure('more than 300 pages')]);
  });

  it('gives up on an answer without end', { tags: 'slow' }, async () => {
    const { look } = await lab({ plain: true });
    const spaces = Buffer.alloc(2 ** 20, ' ');
    const flood: Answer = (response) => response.on('drain', () => response.write(spaces)).write(spaces);
    expect(await look(flood)).toEqual([failure('its answer has more than')]);
  });
});

describe('kubernetes() in a simulation', () => {
  it('does not let a node start outside of a pod', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    await expect(cluster.start('shop@a.sim', { discovery: kubernetes(SHOP) })).rejects.toThrow(
      naming('KUBERNETES_SERVICE_HOST is ""', 'option server'),
    );
  });

  it('connects nodes through a simulated API server', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const pods = ['a', 'b'].map((hostname) => pod('10.0.0.2', { spec: { hostname, subdomain: 'shop' } }));
    await cluster.program('api', () => {
      createServer((request, response) => page(pods)(response, request)).listen(80);
    });
    const discovery = kubernetes({ ...SHOP, server: 'http://api.sim', namespace: 'prod', mode: 'hostname' });
    const a = await cluster.start('shop@a.shop.prod.svc.cluster.local', { discovery });
    const b = await cluster.start('shop@b.shop.prod.svc.cluster.local', { discovery });
    await cluster.run(a.joined());
    expect(a.nodes()).toEqual([b.name]);
  });
});
