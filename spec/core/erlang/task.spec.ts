/**
 * Tests the supervisor `Beamish.Tasks`, which runs exported functions as tasks of Elixir. `spec/interop/elixir-tasks.spec.ts` tests it with
 * Elixir.
 */
import { expect, it } from 'vitest';
import {
  type Atom,
  at,
  atom,
  type Node,
  type Pid,
  type Self,
  type Tuple,
  tuple,
} from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { useNodes } from '../../support/nodes.ts';

const TASKS = 'Elixir.Beamish.Tasks';

const nodes = useNodes();

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 1));
}

/** Sends the same request as `Task.Supervisor.start_child(tasks, :work, fun, [])` in Elixir. */
async function startTask(from: Node, to: Node, fn: string): Promise<unknown> {
  const owner = tuple(
    atom(from.name),
    atom('owner'),
    from.spawn(async () => {}),
  );
  const request = tuple(atom('start_task'), [owner, [], tuple(atom('work'), atom(fn), [])], null, null);
  return await from.request(at(to.name, TASKS), request);
}

it('a node that stops with `drain` waits for its tasks', async () => {
  let finish: (() => void) | undefined;
  const ends: string[] = [];
  const wait = async () => {
    await new Promise<void>((resolve) => {
      finish = resolve;
    });
    ends.push('task');
  };
  const [here, there] = await nodes.pair({ exports: { work: { wait } } });
  await startTask(here, there, 'wait');
  await until(() => finish !== undefined);
  const stopped = there.stop({ drain: 60_000 }).then(() => ends.push('node'));
  await expect(startTask(here, there, 'wait')).rejects.toThrow('draining');
  // A node that does not wait for the task would stop within these 200 ms.
  await Promise.race([stopped, new Promise((resolve) => setTimeout(resolve, 200))]);
  finish!();
  await stopped;
  expect(ends).toEqual(['task', 'node']);
});

it('the supervisor of the tasks is restarted after it was killed', async () => {
  const [here, there] = await nodes.pair({ exports: { work: { nothing: () => {} } } });
  const killed = there.whereis(TASKS);
  there.exit(killed!, 'kill');
  await until(() => ![killed, undefined].includes(there.whereis(TASKS)));
  await expect(startTask(here, there, 'nothing')).resolves.toMatchObject({ length: 2 });
});

it('a task ends if its request does not arrive within 5 seconds, but its function may take longer', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  async function slow(this: Self) {
    await this.receive({ timeout: 6_000 }).catch(() => {});
    return 'done';
  }
  const caller = await cluster.start('caller@a.sim');
  const ours = await cluster.start('ours@b.sim', { exports: { work: { slow } } });
  /** Does what `Task.Supervisor.async` does. Without `sends`, the request gets lost. */
  const async = (sends: boolean) =>
    new Promise((resolve) => {
      caller.spawn(async (self) => {
        const owner = tuple(atom(self.node), self.pid, self.pid);
        const start = tuple(atom('start_task'), [owner, atom('monitor')], atom('temporary'), 5_000);
        const started = (await self.request(at(ours.name, TASKS), start)) as Tuple<[Atom, Pid]>;
        const task = started.elements[1];
        self.monitor(task);
        if (sends) self.send(task, tuple(self.pid, 1, self.pid, [], tuple(atom('work'), atom('slow'), [])));
        resolve(await self.receive());
      });
    });
  expect(await cluster.run(async(false), { withinMs: 10_000 })).toMatchObject({ reason: atom('timeout') });
  expect(await cluster.run(async(true))).toEqual(tuple(1, 'done'));
});
