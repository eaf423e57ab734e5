import { withAbilities } from '../../src/durable/storage/contract/abilities.ts';
import type { AppendingStorage } from '../../src/durable/storage/contract/appending.ts';
import { open } from '../../src/durable/storage/formats/envelope.ts';
import { hasEnded, type StoredTask } from '../../src/durable/storage/formats/stored-tasks.ts';
import { hosts, limiter, memory, type Node, type Storage } from '../../src/index.ts';
import { Database } from '../../src/testing/explore/database.ts';
import { converged } from '../../src/testing/index.ts';
import { pick } from '../durable/storage/keys.ts';
import { assert, names, randomOf, simulate, TICK_MS } from './common.ts';
import { type Caller, Provider, type Quota, type Request } from './workloads/provider.ts';

/** It hosts no entity and never crashes. */
const CLIENT = 'z@z.sim';
/** Without an arbiter, jobs run on both sides of a split. Then only one node hosts the limiter. */
const KINDS = ['calm', 'arbiter', 'appending', 'arbiter'] as const;
const FAULTS = ['crash', 'drain', 'reset', 'hold', 'split', 'split', 'pause'] as const;
const WRITE_FAULTS = ['crash', 'fail', 'lose answers', 'split'] as const;
const ROUNDS = 5;
const MINUTE = 60_000;
/** Longer than any message takes while nothing fails. */
const SLACK_MS = 500;

/**
 * Jobs call a provider under a limiter, with failures, timeouts, cancellations, removals and idle stops, and
 * under crashes, freezes, splits and drains. The provider never sees more than the limits, except for calls
 * that were frozen. Each waiter gets its turn, waiting uses no attempt, and in the end all permits are free.
 * While no node fails, turns come in order, and no permit lies idle.
 */
export async function limitsHold(seed: number): Promise<void> {
  const random = randomOf(seed, 'limiters');
  using cluster = simulate(seed, { record: false, latencyMs: [1, pick(random, [2, 40])] });
  const kind = KINDS[seed % KINDS.length]!;
  const servers = names(random.between(2, 3));
  const concurrency = random.between(1, 3);
  const rate = { count: random.between(1, 4), per: pick(random, [1_000, 3_000]) };
  const quota = pick<Quota>(random, [{ concurrency }, { concurrency }, { rate }, { concurrency, rate }]);
  const idleTimeouts = [50, 2_000, 10 * MINUTE];
  const Model = limiter('model', quota).with({ idleTimeout: pick(random, idleTimeouts) });
  const idleTimeout = pick(random, idleTimeouts);
  const netTickTime = pick(random, [TICK_MS, TICK_MS, MINUTE]);
  let writeFaultRate = kind === 'calm' ? 0 : pick(random, [0, 0.01, 0.03]);
  const provider = new Provider(quota);
  const callers = new Map<string, Caller>();
  /** The tasks of each job, as last written. */
  const stored = new Map<string, readonly StoredTask[]>();
  // A node that crashes does not learn that its write has arrived, so the database takes the notes.
  const states = memory() as AppendingStorage;
  const inner = { ...states };
  const note = (key: string, tasks: readonly StoredTask[] = []): void => {
    if (key.startsWith('job/')) stored.set(key, tasks);
  };
  states.save = (key, value, ...rest) =>
    inner.save(key, value, ...rest).then(() => note(key, open(value)?.lists?.tasks));
  states.remove = (key, token) => inner.remove(key, token).then(() => note(key));
  const database = new Database(cluster.network, states);
  let failedWrites = 0;

  const othersOf = (name: string): string[] => [...servers, CLIENT].filter((other) => other !== name);
  const split = (name: string): void => {
    const others = othersOf(name).slice(0, random.between(1, servers.length));
    cluster.partition(name, others);
    cluster.clock.setTimeout(() => cluster.heal(), pick(random, [3_000, 15_000, 50_000]));
  };
  const atWrite = async (name: string): Promise<void> => {
    if (!random.chance(writeFaultRate)) return;
    const fault = pick(random, WRITE_FAULTS);
    if (fault === 'fail') throw new Error(`the disk has failed ${++failedWrites} times`);
    if (fault === 'split') return split(name);
    if (fault === 'lose answers') return cluster.reset(name, pick(random, othersOf(name)));
    if (cluster.isAlive(name)) cluster.crash(name, { silently: random.chance(0.3) });
    await new Promise(() => {});
  };
  const storageOf = (name: string): Storage => {
    const storage = database.storageOf(name) as AppendingStorage;
    const { save, remove } = storage;
    const write = async (act: () => Promise<void>) => {
      await atWrite(name);
      await act();
      await atWrite(name);
    };
    storage.save = (key, value, token, details) => write(() => save(key, value, token, details));
    storage.remove = (key, token) => write(() => remove(key, token));
    return kind === 'appending' ? withAbilities({ ...storage }, { appends: true }) : storage;
  };
  const error = (line: unknown): void => {
    if (/AssertionError|TypeError|is stuck, and /.test(String(line))) provider.problem ??= String(line);
  };
  const nodeWithNewCaller = (name: string): Promise<Node> => {
    const caller: Caller = { isAlive: () => callers.get(name) === caller && cluster.isAlive(name) };
    const Jobs = provider.jobs(caller, Model('acme'), idleTimeout);
    const entities = kind === 'appending' && name !== servers[0] ? [Jobs] : [Jobs, Model];
    callers.set(name, caller);
    return cluster.start(name, {
      ...(name !== CLIENT && { entities, storage: storageOf(name) }),
      discovery: hosts([...servers, CLIENT]),
      netTickTime,
      log: { debug: () => {}, info: () => {}, warn: error, error },
    });
  };
  const reviveServers = async (): Promise<void> => {
    for (const name of servers) if (!cluster.isAlive(name)) await nodeWithNewCaller(name).catch(() => {});
  };
  const cause = async (fault: (typeof FAULTS)[number], name: string): Promise<void> => {
    if (!cluster.isAlive(name)) return;
    if (fault === 'crash') cluster.crash(name, { silently: random.chance(0.5) });
    else if (fault === 'drain') await cluster.stop(name).catch(() => {});
    else if (fault === 'reset') cluster.reset(name, pick(random, othersOf(name)));
    else if (fault === 'split') split(name);
    else {
      const ms = pick(random, [4_000, 15_000, 45_000]);
      if (fault === 'hold') cluster.hold(name, othersOf(name));
      else cluster.pause(name);
      if (fault === 'pause' && ms > 5_000) provider.excuse(callers.get(name)!);
      await cluster.advance(ms);
      cluster.release();
      if (cluster.isPaused(name)) cluster.resume(name);
    }
  };

  const client = await nodeWithNewCaller(CLIENT);
  const Job = provider.jobs(callers.get(CLIENT)!, Model('acme'), idleTimeout);
  const jobs: { key: string; requests: Request[]; atMs: number; isEnded?: true }[] = [];
  let unanswered = 0;
  const call = (key: string, method: 'start' | 'cancel' | 'remove', requests: Request[] = []): void =>
    void client.spawn(async (self) => {
      unanswered += 1;
      const job = client.client(Job(key), { idempotencyKey: method, timeout: 10 * MINUTE });
      for (let isDone = false; !isDone;) {
        isDone = await job[method](requests).then(
          () => true,
          () => false,
        );
        self.sendAfter(isDone ? 0 : 1_000, 'next');
        await self.receive();
      }
      unanswered -= 1;
    });
  const add = (count: number, request: () => Omit<Request, 'id'>): Request[] => {
    const key = `${jobs.length}`;
    const requests = Array.from({ length: count }, (_, at) => ({ id: `${key}.${at}`, ...request() }));
    jobs.push({ key, requests, atMs: cluster.clock.wallMs() });
    call(key, 'start', requests);
    return requests;
  };
  const traffic = async (): Promise<void> => {
    for (let left = random.between(1, 4); left > 0; left -= 1) {
      // A permit that nobody renews would return before a long call ends.
      const isLong = random.chance(0.2);
      add(isLong ? 1 : pick(random, [1, 1, 2]), () => ({
        ms: isLong ? 40_000 : pick(random, [0, 100, 100, 2_000]),
        failures: isLong ? 0 : pick(random, [0, 0, 0, 1, 2]),
        hangs: random.chance(0.4),
        abortMs: pick(random, [0, 3_000]),
      }));
      await cluster.advance(pick(random, [0, SLACK_MS]));
    }
    const job = pick(random, jobs.slice(-6));
    if (job.isEnded || random.chance(0.4)) return;
    job.isEnded = true;
    call(job.key, pick(random, ['cancel', 'remove'] as const));
  };
  const isAtRest = (): true | string => {
    for (const [key, tasks] of stored) if (!tasks.every(hasEnded)) return `${key} has not ended`;
    return (unanswered === 0 && provider.running.length === 0) || 'a call has not ended';
  };

  cluster.always(() => provider.problem ?? true);
  await reviveServers();
  // A fault at a write of the start can be a silent death, which takes more than a tick time to notice.
  await cluster.until(converged, { withinMs: 5 * MINUTE });
  await cluster.advance(5_000);
  for (let round = 0; round < ROUNDS; round += 1) {
    await traffic();
    await cluster.advance(random.between(0, pick(random, [100, 4_000])));
    if (kind !== 'calm' && random.chance(0.7)) await cause(pick(random, FAULTS), pick(random, servers));
    await cluster.advance(random.between(0, pick(random, [100, 10_000])));
    await reviveServers();
  }
  writeFaultRate = 0;
  await cluster.advance(1_000);
  await reviveServers();
  // A waiter that the limiter has forgotten would ask again after an hour.
  await cluster.until(isAtRest, { withinMs: 15 * MINUTE });

  const callsOf = (id: string) => provider.calls.filter((one) => one.id === id);
  const perMs = quota.rate?.per ?? 0;
  for (const { requests, isEnded, atMs } of jobs)
    for (const { id, failures } of requests) {
      const calls = callsOf(id);
      assert(isEnded || provider.succeeded.has(id), () => `${id} has had no turn`);
      if (kind !== 'calm' || calls.length === 0) continue;
      assert(isEnded || calls.length === failures + 1, () => `${id} has made ${calls.length} calls`);
      const [first] = calls as [(typeof calls)[number]];
      const idleMs = Math.min(first.quietMs, first.atMs - atMs);
      assert(idleMs <= perMs + 2 * SLACK_MS, () => `${id} has waited ${idleMs} ms for a free permit`);
      for (const later of jobs.filter((one) => one.atMs >= atMs + SLACK_MS).flatMap((one) => one.requests))
        assert(
          (callsOf(later.id)[0]?.atMs ?? Infinity) > first.atMs - SLACK_MS,
          () => `${later.id} has overtaken ${id}`,
        );
    }

  // All permits are free. After faults, they may need their time to return.
  await cluster.advance(perMs + 2 * SLACK_MS);
  const free = Math.min(quota.concurrency ?? Infinity, quota.rate?.count ?? Infinity);
  add(free, () => ({ ms: 10 * MINUTE, failures: 0, hangs: false, abortMs: 0 }));
  await cluster.until(() => provider.running.length === free || 'a permit has leaked', {
    withinMs: kind === 'calm' ? 2 * SLACK_MS : 4 * MINUTE,
  });

  // Failed writes count as failures of a step.
  if (failedWrites === 0) provider.checkAttempts();
}

/**
 * A split cuts a holder and a waiter off from their limiter, and their processes go on. Random splits seldom
 * do that. The holder gives up in time, uncounted, and the waiter does not use its expired grant.
 */
export async function lostPermitsEnd(seed: number): Promise<void> {
  using cluster = simulate(seed, { record: false, latencyMs: [1, 20] });
  const [cutOff, other] = names(2) as [string, string];
  const provider = new Provider({ concurrency: 1 });
  const Model = limiter('model', { concurrency: 1 });
  const jobsOf = (name: string) => provider.jobs({ isAlive: () => true }, Model('acme'), MINUTE, name);
  const [Far, Near] = [jobsOf('far'), jobsOf('near')];
  const shared = { storage: memory(), discovery: hosts([cutOff, other]), netTickTime: TICK_MS };
  const log = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };
  const node = await cluster.start(cutOff, { ...shared, log, entities: [Far] });
  await cluster.start(other, { ...shared, log, entities: [Near, Model] });
  cluster.always(() => provider.problem ?? true);
  await cluster.advance(3_000);
  for (const [Job, id, ms] of [
    [Far, 'holder', 70_000],
    [Far, 'waiter', 100],
    [Near, 'next', 80_000],
  ] as const) {
    await cluster.run(node.client(Job(id)).start([{ id, ms, failures: 0, hangs: false, abortMs: 3_000 }]));
    await cluster.advance(SLACK_MS);
  }
  cluster.partition(cutOff, other);
  await cluster.advance(65_000);
  cluster.heal();
  await cluster.until(() => provider.succeeded.size === 3, { withinMs: 10 * MINUTE });
  provider.checkAttempts();
}
