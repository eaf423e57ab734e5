import { describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { actor, statechart } from '../../../src/index.ts';
import { converged, SimCluster } from '../../../src/testing/index.ts';
import { recordedRun } from '../../../src/testing/simulation/report.ts';
import type {
  EntityList,
  GroupList,
  KeyList,
  NameList,
  ProcessList,
  ProcessView,
} from '../../../src/tools/admin/dashboard/messages.ts';
import type { Run } from '../../../src/tools/admin/page/run.ts';
import { naming } from '../../support/messages.ts';
import { isDeep } from '../../support/seeds.ts';
import { ask, NAMES, Room, runOf, Till, three } from './recorded.ts';

const [A, B, C] = NAMES;
/** Handles its first message for ever. */
const Printer = actor('printer', () => ({ print: (_page: number) => new Promise<void>(() => {}) }));
const titles = ({ scene }: Run): readonly string[] => scene.snapshot.problems.map(({ title }) => title);

describe('the recording of a simulation', () => {
  it('changes no event', { tags: 'slow' }, async () => {
    const story = async (record: boolean): Promise<string> => {
      await using cluster = await three({ seed: 5, trace: true, loss: 0.1, record });
      const till = cluster.node(A).spawn(Till, [], { name: 'till' });
      await cluster.run(cluster.node(A).groups.join('tills', till));
      await cluster.run(cluster.node(B).global.register('till', cluster.node(B).spawn(Till)));
      for (let i = 0; i < 20; i++) {
        await cluster.run(cluster.node(C).call(till, 'add', i));
        await cluster.run(cluster.node(C).call(Room(`room ${i}`), 'name'));
      }
      cluster.partition(A, [B, C]);
      await cluster.advance(20_000);
      cluster.heal();
      await cluster.restart(B);
      await cluster.until(converged, { withinMs: 60_000 });
      return `${cluster.timeline}\n${cluster.clock.fired} ${cluster.network.random.fraction()}`;
    };
    expect(await story(true)).toBe(await story(false));
  });

  it('shows who was connected, and what was cut, at each moment', async () => {
    await using cluster = await three();
    await cluster.advance(1_000);
    const wellMs = cluster.nowMs;
    cluster.partition(C, [A, B]);
    await cluster.advance(20_000);
    const cutMs = cluster.nowMs;
    cluster.heal();
    await cluster.until(converged, { withinMs: 60_000 });
    const run = runOf(cluster);
    expect(titles(run)).toEqual([]);
    expect(run.scene.snapshot.links).toHaveLength(3);
    run.seek(cutMs - 1);
    expect(titles(run)).toEqual(['The network is cut between c and a, b']);
    expect(run.scene.nodes.map(({ peers }) => peers)).toEqual([[B], [A], []]);
    run.seek(wellMs);
    expect(titles(run)).toEqual(['The network is cut between c and a, b']);
    run.seek(wellMs - 1);
    expect(titles(run)).toEqual([]);
    expect(run.lanes[0]).toMatchObject({
      name: 'network',
      spans: [{ fromMs: wellMs, toMs: cutMs, condition: 'cut' }],
    });
    run.seek(0);
    expect(run.scene.nodes.map(({ peers }) => peers)).toEqual([[], [], []]);
  });

  it('names each kind of fault in the network, and each node that does not run', async () => {
    await using cluster = await three();
    cluster.partitionOneWay(A, B);
    cluster.hold(A, C);
    cluster.link(B, C, { latencyMs: 500 });
    expect(titles(runOf(cluster))).toEqual([
      'The network is cut from a to b',
      'The network holds everything back between a and c',
      'The network has other settings from b to c',
    ]);
    cluster.heal();
    cluster.link(B, C, { latencyMs: [1, 10] });
    cluster.pause(A);
    cluster.crash(B);
    await cluster.run(cluster.node(C).stop());
    expect(titles(runOf(cluster))).toEqual([`${A} is paused`, `${B} has crashed`, `${C} does not run`]);
    cluster.resume(A);
    await Promise.all([cluster.restart(B), cluster.restart(C)]);
    await cluster.until(converged, { withinMs: 60_000 });
    cluster.halfOpen(A, B);
    await cluster.advance(1);
    const { problems } = runOf(cluster).scene.snapshot;
    expect(problems).toEqual([
      {
        title: `${A} and ${B} are not connected`,
        text: `${B} still has a connection that ${A} does not know.`,
      },
    ]);
  });

  it('shows the state and the mailbox of a process at each moment, and that it has ended', async () => {
    await using cluster = await three();
    const node = cluster.node(A);
    const till = node.spawn(Till, [], { name: 'till' });
    node.spawn(Printer, [], { name: 'printer' });
    await cluster.run(node.call(till, 'add', 3));
    await cluster.advance(10_000);
    const earlyMs = cluster.nowMs;
    await cluster.run(node.call(till, 'add', 4));
    for (let page = 0; page < 5; page++) node.cast('printer', 'print', page);
    await cluster.advance(10_000);
    const lateMs = cluster.nowMs;
    node.exit(till, 'kill');
    await cluster.advance(10_000);
    const run = runOf(cluster);
    expect(ask(run, 'process', { node: A, pid: 'till' })).toBeUndefined();
    run.seek(lateMs);
    expect(ask(run, 'process', { node: A, pid: 'till' })).toMatchObject({
      state: '{ money: 7 }',
      mailbox: 0,
    });
    expect(ask<ProcessView>(run, 'process', { node: A, pid: 'printer' })).toMatchObject({
      status: 'running',
      mailbox: 4,
      messages: [1, 2, 3, 4].map((page) => `print(${page})`),
    });
    expect(ask<ProcessList>(run, 'processes', { sort: 'mailbox' })?.lines[0]).toMatchObject({
      process: { name: 'printer', mailbox: 4 },
    });
    run.seek(earlyMs);
    expect(ask(run, 'process', { node: A, pid: 'till' })).toMatchObject({ state: '{ money: 3 }' });
  });

  it('has only the beginning of a long state or context, and does not let the page call the process', async () => {
    await using cluster = await three();
    const node = cluster.node(A);
    const text = 'x'.repeat(50_000);
    const Order = statechart(
      'order',
      createMachine({ context: { text }, initial: 'open', states: { open: {} } }),
    );
    node.spawn(Order, [], { name: 'order' });
    await cluster.advance(10);
    const process = ask<ProcessView>(runOf(cluster), 'process', { node: A, pid: 'order' });
    expect(process).toMatchObject({
      machine: { states: { states: [{ name: 'open' }] } },
      isOfProgram: false,
    });
    expect(JSON.stringify(process).length).toBeLessThan(5_000);
  });

  it('shows names, groups and entities', async () => {
    await using cluster = await three();
    const node = cluster.node(A);
    const till = node.spawn(Till, [], { name: 'till' });
    await cluster.run(node.global.register('boss', till));
    await node.groups.join('tills', till);
    await cluster.run(node.call(Room('42'), 'name'));
    const run = runOf(cluster);
    const { names } = ask<NameList>(run, 'names')!;
    expect(names.map(({ name, scope }) => `${name} ${scope}`)).toEqual(['boss global', 'till local']);
    expect(ask<GroupList>(run, 'groups')?.groups).toMatchObject([{ group: 'tills', members: [{ node: A }] }]);
    expect(ask<EntityList>(run, 'entities')?.entities).toMatchObject([{ name: 'room', hosts: [{}, {}, {}] }]);
    expect(ask<KeyList>(run, 'keys', { entity: 'room' })?.keys).toMatchObject([{ key: '42' }]);
  });

  it('names the nodes that do not know a name or a member of a group', async () => {
    await using cluster = await three();
    const node = cluster.node(A);
    const till = node.spawn(Till);
    await cluster.run(node.global.register('boss', till));
    await cluster.advance(1_000);
    // No message from A to B arrives, so only C gets to know the new member.
    cluster.hold(A, B);
    await node.groups.join('tills', till);
    await cluster.advance(1_000);
    const told = titles(runOf(cluster)).filter((title) => title.includes('know'));
    expect(told).toEqual([
      expect.stringMatching(naming(/^b@b\.sim does not know/, 'on a@a.sim', /group tills$/)),
    ]);
  });

  it('ends when the cluster is disposed, so that the end of all nodes does not hide the failure', async () => {
    const cluster = await three();
    const endMs = cluster.nowMs;
    await cluster[Symbol.asyncDispose]();
    const run = runOf(cluster);
    expect(run.recorded).toMatchObject({ endMs, nodes: NAMES });
    expect(run.scene.nodes.map(({ condition }) => condition)).toEqual(['up', 'up', 'up']);
    expect(run.events.some(([, , event]) => event === 'stop')).toBe(false);
  });

  if (isDeep)
    it('of ten minutes of five busy nodes has less than 3 MB', async () => {
      await using cluster = new SimCluster({ seed: 3 });
      const names = ['a@sim', 'b@sim', 'c@sim', 'd@sim', 'e@sim'];
      for (const name of names) (await cluster.start(name)).spawn(Till, [], { name: 'till' });
      await cluster.until(converged, { withinMs: 30_000 });
      for (let second = 0; second < 600; second++) {
        for (const name of names) cluster.node(name).cast('till', 'add', second);
        await cluster.advance(1_000);
      }
      const run = recordedRun(cluster);
      expect(run.moments.length).toBeGreaterThan(50);
      expect(JSON.stringify(run).length).toBeLessThan(3_000_000);
    });

  it('has only the events if the option record is false', async () => {
    await using cluster = await three({ record: false });
    expect(recordedRun(cluster)).toMatchObject({ isPartial: true, moments: [] });
    expect(recordedRun(cluster).events.length).toBeGreaterThan(10);
  });
});
