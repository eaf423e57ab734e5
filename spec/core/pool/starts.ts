/** An actor for `limits.system.spec.ts`, which plans what each start of the actor does: start well, hang, throw or crash. */
import { actor } from 'beamish';

export const [WELL, HANGS, THROWS, CRASHES] = [0, 1, 2, 3];

/** @param plan - shared memory: how many times the actor has started, and then what each start does */
export default actor('starts', async (self, plan: Int32Array) => {
  const start = Atomics.add(plan, 0, 1) + 1;
  const what = plan[start];
  if (what === HANGS) await new Promise(() => {});
  if (what === THROWS) throw new Error(`start ${start} has failed`);
  self.onMessage(() => {
    throw new Error('crashed after its start');
  });
  if (what === CRASHES) self.send(self.pid, 'crash');
  return {
    echo: (value: number) => value,
    exit: () => process.exit(1),
    fail: () => {
      throw new Error('failed');
    },
  };
});
