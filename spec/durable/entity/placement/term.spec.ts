/**
 * Tests the argument at the top of `term.ts` without the rest of the protocol. Hosts follow any coordinator at any time, messages are late
 * or lost, and each host wants the one shard whenever it likes. Still no two hosts may hold it.
 */
import { expect, it } from 'vitest';
import { LEASE_MS } from '../../../../src/durable/entity/placement/failure-detector.ts';
import { Holdings } from '../../../../src/durable/entity/placement/holdings.ts';
import type { Reply, Report } from '../../../../src/durable/entity/placement/reports.ts';
import { Term } from '../../../../src/durable/entity/placement/term.ts';
import { Voter } from '../../../../src/durable/entity/placement/voter.ts';
import { SeededRandom } from '../../../../src/testing/index.ts';
import { runs, SEED } from '../../../support/seeds.ts';

const STEP_MS = 250;

/** Returns how often the shard has changed its holder. */
function run(seed: number): number {
  const random = new SeededRandom(seed);
  const pick = <T>(list: readonly T[]): T => list[random.between(0, list.length - 1)]!;
  const names = ['a', 'b', 'c', 'd', 'e'].slice(0, pick([3, 3, 4, 5]));
  const flips = pick([0.01, 0.03, 0.1]);
  let nowMs = 0;
  let ids = 0;
  const newHost = (name: string) => {
    const holdings = new Holdings({ shards: 1, version: 1, members: names.length });
    // Clocks differ by up to a tenth.
    const rate = pick([0.955, 1, 1.045]);
    const clock = () => nowMs * rate;
    return {
      name,
      creation: ++ids,
      holdings,
      clock,
      voter: new Voter(new Map([['lock', holdings]]), clock()),
      follows: 'a',
      term: undefined as Term | undefined,
      asked: undefined as { readonly report: Report; readonly atMs: number } | undefined,
    };
  };
  const hosts = new Map(names.map((name) => [name, newHost(name)]));
  type Host = ReturnType<typeof newHost>;
  let messages: { readonly atMs: number; readonly deliver: () => void }[] = [];
  const send = (deliver: () => void) =>
    messages.push({ atMs: nowMs + (random.chance(0.05) ? random.between(0, 6_000) : 0), deliver });

  const serve = (report: Report): Reply | undefined => {
    const { term, clock } = hosts.get(report.coordinator)!;
    if (term === undefined) return undefined;
    term.receive(report, clock());
    const { leaseMs, mayGain } = term.rights(report.host, 'lock', clock());
    if (mayGain) term.confirm(report.host, 'lock', []);
    const leases = leaseMs > 0 ? { lock: leaseMs } : {};
    return { leases, take: {}, quorum: term.answer(report.host, clock()) } as Reply;
  };
  /** `Coordinator` drops a report that a newer one has overtaken. */
  const newest = new Map<string, number>();
  const report = (host: Host): void => {
    const { name, creation, follows, holdings, voter, clock } = host;
    const vote = voter.vote(follows, clock());
    const entities = { lock: holdings.report() };
    const sent = {
      host: name,
      creation,
      number: ++ids,
      coordinator: follows,
      vote,
      entities,
    } as never as Report;
    const asked = { report: sent, atMs: clock() };
    host.asked = asked;
    send(() => {
      const link = `${name} ${follows}`;
      if (sent.number < (newest.get(link) ?? 0)) return;
      newest.set(link, sent.number);
      const reply = serve(sent);
      send(() => {
        if (host.asked !== asked || reply === undefined) return;
        host.asked = undefined;
        voter.lapse(clock());
        voter.answered(follows, reply, clock());
        if (reply.leases.lock) holdings.leaseMs = Math.max(holdings.leaseMs, asked.atMs + reply.leases.lock);
      });
    });
  };

  let holder: Host | undefined;
  let changes = 0;
  for (; nowMs < 150_000; nowMs += STEP_MS) {
    for (const host of hosts.values()) {
      const { name, holdings, voter, clock } = host;
      if (random.chance(flips / 2)) host.follows = pick([name, pick(names), hosts.get(pick(names))!.follows]);
      if (host.follows !== name || random.chance(0.002)) host.term = undefined;
      if (host.follows === name) host.term ??= new Term(`term ${++ids}`, name);
      if (random.chance(0.005)) holdings.owned.delete(0);
      else if (random.chance(0.2)) holdings.owned.add(0);
      voter.lapse(clock());
      if (clock() - (host.asked?.atMs ?? -LEASE_MS) > 1_000 && random.chance(0.5)) report(host);
    }
    // A restart is safe while the others could tell each quorum that the cluster is not starting.
    const isSafe = [...hosts.values()].every(({ holdings }) => holdings.seat!.tenure === 'veteran');
    if (isSafe && random.chance(0.02)) {
      const { name, creation } = hosts.get(pick(names))!;
      for (const { voter, clock } of hosts.values())
        if (random.chance(0.5)) voter.hasEnded(name, creation, clock());
      hosts.set(name, newHost(name));
    }
    const due = messages.filter(({ atMs }) => atMs <= nowMs);
    messages = messages.filter(({ atMs }) => atMs > nowMs);
    for (const { deliver } of due) deliver();
    const running = [...hosts.values()].filter(
      ({ holdings, clock }) => holdings.has(0) && holdings.seat!.held.has(0) && clock() < holdings.leaseMs,
    );
    if (running.length > 1)
      throw new Error(`seed ${seed}: ${running.map(({ name }) => name)} hold the shard at ${nowMs} ms`);
    if (running.length === 1 && running[0] !== holder) changes += 1;
    holder = running[0] ?? holder;
  }
  return changes;
}

it('no two hosts hold a shard, whichever coordinators they follow', () => {
  const count = runs(2_000, 30);
  // Here the vote of a host from before the restart of another one once made the restarted host count.
  run(1_417);
  // Here a host votes for a roster that lacks the coordinator, and then gains the shard from another term.
  run(703_004_531);
  let changes = 0;
  for (let at = 0; at < count; at += 1) changes += run(SEED + at);
  // Otherwise the test would prove little.
  if (count >= 30) expect(changes).toBeGreaterThan(count);
});
