/**
 * `kubernetes()` with a real API server, and beside the real libcluster. The latter needs BEAMISH_LIBCLUSTER: the folder
 * `_build/prod/lib` of a Mix project that depends on libcluster.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { type KubernetesOptions, kubernetes } from '../../../src/index.ts';
import { Files } from '../../support/certificates.ts';
import { installFromCondaForge, needsConda } from '../../support/conda.ts';
import { spawnElixir } from '../../support/elixir.ts';
import { type ApiServer, startApiServer } from '../../support/kube-apiserver.ts';
import { naming } from '../../support/messages.ts';
import { needs } from '../../support/needs.ts';
import { Nodes } from '../../support/nodes.ts';
import { keepErrorsOf, keepOutput } from '../../support/output.ts';

const { parseAllDocuments } = createRequire(import.meta.url)('yaml');
const RBAC = readFileSync(new URL('../../../examples/kubernetes/rbac.yaml', import.meta.url), 'utf8');
const [ACCOUNT, ROLE, BINDING] = parseAllDocuments(RBAC).map((one: { toJS(): unknown }) => one.toJS());
const SCRIPT = fileURLToPath(new URL('./libcluster-kubernetes.exs', import.meta.url));
const LIBCLUSTER = process.env.BEAMISH_LIBCLUSTER;
const PATIENT = { timeout: 120_000 };

describe('kubernetes() with a real API server', needsConda, () => {
  installFromCondaForge('etcd', 'kubernetes-server');
  let api: ApiServer;
  let nodes: Nodes;
  let files: Files;
  let account: string;
  let namespace: string;
  let count = 0;

  const path = (resource: string) => `/api/v1/namespaces/${namespace}/${resource}`;
  async function apply(
    object: { apiVersion: string; kind: string },
    resource = `${object.kind.toLowerCase()}s`,
  ) {
    const group = object.apiVersion === 'v1' ? 'api' : 'apis';
    await api.ask('POST', `/${group}/${object.apiVersion}/namespaces/${namespace}/${resource}`, object);
  }

  async function addPod(name: string, status: object, app = 'shop') {
    const containers = [{ name: 'shop', image: 'shop:1' }];
    const spec = { serviceAccountName: 'shop', hostname: name, subdomain: 'nodes', containers };
    await api.ask('POST', path('pods'), { metadata: { name, labels: { app } }, spec });
    await api.ask('PATCH', path(`pods/${name}/status`), { status });
  }

  /** Does what the kubelet does. The token is valid as long as the Secret `name` exists. */
  async function mountToken(name: string): Promise<string> {
    await api.ask('POST', path('secrets'), { metadata: { name } });
    const spec = { boundObjectRef: { apiVersion: 'v1', kind: 'Secret', name } };
    const { token } = JSON.parse(await api.ask('POST', path('serviceaccounts/shop/token'), { spec })).status;
    files.write('token', token);
    return token;
  }

  async function grant(role = ROLE) {
    await apply(role);
    await apply(BINDING);
    const token = readFileSync(`${account}/token`, 'utf8');
    await vi.waitFor(() => api.ask('GET', path('pods'), undefined, token), PATIENT);
  }

  const strategy = (options: Partial<KubernetesOptions> = {}) =>
    kubernetes({
      selector: 'app=shop',
      basename: 'shop',
      serviceAccountPath: account,
      interval: 200,
      ...options,
    });

  /** Collects the names that a node finds. It neither resolves them nor connects to them. */
  async function watch(options: Partial<KubernetesOptions> = {}): Promise<Set<string>> {
    const names = new Set<string>();
    const inner = strategy(options);
    const found = (name: string) => void names.add(name);
    const start: typeof inner.start = ({ env, ...context }) =>
      inner.start({
        ...context,
        found,
        env: { ...env, resolver: { ...env.resolver, lookup: async () => [] } },
      });
    await nodes.start({ discovery: { ...inner, start } });
    return names;
  }

  beforeAll(async () => {
    api = await startApiServer();
    vi.stubEnv('KUBERNETES_SERVICE_HOST', '127.0.0.1');
    vi.stubEnv('KUBERNETES_SERVICE_PORT', String(api.port));
  });
  afterAll(() => api?.stop());

  beforeEach(async () => {
    nodes = await Nodes.open();
    files = new Files();
    namespace = `test-${++count}`;
    await api.ask('POST', '/api/v1/namespaces', { metadata: { name: namespace } });
    await apply(ACCOUNT);
    files.write('ca.crt', api.ca);
    account = dirname(files.write('namespace', namespace));
  }, PATIENT.timeout);
  afterEach(async () => {
    await nodes.close();
    files.remove();
  });

  it("names the missing right, and needs no more than the example's Role", async () => {
    expect(ROLE.rules).toEqual([{ apiGroups: [''], resources: ['pods'], verbs: ['list'] }]);
    await mountToken('first');
    await addPod('running', { podIP: '10.1.0.1', phase: 'Running' });
    await addPod('evicted', { podIP: '10.1.0.2', phase: 'Failed' });
    await addPod('waiting', {});
    await addPod('other', { podIP: '10.1.0.3' }, 'office');
    const names = await watch();
    expect(await nodes.logged(/answered 403/)).toMatch(
      naming(/system:serviceaccount:test-\d+:shop/, 'RoleBinding', '"list"', '"pods"'),
    );
    await grant();
    await expect.poll(() => [...names], PATIENT).toEqual(['shop@10.1.0.1']);
    await watch({ selector: 'app in shop' });
    await nodes.logged(/answered 400 .*Check the option selector/);
  });

  it('goes on with a new token when the old one is no longer valid', async () => {
    const old = await mountToken('first');
    await grant();
    await addPod('one', { podIP: '10.1.0.1' });
    const names = await watch();
    await expect.poll(() => names.size, PATIENT).toBe(1);
    await api.ask('DELETE', path('secrets/first'));
    expect(await nodes.logged(/answered 401/)).not.toContain(old);
    await addPod('two', { podIP: '10.1.0.2' });
    await mountToken('second');
    await expect.poll(() => names.size, PATIENT).toBe(2);
  });

  it('finds more pods than fit on a page, also from the cache', async () => {
    await mountToken('first');
    await grant();
    for (let group = 0; group < 26; group++)
      await Promise.all(
        Array.from({ length: 20 }, (_, at) =>
          addPod(`pod-${group}-${at}`, { podIP: `10.1.${group}.${at + 1}` }),
        ),
      );
    for (const cached of [false, true]) {
      const names = await watch({ cached, interval: 2_000 });
      await expect.poll(() => names.size, PATIENT).toBe(520);
    }
    expect(nodes.log.filter(({ level }) => level === 'warn')).toEqual([]);
  });

  const skipped = { skip: true, meta: { skippedBecause: 'BEAMISH_LIBCLUSTER is not set' } };
  describe('beside libcluster', LIBCLUSTER ? needs('Elixir') : skipped, () => {
    const ELIXIR = 'phoenix@127.0.0.1';
    const BEAMISH = 'shop@127.0.0.1';

    /** Returns the lines that the Elixir node prints. Without a mode, it runs no strategy. */
    async function startElixir(action: string, modes: string, lookups: string) {
      const { cookie, epmdPort } = nodes;
      const args = [LIBCLUSTER!, action, String(api.port), account, modes, lookups];
      const child = await spawnElixir({ name: ELIXIR, cookie, script: SCRIPT, args, epmdPort });
      keepErrorsOf(child);
      const ended = once(child, 'exit');
      nodes.atEnd(() => child.kill('SIGKILL') && ended);
      const lines: string[] = [];
      createInterface({ input: child.stdout }).on('line', (line) => {
        keepOutput(`${line}\n`);
        lines.push(line);
      });
      await expect.poll(() => lines, PATIENT).toContain('started');
      return lines;
    }

    beforeEach(() => mountToken('first').then(() => {}));

    it.each([
      ['libcluster finds a Beamish node', 'ip', false],
      ['kubernetes() finds an Elixir node', '', true],
    ])('%s that does not search itself', async (_, modes, searches) => {
      await grant();
      const discovery = searches ? strategy({ selector: 'app=phoenix', basename: 'phoenix' }) : {};
      const node = await nodes.start({ name: BEAMISH, discovery });
      const lines = await startElixir('connect', modes, 'pods');
      expect(node.nodes()).toEqual([]);
      await addPod('elixir', { podIP: '127.0.0.1' }, 'phoenix');
      await addPod('beamish', { podIP: '127.0.0.1' });
      await expect.poll(() => lines, PATIENT).toContain(`nodeup ${BEAMISH}`);
      await expect.poll(() => node.nodes(), PATIENT).toEqual([ELIXIR]);
    });

    it('gives the same names in each mode, for pods and for endpoints', async () => {
      await grant({ ...ROLE, rules: [{ ...ROLE.rules[0], resources: ['pods', 'endpoints'] }] });
      await addPod('shop-0', { podIP: '10.1.0.1' });
      const address = (ip: string, name: string) => ({ ip, hostname: name, targetRef: { namespace, name } });
      await api.ask('POST', path('endpoints'), {
        metadata: { name: 'nodes', labels: { app: 'shop' } },
        subsets: [
          { addresses: [address('10.1.0.2', 'shop-1')], notReadyAddresses: [address('10.1.0.3', 'shop-2')] },
        ],
      });
      const ours: Set<string>[] = [];
      for (const mode of ['ip', 'dns', 'hostname'] as const)
        for (const lookup of ['pods', 'endpoints'] as const)
          ours.push(await watch({ mode, lookup, clusterDomain: 'east.local' }));
      const lines = await startElixir('print', 'ip,dns,hostname', 'pods,endpoints');
      const theirs = new Set(lines.flatMap((line) => /^found (.*)/.exec(line)?.slice(1) ?? []));
      expect(theirs.size).toBe(6);
      await expect.poll(() => new Set(ours.flatMap((names) => [...names])), PATIENT).toEqual(theirs);
    });
  });
});
