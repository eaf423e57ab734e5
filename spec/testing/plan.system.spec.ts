import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor, OptionsError, type Pid } from '../../src/index.ts';
import {
  ConvergenceError,
  checkConvergence,
  clusterCommands,
  clusterModel,
  converged,
  describePlan,
  type FaultPlan,
  faultPlan,
  type Predicate,
  randomPlan,
  SeededRandom,
  SimCluster,
  shrinkPlan,
} from '../../src/testing/index.ts';
import { naming } from '../support/messages.ts';
import { isDeep } from '../support/seeds.ts';
import { shrunk } from '../support/shrunk.ts';
import { startAll } from '../support/simulated.ts';

const neverPaused: Predicate = (cluster) => {
  const paused = cluster.names().find((name) => cluster.isPaused(name));
  return paused === undefined || `${paused} is paused`;
};

describe('a fault plan', () => {
  it('has the requested number of nodes and steps', async () => {
    await fc.assert(
      fc.property(faultPlan({ nodes: 5, steps: 20 }), (plan) => {
        expect(plan.nodes).toHaveLength(5);
        expect(plan.steps).toHaveLength(20);
      }),
      { numRuns: 20 },
    );
    const plans = await fc.sample(faultPlan({ nodes: [2, 4], steps: [1, 3] }), { numRuns: 200, seed: 1 });
    const sizes = new Set(plans.map(({ nodes, steps }) => `${nodes.length} ${steps.length}`));
    expect([...sizes].sort()).toEqual(['2 1', '2 2', '2 3', '3 1', '3 2', '3 3', '4 1', '4 2', '4 3']);
  });

  it('is always the same for the same seed, and can contain every kind of fault', () => {
    const plan = () => randomPlan(new SeededRandom(7), { steps: 500 });
    expect(plan()).toEqual(plan());
    const faults = new Set(plan().steps.map(({ fault }) => fault));
    expect(faults.size).toBe(17);
    const only = randomPlan(new SeededRandom(7), { steps: 50, faults: ['crash', 'heal'] });
    expect(new Set(only.steps.map(({ fault }) => fault))).toEqual(new Set(['crash', 'heal']));
  });

  it('can be saved as JSON', () => {
    const plan = randomPlan(new SeededRandom(8), { steps: 100 });
    expect(JSON.parse(JSON.stringify(plan))).toEqual(plan);
  });

  it('shrinks only to smaller plans, and not forever', () => {
    const size = (plan: FaultPlan): number =>
      JSON.stringify(plan).length + plan.steps.reduce((sum, { thenMs }) => sum + thenMs, 0) / 10;
    let plan = randomPlan(new SeededRandom(9), { nodes: 4, steps: 6 });
    for (let turns = 0; turns < 10_000; turns++) {
      const [first, ...others] = shrinkPlan(plan);
      if (first === undefined) break;
      for (const smaller of [first, ...others]) expect(size(smaller)).toBeLessThan(size(plan) + 8);
      plan = others.at(-1) ?? first;
    }
    expect([...shrinkPlan(plan)]).toEqual([]);
  });

  if (isDeep)
    it('with twenty faults shrinks to a single pause if only pauses make the test fail', async () => {
      const [plan] = await shrunk(
        fc.property(faultPlan({ nodes: 3, steps: 20 }), (plan) =>
          checkConvergence(plan, { always: neverPaused }),
        ),
        { seed: 1, numRuns: 20 },
      );
      expect(plan.nodes).toHaveLength(2);
      expect(plan.link).toEqual({});
      expect(plan.steps).toEqual([{ fault: 'pause', node: expect.any(String), thenMs: 0 }]);
      expect(describePlan(plan)).toMatch(/1\. pause .@.*\.sim, then 0 ms$/);
    });

  it('refuses invalid options', () => {
    expect(() => faultPlan({ nodes: 0 })).toThrow(OptionsError);
    expect(() => faultPlan({ steps: -1 })).toThrow(OptionsError);
    expect(() => faultPlan({ faults: ['flood' as never] })).toThrow('flood');
    expect(() => faultPlan({ node: 3 } as never)).toThrow('unknown option node;');
  });
});

describe('checkConvergence', () => {
  it('passes for nodes with gossip and any plan', { tags: 'slow' }, async () => {
    await fc.assert(
      fc.property(faultPlan({ nodes: 3, steps: 8 }), (plan) => checkConvergence(plan)),
      { numRuns: 5 },
    );
  });

  it('reports which predicate failed, the plan, and how to run it again', async () => {
    const plan: FaultPlan = {
      seed: 3,
      nodes: ['a@a.sim', 'b@b.sim'],
      link: {},
      steps: [{ fault: 'crash', node: 'b@b.sim', silently: true, thenMs: 1_000 }],
    };
    const failure = await checkConvergence(plan, {
      node: (name) => (name === 'a@a.sim' ? {} : { cookie: 'other' }),
      withinMs: 20_000,
    }).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(ConvergenceError);
    const { message, replay } = failure as ConvergenceError;
    expect(message).toMatch(naming('converged', '20000 ms', 'seed 3', 'a@a.sim is not connected to b@b.sim'));
    expect(message).toContain('1. crash b@b.sim, then 1000 ms');
    const again = JSON.parse(/checkConvergence\((.*)\)/.exec(replay)![1]!) as FaultPlan;
    expect(again).toEqual(plan);
  });

  it('checks the predicates of `always` during the faults', async () => {
    const plan: FaultPlan = {
      seed: 4,
      nodes: ['a@a.sim', 'b@b.sim'],
      link: {},
      steps: [{ fault: 'pause', node: 'b@b.sim', thenMs: 10 }],
    };
    await expect(checkConvergence(plan, { always: [neverPaused] })).rejects.toThrow(
      naming('neverPaused', 'always hold'),
    );
    await expect(checkConvergence(plan, { sometimes: [] } as never)).rejects.toThrow(
      'unknown option sometimes',
    );
  });

  describe('after a partition that the connection has survived', () => {
    // The first step lets the nodes connect. 13 s after the partition, the tick time ends before TCP has sent anything again.
    const plan: FaultPlan = {
      seed: 6,
      nodes: ['a@a.sim', 'b@b.sim'],
      link: {},
      steps: [
        { fault: 'heal', thenMs: 23_000 },
        { fault: 'partition', from: ['a@a.sim'], to: ['b@b.sim'], thenMs: 39_000 },
      ],
    };

    it('calls `finally` when calls get through again, however short `withinMs` is', async () => {
      const Echo = actor('echo', () => ({ echo: (text) => text }));
      let answer = '';
      await checkConvergence(plan, {
        node: { actors: [Echo] },
        withinMs: 1,
        finally: async (cluster) => {
          const [one, other] = cluster.nodes();
          const pid = await cluster.run(one.spawnOn(other.name, Echo, [], { timeout: 1_000 }));
          answer = await cluster.run(one.client(Echo, pid).echo('hello'));
        },
      });
      expect(answer).toBe('hello');
    });

    it('calls `finally` when the bytes have arrived, also if the link loses them again', async () => {
      const Log = actor('log', () => {
        let isMarked = false;
        return { mark: () => (isMarked = true), isMarked: () => isMarked };
      });
      const [wait, partition] = plan.steps;
      for (let seed = 1; seed <= 10; seed++) {
        let pid: Pid | undefined;
        await checkConvergence(
          {
            ...plan,
            seed,
            link: { loss: 0.5 },
            steps: [
              { ...wait, thenMs: 60_000 },
              { ...partition, thenMs: 8_000 },
            ],
          },
          {
            started: (node, cluster) => {
              if (node.name === 'b@b.sim') pid = node.spawn(Log);
              else cluster.clock.setTimeout(() => node.cast(pid, 'mark'), 61_000);
            },
            finally: async (cluster) =>
              expect(await cluster.run(cluster.node('b@b.sim').call(pid, 'isMarked'))).toBe(true),
          },
        );
      }
    });

    it('does not end the quiet time in the tick timeout that follows', async () => {
      await expect(checkConvergence(plan, { quietMs: 13_100 })).resolves.toBeUndefined();
    });
  });

  it('calls `started` for every node, also after a restart', async () => {
    const started: string[] = [];
    await checkConvergence(
      {
        seed: 5,
        nodes: ['a@a.sim', 'b@b.sim'],
        link: {},
        steps: [{ fault: 'restartAll', thenMs: 10 }],
      },
      { started: (node) => void started.push(node.name), quietMs: 100_000 },
    );
    expect(started.sort()).toEqual(['a@a.sim', 'a@a.sim', 'b@b.sim', 'b@b.sim']);
  });
});

describe('cluster commands', () => {
  it('change the model in the same way as the cluster', async () => {
    const nodes = ['a@a.sim', 'b@b.sim', 'c@c.sim'];
    await fc.assert(
      fc.property(fc.commands(clusterCommands({ nodes }), { maxCommands: 12 }), async (commands) => {
        const cluster = new SimCluster({ seed: 6 });
        const model = clusterModel(nodes);
        await fc.asyncModelRun(async () => {
          await startAll(cluster, nodes);
          return { model, real: cluster };
        }, commands);
        expect(cluster.nodes().map(({ name }) => name)).toEqual(nodes.filter((name) => model.up.has(name)));
        for (const name of nodes) expect(cluster.isPaused(name)).toBe(model.paused.has(name));
        if (model.isWhole) await cluster.until(converged, { withinMs: 200_000 });
        cluster.dispose();
      }),
      { numRuns: 8 },
    );
  });
});
