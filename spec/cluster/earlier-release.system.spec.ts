/**
 * Tests that a node works together with nodes of the previous minor release. No release is published yet, so the other node runs
 * an earlier commit. After each minor release, change `COMMIT` to its tag.
 */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { trace } from '@opentelemetry/api';
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import * as beamish from '../../src/index.ts';
import { actor, at, global, gossip, type Node, type Pid } from '../../src/index.ts';
import { Nodes } from '../support/nodes.ts';
import { freeUdpPort } from '../support/ports.ts';
import { counters } from '../support/releases/counters.ts';
import { EarlierRelease, needsCommit } from '../support/releases/earlier.ts';

const COMMIT = '02954b5f6f9776f1f0b500cbddb28be8e05aa29a';
const history = needsCommit(COMMIT);

const Worker = actor('worker', (self) => ({
  add: (a: number, b: number) => a + b,
  echo: (value: unknown) => value,
  fail: () => self.exit('broken'),
}));

describe('a node of an earlier release', history, () => {
  let release: EarlierRelease;
  let nodes: Nodes;
  let node: Node;
  let pid: Pid<typeof Worker>;
  /** The process `worker` of the earlier release. `spec/support/releases/program.ts` defines its methods. */
  let old: ReturnType<typeof at>;

  beforeAll(async () => {
    release = await EarlierRelease.build(COMMIT);
    nodes = await Nodes.open();
    node = await nodes.start();
    pid = node.spawn(Worker, [], { name: 'worker' });
    const name = nodes.name('old');
    const child = await release.start({ name, cookie: nodes.cookie, epmd: { port: nodes.epmdPort } });
    nodes.atEnd(async () => {
      child.kill();
      await once(child, 'close');
    });
    old = at(name, 'worker');
  });
  afterAll(async () => {
    await nodes?.close();
    release?.remove();
  });

  it('exchanges calls with a node of this release', async () => {
    expect(await node.call(old, 'add', 1, 2)).toBe(3);
    expect(await node.call(old, 'call', node.name, 'worker', 'add', 3, 4)).toBe(7);
    expect(node.inspect().connections).toHaveLength(1);
  });

  it('exchanges values and long messages unchanged', async () => {
    const value = { at: new Date(5), big: 2n ** 70n, map: new Map([[1, undefined]]), set: new Set(['a']) };
    const long = Buffer.alloc(3_000_000, 200);
    for (const echo of [['echo'], ['call', node.name, 'worker', 'echo']] as const) {
      const [method, ...args] = echo;
      expect(await node.call(old, method, ...args, value)).toEqual(value);
      // For such a long value, `toEqual` would take a minute.
      expect(long.equals((await node.call(old, method, ...args, long)) as Uint8Array)).toBe(true);
    }
  });

  it('returns the error when a call fails, and receives such errors from a node of this release', async () => {
    await expect(node.call(at(old.node, 'fragile'), 'fail')).rejects.toThrow('RangeError: broken');
    expect(await node.call(old, 'call', node.name, 'worker', 'nothing')).toMatch(
      /^ExitError: .*undef, nothing/,
    );
    expect(await node.call(old, 'call', node.name, 'missing', 'add')).toMatch(/^ExitError: .*noproc/);
  });

  it('is named in the error if its actor does not have the called method yet', async () => {
    await expect(node.call(old, 'refund', 5)).rejects.toThrow(
      `call of refund failed: worker at ${old.node} has no such method. If its node runs an older version of your program, update it first ({undef, refund})`,
    );
  });

  it('shares global names and groups with a node of this release', async () => {
    await node.global.register('new', pid);
    expect(await node.call(old, 'callGlobal', 'new', 'add', 1, 1)).toBe(2);
    await node.call(old, 'register', 'old');
    expect(await node.call(global('old'), 'add', 2, 2)).toBe(4);

    await node.groups.join('workers', pid);
    await node.call(old, 'join', 'workers');
    await expect.poll(() => node.groups.members('workers')).toHaveLength(2);
    await expect.poll(() => node.call(old, 'members', 'workers')).toHaveLength(2);
  });

  it('handles a call that belongs to a trace of OpenTelemetry like any other call', async () => {
    const provider = new NodeTracerProvider();
    provider.register();
    const sum = trace
      .getTracer('test')
      .startActiveSpan('caller', () => node.call(old, 'call', node.name, 'worker', 'add', 5, 6));
    expect(await sum).toBe(11);
    await provider.shutdown();
  });
});

it('entities keep their states while all nodes are updated, and while one goes back', history, async () => {
  const release = await EarlierRelease.build(COMMIT);
  const nodes = await Nodes.open();
  const folder = mkdtempSync(join(tmpdir(), 'beamish-mixed-'));
  onTestFinished(async () => {
    await nodes.close();
    release.remove();
    rmSync(folder, { recursive: true });
  });
  const port = await freeUdpPort();
  const discovery = () => gossip({ port, multicastIf: '127.0.0.1' });
  const startOld = async () => {
    const options = { name: nodes.name('old'), cookie: nodes.cookie, epmd: { port: nodes.epmdPort } };
    const child = await release.start(options, [String(port), folder]);
    const stop = async () => {
      if (child.exitCode !== null || child.signalCode !== null) return;
      child.kill();
      await once(child, 'close');
    };
    nodes.atEnd(stop);
    return stop;
  };
  const startNew = async () => {
    const node = await nodes.start({
      discovery: discovery(),
      entities: Object.values(counters(beamish, folder)),
    });
    // Only when it has given this node some keys does a host of the earlier release know that it can give it all of them.
    await expect
      .poll(
        async () => (await Promise.all(keys.map((key) => caller.locate(none(key))))).map((at) => at.node),
        {
          timeout: 60_000,
        },
      )
      .toContain(node.name);
    return node;
  };

  const caller = await nodes.start({ discovery: discovery() });
  const keys = Array.from({ length: 8 }, (_, key) => String(key));
  const { none, copies, files } = counters(beamish, folder);
  const client = (counter: typeof none, key: string) => caller.client(counter(key), { timeout: 60_000 });
  const expectAll = async (count: number, of = [none, copies, files]) => {
    for (const counter of of) {
      const counts = await Promise.all(keys.map((key) => client(counter, key).add(counter !== none)));
      expect([counter.name, ...counts]).toEqual([counter.name, ...keys.map(() => count)]);
    }
  };

  const stopOld = await startOld();
  await expectAll(1);
  const node = await startNew();
  await expectAll(2);
  for (const counter of [copies, files]) await client(counter, 'alarm').remind();
  await stopOld();
  await expectAll(3);
  for (const counter of [copies, files])
    await expect.poll(() => client(counter, 'alarm').read(), { timeout: 90_000 }).toBe(100);

  const stopOldAgain = await startOld();
  await expectAll(4);
  for (const key of keys) expect((await caller.locate(files(key))).node).toBe(node.name);
  await node.stop({ drain: 60_000 });
  await expectAll(5, [none, copies]);
  // The earlier release cannot read the new files. It must not start with empty states.
  await expect(client(files, '0').add(true)).rejects.toThrow('ENOTDIR');
  await startNew();
  await stopOldAgain();
  await expectAll(5, [files]);
  await expectAll(6, [none, copies]);
});
