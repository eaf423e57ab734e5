import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import https from 'node:https';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { kubernetes } from '../../../src/index.ts';
import { Authority } from '../../support/certificates.ts';
import {
  type Answer,
  authority,
  failure,
  json,
  lab,
  page,
  pod,
  type Setup,
  SHOP,
  TOKEN,
} from './kubernetes-lab.ts';

describe('the requests of kubernetes()', () => {
  it("ask the pod's API server for the pods of its namespace, with its token", async () => {
    const selector = 'app in (shop, office),tier!=a+b&c';
    const { look, requests } = await lab({ selector });
    expect(await look(page([pod('10.0.0.2')]))).toEqual(['shop@10.0.0.2']);
    expect(requests).toEqual([
      {
        path: '/api/v1/namespaces/prod/pods',
        query: { labelSelector: selector, limit: '500' },
        authorization: `Bearer ${TOKEN}`,
      },
    ]);
  });

  const hasIPv6 = Object.values(networkInterfaces()).some((all) => all?.some((one) => one.address === '::1'));
  it.runIf(hasIPv6)('reach an API server with an IPv6 address', async () => {
    const { look } = await lab({ host: '::1' });
    expect(await look(page([pod('fd00::2')]))).toEqual(['shop@fd00::2']);
  });

  it('use a token and an authority that the kubelet has replaced', async () => {
    const { look, requests, write } = await lab({ files: { 'ca.crt': new Authority('old').cert } });
    expect(await look(page([]))).toEqual([failure('unable to verify')]);
    write('ca.crt', authority.cert);
    await look(page([]));
    write('token', 'second');
    await look(page([]));
    expect(requests.map(({ authorization }) => authorization)).toEqual([`Bearer ${TOKEN}`, 'Bearer second']);
  });

  const company = new Authority('company');
  const [own, sibling] = ['cluster', 'other cluster'].map((name) => new Authority(name, company)) as [
    Authority,
    Authority,
  ];
  const signed = own.issue({ hosts: ['127.0.0.1'] });
  const chained = (by: Authority, hosts = ['127.0.0.1']) => {
    const { cert, key } = by.issue({ hosts });
    return { cert: cert + by.cert + company.cert, key };
  };
  const files = { 'ca.crt': own.cert };

  it.each<[string, Setup]>([
    ['an intermediate authority', { files, certificate: signed }],
    ['an intermediate authority whose root the server sends', { files, certificate: chained(own) }],
    ['several authorities', { files: { 'ca.crt': authority.cert + own.cert }, certificate: signed }],
    ["the server's own certificate", { files: { 'ca.crt': signed.cert }, certificate: signed }],
  ])('trust a ca.crt with %s', async (_, setup) => {
    expect(await (await lab(setup)).look(page([pod('10.0.0.2')]))).toEqual(['shop@10.0.0.2']);
  });

  it('name ca.crt if it does not fit, and no option of Node.js', async () => {
    const { look, folder } = await lab({ files });
    const [line] = await look(page([]));
    expect(line).toContain(`No authority in ${join(folder, 'ca.crt')} has signed it`);
    expect(line).not.toContain('--use-system-ca');
  });

  it.each<[string, Setup]>([
    ['is from another authority of the same root', { files, certificate: chained(sibling) }],
    [
      'is from an authority with the same name',
      { files, certificate: chained(new Authority('cluster', company)) },
    ],
    [
      'is from the intermediate authority, for another host',
      { files, certificate: chained(own, ['10.0.0.9']) },
    ],
    ['is for another host', { certificate: authority.issue({ hosts: ['10.0.0.9'] }) }],
    ['has expired', { certificate: authority.issue({ hosts: ['127.0.0.1'], days: [-2, -1] }) }],
    ['cannot be checked without ca.crt', { files: { 'ca.crt': undefined } }],
  ])('do not reach a server whose certificate %s', async (_, setup) => {
    vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => {
      vi.unstubAllEnvs();
      warn.mockRestore();
    });
    const { look, requests, holds } = await lab(setup);
    expect(await look(page([pod('10.0.0.2')]))).toEqual([failure('certificate')]);
    expect([requests, holds]).toEqual([[], [false]]);
  });

  it('do not use the class of a global agent that the program has set for a proxy', async () => {
    const { globalAgent } = https;
    onTestFinished(() => {
      https.globalAgent = globalAgent;
    });
    class ProxyAgent extends https.Agent {
      override createConnection(): never {
        throw new Error('the proxy was asked');
      }
    }
    https.globalAgent = new ProxyAgent();
    expect(await (await lab()).look(page([pod('10.0.0.2')]))).toEqual(['shop@10.0.0.2']);
  });

  it('carry no token without TLS, and keep the path of the option `server`', async () => {
    const { look, requests } = await lab({ plain: true, namespace: 'other' });
    expect(await look(page([pod('10.0.0.2')]))).toEqual(['shop@10.0.0.2']);
    expect(requests).toMatchObject([
      { path: '/clusters/one/api/v1/namespaces/other/pods', authorization: undefined },
    ]);
  });

  it('follow the pages, and ask only for the first one from the cache', async () => {
    const { look, requests } = await lab({ cached: true });
    const events = await look(page([pod('10.0.0.2')], 'a+/='), page([], 'b'), page([pod('10.0.0.3')], ''));
    expect(events).toEqual(['shop@10.0.0.2', 'shop@10.0.0.3']);
    const same = { labelSelector: 'app=shop', limit: '500' };
    expect(requests.map(({ query }) => query)).toEqual([
      { ...same, resourceVersion: '0' },
      { ...same, continue: 'a+/=' },
      { ...same, continue: 'b' },
    ]);
  });

  it('end when the strategy stops, without a line in the log', async () => {
    const { look, stop, lines, clock } = await lab();
    const response = await new Promise<ServerResponse>((resolve) => void look(resolve));
    await Promise.all([once(response, 'close'), stop()]);
    expect([lines, clock.pending]).toEqual([[], 0]);
  });
});

describe('the names of kubernetes()', () => {
  const member = pod('10.0.0.2', { spec: { hostname: 'shop-0', subdomain: 'nodes' } });
  const endpoints = {
    metadata: { name: 'nodes', namespace: 'prod' },
    subsets: [
      { addresses: [{ ip: '10.0.0.2', hostname: 'shop-0' }], notReadyAddresses: [{ ip: '10.0.0.3' }] },
      { notReadyAddresses: [{ ip: '10.0.0.4' }] },
    ],
  };

  it.each<[Setup, string]>([
    [{ mode: 'ip' }, 'shop@10.0.0.2'],
    [{ mode: 'dns' }, 'shop@10-0-0-2.prod.pod.cluster.local'],
    [{ mode: 'dns', clusterDomain: 'east.local' }, 'shop@10-0-0-2.prod.pod.east.local'],
    [{ mode: 'hostname' }, 'shop@shop-0.nodes.prod.svc.cluster.local'],
    [
      { mode: 'hostname', serviceName: 'x', clusterDomain: 'east.local' },
      'shop@shop-0.x.prod.svc.east.local',
    ],
  ])('with %j are like %s, for pods and for ready endpoints', async (options, name) => {
    expect(await (await lab(options)).look(page([member]))).toEqual([name]);
    const { look, requests } = await lab({ ...options, lookup: 'endpoints' });
    expect(await look(page([endpoints, { metadata: { name: 'empty' } }]))).toEqual([name]);
    expect(requests[0]!.path).toBe('/api/v1/namespaces/prod/endpoints');
  });

  it('have dashes for the colons of an IPv6 address in the mode `dns`', async () => {
    const { look } = await lab({ mode: 'dns' });
    expect(await look(page([pod('fd00::2')]))).toEqual(['shop@fd00--2.prod.pod.cluster.local']);
  });

  it('leave out a pod without a hostname in the mode `hostname`, with the reason', async () => {
    const { look } = await lab({ mode: 'hostname', serviceName: 'nodes' });
    expect(await look(page([pod('10.0.0.2')]))).toEqual([
      expect.stringMatching(/^ignored \?@10.0.0.2: .*no hostname.*StatefulSet/),
    ]);
  });

  it('include pods that are not ready or terminate, but none that has finished or has no address', async () => {
    const { look } = await lab();
    const pods = [
      pod('10.0.0.2', { status: { conditions: [{ type: 'Ready', status: 'False' }] } }),
      pod('10.0.0.3', { metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }),
      pod('10.0.0.4', { status: { phase: 'Succeeded' } }),
      pod('10.0.0.5', { status: { phase: 'Failed', reason: 'Evicted' } }),
      pod(undefined, { status: { phase: 'Pending' } }),
    ];
    expect(await look(page(pods))).toEqual(['shop@10.0.0.2', 'shop@10.0.0.3']);
  });

  it('skip items of a wrong shape', async () => {
    const wrong = [
      null,
      1,
      'a',
      [],
      { status: null },
      pod('a b'),
      { subsets: [null, { addresses: [null] }] },
    ];
    expect(await (await lab()).look(page([...wrong, member]))).toEqual(['shop@10.0.0.2']);
    const { look } = await lab({ lookup: 'endpoints' });
    expect(await look(page([...wrong, endpoints]))).toEqual(['shop@10.0.0.2']);
  });

  it('come from the port mapper of each pod without an exact `basename`', async () => {
    const { look } = await lab({ basename: /^shop-/ });
    expect(await look(page([member]))).toEqual(['shop-1-of-10.0.0.2@10.0.0.2']);
  });

  it('cover thousands of pods', async () => {
    const pods = Array.from({ length: 5_000 }, (_, index) => pod(`10.1.${index >> 8}.${index & 255}`));
    const { look } = await lab();
    expect(new Set(await look(page(pods.slice(0, 500), 'more'), page(pods.slice(500)))).size).toBe(5_000);
  });

  it('are gone only with `disconnectRemoved`, and only after a complete list', async () => {
    const keeping = await lab();
    await keeping.look(page([pod('10.0.0.2')]));
    expect(await keeping.look(page([]))).toEqual([]);

    const { look, requests } = await lab({ disconnectRemoved: true });
    await look(page([pod('10.0.0.2'), pod('10.0.0.3')]));
    const expired = json({ message: 'too old', metadata: { continue: 'inconsistent' } }, 410);
    expect(await look(page([pod('10.0.0.4')], 'next'), expired)).toEqual([
      failure('410 (too old). The list has expired'),
    ]);
    expect(await look(page([pod('10.0.0.2')]))).toEqual(['shop@10.0.0.2', 'gone shop@10.0.0.3']);
    expect(requests.at(-1)!.query.continue).toBeUndefined();
    expect(await look(page([pod('10.0.0.2')]))).toEqual(['shop@10.0.0.2']);
  });
});

describe('a look-up of kubernetes() that fails', () => {
  const right = 'the verb "list" on "pods" in the namespace "prod"';

  it('is explained, disconnects no node, and is repeated', async () => {
    const { look } = await lab({ disconnectRemoved: true });
    await look(page([pod('10.0.0.2')]));
    const failures: [Answer, string][] = [
      [
        json({ message: 'forbidden' }, 403),
        `service account needs a Role and a RoleBinding that allow ${right}`,
      ],
      [json({ message: 'Unauthorized' }, 401), 'has expired or is not valid'],
      [json({ message: 'bad label' }, 400), '400 (bad label). Check the option selector'],
      [json({ items: [] }, 429), 'answered 429'],
      [(response) => response.writeHead(302, { location: '/elsewhere' }).end(), 'answered 302'],
      [(response) => response.end('<html>'), 'something else than a list of pods'],
      [json(null), 'something else than a list of pods'],
      [json({ items: {} }), 'something else than a list of pods'],
      [(response) => response.socket!.end('no HTTP\r\n\r\n'), 'failed: Parse Error'],
      [(response) => response.write('{"items":[]}', () => response.destroy()), 'failed: aborted'],
    ];
    for (const [answer, text] of failures) expect(await look(answer)).toEqual([failure(text)]);
    expect(await look(page([pod('10.0.0.2')]))).toEqual(['shop@10.0.0.2']);
  });

  it('holds a starting node only if it may pass', async () => {
    const { look, holds } = await lab();
    const passing = [408, 410, 429, 500, 503, 504].map((status) => json({}, status));
    for (const answer of [...passing, (response: ServerResponse) => response.destroy()]) await look(answer);
    expect(new Set(holds.splice(0))).toEqual(new Set([true]));
    for (const status of [200, 302, 400, 401, 403, 404]) await look(json({}, status));
    expect(new Set(holds)).toEqual(new Set([false]));
  });

  it.each([
    ['7', 7_000],
    ['Tue, 14 Nov 2023 10:00:20 GMT', 20_000],
    ['Tuesday, 14-Nov-23 10:00:20 GMT', 20_000],
    ['Tue Nov 14 10:00:20 2023', 20_000],
    ['86400', 60_000],
    ...['1', '0', '-5', '2.5e3', 'soon', 'Tue, 14 Nov 2023 09:00:00 GMT'].map(
      (text) => [text, 5_000] as const,
    ),
  ])('with Retry-After: %s is repeated after %i ms', async (after, pauseMs) => {
    const { look, pauses } = await lab({ interval: 5_000, plain: true });
    const headers = { 'retry-after': after, date: 'Tue, 14 Nov 2023 10:00:00 GMT' };
    await look(page([]));
    await look((response) => response.writeHead(429, headers).end());
    await look(page([]));
    expect(pauses).toEqual([5_000, pauseMs, 5_000]);
  });

  it('is logged again within a minute only if the failure is of another kind', async () => {
    const { look } = await lab({ interval: 5_000 });
    expect(await look(json({}, 403))).toEqual([failure('answered 403')]);
    expect(await look(json({}, 403))).toEqual([]);
    expect(await look((response) => response.destroy())).toEqual([failure('socket hang up')]);
  });

  it('shows neither the token nor a long text of the server', async () => {
    const { look, write } = await lab();
    const [line] = await look(json({ message: `got\n${TOKEN} ${'x'.repeat(10_000)}` }, 500));
    expect(line).toMatch(/answered 500 \(got \[token\] x{1,300}\)$/);
    write('token', 'secret\nsecret');
    expect(await look(page([]))).toEqual([expect.not.stringContaining('secret')]);
  });

  it('names the file of the service account that is missing', async () => {
    const withoutToken = await lab({ files: { token: undefined } });
    expect(await withoutToken.look(json({}, 403))).toEqual([failure('automountServiceAccountToken')]);
    const { look, folder } = await lab({ files: { namespace: undefined } });
    expect(await look(page([]))).toEqual([failure(`${folder} has no file "namespace"`)]);
    mkdirSync(join(folder, 'namespace'));
    expect(await look(page([]))).toEqual([failure('EISDIR')]);
  });

  it.each<[string, Answer]>([
    ['before', () => {}],
    ['in the middle of', (response) => response.write('{"items":[')],
  ])('closes the connection to a server that hangs %s its answer', async (_, begin) => {
    const { look, clock } = await lab();
    let closed: Promise<unknown> | undefined;
    const events = await look((response, request) => {
      begin(response, request);
      closed = once(response, 'close');
      void clock.advance(15_000);
    });
    expect(events).toEqual([failure('has not answered within 15000 ms')]);
    await closed;
  });
});

it.each<[object, string]>([
  [{ selector: '' }, 'kubernetes.selector: expected a label selector'],
  [{ selector: { app: 'shop' } }, 'kubernetes.selector'],
  [{ basename: 'shop@host' }, 'kubernetes.basename'],
  [{ namespace: '../secrets' }, 'kubernetes.namespace'],
  [{ mode: 'pods' }, 'kubernetes.mode'],
  [{ lookup: 'services' }, 'kubernetes.lookup'],
  [{ server: 'kubernetes.default.svc:443' }, 'kubernetes.server: expected a URL'],
  [{ server: 'https://ada:secret@127.0.0.1' }, 'got a URL with credentials'],
  [{ kubernetes_selector: 'app=shop' }, 'unknown option'],
])('kubernetes() refuses the option %j', (wrong, message) => {
  expect(() => kubernetes({ ...SHOP, ...wrong })).toThrow(message);
});
