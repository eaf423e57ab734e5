/**
 * Builds the Dockerfile of the guides, and starts containers as the Compose file and the file for Kubernetes say. The network has one
 * network namespace for each container, and dnsmasq as the DNS server of Kubernetes.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { compiled } from '../support/compiled.ts';
import { process1Of } from '../support/container.ts';
import { build, type Image } from '../support/image.ts';
import { needs } from '../support/needs.ts';
import { within } from '../support/netns/ip.ts';
import { describeNetns, NetLab } from '../support/netns/lab.ts';
import { keepErrorsOf } from '../support/output.ts';
import { linkModules, unpackInto } from '../support/packed.ts';

const { parseAllDocuments } = createRequire(import.meta.url)('yaml');
const objectsIn = (text: string) => parseAllDocuments(text).map((one: { toJS(): unknown }) => one.toJS());

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const EXAMPLE = join(ROOT, 'examples/kubernetes');
const GUIDE = readFileSync(join(ROOT, 'examples/operations/README.md'), 'utf8');
const LONG = 900_000;

const run = promisify(execFile);
const folder = mkdtempSync(join(tmpdir(), 'beamish-containers-'));
/** A new project, as the guide for Kubernetes wants it. */
const project = join(folder, 'shop');

/** Starts a program, and kills it at the end of the test. */
function start([program = '', ...args]: readonly string[]): ChildProcess {
  const child = spawn(program, args);
  keepErrorsOf(child);
  const ended = once(child, 'exit');
  onTestFinished(async () => {
    if (child.exitCode === null && child.signalCode === null) child.kill('SIGKILL');
    await ended;
  });
  return child;
}

async function firstLine(child: ChildProcess): Promise<string> {
  for await (const line of createInterface({ input: child.stdout! })) return line;
  throw new Error(`the program has ended with ${child.exitCode ?? child.signalCode}`);
}

/** Does what `docker stop` and Kubernetes do. */
async function stop(container: ChildProcess, graceS: number): Promise<unknown[]> {
  const ended = once(container, 'exit');
  process.kill(process1Of(container), 'SIGTERM');
  const timer = setTimeout(() => container.kill('SIGKILL'), graceS * 1_000);
  ended.then(() => clearTimeout(timer));
  return await ended;
}

function buildImage(name: string): Promise<Image> {
  const root = mkdtempSync(join(folder, `${name}-`));
  // The user of the image must be able to read it.
  chmodSync(root, 0o755);
  return build(project, root);
}

describeNetns('the files for containers in the guides', () => {
  beforeAll(async () => {
    chmodSync(folder, 0o755);
    const user = join(folder, 'user');
    const installed = await unpackInto(user);
    linkModules(user);
    await run(process.execPath, [join(installed, 'dist/cli/main.js'), 'new', project], { cwd: user });
    await run('npm', ['install', '--package-lock-only', '--no-audit', '--no-fund'], { cwd: project });
    cpSync(join(EXAMPLE, 'Dockerfile'), join(project, 'Dockerfile'));
  }, LONG);
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  it('the containers of the Compose file find each other, and end when Docker stops them', {
    timeout: LONG,
  }, async () => {
    const [file] = objectsIn(/```yaml\n(services:.*?)```/s.exec(GUIDE)![1]!);
    const { environment, stop_grace_period: grace, deploy, ...others } = file.services.shop;
    expect(others).toEqual({ build: '.' });
    const [, discovery] = /`(discovery: gossip\(.*?\))`/.exec(GUIDE)!;
    writeFileSync(
      join(project, 'server.ts'),
      `import { gossip, startNode } from 'beamish';
       const node = await startNode({ ${discovery}, stopOnSignals: { drain: 20_000 } });
       console.log(node.name);`,
    );
    const image = await buildImage('compose');
    const variables = Object.fromEntries(environment.map((name: string) => [name, `secret ${name}`]));

    const net = new NetLab();
    onTestFinished(() => net.close());
    const bridge = net.bridge('lan');
    const containers = Array.from({ length: deploy.replicas }, (_, index) => {
      const { namespace } = net.host(`shop${index}`, { bridge, address: `172.18.0.${index + 2}` });
      return { namespace, program: start(within(namespace, image.run(variables))) };
    });
    const names = await Promise.all(containers.map(({ program }) => firstLine(program)));
    const [, service, command = ''] = /`docker compose exec (\w+) (.*?)`/.exec(GUIDE)!;
    expect(service).toBe('shop');
    const top = async () => {
      const [{ namespace, program }] = containers as [(typeof containers)[number]];
      const [file, ...args] = within(namespace, image.exec(program, variables, command.split(' ')));
      return (await run(file, args)).stdout;
    };
    await expect
      .poll(top, { timeout: 120_000 })
      .toSatisfy((output: string) => names.every((name) => output.includes(name)));
    for (const { program } of containers)
      expect(await stop(program, Number.parseInt(grace, 10))).toEqual([143, null]);
  });

  it('Kubernetes can replace all pods, and no call is lost', {
    ...needs('dnsmasq'),
    timeout: LONG,
  }, async () => {
    cpSync(join(EXAMPLE, 'server.ts'), join(project, 'server.ts'));
    const image = await buildImage('kubernetes');
    const [service, deployment] = objectsIn(readFileSync(join(EXAMPLE, 'shop.yaml'), 'utf8'));
    const { replicas, template } = deployment.spec;
    const { terminationGracePeriodSeconds: graceS, containers } = template.spec;
    const [{ env, ports, livenessProbe, readinessProbe }] = containers;
    // The file says nothing else about how a container runs. So the command is that of the image.
    const parts = ['name', 'image', 'env', 'ports', 'livenessProbe', 'readinessProbe'];
    expect(Object.keys(containers[0])).toEqual(parts);
    expect(Object.keys(template.spec)).toEqual(['terminationGracePeriodSeconds', 'containers']);

    const net = new NetLab();
    onTestFinished(() => net.close());
    const bridge = net.bridge('lan');
    const dnsAddress = '10.79.0.2';
    const domain = 'default.svc.cluster.local';
    const etc = {
      'resolv.conf': `nameserver ${dnsAddress}\nsearch ${domain} svc.cluster.local cluster.local\noptions ndots:5\n`,
    };
    const dns = net.host('dns', { bridge, address: dnsAddress }).namespace;
    const hosts = join(folder, 'hosts');
    const addresses = new Set<string>();
    const writeHosts = () =>
      writeFileSync(
        hosts,
        [...addresses].map((address) => `${address} ${service.metadata.name}.${domain}\n`).join(''),
      );
    writeHosts();
    // With `--no-daemon`, dnsmasq does not change its user, which it could not do in a user namespace.
    const settings = [
      '--no-daemon',
      '--no-resolv',
      '--no-hosts',
      '--local-ttl=0',
      '--log-facility=/dev/null',
    ];
    const dnsServer = start(within(dns, ['dnsmasq', ...settings, `--addn-hosts=${hosts}`]));
    const publish = () => {
      writeHosts();
      dnsServer.kill('SIGHUP');
    };

    /** Asks a page again and again until it answers with a text in time, as Kubernetes does. */
    const answers = async (url: string, text: string, periodS = 1, timeoutS = 60): Promise<void> => {
      const program = [process.execPath, '--input-type=module', '-e', ASK, url, text, periodS, timeoutS];
      expect(await once(start(within(dns, program.map(String))), 'exit')).toEqual([0, null]);
    };
    /** Resolves when the pod is ready. Its address is in DNS before, because of `publishNotReadyAddresses`. */
    const startPod = async (index: number) => {
      const address = `10.79.0.${10 + index}`;
      const { namespace } = net.host(`shop${index}`, { bridge, address });
      const values: Readonly<Record<string, string>> = { 'status.podIP': address, cookie: 'pods' };
      const variables = env.map(({ name, value, valueFrom }: Env) => [
        name,
        value ?? values[valueFrom?.fieldRef?.fieldPath ?? valueFrom?.secretKeyRef?.key ?? ''],
      ]);
      const pod = start(within(namespace, image.run(Object.fromEntries(variables)), { etc }));
      addresses.add(address);
      publish();
      const url = `http://${address}:${ports[0].containerPort}`;
      for (const { httpGet, periodSeconds = 10, timeoutSeconds = 1 } of [readinessProbe, livenessProbe])
        await answers(`http://${address}:${httpGet.port}${httpGet.path}`, '', periodSeconds, timeoutSeconds);
      return { address, pod, url };
    };

    const pods = await Promise.all(Array.from({ length: replicas }, (_, index) => startPod(index)));
    for (const { url } of pods) await answers(`${url}/metrics`, `beamish_connections ${replicas - 1}\n`);
    const { namespace } = net.host('caller', { bridge, address: '10.79.0.9' });
    const variables = ['POD_IP=10.79.0.9', `SERVICE=${service.metadata.name}`, 'BEAMISH_COOKIE=pods'];
    const program = [process.execPath, compiled('spec/support/netns/caller')];
    const caller = start(within(namespace, ['env', ...variables, ...program], { etc }));
    const lines = createInterface({ input: caller.stdout! })[Symbol.asyncIterator]();
    expect((await lines.next()).value).toBe('calling');

    for (const [index, { address, pod }] of pods.entries()) {
      await startPod(replicas + index);
      addresses.delete(address);
      publish();
      expect(await stop(pod, graceS)).toEqual([143, null]);
    }
    caller.stdin!.end();
    const { calls, errors } = JSON.parse((await lines.next()).value as string);
    expect(errors).toEqual([]);
    expect(calls).toBeGreaterThanOrEqual(100_000);
  });
});

interface Env {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: {
    readonly fieldRef?: { readonly fieldPath: string };
    readonly secretKeyRef?: { readonly key: string };
  };
}

const ASK = `
  const [url, text, periodS, timeoutS] = process.argv.slice(1);
  const ask = async () => {
    const response = await fetch(url, { signal: AbortSignal.timeout(timeoutS * 1000) });
    return response.ok && (await response.text()).includes(text);
  };
  while (!(await ask().catch(() => false))) await new Promise((resolve) => setTimeout(resolve, periodS * 1000));
`;
