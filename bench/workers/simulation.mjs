import { actor, at, entity, memory } from '../../dist/index.js';
import {
  checkConvergence,
  converged,
  randomPlan,
  SeededRandom,
  SimCluster,
} from '../../dist/testing/index.js';
import { serve, timed } from './serve.mjs';

serve({ cluster, days, plans, membership });

const Adder = actor('adder', () => ({ add: (n) => n + 1 }));

/**
 * Each node calls the next node every `everyMs`, or never if that is 0. Calls before and after the
 * measurement check that the cluster works.
 */
async function cluster({ nodes, virtualMs, everyMs }) {
  const simulated = new SimCluster({ seed: 42, skipIdle: false });
  try {
    return await simulate(simulated, nodes, virtualMs, everyMs);
  } finally {
    await simulated[Symbol.asyncDispose]();
  }
}

async function simulate(simulated, nodes, virtualMs, everyMs) {
  const names = Array.from({ length: nodes }, (_, i) => `n${i}@sim`);
  const members = [];
  for (const name of names) {
    const member = await simulated.start(name);
    member.spawn(Adder, [], { name: 'adder' });
    members.push(member);
  }
  await simulated.until(converged, { withinMs: 10_000 });
  let calls = 0;
  const advanceCalling = async (forMs) => {
    const answers = members.map(async (member, i) => {
      const sum = await member.call(at(names[(i + 1) % nodes], 'adder'), 'add', i);
      if (sum !== i + 1) throw new Error(`wrong answer: ${i} + 1 = ${sum}`);
      calls += 1;
    });
    const answered = Promise.all(answers);
    await simulated.advance(forMs);
    await answered;
  };
  await advanceCalling(1_000);
  const ms = await timed(async () => {
    if (everyMs === 0) await simulated.advance(virtualMs);
    else for (let passedMs = 0; passedMs < virtualMs; passedMs += everyMs) await advanceCalling(everyMs);
  });
  await advanceCalling(1_000);
  const wanted = nodes * (2 + (everyMs === 0 ? 0 : Math.ceil(virtualMs / everyMs)));
  if (calls !== wanted) throw new Error(`only ${calls} of ${wanted} calls were answered`);
  if (converged(simulated) !== true) throw new Error('the nodes are not all connected any more');
  return ms;
}

/** Returns the processor time, in milliseconds, of a whole test in which a task sleeps. */
async function days({ nodes, virtualMs }) {
  const Order = entity('order', { state: { sleptMs: 0 } }, (self) => {
    const task = self.task('wait', async ({ sleep, update }, startMs) => {
      await sleep('wait', virtualMs);
      await update('note', (state) => {
        state.sleptMs = Date.now() - startMs;
      });
    });
    return { place: () => task.start(Date.now()), sleptMs: () => self.state.sleptMs };
  });
  const before = process.cpuUsage();
  const simulated = new SimCluster({ seed: 42 });
  try {
    const options = { entities: [Order], storage: memory() };
    for (let i = 0; i < nodes; i++) await simulated.start(`n${i}@n${i}.sim`, options);
    const [node] = simulated.nodes();
    await simulated.run(node.call(Order('1'), 'place'));
    await simulated.advance(virtualMs + 1_000);
    const sleptMs = await simulated.run(node.call(Order('1'), 'sleptMs'));
    if (!(Math.abs(sleptMs - virtualMs) < 100)) throw new Error(`the task has slept for ${sleptMs} ms`);
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1_000;
  } finally {
    simulated.dispose();
  }
}

async function plans({ count, nodes, steps }) {
  const random = new SeededRandom(1);
  return timed(async () => {
    for (let i = 0; i < count; i++) await checkConvergence(randomPlan(random, { nodes, steps }));
  });
}

async function membership({ nodes }) {
  const { connectAll } = await import('../../spec/properties/scale.ts');
  return timed(async () => {
    const { convergedMs } = await connectAll({ nodes, loss: 0, rule: 'beamish', seed: 1 });
    if (!(convergedMs > 0)) throw new Error('the nodes did not connect');
  });
}
