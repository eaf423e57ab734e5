import type { Node } from '../../src/index.ts';
import { all, converged, groupsAgree, namesAgree, type SimNodeOptions } from '../../src/testing/index.ts';
import { assert, names, randomOf, simulate, strategyOf, TICK_MS } from './common.ts';
import { suspendNameServer } from './name-server.ts';
import { NameWorkload } from './workloads/names.ts';

/** No lock on global names is left behind, even if a suspended node handles old requests after its connections have broken. */
export async function locksAreFreed(seed: number): Promise<void> {
  const random = randomOf(seed, 'locks');
  const workload = new NameWorkload(randomOf(seed, 'contenders'));
  const members = names(random.between(3, 4));
  using cluster = simulate(seed, { latencyMs: [1, 20] });
  const node: SimNodeOptions = { discovery: strategyOf(seed), netTickTime: TICK_MS };
  await Promise.all(members.map((name) => cluster.start(name, node)));
  await cluster.until(converged, { withinMs: 30_000 });
  for (const one of cluster.nodes()) workload.start(one);
  const [user] = cluster.nodes() as [Node, ...Node[]];
  for (let turn = 0; turn < 8; turn++) {
    const late = cluster.node(members[random.between(1, members.length - 1)]!);
    const resume = await suspendNameServer(cluster, late);
    // The suspended node does not answer. All other nodes set the lock.
    const locked = user.global.setLock('user', { nodes: members, retries: 0 });
    await cluster.advance(random.between(0, 3_000));
    const others = members.filter((name) => name !== late.name);
    cluster.partition(late.name, others);
    for (const other of others) cluster.reset(late.name, other);
    // The suspended node does not get the request that releases the lock either.
    if (await cluster.run(locked)) await cluster.run(user.global.delLock('user'));
    cluster.heal();
    await cluster.advance(random.between(0, 3_000));
    await resume();
    await cluster.advance(random.between(0, 10_000));
  }
  workload.finish();
  // `finish` ends a process. Wait until its supervisor has started the next process.
  await cluster.advance(10_000);
  await cluster.until(all(converged, namesAgree, groupsAgree), { withinMs: 60_000 });
  workload.check(cluster);
  for (const one of cluster.nodes()) {
    const isFree = await cluster.run(one.global.setLock('user', { nodes: members, retries: 5 }));
    assert(isFree, () => `${one.name} cannot get a lock that was released`);
    await cluster.run(one.global.delLock('user'));
    const givenUp = one.inspect().counters['global.given_up'] ?? 0;
    assert(givenUp === 0, () => `${one.name} gave up ${givenUp} members`);
  }
}
