import { describe, expect, it } from 'vitest';
import { leftNodes } from '../../../src/tools/admin/dashboard/left-nodes.ts';
import type { NodeState } from '../../../src/tools/admin/dashboard/messages.ts';
import { pastOf } from '../../../src/tools/admin/dashboard/past.ts';
import { PoolWatch } from '../../../src/tools/admin/dashboard/pool-watch.ts';
import { isSlow, MailboxGrowth, problemsOf } from '../../../src/tools/admin/dashboard/problems.ts';
import { treeLines } from '../../../src/tools/admin/dashboard/process-lines.ts';
import type { ClusterProcess } from '../../../src/tools/inspect/cluster.ts';
import type { PoolRow } from '../../../src/tools/inspect/index.ts';
import { naming } from '../../support/messages.ts';

const process = (more: Partial<ClusterProcess>): ClusterProcess => ({
  node: 'shop@a',
  pid: '0.1.0',
  name: undefined,
  actor: 'worker',
  status: 'waiting',
  mailbox: 0,
  memory: 1_000,
  restarts: 0,
  parent: undefined,
  ...more,
});

const node = (more: Partial<NodeState>): NodeState => ({
  name: 'shop@a',
  isErlang: false,
  waiting: 0,
  bytesPerSecond: 0,
  isSlow: false,
  ...more,
});

const pool = (more: Partial<PoolRow>): PoolRow & { readonly node: string } => ({
  node: 'shop@a',
  id: 1,
  url: 'file:///app/resize.js',
  size: 4,
  ready: 4,
  busy: 4,
  running: 4,
  waiting: 0,
  longestWaitMs: 0,
  finished: 0,
  failed: 0,
  crashes: 0,
  recentCrashes: 0,
  lastError: undefined,
  ...more,
});

const nothing = { nodes: [], links: [], absent: [], growing: [], pools: [] };

describe('the problems of a cluster', () => {
  it('are none if all nodes answer in time', () => {
    expect(problemsOf({ ...nothing, nodes: [node({ answerMs: 3 })] })).toEqual([]);
  });

  it('give no advice on how to connect a node that was lost', () => {
    const lost = { name: 'depot@b', atMs: 0, cause: 'lost', isReplaced: false } as const;
    const absent = [{ name: lost.name, problem: 'Open the port.' }];
    expect(problemsOf({ ...nothing, absent, left: leftNodes([lost], 0) })).toMatchObject([
      { title: 'depot@b is lost', text: expect.not.stringContaining('Open the port'), missing: lost.name },
    ]);
  });

  it('name a process whose mailbox grows, and not one whose mailbox is long but shrinks', () => {
    const growth = new MailboxGrowth();
    const lengths = (printer: number, stock: number) => [
      process({ pid: '0.1.0', name: 'printer', mailbox: printer }),
      process({ pid: '0.2.0', name: 'stock', mailbox: stock }),
    ];
    expect(growth.update(0, lengths(1_000, 9_000))).toEqual([]);
    const growing = growth.update(2_000, lengths(1_500, 8_000));
    expect(problemsOf({ ...nothing, growing })).toEqual([
      {
        title: 'The mailbox of printer grows',
        text: expect.stringMatching(naming('1,500 messages', 'shop@a', '250 more')),
        process: { node: 'shop@a', pid: '0.1.0' },
      },
    ]);
  });

  it('say whether code or the machine makes a node slow', () => {
    const textOf = (delays: Partial<NodeState>) => {
      const nodes = [node({ ...delays, isSlow: isSlow(delays, 20) })];
      return problemsOf({ ...nothing, nodes })[0]?.text;
    };
    expect(textOf({ answerMs: 400, delayMs: 380 })).toMatch(
      naming('event loop', '380 ms', 'CPU', 'watchdog'),
    );
    expect(textOf({ answerMs: 400, delayMs: 5 })).toMatch(/^It answers in up to 400 ms/);
    expect(textOf({ answerMs: 50, delayMs: 5 })).toBeUndefined();
  });

  it('show the reason why a node is not connected, and where bytes wait', () => {
    const absent = [{ name: 'lab@a', problem: 'lab@a has another cookie' }];
    const links = [{ from: 'a@a', to: 'b@a', bytesPerSecond: 0, unsentBytes: 3 * 2 ** 20 }];
    expect(problemsOf({ ...nothing, absent, links }).map(({ title }) => title)).toEqual([
      'lab@a is not connected',
      '3.0 MiB wait between a@a and b@a',
    ]);
  });

  it('name a pool whose queue grows, and not one whose queue is long but shrinks', () => {
    const watch = new PoolWatch();
    const waiting = (resize: number, print: number) => [
      pool({ waiting: resize, finished: resize }),
      pool({ id: 2, url: 'file:///app/print.js', waiting: print }),
    ];
    expect(problemsOf({ ...nothing, pools: watch.update(0, waiting(1_000, 9_000)) })).toEqual([]);
    const pools = watch.update(2_000, waiting(1_500, 8_000));
    expect(pools[0]).toMatchObject({ module: 'resize.js', finishedPerSecond: 250 });
    expect(problemsOf({ ...nothing, pools })).toEqual([
      {
        title: 'The queue of the pool resize.js grows',
        text: '1,500 tasks wait on shop@a, 250 more each second. All workers are busy.',
        view: { label: 'Show the pools', href: '#pools' },
      },
    ]);
  });

  it('name a pool whose workers crash again and again, with the latest error', () => {
    const crashed = pool({ crashes: 140, recentCrashes: 3, lastError: 'cannot open db\n  at x' });
    const pools = new PoolWatch().update(0, [crashed, pool({ id: 2, recentCrashes: 2 })]);
    expect(problemsOf({ ...nothing, pools })).toEqual([
      {
        title: expect.stringMatching(naming('pool resize.js', 'crash')),
        text: expect.stringMatching(naming('140 crashes', 'shop@a', 'cannot open db')),
        view: { label: 'Show the pools', href: '#pools' },
      },
    ]);
  });

  it('of the same kind are summed up, so that they do not hide the others', () => {
    const nodes = Array.from({ length: 100 }, (_, i) => node({ name: `n${i}@a`, error: 'no answer' }));
    const absent = [{ name: 'lab@a', problem: 'wrong cookie' }];
    const titles = problemsOf({ ...nothing, nodes, absent }).map(({ title }) => title);
    expect(titles).toHaveLength(5);
    expect(titles.slice(3)).toEqual(['97 more like this', 'lab@a is not connected']);
    const { text, more } = problemsOf({ ...nothing, nodes })[3]!;
    expect(text).toMatch(/^n3@a, n4@a, .*n12@a and 87 more\.$/);
    expect(more).toHaveLength(97);
  });
});

describe('the history before the page was opened', () => {
  const record = (
    delayMs: readonly number[],
    agoMs = delayMs.map((_, i) => (delayMs.length - i) * 5_000 - 2_000),
  ) => {
    const same = (value: number) => delayMs.map(() => value);
    return {
      agoMs,
      delayMs,
      waiting: same(10),
      bytesPerSecond: same(1_000),
      processes: same(20),
      memoryBytes: same(1e6),
      peers: same(1),
    };
  };

  it('adds up the records of all nodes, although they measured at different times', () => {
    const atMs = 1e12;
    const nodes = [
      { name: 'a@a', atMs, record: record([1, 400, 2, 3]) },
      { name: 'b@a', atMs: atMs - 1_000, record: record([5, 6]) },
    ];
    const samples = pastOf(nodes, atMs, 0.5);
    expect(samples.map(({ slowestMs, waiting }) => [slowestMs, waiting])).toEqual([
      [1, 10],
      [400, 10],
      [5, 20],
      [6, 20],
    ]);
    expect(samples.at(-1)).toEqual({
      atMs: atMs - 5_000,
      slowestMs: 6,
      waiting: 20,
      bytesPerSecond: 1_000,
      answering: 2,
      delaysMs: { 'a@a': 3, 'b@a': 6 },
    });
  });

  it('has no gap if a node has measured a little late', () => {
    const atMs = 1e12;
    const nodes = [
      { name: 'a@a', atMs, record: record([1, 2]) },
      { name: 'b@a', atMs, record: record([3, 4], [10_500, 5_500]) },
    ];
    expect(pastOf(nodes, atMs, 0.5).at(-1)).toMatchObject({ slowestMs: 4, waiting: 20 });
  });
});

describe('the tree of processes', () => {
  const branch = (rows: readonly ClusterProcess[]) =>
    treeLines(rows).map((line) =>
      'more' in line
        ? `${line.depth} ${line.more} more ${line.actor}`
        : `${line.depth} ${line.process.pid} on ${line.process.node}`,
    );

  it('shows children below their supervisor, and keeps the nodes apart', () => {
    expect(
      branch([
        process({ pid: '0.1.0', actor: 'sup' }),
        process({ pid: '0.2.0', parent: '0.1.0' }),
        process({ pid: '0.2.0', node: 'depot@a' }),
        process({ pid: '0.3.0', parent: '0.2.0', node: 'depot@a' }),
      ]),
    ).toEqual(['0 0.1.0 on shop@a', '1 0.2.0 on shop@a', '0 0.2.0 on depot@a', '1 0.3.0 on depot@a']);
  });

  it('shows the longest mailboxes of 10,000 equal children, and counts the others', () => {
    const children = Array.from({ length: 10_000 }, (_, i) =>
      process({ pid: `0.${i + 2}.0`, parent: '0.1.0', mailbox: i === 7_000 ? 5 : 0 }),
    );
    const lines = branch([process({ actor: 'sup' }), ...children]);
    expect(lines).toHaveLength(12);
    expect(lines[1]).toBe('1 0.7002.0 on shop@a');
    expect(lines.at(-1)).toBe('1 9990 more worker');
  });

  it('shows the first processes, without a stack overflow, if 20,000 processes have each started the next one', () => {
    const chain = Array.from({ length: 20_000 }, (_, i) =>
      process({ pid: `0.${i}.0`, parent: `0.${i - 1}.0` }),
    );
    expect(branch(chain).slice(0, 2)).toEqual(['0 0.0.0 on shop@a', '1 0.1.0 on shop@a']);
  });
});
