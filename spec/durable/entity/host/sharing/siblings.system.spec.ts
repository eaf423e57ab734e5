/** Hosts that share a folder. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { statesIn } from '../../../../../src/durable/entity/operations/states/index.ts';
import { GRACE_MS } from '../../../../../src/durable/entity/state/index.ts';
import { livingHosts } from '../../../../../src/durable/storage/backends/hosts/index.ts';
import { attempt } from '../../../../../src/durable/storage/backends/hosts/life.ts';
import {
  actor,
  entity,
  files,
  local,
  memory,
  type Node,
  singleton,
  sqlite,
} from '../../../../../src/index.ts';
import { compiled } from '../../../../support/compiled.ts';
import { needsNamespaces, UNSHARE } from '../../../../support/namespaces.ts';
import { Nodes } from '../../../../support/nodes.ts';
import { Program } from '../../../../support/program.ts';
import { slowExcept, slowIf } from '../../../../support/slow.ts';

let nodes: Nodes;
let root: string;
let data: string;
let steps: number;

beforeEach(async () => {
  nodes = await Nodes.open();
  root = mkdtempSync(join(tmpdir(), 'beamish-siblings-'));
  data = join(root, 'data');
  steps = 0;
  onTestFinished(async () => {
    await nodes.close();
    rmSync(root, { recursive: true, maxRetries: 5 });
  });
});

const Till = entity('till', { state: { sum: 0 } }, (self) => {
  const audit = self.task('audit', ({ step }) =>
    step('long', async ({ signal }) => {
      steps += 1;
      await once(signal, 'abort');
      signal.throwIfAborted();
    }),
  );
  return { add: () => ++self.state.sum, read: () => self.state.sum, audit: () => audit.start() };
});
const KEYS = Array.from({ length: 40 }, (_, n) => `k${n}`);
const OTHER_COOKIE = { cookie: 'another-cookie-of-the-tests' };
const NO_EPMD = { epmd: { mode: 'off' } } as const;

const sibling = (options = {}) => ({ entities: [Till], storage: local(data), ...NO_EPMD, ...options });
const till = (node: Node, key = 'a', timeout = 60_000) => node.client(Till(key), { timeout });
const ownersOn = async (node: Node) =>
  new Set(await Promise.all(KEYS.map(async (key) => (await node.locate(Till(key))).node)));
const argumentOf = (options = {}) =>
  JSON.stringify({ at: data, cookie: nodes.cookie, ...NO_EPMD, ...options });

async function startProcess(options = {}, wrapper: readonly string[] = []) {
  const program = new Program([
    ...wrapper,
    process.execPath,
    compiled('spec/durable/entity/host/sharing/sibling'),
    argumentOf(options),
  ]);
  const printed = (pattern: RegExp, from = 0) =>
    program.until((lines) => lines.slice(from).find((line) => pattern.test(line)));
  const ask = async (method: string, timeout = 60_000) => {
    program.write(`${method} ${timeout}`);
    return (await printed(/^answer /, program.lines.length)).slice('answer '.length);
  };
  await printed(/^started$/);
  return { ask, printed, kill: () => program.end('SIGKILL') };
}

const BACKENDS = [
  { name: 'local()', make: (options?: object) => local(data, options) },
  { name: 'files()', make: (options?: object) => files(data, options) },
  { name: 'sqlite()', make: (options?: object) => sqlite(data, options) },
];

for (const { name, make } of BACKENDS)
  describe(`hosts of one ${name}`, slowIf(name === 'sqlite()'), () => {
    it("see each other's writes, and leave no list behind", async () => {
      const first = await nodes.start(sibling({ storage: make() }));
      await till(first).add();
      await till(await nodes.start(sibling({ storage: make() }))).add();
      expect(await till(first).read()).toBe(2);
      await nodes.close();
      expect(readdirSync(root, { recursive: true }).join()).not.toContain('-hosts');
    });

    it('neither join nor await a host with join: false, which is listed', async () => {
      for (const join of [false, true, false]) {
        const node = await nodes.start(sibling({ storage: make({ join }) }));
        await till(node).add();
        expect(node.nodes()).toEqual([]);
      }
      expect(await livingHosts(name === 'sqlite()' ? data : join(data, 'keys'))).toHaveLength(3);
      expect(() => make({ join: 'no' })).toThrow('join: expected true or false');
      expect(() => make({ joins: false })).toThrow('joins');
    });

    it('leave the keys to the earlier host if they cannot join, until that host ends', async () => {
      const first = await nodes.start(sibling({ storage: make() }));
      await till(first).add();
      const second = await nodes.start(sibling({ storage: make(), ...OTHER_COOKIE }));
      const reason = new RegExp(`process ${process.pid} .* cannot be joined: .*cookie`);
      await nodes.logged(reason);
      await expect(till(second, 'a', 300).add()).rejects.toThrow(reason);
      expect(await till(first).add()).toBe(2);
      await first.stop();
      expect(await till(second).add()).toBe(3);
    });

    it('take no keys until they can list themselves', async () => {
      const list = name === 'sqlite()' ? join(root, '.data-hosts') : join(data, '.keys-hosts');
      mkdirSync(dirname(list), { recursive: true });
      symlinkSync(list, list);
      const node = await nodes.start(sibling({ storage: make() }));
      await nodes.logged(/ELOOP/, 'HOST_LIST_UNUSABLE');
      await expect(till(node, 'a', 300).add()).rejects.toThrow(/cannot list itself in .*ELOOP/);
      unlinkSync(list);
      expect(await till(node, 'b').add()).toBe(1);
    });

    it('give their keys up while they cannot list themselves again', async () => {
      const list = name === 'sqlite()' ? join(root, '.data-hosts') : join(data, '.keys-hosts');
      const node = await nodes.start(sibling({ storage: make() }));
      await till(node).add();
      // A folder in the place of the draft fails each write of the entry, as a full disk does.
      const [entry] = readdirSync(list).filter((file) => !file.includes('.'));
      mkdirSync(join(list, `${entry}.new`));
      unlinkSync(join(list, entry!));
      await nodes.logged(/EISDIR/, 'HOST_LIST_UNUSABLE');
      await expect(till(node, 'b', 300).add()).rejects.toThrow(/cannot list itself in .*EISDIR/);
      rmSync(join(list, `${entry}.new`), { recursive: true });
      expect(await till(node).add()).toBe(2);
    });
  });

/** A process that is frozen inside a write would block SQLite for the others. Its lock is byte 120 of the `-shm` file. */
async function freeze(pid: number): Promise<void> {
  if (process.platform !== 'linux') return void process.kill(pid, 'SIGSTOP');
  const isStopped = (thread: string) =>
    /\) [TZX] /.test(readFileSync(`/proc/${pid}/task/${thread}/stat`, 'utf8'));
  const isWriting = () => new RegExp(`WRITE ${pid} \\S+ 120 `).test(readFileSync('/proc/locks', 'utf8'));
  await vi.waitUntil(
    async () => {
      process.kill(pid, 'SIGSTOP');
      await vi.waitUntil(() => readdirSync(`/proc/${pid}/task`).every(isStopped), {
        timeout: 30_000,
        interval: 2,
      });
      if (!isWriting()) return true;
      process.kill(pid, 'SIGCONT');
    },
    { timeout: 30_000 },
  );
}

describe('a newcomer', () => {
  // The smallest name coordinates.
  slowExcept(it, 0).each(['a', 'z'])('named %s takes keys only from a host that leaves', async (name) => {
    const server = await nodes.named('m', sibling());
    const script = await nodes.named(name, sibling());
    await nodes.logged(/^joined process/);
    // This rebalance would give the script its share too.
    const worker = await nodes.named('n', sibling({ entityWeight: 1 }));
    const sharers = new Set([server.name, worker.name]);
    await expect.poll(() => ownersOn(script)).toEqual(sharers);
    await Promise.all(KEYS.map((key) => till(script, key).add()));
    await Promise.all([server, worker].map((node) => node.stop({ drain: 60_000 })));
    expect(await Promise.all(KEYS.map((key) => till(script, key).read()))).toEqual(KEYS.map(() => 1));
  });

  it("that coordinates and is killed leaves the server's steps running", async () => {
    const server = await nodes.named('z', sibling());
    await Promise.all(KEYS.map((key) => till(server, key).audit()));
    await expect.poll(() => steps).toBe(KEYS.length);
    const script = await startProcess();
    expect(await script.ask('add')).toBe('1');
    await script.kill();
    await Promise.all(KEYS.map((key) => till(server, key).add()));
    expect([await till(server).read(), steps]).toEqual([1, KEYS.length]);
  });

  it.each([0, 1])('gets its share when node %i calls connect()', async (caller) => {
    const pair = [await nodes.start(sibling()), await nodes.start(sibling())];
    await pair[caller].connect(pair[1 - caller].name);
    await expect.poll(() => ownersOn(pair[0])).toEqual(new Set(pair.map(({ name }) => name)));
  });

  it('knows the global names when it has started, and starts no second singleton', async () => {
    let setups = 0;
    const Clock = singleton('clock', { storage: memory(), state: {} }, () => {
      setups += 1;
      return { ping: () => true };
    });
    const Mailer = actor('mailer', () => ({}));
    const first = await nodes.start(sibling({ entities: [Till, Clock] }));
    await first.global.register('mailer', first.spawn(Mailer));
    await first.call(Clock(), 'ping');
    const second = await nodes.start(sibling({ entities: [Till, Clock] }));
    expect(second.global.whereis('mailer')?.node).toBe(first.name);
    await second.call(Clock(), 'ping');
    expect(setups).toBe(1);
  });

  it('joins through a link, but not from a copy or with other entities', async () => {
    const server = await nodes.start(sibling());
    await till(server).add();
    execFileSync('cp', ['-a', data, join(root, 'copy')]);
    symlinkSync(data, join(root, 'link'));
    expect(await till(await nodes.start(sibling({ storage: local(join(root, 'copy')) }))).add()).toBe(2);
    await nodes.start(sibling({ entities: [entity('shelf', { state: {} }, () => ({}))] }));
    const linked = await nodes.start(sibling({ storage: local(join(root, 'link')) }));
    expect(await till(linked).read()).toBe(1);
    expect(server.nodes()).toEqual([linked.name]);
  });

  it('is found although somebody has deleted the list', async () => {
    const first = await nodes.start(sibling());
    rmSync(join(data, '.keys-hosts'), { recursive: true });
    const second = await nodes.start(sibling());
    await expect.poll(() => first.nodes()).toEqual([second.name]);
  });
});

describe('a host of local() that cannot join', () => {
  const twin = { name: 'shop@127.0.0.1' };
  slowExcept(it, 0).each([
    ['cookie', {}, OTHER_COOKIE],
    ['same name', twin, twin],
    ['option listen', { listen: false, hidden: false }, {}],
  ])('names the process and the %s, stays ready, and takes over', async (why, one, other) => {
    const first = await startProcess(one);
    await first.ask('add');
    const [{ pid }] = await livingHosts(join(data, 'keys'));
    const second = await nodes.start(sibling({ ...other, admin: {} }));
    const reason = new RegExp(`process ${pid} .* cannot be joined: .*${why}`);
    await nodes.logged(reason);
    await expect(till(second, 'a', 300).add()).rejects.toThrow(reason);
    expect(second.inspect().entities.hosted.till.unjoined).toMatch(reason);
    expect((await fetch(new URL('/ready', second.adminUrl))).status).toBe(200);
    await first.kill();
    expect(await till(second).add()).toBe(2);
  });

  it('stays apart from a process that keeps another entity in another storage', async () => {
    const shelfIn = (folder: string) =>
      entity('shelf', { storage: files(join(root, folder)), state: { n: 0 } }, (self) => ({
        add: () => ++self.state.n,
      }));
    const addIn = async (folder: string) => {
      const Shelf = shelfIn(folder);
      return (await nodes.start(sibling({ entities: [Till, Shelf] })))
        .client(Shelf('a'), { timeout: 60_000 })
        .add();
    };
    expect([await addIn('live'), await addIn('live'), await addIn('drill')]).toEqual([1, 2, 1]);
    await nodes.logged(/the two keep shelf in different storages/);
  });

  it('takes no keys while an earlier entry cannot be read', async () => {
    const entry = join(data, '.keys-hosts', '1_0123456789abcdef');
    mkdirSync(entry, { recursive: true });
    const node = await nodes.start(sibling());
    await expect(till(node, 'a', 300).add()).rejects.toThrow(/cannot find out whether .*EISDIR/);
    rmSync(entry, { recursive: true });
    expect(await till(node, 'b').add()).toBe(1);
  });

  it('waits for a frozen process, and joins when that goes on', async () => {
    const first = await startProcess();
    await first.ask('add');
    const [{ pid }] = await livingHosts(join(data, 'keys'));
    await freeze(pid);
    const added = till(await nodes.start(sibling())).add();
    await nodes.logged(new RegExp(`gets no keys, because process ${pid} `));
    process.kill(pid, 'SIGCONT');
    expect([await added, await first.ask('read')]).toEqual([2, '2']);
  });

  it('takes no global lock until a frozen process has joined', { tags: ['slow'] }, async () => {
    await (await startProcess()).ask('add');
    const [{ pid, node }] = await livingHosts(join(data, 'keys'));
    await freeze(pid);
    const { global } = await nodes.start(sibling());
    const outcome = await global.setLock('migration', { timeout: 100 }).catch(String);
    process.kill(pid, 'SIGCONT');
    expect(outcome).toContain(`no connection to ${node}`);
    expect(await global.trans('migration', () => global.members())).toEqual([node]);
  });

  it('is each but one of the processes that start together', async () => {
    const all = await Promise.all([1, 2, 3, 4].map((n) => startProcess({ cookie: `${nodes.cookie}-${n}` })));
    const outcomes = all.map((one) => Promise.race([one.ask('read'), one.printed(/gets no keys/)]));
    expect((await Promise.all(outcomes)).filter((outcome) => outcome === '0')).toHaveLength(1);
  });

  it('gives its keys up if an earlier host was wrongly taken for dead', async () => {
    await startProcess(OTHER_COOKIE);
    const [{ pid, id }] = await livingHosts(join(data, 'keys'));
    await freeze(pid);
    writeFileSync(join(data, '.keys-hosts', id), '');
    const second = await nodes.start(sibling());
    await till(second).add();
    process.kill(pid, 'SIGCONT');
    await nodes.logged(/gets no keys/);
    await expect(till(second, 'a', 300).read()).rejects.toThrow(`process ${pid} `);
  });
});

it('a step whose result arrives while its leaving host is busy is not repeated', async () => {
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  const Job = entity('job', { state: {} }, (self) => {
    const work = self.task('work', ({ step }) =>
      step('ask', async () => void (steps++ === 0 && (await once(port1, 'message')))),
    );
    return { start: () => work.start(), status: () => work.status };
  });
  // The result arrives just before the timer of the grace time fires, as after a long sync.
  const { env } = nodes.options();
  let isStopping = false;
  const clock = Object.create(env.clock);
  clock.setTimeout = (run: () => void, ms: number) => {
    const isGrace = isStopping && ms === GRACE_MS;
    return env.clock.setTimeout(() => {
      if (isGrace) port2.postMessage('result');
      run();
    }, ms);
  };
  const first = await nodes.start(sibling({ entities: [Job], env: { ...env, clock } }));
  await first.call(Job('a'), 'start');
  await expect.poll(() => steps).toBe(1);
  isStopping = true;
  await first.stop();
  const second = await nodes.start(sibling({ entities: [Job] }));
  await expect.poll(() => second.call(Job('a'), 'status')).toBe('done');
  expect(steps).toBe(1);
});

it('with SQLite, a host in a container with its own boot id counts as living', async () => {
  const first = await startProcess();
  const [{ id }] = await livingHosts(join(data, 'keys'));
  const file = join(data, '.keys-hosts', id);
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), boot: 'another' }));
  expect(await livingHosts(join(data, 'keys'))).toMatchObject([{ boot: 'another' }]);
  await first.kill();
  expect(await livingHosts(join(data, 'keys'))).toEqual([]);
});

it('with files, a host in a container with its own boot id lives, and after a reboot it is dead', async () => {
  const first = await startProcess({ backend: 'files' });
  const [{ id }] = await livingHosts(join(data, 'keys'));
  const file = join(data, '.keys-hosts', id);
  const container = { boot: 'another' };
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...container }));
  expect(await livingHosts(join(data, 'keys'))).toMatchObject([container]);
  await first.kill();
  const next = await startProcess({ backend: 'files' });
  await next.ask('add');
  expect(await livingHosts(join(data, 'keys'))).not.toMatchObject([container]);
});

it('changes of stored states are refused beside a listed host, and so is a copy from there by nodes', async () => {
  const host = await startProcess();
  await host.ask('add');
  const warnings: string[] = [];
  const saved = statesIn(local(data), { onWarning: (text) => warnings.push(text) });
  await expect(saved.remove('till/a')).rejects.toThrow(/process \d+ on .* hosts till/);
  await expect(saved.put('till/a', { sum: 7 })).rejects.toThrow('hosts till');
  await saved.copy(local(data), { entities: ['till'], as: 'register' });
  expect(warnings).toEqual([expect.stringMatching(/hosts till.* nodes refuse register .* copy again/)]);
  expect(await local(data).keys('beamish.copy')).toEqual(['register']);
  await host.kill();
  await saved.copy(local(data), { entities: ['till'], as: 'register' });
  expect(await local(data).keys('beamish.copy')).toEqual([]);
  expect(await saved.remove('till/a')).toBe(1);
});

it('a worker thread that was terminated keeps nobody waiting', async () => {
  const argv = [argumentOf({ backend: 'files' })];
  const worker = new Worker(compiled('spec/durable/entity/host/sharing/sibling'), {
    argv,
    stdin: true,
    stdout: true,
  });
  await expect.poll(() => livingHosts(join(data, 'keys'))).toHaveLength(1);
  await worker.terminate();
  expect(await till(await nodes.start(sibling())).add()).toBe(1);
});

const CONTAINER = [
  ...UNSHARE,
  '--net',
  '--pid',
  '--mount-proc',
  '--kill-child',
  'sh',
  '-c',
  'ip link set lo up; exec "$@"',
  '-',
];

describe(
  'containers on one volume',
  needsNamespaces(() => execFileSync(CONTAINER[0], [...CONTAINER.slice(1), 'true'])),
  () => {
    it('run the keys one after the other, though each has pid 1', async () => {
      const first = await startProcess({}, CONTAINER);
      await first.ask('add');
      const [{ id, hasLock }] = await livingHosts(join(data, 'keys'));
      expect(hasLock).toBe(statSync(join(data, 'keys')).isFile());
      await first.ask('copy');
      // The copy has dropped the lock.
      if (hasLock) {
        const { ino } = statSync(join(data, '.keys-hosts', `${id}.lock`));
        await expect.poll(() => readFileSync('/proc/locks', 'utf8')).toContain(`:${ino} `);
      }
      const second = await startProcess({}, CONTAINER);
      await second.printed(/^warn this node gets no keys, because process 1 /);
      expect(await second.ask('add', 300)).toMatch(/process 1 .* cannot be joined/);
      await first.kill();
      expect(await second.ask('add')).toBe('2');
      await second.kill();
      expect(await (await startProcess({}, CONTAINER)).ask('add')).toBe('3');
    });

    it('with plain files leave the keys to a container that is paused, until it ends', async () => {
      const first = await startProcess({ backend: 'files' }, CONTAINER);
      await first.ask('add');
      const [{ pidNamespace }] = await livingHosts(join(data, 'keys'));
      const isFirst = (pid: string) => attempt(() => readlinkSync(`/proc/${pid}/ns/pid`)) === pidNamespace;
      await freeze(Number(readdirSync('/proc').find(isFirst)));
      const second = await startProcess({ backend: 'files' }, CONTAINER);
      // The call outlasts a knock.
      expect(await second.ask('add', 4_000)).toMatch(/process 1 .* cannot be joined/);
      await first.kill();
      expect(await second.ask('add')).toBe('2');
    });
  },
);
