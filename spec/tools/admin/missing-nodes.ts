import { afterEach, beforeAll, beforeEach } from 'vitest';
import { hosts, type Node, type NodeOptions } from '../../../src/index.ts';
import { platformEnv } from '../../../src/platform/node/index.ts';
import type { NodeFinding } from '../../../src/tools/admin/dashboard/messages.ts';
import { apiUrl, buildDashboard, eventsOf } from '../../support/dashboard.ts';
import { Nodes } from '../../support/nodes.ts';
import { freePort } from '../../support/ports.ts';

export let nodes: Nodes;
/** The hosts `far.test` and `two.test` are this machine, and the host `nowhere.test` does not exist. */
export function env(): NonNullable<NodeOptions['env']> {
  const platform = platformEnv();
  const { resolver, streams } = platform;
  const lookup = async (host: string) => {
    if (host === 'far.test') return ['127.0.0.1'];
    if (host === 'two.test') return ['127.0.0.1', '127.0.0.2'];
    if (host !== 'nowhere.test') return await resolver.lookup(host);
    throw Object.assign(new Error('no such host'), { code: 'ENOTFOUND' });
  };
  const connect: typeof streams.connect = async ({ host, ...options }) =>
    streams.connect({ ...options, host: (await lookup(host))[0]! });
  return {
    ...platform,
    log: { write: nodes.write },
    resolver: { ...resolver, lookup },
    streams: { ...streams, connect },
  };
}

/** A node that cannot connect to `office`, which has another cookie, to `dead`, and to `ghost`, which does not exist. */
export async function inTrouble(): Promise<{ shop: Node; office: Node }> {
  const office = await nodes.start({ name: 'office@127.0.0.1', cookie: 'another' });
  const dead = { name: 'dead@127.0.0.1', port: await freePort() };
  const shop = await nodes.start({
    name: 'shop@127.0.0.1',
    admin: {},
    env: env(),
    discovery: hosts([office.name, dead, 'ghost@127.0.0.1', 'lost@nowhere.test']),
  });
  return { shop, office };
}

/** Returns what the page gets if a person asks about `text`, and at the end why the checks have ended early. */
export async function check(node: Node, text: string): Promise<{ findings: NodeFinding[]; end: string }> {
  const findings: NodeFinding[] = [];
  for await (const event of eventsOf(apiUrl(node, 'check', { node: text }))) {
    const data = JSON.parse(event.slice(event.indexOf('data: ') + 'data: '.length));
    if (event.startsWith('event: end')) return { findings, end: data };
    findings.push(data);
  }
  throw new Error('the checks have no end');
}

/** Registers the hooks of a spec file. */
export function setUp(): void {
  beforeAll(buildDashboard);
  beforeEach(async () => {
    nodes = await Nodes.open();
  });
  afterEach(() => nodes.close());
}
