/** The report of a run that has failed. `report.system.spec.ts` opens it in a browser. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { entity, memory, type Storage } from '../../../src/index.ts';
import { explore, SimCluster } from '../../../src/testing/index.ts';
import { recordedRun, writeReport } from '../../../src/testing/simulation/report.ts';
import { levelOf, Run } from '../../../src/tools/admin/page/run.ts';
import { failureOf, ONE_SEED } from '../explore/support.ts';

const A = 'a@a.sim';

const Wallet = entity('wallet', { state: { cents: 0 } }, (self) => ({
  add: (cents: number) => (self.state.cents += cents),
  close: () => self.remove(),
}));

function temporary(name: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-report-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return join(folder, name);
}

it('explore reports the whole message, the crash point, and the write before the crash', async () => {
  const quiet = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => quiet.mockRestore());
  const report = temporary('story.md');
  const setup: Parameters<typeof explore>[0] = () => ({
    entities: [Wallet],
    nodes: 1,
    client: async (node) => {
      const add = () => node.client(Wallet('ada'), { timeout: 60_000 }).add(5);
      await add().catch(add);
    },
    check: async (node) => {
      const cents = await node.client(Wallet('ada')).add(0);
      if (cents !== 5) throw new Error(`wrong sum:\n\n\x1b[32m+ ${cents}\x1b[39m\n\x1b[31m- 5\x1b[39m\n`);
    },
  });
  const { timeline, crashPoint, replay } = await failureOf(explore(setup, { ...ONE_SEED, report }));
  expect(timeline.match(/save wallet\/ada: .*|crash_point/g)).toEqual([
    'save wallet/ada: {"cents":5}',
    'crash_point',
    'save wallet/ada: {"cents":10}',
  ]);
  const [start] = readFileSync(report, 'utf8').split('```mermaid\nsequenceDiagram\n');
  expect(start).toMatch(/^# The test has failed\n\n```text\nwrong sum:\n\n\+ 10\n- 5\n```\n/);
  expect(start).toContain(` s  ${crashPoint}\n`);
  expect(start).toContain(replay);
});

describe('a report with a failure', () => {
  /** A fault at 1 s, calls at 2 s, a crash at 3 s, and the failure at 4 s. */
  async function failedRun(calls = 1) {
    const cluster = new SimCluster({ seed: 1 });
    onTestFinished(() => cluster.dispose());
    for (const events of [
      [
        ['save', 'before'],
        ['fault', 'an answer is lost'],
        ['save', 'after'],
      ],
      Array.from({ length: calls }, () => ['call', 'later']),
      [
        ['save', 'last'],
        ['crash', ''],
        ['stopped', ''],
      ],
      [
        ['failed', '\x1b[31mwrong\x1b[39m'],
        ['stopped', ''],
      ],
    ]) {
      await cluster.advance(1_000);
      for (const [event, detail] of events) cluster.timeline.record('network', event!, detail);
    }
    return cluster;
  }
  const LOST = { atMs: 1_000, text: 'an answer is lost' };
  const CRASH = { atMs: 3_000, text: 'crash a' };
  const shown = ({ atMs, events, index }: Run) => [atMs, ...events[index]!.slice(2)];

  it('opens at the first fault, and moves to the event of another fault or of the failure', async () => {
    const run = new Run(recordedRun(await failedRun(), { message: 'wrong', faults: [LOST, CRASH] }));
    expect(shown(run)).toEqual([1_000, 'fault', LOST.text]);
    expect(run.scene.snapshot.problems).toEqual([{ title: 'A fault happens', text: LOST.text }]);
    run.showMinor(true);
    expect(shown(run)).toEqual([1_000, 'fault', LOST.text]);
    run.chooseFault(CRASH);
    expect(shown(run)).toEqual([3_000, 'crash', '']);
    run.chooseFault({ atMs: 2_500, text: 'has no event' });
    expect(shown(run)).toEqual([2_500, 'call', 'later']);
    for (const event of ['fault', 'crash_point', 'failed'])
      expect(levelOf([0, 'network', event, ''])).toBe('bad');
  });

  it('opens at the failure if there is no fault', async () => {
    const run = new Run(recordedRun(await failedRun(), { message: 'wrong', faults: [] }));
    expect(shown(run)).toEqual([4_000, 'failed', 'wrong']);
  });

  it('keeps the events around an early fault of a long run', async () => {
    const { events } = recordedRun(await failedRun(11_000), { message: 'wrong', faults: [LOST] });
    expect(events).toHaveLength(10_000);
    expect(events.slice(0, 3).map((event) => event[3])).toEqual(['before', LOST.text, 'after']);
    expect(events.at(-2)![2]).toBe('failed');
  });

  it('keeps the start and the hint of a huge message, and says how much is missing', async () => {
    const message = `start${'x'.repeat(1_000_000)}\nhint`;
    const { failure } = recordedRun(await failedRun(), { message, faults: [] });
    expect(failure!.message.replace(/x+/g, 'x')).toBe('startx\n… 900010 characters\nx\nhint');
  });

  it('separates the two strings that node:assert tells apart only by colours', async () => {
    // The format of Node.js in a terminal.
    const paint = (text: string, colour: number) => text.replace(/./g, `\x1b[${colour}m$&\x1b[39m`);
    const line = paint("'is ", 39) + paint('ba', 31) + paint('re', 32) + paint("d'", 39);
    const message = `\x1b[32mactual\x1b[39m \x1b[31mexpected\x1b[39m\n\n${line}\n`;
    const { failure } = recordedRun(await failedRun(), { message, faults: [] });
    expect(failure!.message).toBe("+ actual - expected\n\n+ 'is red'\n- 'is bad'");
  });

  it('keeps a message with a fence inside of its block of Markdown', async () => {
    const file = temporary('story.md');
    writeReport(await failedRun(), file, { message: '```\r\n\t<b>\u202e', faults: [] });
    expect(readFileSync(file, 'utf8')).toContain(
      '\n````text\n```\n  <b>\\u202e\n````\n\nIt fails without any fault.\n',
    );
  });
});

describe('the timeline lists each write once', () => {
  const Chat = entity('chat', (self) => {
    const feed = self.feed<number>();
    let count = 0;
    self.onSave(() => ({ count, feed: feed.state() }));
    const add = () => {
      count += 1;
      return self.save();
    };
    return {
      add,
      addThree: async () => void (await Promise.all([add(), add(), add()])),
      close: () => self.remove(),
    };
  });

  /** The storage answers a save after a second, also if the node has crashed meanwhile. */
  async function slowNode() {
    const cluster = new SimCluster({ seed: 1 });
    onTestFinished(() => cluster.dispose());
    const inner = memory();
    const storage: Storage = {
      ...inner,
      save: async (...args) => {
        await inner.save(...args);
        await new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, 1_000));
      },
    };
    const node = await cluster.start(A, { entities: [Wallet, Chat], storage });
    await cluster.advance(10_000);
    const saves = () =>
      cluster.timeline.events.flatMap(({ event, detail }) => (event === 'save' ? detail.split(',', 1) : []));
    return { cluster, node, saves };
  }

  it('also if the node crashes before the storage answers', async () => {
    const { cluster, node, saves } = await slowNode();
    node.cast(Wallet('ada'), 'add', 5);
    node.cast(Chat('1'), 'add');
    await cluster.advance(500);
    expect(saves()).toEqual([]);
    cluster.crash(A);
    await cluster.advance(5_000);
    expect(saves().sort()).toEqual(['chat/1: {"count":1', 'wallet/ada: {"cents":5}']);
  });

  it('also a removal, and a write that several saves share', async () => {
    const { cluster, node, saves } = await slowNode();
    await cluster.run(node.call(Wallet('ada'), 'add', 5));
    await cluster.run(node.call(Wallet('ada'), 'close'));
    await cluster.run(node.call(Chat('1'), 'addThree'));
    await cluster.run(node.call(Chat('1'), 'close'));
    expect(saves()).toEqual([
      'wallet/ada: {"cents":5}',
      'wallet/ada: undefined',
      'chat/1: {"count":3',
      'chat/1: undefined',
    ]);
  });
});
