import { describe, expect, it } from 'vitest';
import { memory, singleton } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { startEach } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';

describe("an entity's sendAfter()", () => {
  slowExcept(it, 0).each(['drain', 'freeze'])(
    'sends no tick to the next process after a %s',
    async (fault) => {
      const seen = { own: 0, foreign: 0, sent: 0 };
      const Job = singleton('job', (self) => {
        const tick = `tick of ${self.node}`;
        self.onMessage((message) => {
          if (message === tick) self.sendAfter(1_000, tick);
          seen[message === tick ? 'own' : message === 'sent' ? 'sent' : 'foreign'] += 1;
        });
        self.sendAfter(1_000, tick);
        return { where: () => self.node, work: () => new Promise((resolve) => setTimeout(resolve, 2_000)) };
      });
      await using cluster = new SimCluster({ seed: 1 });
      await startEach(cluster, [...'abc'], { entities: [Job], log: 'silent' }, 20_000);
      const host = cluster.node(await cluster.run(cluster.nodes()[0]!.client(Job()).where()));
      host.cast(Job(), 'work');
      host.send(Job(), 'sent');
      await cluster.advance(50);
      if (fault === 'drain') await cluster.run(host.stop({ drain: 10_000 }));
      else {
        cluster.pause(host.name);
        await cluster.advance(20_000);
        cluster.resume(host.name);
      }
      await cluster.advance(20_000);
      seen.own = 0;
      await cluster.advance(10_000);
      expect(seen).toEqual({ own: 10, foreign: 0, sent: 1 });
    },
  );

  it('gives its message to receive()', async () => {
    const Egg = singleton('egg', { state: {} }, (self) => ({
      boil() {
        self.sendAfter(100, 'ready');
        return self.receive((message) => message === 'ready');
      },
    }));
    await using cluster = new SimCluster({ seed: 1 });
    const node = await cluster.start('a', { entities: [Egg], storage: memory(), log: 'silent' });
    expect(await cluster.run(node.client(Egg()).boil())).toBe('ready');
  });
});
