/**
 * Compares keys with a model, over random calls, alarms, saves, removals, idle stops, restarts and moves.
 * The entity tells the model what it does, and the model checks each state that it loads and each alarm that
 * rings.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type EntitySelf, entity, memory } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { runs } from '../../support/seeds.ts';

const IDLE_MS = 3_000;
/** How late an alarm may ring on a node that runs. */
const LATE_MS = 5_000;
/** By then, an alarm that fails three times has been repeated. */
const REPEATED_MS = 240_000;
const STEPS = 8;

const name = fc.constantFrom('a', 'a', 'b', '__proto__');
const actions = fc.array(
  fc.oneof(
    {
      weight: 4,
      arbitrary: fc.record({ do: fc.constantFrom('change', 'save', 'remove', 'sleep', 'timer') }),
    },
    {
      weight: 3,
      arbitrary: fc.record({ do: fc.constant('alarm'), name, inMs: fc.constantFrom(-1, 250, 8_000) }),
    },
    fc.record({ do: fc.constant('cancel'), name }),
  ),
  { maxLength: 4 },
);
const keyPlan = fc.record({
  /** For each step, the calls that are sent together. */
  calls: fc.array(fc.array(actions, { maxLength: 2 }), { maxLength: STEPS, size: 'max' }),
  /** What the handler of the alarms does in its first runs. */
  rings: fc.array(fc.oneof({ weight: 9, arbitrary: actions }, fc.constant('fail' as const)), {
    maxLength: 3,
  }),
  onStop: fc.constantFrom('nothing', 'save', 'alarm'),
});
/** A cluster costs more than a key, so many keys share one. */
const keyPlans = fc.array(keyPlan, { minLength: 1, maxLength: 40, size: 'max' });
const steps = fc.array(
  fc.oneof(
    fc.record({ do: fc.constant('wait'), ms: fc.constantFrom(0, 400, 2 * IDLE_MS) }),
    fc.record({ do: fc.constantFrom('stop', 'crash'), downMs: fc.constantFrom(0, 10_000) }),
    fc.record({ do: fc.constantFrom('move') }),
  ),
  { minLength: 1, maxLength: STEPS, size: 'max' },
);
type Value<T> = T extends fc.Arbitrary<infer V> ? V : never;
type Actions = Value<typeof actions>;
type KeyPlan = Value<typeof keyPlan>;

class Model {
  stored: number | undefined;
  readonly alarms = new Map<string, { atMs: number; lateMs: number }>();
  /** How many handlers run. */
  handlers = 0;
  /** How many calls have no answer yet. */
  calls = 0;
  rings = 0;
  /** Whether its process is on the way to another node. */
  moves = false;
  readonly faults: string[] = [];
  readonly plan: KeyPlan;

  constructor(plan: KeyPlan) {
    this.plan = plan;
  }

  check(isRight: boolean, fault: string) {
    if (!isRight) this.faults.push(fault);
  }
}

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

function define({ clock }: SimCluster, models: readonly Model[]) {
  const states = memory();
  // `open` is slow, so calls wait for a process that starts, and come before its overdue alarms.
  const storage = { ...states, open: (key: string) => sleep(50).then(() => states.open(key)) };
  let changes = 0;
  const setup = (self: EntitySelf<number>, key: string, saved?: number) => {
    const model = models[Number(key)]!;
    const { plan } = model;
    model.check(saved === model.stored, `loaded ${saved}, not ${model.stored}`);
    model.check(saved !== undefined || model.calls > 0 || model.moves, 'started without a state or a call');
    model.moves = false;
    let value = saved ?? 0;
    let isRemoved = false;
    const store = () => {
      if (!isRemoved) model.stored = value;
    };
    const setAlarm = (name: string, inMs: number) => {
      const atMs = clock.wallMs() + inMs;
      if (!isRemoved) model.alarms.set(name, { atMs, lateMs: LATE_MS });
      store();
      return self.alarm(atMs, name);
    };
    const run = async (all: Actions) => {
      model.check(!isRemoved, 'a handler ran with a removed state');
      model.handlers += 1;
      for (const action of all) {
        if (action.do === 'change') value = ++changes;
        else if (action.do === 'sleep') await sleep(300);
        else if (action.do === 'remove') {
          isRemoved = true;
          model.stored = undefined;
          model.alarms.clear();
          await self.remove();
        } else if (action.do === 'alarm') {
          isRemoved = false;
          await setAlarm(action.name, action.inMs);
        } else if (action.do === 'cancel') {
          model.alarms.delete(action.name);
          store();
          await self.alarm(undefined, action.name);
        } else if (action.do === 'save') {
          isRemoved = false;
          store();
          await self.save();
        }
      }
      model.handlers -= 1;
      if (all.some((action) => action.do === 'timer'))
        setTimeout(() => {
          if (self.signal.aborted) return;
          store();
          void self.save();
        }, 0);
    };
    self.onSave(() => value);
    self.onAlarm(async (name) => {
      const alarm = model.alarms.get(name);
      model.check(alarm !== undefined && alarm.atMs <= clock.wallMs(), `${name} rang, but is not due`);
      const all = plan.rings[model.rings++] ?? [];
      // The changes of earlier calls are saved before the handler.
      store();
      if (all === 'fail') {
        for (const one of model.alarms.values()) one.lateMs = Number.POSITIVE_INFINITY;
        throw new Error('the handler fails');
      }
      model.alarms.delete(name);
      await run(all);
      store();
    });
    self.onStop(async (reason) => {
      // Only a crash has no word as its reason, and saves nothing by itself. Other stops save a change.
      if (typeof reason === 'string' && value !== (model.stored ?? 0)) store();
      model.moves = reason === 'moved' && !isRemoved;
      // A timer can still save meanwhile.
      model.handlers += 1;
      await sleep(5);
      model.handlers -= 1;
      // After a crash, it would not replace the alarm that has failed.
      if (plan.onStop === 'alarm') await setAlarm(typeof reason === 'string' ? 'a' : 'c', 1_000_000);
      if (plan.onStop !== 'save') return;
      value = ++changes;
      store();
      await self.save();
    });
    return { run };
  };
  return entity('cell', setup, { storage, idleTimeout: IDLE_MS });
}

async function compare(cluster: SimCluster, all: Value<typeof steps>, plans: readonly KeyPlan[]) {
  const models = plans.map((plan) => new Model(plan));
  const Cell = define(cluster, models);
  let nodes = 0;
  const nextName = () => `n${++nodes}@n${nodes}.sim`;
  const host = { entities: [Cell] };
  let node = await cluster.start(nextName(), host);
  let upMs = cluster.clock.wallMs();

  const call = async (model: Model, key: number, actions: Actions) => {
    model.calls += 1;
    await node.call(Cell(String(key)), 'run', actions).catch(({ message }) => {
      model.check(false, `a call failed: ${message}`);
    });
    model.calls -= 1;
  };
  const check = () => {
    for (const model of models)
      for (const [name, { atMs, lateMs }] of model.alarms)
        model.check(cluster.clock.wallMs() < Math.max(atMs, upMs) + lateMs, `${name} has not rung`);
    expect(models.flatMap(({ faults }, key) => faults.map((fault) => `key ${key}: ${fault}`))).toEqual([]);
  };

  for (const [index, step] of all.entries()) {
    const old = node;
    if (step.do === 'wait') await cluster.advance(step.ms);
    else if (step.do === 'move') {
      node = await cluster.start(nextName(), host);
      await cluster.run(node.joined());
    } else {
      // The model does not know what an interrupted handler has saved.
      await cluster.until(() => models.every(({ handlers }) => handlers === 0), { withinMs: 60_000 });
      if (step.do === 'stop') await cluster.stop(node.name);
      else cluster.crash(node.name, { silently: false });
      await cluster.advance(step.downMs);
      node = await cluster.start(nextName(), host);
      upMs = cluster.clock.wallMs();
    }
    const calls = models.flatMap((model, key) =>
      model.plan.calls[index]?.map((one) => call(model, key, one)),
    );
    await cluster.run(Promise.all([...calls, step.do === 'move' && old.stop({ drain: 30_000 })]));
    check();
  }

  const hasWork = ({ alarms, handlers }: Model) =>
    handlers > 0 || [...alarms.values()].some(({ atMs }) => atMs < cluster.clock.wallMs() + 10_000);
  await cluster.until(() => !models.some(hasWork), { withinMs: REPEATED_MS });
  await cluster.advance(2 * IDLE_MS);
  check();
  const keys = await cluster.run(node.entityKeys(Cell));
  expect(new Set(keys)).toEqual(
    new Set(models.flatMap(({ stored }, key) => (stored === undefined ? [] : `${key}`))),
  );
  await cluster.run(Promise.all(models.map((model, key) => call(model, key, []))));
  check();
}

async function compareInNewCluster(all: Value<typeof steps>, plans: readonly KeyPlan[]) {
  const cluster = new SimCluster({ seed: 1, record: false });
  await compare(cluster, all, plans).finally(() => cluster.dispose());
}

it('a key that is loaded for its alarm while its node stops leaves the alarm to the next node', () =>
  compareInNewCluster(
    [
      { do: 'stop', downMs: 0 },
      { do: 'move' },
      { do: 'wait', ms: 0 },
      { do: 'stop', downMs: 10_000 },
      { do: 'stop', downMs: 0 },
    ],
    [
      { calls: [[[{ do: 'alarm', name: 'a', inMs: 8_000 }]]], rings: [[{ do: 'sleep' }]], onStop: 'nothing' },
      { calls: [[], [], [], [[]]], rings: [], onStop: 'nothing' },
      { calls: [], rings: [], onStop: 'nothing' },
    ],
  ));

const numRuns = runs(60);

it('each key has the states and the alarms of its model', { timeout: numRuns * 60_000 }, async () => {
  await fc.assert(fc.property(steps, keyPlans, compareInNewCluster), { numRuns });
});
