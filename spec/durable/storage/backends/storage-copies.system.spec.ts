import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { actor, at, copies, type EntitySelf, entity, type Node } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { overSeeds, seedsFor } from '../../../support/seeds.ts';
import { startAll, startEach } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';

const storage = copies(2);
const Account = entity(
  'account',
  (self: EntitySelf<number>, _key: string, saved = 0) => {
    let balance = saved;
    self.onSave(() => balance);
    return {
      add: async (amount: number) => {
        balance += amount;
        await self.save();
        return balance;
      },
      addAfterAsking: async (amount: number) => {
        await self.client<{ ask(): void }>(at(D, 'friend'), { timeout: 60_000 }).ask();
        balance += amount;
        await self.save();
        return balance;
      },
      later: (ms: number) => self.alarm(cluster.clock.wallMs() + ms),
      remove: () => self.remove(),
      where: () => self.node,
    };
  },
  { storage, idleTimeout: 3_000 },
);

let cluster: SimCluster;
beforeEach(() => {
  cluster = new SimCluster({ seed: 3, latencyMs: [1, 3] });
});
afterEach(() => cluster.dispose());

const [A, B, C, D] = ['a@a.sim', 'b@b.sim', 'c@c.sim', 'd@d.sim'] as const;
const KEYS = Array.from({ length: 30 }, (_, i) => `k${i}`);

const host = { entities: [Account] };
const addToAll = (node: Node, amount: number): Promise<number[]> =>
  cluster.run(Promise.all(KEYS.map((key) => node.call(Account(key), 'add', amount))));
const all = (balance: number): number[] => KEYS.map(() => balance);

describe('a state with two copies', () => {
  it('is available after any of the nodes was killed, also the node that assigns the keys', async () => {
    for (const [round, killed] of [B, C, A].entries()) {
      const down = [A, B, C].filter((name) => !cluster.isRunning(name));
      await startAll(cluster, down, host);
      const caller = cluster.node(killed === A ? B : A);
      await cluster.advance(5_000);
      expect(await addToAll(caller, 1)).toEqual(all(2 * round + 1));
      cluster.crash(killed, { silently: false });
      await cluster.advance(20);
      expect(await addToAll(caller, 1)).toEqual(all(2 * round + 2));
    }
  });

  it('is available after a machine has lost its power', async () => {
    await startAll(cluster, [A, B, C], host);
    const a = cluster.node(A);
    await cluster.advance(3_000);
    await addToAll(a, 1);
    cluster.crash(C);
    await cluster.advance(15_000);
    expect(await addToAll(a, 1)).toEqual(all(2));
  });

  it('survives the loss of several nodes, one after the other, because each lost copy is replaced', async () => {
    await startAll(cluster, [A, B, C, D], host);
    const a = cluster.node(A);
    await cluster.advance(3_000);
    await addToAll(a, 1);
    for (const killed of [D, C, B]) {
      cluster.crash(killed, { silently: false });
      // The processes of all keys end during this time, so only the copies are left.
      await cluster.advance(5_000);
    }
    expect(await addToAll(a, 1)).toEqual(all(2));
  });

  it('gets its second copy when another node joins', async () => {
    const a = await cluster.start(A, host);
    await addToAll(a, 1);
    // The processes of all keys end during this time. So none of them moves and saves its state again.
    await cluster.advance(5_000);
    const b = await cluster.start(B, host);
    await cluster.advance(5_000);
    cluster.crash(A, { silently: false });
    await cluster.advance(100);
    expect(await addToAll(b, 1)).toEqual(all(2));
  });

  it('has moved to other nodes when its node has stopped with drain', async () => {
    await startAll(cluster, [A, B], host);
    const c = await cluster.start(C, host);
    await cluster.advance(3_000);
    await addToAll(c, 1);
    await cluster.advance(5_000);
    // B crashes at the same moment, so only the copies on C are left.
    c.on('nodedown', (name) => name === A && cluster.crash(B, { silently: false }));
    await cluster.run(cluster.node(A).stop({ drain: 10_000 }));
    await cluster.advance(20);
    expect(await addToAll(c, 1)).toEqual(all(2));
  });

  it('gets both copies also if it is saved just after a pause of its node', async () => {
    cluster.dispose();
    cluster = new SimCluster({ seed: 3, latencyMs: 100 });
    // A process that starts would first ask all hosts.
    const entities = [Account.with({ idleTimeout: 60_000 })];
    await startEach(cluster, [A, B, C], { entities });
    const a = cluster.node(A);
    await cluster.advance(15_000);
    const owners = await cluster.run(Promise.all(KEYS.map((key) => a.call(Account(key), 'where'))));
    const account = Account(KEYS[owners.indexOf(A)]!);
    await cluster.run(a.call(account, 'add', 1));
    await cluster.advance(500);
    cluster.pause(A);
    await cluster.advance(7_000);
    cluster.resume(A);
    await cluster.advance(1);
    expect(await cluster.run(a.call(account, 'add', 1))).toBe(2);
    cluster.crash(A, { silently: false });
    await cluster.advance(1_000);
    expect(await cluster.run(cluster.node(B).client(account, { timeout: 30_000 }).add(0))).toBe(2);
  });

  it('that was removed stays removed after the loss of a node, and a state with an alarm survives', async () => {
    await startAll(cluster, [A, B, C], host);
    const a = cluster.node(A);
    await cluster.advance(3_000);
    await addToAll(a, 1);
    await cluster.run(a.call(Account('k0'), 'remove'));
    expect([...(await cluster.run(storage.keys('account')))].sort()).toEqual(KEYS.slice(1).sort());
    await cluster.run(a.call(Account('k1'), 'later', 100_000));
    await cluster.advance(10_000);
    cluster.crash(C, { silently: false });
    await cluster.advance(5_000);
    expect(await cluster.run(a.call(Account('k0'), 'add', 1))).toBe(1);
    expect(await cluster.run(a.call(Account('k1'), 'add', 1))).toBe(2);
  });

  it.each(['have stopped', 'go on in one part'])(
    'is merged after a split in which both parts have saved it, if its processes %s',
    { tags: 'slow' },
    async (how) => {
      const Room = entity(
        'room',
        (self: EntitySelf<string[]>, _key: string, saved: string[] = []) => {
          self.onSave(() => saved);
          return {
            join: async (who: string) => {
              saved.push(who);
              await self.save();
              return saved;
            },
          };
        },
        {
          storage: copies(2),
          idleTimeout: 3_000,
          merge: (mine, theirs) => [...new Set([...mine, ...theirs])],
        },
      );
      const names = [A, B, C, D];
      const nodes = await startAll(cluster, names, { entities: [Room] });
      await cluster.advance(3_000);
      const join = (node: Node, who: string) =>
        cluster.run(Promise.all(KEYS.map((key) => node.call(Room(key), 'join', who))));
      await join(nodes[0]!, 'ada');
      cluster.partition([A, B], [C, D]);
      await cluster.advance(90_000);
      await join(nodes[0]!, 'bob');
      await join(nodes[3]!, 'eve');
      // The processes of one part stop, or those of both parts.
      const rest = async (seconds: number) => {
        for (let i = 0; i < seconds; i += 1) {
          await cluster.advance(1_000);
          if (how === 'go on in one part') await join(nodes[3]!, 'eve');
        }
      };
      await rest(10);
      cluster.heal();
      await rest(60);
      for (const members of await join(nodes[1]!, 'joe'))
        expect([...new Set(members)].sort()).toEqual(['ada', 'bob', 'eve', 'joe']);
    },
  );

  slowExcept(it, 0).each([A, B])(
    'is not saved by a process that was paused on %s while other nodes took over its key',
    async (name) => {
      await startAll(cluster, [A, B, C], host);
      const caller = await cluster.start(D);
      const answers: (() => void)[] = [];
      const Friend = actor('friend', () => ({
        ask: () => new Promise<void>((resolve) => void answers.push(resolve)),
      }));
      caller.register('friend', caller.spawn(Friend));
      await cluster.advance(12_000);
      const places = await cluster.run(Promise.all(KEYS.map((key) => caller.call(Account(key), 'where'))));
      const keys = KEYS.filter((_, i) => places[i] === name).slice(0, 3);
      expect(keys.length).toBeGreaterThan(0);
      const running = keys.map((key) =>
        caller
          .client(Account(key), { timeout: 60_000 })
          .addAfterAsking(100)
          .catch(() => 0),
      );
      await cluster.advance(100);
      cluster.pause(name);
      // The processes go on as soon as their node wakes up, before it hears any other node.
      for (const answer of answers.splice(0)) answer();
      await cluster.advance(12_000);
      const add = (key: string) => caller.client(Account(key), { timeout: 60_000 }).add(1);
      expect(await cluster.run(Promise.all(keys.map(add)))).toEqual(keys.map(() => 1));
      cluster.resume(name);
      expect(await cluster.run(Promise.all(running), { withinMs: 60_000 })).toEqual(keys.map(() => 0));
      // `friend` has answered only the first process. The others wait until their calls time out.
      await cluster.advance(75_000);
      expect(await cluster.run(Promise.all(keys.map(add)))).toEqual(keys.map(() => 2));
    },
  );

  it('contains every acknowledged save while nodes are killed, lose their power, stop and start again', () =>
    overSeeds(seedsFor(4, [893_912_615]), async (seed) => {
      await cluster.dispose();
      cluster = new SimCluster({ seed, latencyMs: [1, 20] });
      const random = randomFrom(seed);
      const names = [A, B, C, D];
      await startAll(cluster, names, host);
      const a = cluster.node(A);
      await cluster.advance(2_000);
      const acknowledged = new Map<string, number>();
      let calls = 0;
      const add = async (key: string): Promise<void> => {
        const before = acknowledged.get(key) ?? 0;
        calls += 1;
        const balance = await a.call(Account(key), 'add', 1).catch(() => undefined);
        if (balance === undefined) return;
        expect(balance, `${key} after ${before}`).toBeGreaterThan(before);
        acknowledged.set(key, Math.max(balance, acknowledged.get(key) ?? 0));
      };
      for (let round = 0; round < 6; round += 1) {
        const name = names[1 + random(3)]!;
        const running: Promise<unknown>[] = [];
        const addSome = async (): Promise<void> => {
          for (let i = 0; i < 20; i += 1) {
            running.push(add(KEYS[random(10)]!));
            await cluster.advance(random(30));
          }
        };
        await addSome();
        const fault = random(3);
        if (fault === 2) running.push(cluster.node(name).stop({ drain: 5_000 }));
        else cluster.crash(name, { silently: fault === 0 });
        await addSome();
        await cluster.run(Promise.all(running));
        // Before the next node is lost, the other nodes have time to make new copies.
        if (fault !== 1) await cluster.advance(fault === 0 ? 15_000 : 3_000);
        await cluster.restart(name);
        await cluster.advance(random(2) === 0 ? 3_000 : 10_000);
      }
      for (const key of acknowledged.keys()) await cluster.run(add(key));
      expect(acknowledged.size).toBe(10);
      expect(calls).toBeGreaterThan(200);
    }));
});

function randomFrom(seed: number): (limit: number) => number {
  let state = seed;
  return (limit) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fffffff;
    return (state >>> 8) % limit;
  };
}
