/** Simulations with one seed make pids with equal parts, which must not be taken for each other. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { StateCodec } from '../../../src/durable/storage/formats/state-codec.ts';
import { actor, type Down } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';

const Worker = actor('worker', () => ({ echo: (value: unknown) => value }));
/** Several modules keep such a codec for all nodes. */
const codec = new StateCodec();

async function simulation() {
  const cluster = new SimCluster({ seed: 1 });
  onTestFinished(() => cluster.dispose());
  const shop = await cluster.start('shop@one.sim');
  const office = await cluster.start('office@two.sim');
  await cluster.run(shop.connect(office.name));
  await cluster.advance(8_000);
  return { cluster, shop, office, pid: office.spawn(Worker) };
}

describe.each(['disposed', 'still open'])('after a simulation with the same seed that is %s', (kind) => {
  async function twice(test: (made: Awaited<ReturnType<typeof simulation>>) => Promise<void>): Promise<void> {
    const first = await simulation();
    await test(first);
    if (kind === 'disposed') await first.cluster.dispose();
    const second = await simulation();
    await test(second);
    // This also keeps the first pid from being garbage collected.
    expect(second.pid).toEqual(first.pid);
  }

  it('a monitor of an ended process on another node gets its Down message', () =>
    twice(async ({ cluster, shop, office, pid }) => {
      office.exit(pid, 'kill');
      await cluster.advance(100);
      let down: Down | undefined;
      shop.spawn(async (self) => {
        self.monitor(pid);
        down = (await self.receive()) as Down;
      });
      await cluster.advance(5_000);
      expect(String(down?.reason)).toBe('noproc');
    }));

  it('a stored pid is loaded as the object of this simulation', () =>
    twice(async ({ pid }) => {
      expect(codec.decode(codec.encode(pid))).toBe(pid);
    }));
});
