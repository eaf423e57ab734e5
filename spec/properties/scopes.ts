import { entity, hosts, limiter, memory, ReplyError, TaskCancelledError } from '../../src/index.ts';
import { Database } from '../../src/testing/explore/database.ts';
import type { SimCluster, SimNodeOptions } from '../../src/testing/index.ts';
import { pick } from '../durable/storage/keys.ts';
import { assert, names, randomOf, simulate } from './common.ts';
import { type Part, programOf } from './workloads/scoped-programs.ts';

/** An attempt may begin this long after the commit that has planned it. */
const SLACK_MS = 300;

/** What a part has done outside. `tick` orders these events and the notes of the bodies. */
interface Event {
  readonly part: Part;
  readonly what: 'begins' | 'repeats while aborted' | 'succeeds';
  readonly tick: number;
  readonly atMs: number;
}

/** Returns the entities that run a program. Each run notes in its state when its parts begin and end. */
function interpreterOf({ clock }: SimCluster, parts: readonly Part[], perNode: number | undefined) {
  const world = { ticks: 0, crashes: 0, events: [] as Event[], problems: [] as string[] };
  const stamp = () => ({ tick: ++world.ticks, atMs: clock.nowMs() });
  const pause = (ms: number, signal?: AbortSignal) =>
    new Promise<void>((resolve, reject) => {
      signal?.throwIfAborted();
      signal?.addEventListener('abort', () => reject(signal.reason));
      clock.setTimeout(resolve, ms);
    });
  const attemptOf =
    (part) =>
    async ({ signal, attempt }) => {
      const { crashes, events, problems } = world;
      events.push({ part, what: signal.aborted ? 'repeats while aborted' : 'begins', ...stamp() });
      await pause(part.ms, part.ignoresSignal ? undefined : signal).finally(() => {
        if (part.isSafe && signal.reason instanceof TaskCancelledError)
          problems.push(`the shielded step ${part.id} is aborted`);
      });
      if (part.ends === 'refused') throw new ReplyError('no', { code: 'NO' });
      if (part.ends !== 'well' && (part.ends !== 'after retries' || attempt < 3)) throw new Error('503');
      if (world.crashes === crashes) events.push({ part, what: 'succeeds', ...stamp() });
      return part.id;
    };

  const Quota = limiter('quota', { concurrency: 1 });
  const body = ({ scope, step, sleep, until, call, update }, first: number) => {
    // All notes have one name, so a replay in another order gets the text of another note.
    const note = (name: string, text = '') => {
      const stored = update('note', ({ notes }) => {
        notes[name] = { text, ...stamp() };
        return `${name} ${text}`;
      });
      if (stored !== `${name} ${text}`)
        world.problems.push(`a replay has "${name} ${text}" in place of "${stored}"`);
    };
    const inScope = async ({ id, part, timeout, shield, isNoted }) => {
      const own = { runs: true, isCut: false };
      if (isNoted) note(`begin ${id}`);
      const value = await scope('part', () => run(part, own).finally(() => (own.runs = false)), {
        timeout,
        shield,
      });
      if (own.isCut) world.problems.push(`the scope ${id} has swallowed a cancellation`);
      return value;
    };
    const begin = async (part: Part, around): Promise<unknown> => {
      const name = `${part.id}`;
      switch (part.type) {
        case 'step':
          return step(name, attemptOf(part), {
            retries: part.ends === 'after retries' ? 10 : 1,
            onExhausted: part.ends === 'stuck' ? 'stuck' : 'throw',
            limiter: part.isLimited ? Quota('all') : undefined,
          });
        case 'sleep':
          return sleep(name, part.ms);
        case 'until':
          return until(name, () => false, { timeout: part.ms });
        case 'call':
          return call(name, Job(name), { timeout: 1_500, retries: 0, onExhausted: 'throw' }).commit(part.ms);
        case 'child':
          return call(name, Job(name)).run(part.part.id);
        case 'scope':
          return inScope(part);
        case 'catch':
          return run(part.part, around).catch(({ code }) => code);
        case 'finally':
          return run(part.part, around).finally(() => run(part.cleanup, around));
        case 'sequence':
          for (const one of part.parts) await run(one, around);
          return part.id;
        default: {
          const value = await Promise[part.type](part.parts.map((one) => run(one, around)));
          return part.type === 'allSettled' ? part.id : value;
        }
      }
    };
    const run = async (part: Part, around) => {
      try {
        const value = await begin(part, around);
        if (part.isNoted) note(`end ${part.id}`, `returns ${value}`);
        return value;
      } catch (error) {
        if (error instanceof TaskCancelledError) {
          around.isCut ||= around.runs;
          if (part.isSafe) world.problems.push(`the shielded part ${part.id} is cancelled`);
        }
        if (part.isNoted) note(`end ${part.id}`, `throws ${error.code}`);
        throw error;
      }
    };
    // The sleep lets a crash replay the whole program.
    return run(parts[first]!, {}).finally(() => first === 0 && sleep('linger', 5_000));
  };
  const Job = entity('job', { state: { notes: {} } }, (self, key) => {
    const task = self.task('main', body, { perNode });
    return {
      start: () => task.start(0),
      run: (first: number) => task.run(first),
      cancel: () => task.cancel(),
      commit: async (ms: number) => {
        await pause(ms);
        self.state.notes[`commit ${key}`] = stamp();
      },
      look: () => ({ status: task.status, error: task.error, notes: self.state.notes }),
    };
  });
  return { world, Job, entities: [Job, Quota] };
}

/**
 * A random program of nested scopes, steps, calls, children, limiters and slots goes through crashes, drains and
 * `cancel()`. No work begins after its scope has ended, no shield is cut, no run hangs, and no replay differs.
 */
export async function scopesOwnTheirWork(seed: number): Promise<void> {
  const random = randomOf(seed, 'scopes');
  using cluster = simulate(seed, { record: false, latencyMs: [1, 10] });
  const faults = Array.from({ length: random.between(0, 3) }, () =>
    pick(random, ['crash', 'crash', 'drain']),
  );
  if (random.chance(0.5)) faults.splice(random.between(0, faults.length), 0, 'cancel');
  const parts = programOf(random, faults.includes('cancel'));
  const perNode = pick(randomOf(seed, 'slots'), [undefined, undefined, undefined, undefined, 1, 2]);
  const { world, Job, entities } = interpreterOf(cluster, parts, perNode);
  const states = memory();
  // The writes of the database take time, so a crash can lose them.
  const database = random.chance(0.4) ? new Database(cluster.network, states) : undefined;
  const all = names(database && random.chance(0.4) ? 2 : 1);
  const error = (line: unknown, { code }: { code?: string } = {}): void => {
    const isPlanned = code === 'TASK_STUCK' && String(line).includes('503');
    if (!isPlanned && /job\/|Assertion/.test(String(line))) world.problems.push(String(line));
  };
  const optionsOf = (name: string): SimNodeOptions => ({
    entities,
    storage: database?.storageOf(name) ?? states,
    discovery: hosts(all),
    log: { debug() {}, info() {}, warn() {}, error },
  });
  const ask = (key: string, method: string) =>
    cluster.run(cluster.node(all[0]!).client(Job(key), { retry: true, timeout: 120_000 })[method](), {
      withinMs: 130_000,
    });
  for (const name of all) await cluster.start(name, optionsOf(name));

  await ask('top', 'start');
  let cancelledMs = Infinity;
  for (const fault of faults) {
    await cluster.advance(pick(random, [0, 500, 1_000, 2_000, 4_000]) + random.between(0, 40));
    if (fault === 'cancel') {
      await ask('top', 'cancel');
      cancelledMs = cluster.clock.nowMs();
      continue;
    }
    const name = pick(random, all);
    if (fault === 'drain') {
      await cluster.run(cluster.node(name).stop({ drain: 30_000 }));
      await cluster.stop(name);
    } else {
      world.crashes += 1;
      cluster.crash(name, { silently: false });
    }
    await cluster.advance(pick(random, [0, 0, 3_000]));
    await cluster.start(name, optionsOf(name));
  }
  const hasEnded = ({ status }) => ['idle', 'done', 'failed'].includes(status);
  for (let ms = 5_000; ms < 1_000_000 && !hasEnded(await ask('top', 'look')); ms *= 2)
    await cluster.advance(ms);
  // Work that has outlived its scope would show now.
  await cluster.advance(5_000);

  const notes = {};
  const receivers = parts.filter(({ type }) => type === 'call' || type === 'child');
  for (const key of ['top', ...receivers.map(({ id }) => `${id}`)]) {
    const job = await ask(key, 'look');
    assert(world.problems.length === 0, () => world.problems[0]!);
    assert(hasEnded(job), () => `job/${key} is ${job.status}: ${job.error}`);
    Object.assign(notes, job.notes);
  }
  checkNotes(parts, notes);
  // A stuck run gives its attempts up, like a crash.
  const mayBeStuck = parts.some((part) => part.type === 'step' && part.ends === 'stuck');
  const isUndisturbed = !mayBeStuck && world.crashes === 0;
  for (const { part, what, tick, atMs } of world.events) {
    const say = (text: string) => () => `the step ${part.id} ${what} ${text}`;
    if (what === 'succeeds' && !isUndisturbed) continue;
    for (const id of part.scopes)
      assert(!(notes[`end ${id}`]?.tick < tick), say(`after the end of the scope ${id}`));
    if (what === 'succeeds') assert(!notes[`end ${part.id}`]?.text.startsWith('throws'), say('but throws'));
    if (what === 'succeeds' || (what !== 'begins' && !isUndisturbed)) continue;
    for (const { id, ms, mayRestart } of part.timeouts) {
      // In a shield, a timeout begins anew after a crash, and when a compensation stops waiting.
      if (mayRestart && !isUndisturbed) continue;
      const first = world.events.find((event) => event.part.scopes.includes(id));
      const sinceMs = mayRestart && notes[`begin ${id}`] ? first.atMs : notes[`begin ${id}`]?.atMs;
      assert(!(sinceMs + ms + SLACK_MS < atMs), say(`after the timeout of the scope ${id}`));
    }
    assert(!(part.obeysCancel && cancelledMs + SLACK_MS < atMs), say('after cancel()'));
  }
}

function checkNotes(parts: readonly Part[], notes): void {
  for (const { id, type, scopes } of parts) {
    const [begin, end, commit] = ['begin', 'end', 'commit'].map((what) => notes[`${what} ${id}`]);
    assert(begin === undefined || end !== undefined, () => `the scope ${id} has not ended`);
    for (const outer of scopes)
      assert(
        !(notes[`end ${outer}`]?.tick < (end ?? commit)?.tick),
        () => `the ${type} ${id} outlives the scope ${outer}`,
      );
    if (type === 'call' && end !== undefined)
      assert(
        end.text.startsWith('returns') === (commit !== undefined),
        () => `the call ${id} ${end.text}, and its receiver disagrees`,
      );
  }
}
