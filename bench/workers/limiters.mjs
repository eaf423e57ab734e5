/**
 * Many jobs behind one limiter. This program is their provider. The limiter and the jobs each have a host
 * (`limiter-host.mjs`) with a small heap and its own SQLite file.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { serve } from './serve.mjs';

const HEAP = ['--max-old-space-size=256'];
/** With 10, the run would take several times as long. */
const CONCURRENCY = 100;
const FEW = 100;
const KILLED = ['limiter', 'jobs', 'limiter', 'jobs'];

/** Answers each request after a millisecond, unless it is paused. */
class Provider {
  /** The jobs that have run. */
  seen = new Set();
  added = 0;
  answered = 0;
  mostAtOnce = 0;
  /** Whether each answer adds a job, so that the queue keeps its length. */
  refills = true;
  open = new Set();
  #isPaused = false;
  #timer;
  #wanted;

  request(host, job) {
    this.seen.add(job);
    this.mostAtOnce = Math.max(this.mostAtOnce, this.open.add({ host, job }).size);
    this.#timer ??= setTimeout(() => this.#answer(), 1);
  }

  #answer() {
    this.#timer = undefined;
    if (this.#isPaused) return;
    for (const { host, job } of this.open) {
      this.answered += 1;
      host.send({ job, next: this.refills ? this.added++ : undefined }, () => {});
    }
    this.open.clear();
    if (this.#wanted?.holds()) this.#wanted.resolve();
  }

  until(holds) {
    return new Promise((resolve) => {
      this.#wanted = { holds, resolve };
      if (holds()) resolve();
    });
  }

  answers(count) {
    const end = this.answered + count;
    return this.until(() => this.answered >= end);
  }

  async pausedDuring(work) {
    this.#isPaused = true;
    await work();
    this.#isPaused = false;
    this.#answer();
  }
}

async function backlog({ waiting, steps, nodes, folder }, fail) {
  const [provider, running] = [new Provider(), {}];
  const boot = (role) => {
    const peer = nodes[role === 'jobs' ? 'limiter' : 'jobs'].name;
    const args = { role, options: nodes[role], peer, file: join(folder, role), concurrency: CONCURRENCY };
    const host = fork(new URL('limiter-host.mjs', import.meta.url), [JSON.stringify(args)], {
      execArgv: HEAP,
    });
    running[role] = host;
    host.on('message', ({ job, us }) =>
      job === undefined ? host.emit('us', us) : provider.request(host, job),
    );
    host.on('exit', (code, signal) => {
      if (!host.killed) fail(new Error(`the host of the ${role} has ended (${signal ?? code})`));
    });
    return once(host, 'us');
  };
  /** Adds the jobs in the range, and returns the CPU time of the host. */
  const ask = async (host, range = {}) => host.send(range) && (await once(host, 'us'))[0];
  const cpuUs = async () => (await ask(running.jobs)) + (await ask(running.limiter));
  const usPerStep = async (length) => {
    const from = provider.added;
    await provider.pausedDuring(() => {
      provider.added = provider.answered + CONCURRENCY + length;
      return ask(running.jobs, { from, to: provider.added });
    });
    // The first jobs still have a process, or their permits already.
    await provider.answers(steps / 5);
    const [before, answered] = [await cpuUs(), provider.answered];
    await provider.answers(steps);
    return ((await cpuUs()) - before) / (provider.answered - answered);
  };

  await Promise.all(['limiter', 'jobs'].map(boot));
  // V8 compiles the code only after thousands of jobs.
  await usPerStep(FEW);
  const [fewUs, manyUs] = [await usPerStep(FEW), await usPerStep(waiting)];
  provider.refills = false;
  for (const role of KILLED) {
    const end = provider.seen.size + waiting / (KILLED.length + 1);
    await provider.until(() => provider.seen.size >= end);
    // So that the kill meets attempts that run.
    await provider.pausedDuring(async () => {
      while (provider.open.size === 0) await sleep(1);
      running[role].kill('SIGKILL');
      await once(running[role], 'close');
      if (role === 'jobs') provider.open.clear();
    });
    await boot(role);
  }
  await provider.until(() => provider.seen.size === provider.added);
  return { fewUs, manyUs, mostAtOnce: provider.mostAtOnce };
}

serve({ backlog: (args) => new Promise((resolve, reject) => backlog(args, reject).then(resolve, reject)) });
