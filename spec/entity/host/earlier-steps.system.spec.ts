/** Running steps and unstored results beside a real node of release 0.2.0. */
import { EventEmitter, once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { GRACE_MS } from '../../../src/entity/state/index.ts';
import * as current from '../../../src/index.ts';
import { Nodes } from '../../support/nodes.ts';
import { EarlierRelease, needsCommit } from '../../support/releases/earlier.ts';

const RELEASE = '216e35e3';
const KEYS = Array.from({ length: 20 }, (_, at) => `${at}`);

describe('beside a host of 0.2.0', needsCommit(RELEASE), () => {
  let release: EarlierRelease;
  let earlier: typeof current;
  beforeAll(async () => {
    release = await EarlierRelease.build(RELEASE);
    earlier = await release.load();
  });
  afterAll(() => release.remove());

  async function shop(work: (key: string, step: string) => unknown) {
    const [nodes, folder] = [await Nodes.open(), mkdtempSync(join(tmpdir(), 'beamish-steps-'))];
    onTestFinished(() => nodes.close().then(() => rmSync(folder, { recursive: true })));
    return async ({ entity, files, hosts, startNode }: typeof current, name: string, other?: string) => {
      const Job = entity('job', { state: {} }, (self, key) => {
        const task = self.task('work', async ({ step, until }) => {
          for (const name of ['first', 'second']) await step(name, () => work(key, name));
          await until('kept', () => key !== 'kept');
        });
        return { start: () => task.start(), status: () => task.status };
      });
      const { env: _, ...options } = nodes.options({ name: nodes.name(name), log: 'silent' });
      const node = await startNode({
        ...options,
        entities: [Job],
        storage: files(folder),
        ...(other && { discovery: hosts([other]) }),
      });
      nodes.atEnd(() => node.stop());
      return { node, job: (key: string) => node.client(Job(key), { timeout: 60_000 }) };
    };
  }

  // The host with the lower name coordinates.
  it.each([
    ['follows', 'z'],
    ['coordinates', 'a'],
  ])('a host that %s repeats no step in a rebalance and a drain', async (_, name) => {
    const [begun, gate] = [[] as string[], new EventEmitter().setMaxListeners(0)];
    const start = await shop(async (key, step) => {
      begun.push(`${key} ${step}`);
      if (step === 'first') await once(gate, 'open');
    });
    const ours = await start(current, name);
    await Promise.all(KEYS.map((key) => ours.job(key).start()));
    await expect.poll(() => begun.length).toBe(KEYS.length);
    const theirs = await start(earlier, 'm', ours.node.name);
    await theirs.node.joined();
    await sleep(GRACE_MS);
    const stopped = ours.node.stop({ drain: 120_000 });
    await sleep(2 * GRACE_MS);
    const statuses = async () => new Set(await Promise.all(KEYS.map((key) => theirs.job(key).status())));
    expect(await statuses()).toEqual(new Set(['running']));
    gate.emit('open');
    await stopped;
    await expect.poll(statuses).toEqual(new Set(['done']));
    expect([begun.length, new Set(begun).size]).toEqual([2 * KEYS.length, 2 * KEYS.length]);
  });

  it('a rollback does not repeat a step whose result was not stored', async () => {
    let count = 0;
    const start = await shop(() => ++count && new URL('https://shop.example'));
    for (const [code, status] of [
      [current, 'waiting'],
      [earlier, 'stuck'],
      [current, 'waiting'],
    ] as const) {
      const { node, job } = await start(code, 'a');
      if (count === 0) await job('kept').start();
      await expect.poll(() => job('kept').status()).toBe(status);
      await node.stop();
    }
    expect(count).toBe(2);
  });
});
