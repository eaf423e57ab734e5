/** Runs the manual's entities and task bodies on one simulated node. */
import { onTestFinished } from 'vitest';
import { entity, memory, type TaskContext } from '../../src/index.ts';
import { SimCluster, type SimNodeOptions } from '../../src/testing/index.ts';

/** Starts a node in a new simulation, which ends with the test. Returns its options too, for a restart. */
export async function simulate(given: SimNodeOptions = {}, name = 'shop@one.sim') {
  const cluster = new SimCluster({ seed: 1 });
  onTestFinished(() => cluster.dispose());
  const options = { ...(given.entities && { storage: memory() }), ...given };
  return { cluster, node: await cluster.start(name, options), options };
}

/** Starts a run of `body` in the key `job/1`, and lets a second pass. */
export async function startBody<State extends object>(
  state: State,
  body: (context: TaskContext<State>) => unknown,
) {
  const jobWith = (code: typeof body) =>
    entity('job', { state }, (self) => {
      const task = self.task('work', code);
      return {
        start: () => task.start(),
        set: (fields: Partial<State>) => void Object.assign(self.state, fields),
        read: () => ({ status: task.status, state: self.state }),
      };
    });
  const Job = jobWith(body);
  const { cluster, node, options } = await simulate({ entities: [Job] });
  const job = () => cluster.node(node.name).client(Job('1'));
  await cluster.run(job().start());
  await cluster.advance(1_000);
  return {
    cluster,
    read: () => cluster.run(job().read()),
    async set(fields: Partial<State>) {
      await cluster.run(job().set(fields));
      await cluster.advance(1_000);
    },
    /** Stops the node for `downMs`, starts it with this body, and calls the key. */
    async restart({ code = body, downMs = 0 } = {}) {
      await cluster.stop(node.name);
      await cluster.advance(downMs);
      await cluster.start(node.name, { ...options, entities: [jobWith(code)] });
      await cluster.run(job().read());
      await cluster.advance(1_000);
    },
  };
}
