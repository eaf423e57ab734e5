/** What the storage has got from the jobs of `jobs.ts`, and the rules that it must follow. */

import type { AppendingStorage } from '../../../src/durable/storage/contract/appending.ts';
import { type Envelope, exists, open } from '../../../src/durable/storage/formats/envelope.ts';
import { hasEnded, type StoredTask } from '../../../src/durable/storage/formats/stored-tasks.ts';
import { memory } from '../../../src/index.ts';
import { assert } from '../common.ts';
import { CANCELLED, type Entry, type Job, type JobWorkload, type Message, treeOf } from './jobs.ts';

type Of<Type> = Extract<Entry, { type: Type }>;

export class JobHistory {
  readonly states = memory() as AppendingStorage;
  /** By the token of a process: its entries, from the write on that removes its key. */
  readonly removals = new Map<unknown, readonly Entry[] | undefined>();
  readonly #workload: JobWorkload;
  /** By key, also across removals. */
  readonly #entries = new Map<string, Entry[]>();
  readonly #tasks = new Map<string, readonly StoredTask[]>();
  readonly #numbers = new Set<number>();
  /** By type and id. */
  readonly #found = new Map<string, Entry>();

  constructor(workload: JobWorkload) {
    this.#workload = workload;
    const { save, remove } = this.states;
    this.states.save = async (key, value, token, details) => {
      await save(key, value, token, details);
      this.#landed(key.slice('job/'.length), open(value), token);
    };
    this.states.remove = async (key, token) => {
      await remove(key, token);
      this.#landed(key.slice('job/'.length), undefined, token);
    };
    workload.isOpen = (id) =>
      this.#tasks.get(workload.planned.get(id)!.key)?.some(({ args }) => args[0] === id) === true;
  }

  #landed(key: string, stored: Envelope | undefined, token: unknown): void {
    this.#tasks.set(key, stored?.lists?.tasks ?? []);
    const entries = exists(stored) ? (stored.state as { entries: Entry[] }).entries : this.#removalOf(token);
    if (!this.#entries.has(key)) this.#entries.set(key, []);
    for (const entry of entries ?? []) {
      if (this.#numbers.has(entry.number)) continue;
      this.#numbers.add(entry.number);
      this.#entries.get(key)!.push({ ...entry });
      if (!('id' in entry) || entry.type === 'rested') continue;
      const name = `${entry.type} ${entry.id}`;
      if (this.#found.has(name)) this.#workload.problem ??= `${key} has committed "${name}" twice`;
      if (entry.type !== 'got' && this.#found.has(`got ${entry.id}`))
        this.#workload.problem ??= `${key} has committed "${name}" after its caller had an outcome`;
      this.#found.set(name, { ...entry });
    }
  }

  /** With an arbiter, the token of a host wraps that of the storage. */
  #removalOf(token: unknown): readonly Entry[] | undefined {
    for (const [given, entries] of this.removals)
      if (given === token || (given as { row?: { token: unknown } }).row?.token === token) return entries;
    return undefined;
  }

  #find<Type extends Entry['type']>(type: Type, id: string): Of<Type> | undefined {
    return this.#found.get(`${type} ${id}`) as Of<Type> | undefined;
  }

  #all<Type extends Entry['type']>(type: Type, key: string): Of<Type>[] {
    return (this.#entries.get(key) ?? []).filter((entry) => entry.type === type) as Of<Type>[];
  }

  #message(id: string): Message {
    return this.#workload.planned.get(id) as Message;
  }

  get count(): number {
    return this.#numbers.size;
  }

  /** Only the sends behind one that was refused may be left. */
  readonly isAtRest = (): true | string => {
    for (const [key, tasks] of this.#tasks)
      for (const { name, status, args, error, isOutbox, steps } of tasks) {
        if (hasEnded({ status }) || (isOutbox && status === 'stuck' && error === 'refused')) continue;
        const waits = steps.filter(({ end }) => end === undefined);
        return `the task ${name} of ${key} is ${status}: ${JSON.stringify({ args, error, waits })}`;
      }
    for (const [id, answer] of this.#workload.answers)
      if (answer === undefined) return `the client of ${id} still waits`;
    return true;
  };

  check(): void {
    for (const key of this.#entries.keys()) {
      this.#checkSends(key);
      for (const task of ['queue', 'replace', 'skip']) this.#checkOverlap(key, task);
    }
    for (const one of this.#workload.planned.values()) {
      const got = this.#find('got', one.id);
      assert(!got?.wasOpen, () => `the parent of ${one.id} has got ${got!.outcome} while that still ran`);
      if (one.type === 'job') this.#checkJob(one, got?.outcome ?? this.#workload.answers.get(one.id));
      else this.#checkMessage(one, got?.outcome);
    }
  }

  #checkSends(from: string): void {
    const sent = this.#all('sent', from);
    for (const key of new Set(sent.map(({ to }) => to))) {
      const ids = sent.filter(({ to }) => to === key).map(({ id }) => id);
      const refused = ids.findIndex((id) => this.#message(id).isRefused);
      const wanted = refused < 0 ? ids : ids.slice(0, refused);
      const got = this.#all('received', key)
        .filter((entry) => entry.from === from && this.#message(entry.id).type === 'send')
        .map(({ id }) => id);
      assert(`${got}` === `${wanted}`, () => `${key} has got [${got}] from ${from}, instead of [${wanted}]`);
    }
  }

  #checkMessage({ id, type, isRefused }: Message, outcome: string | undefined): void {
    const received = this.#find('received', id);
    const wanted = received ? [`entry ${received.number}`] : [CANCELLED, isRefused && 'refused'];
    assert(
      outcome === undefined || wanted.includes(outcome),
      () => `${id} has given ${outcome}, not ${wanted}`,
    );
    if (received === undefined) return;
    assert(received.tree === treeOf(id), () => `${id} has arrived with the context ${received.tree}`);
    assert(
      type === 'call' || this.#find('sent', id) !== undefined,
      () => `${id} has arrived, and was not sent`,
    );
  }

  #checkJob(job: Job, outcome: string | null | undefined): void {
    const { id, task } = job;
    const isStarted = this.#find('start', id) !== undefined;
    const end = this.#find('end', id)?.outcome ?? CANCELLED;
    const wanted = isStarted
      ? [end, this.#mayBeRemovedAtEnd(job) && CANCELLED]
      : [job.parent && CANCELLED, task === 'skip' && 'TaskBusy'];
    assert(
      !outcome || wanted.includes(outcome),
      () => `the caller of ${id} has got ${outcome}, not ${wanted}`,
    );
    if (isStarted && end === CANCELLED)
      assert(this.#hasCause(job), () => `${id} has not ended by itself, and nobody has cancelled it`);
  }

  /** After its body's end, a run stays open until the calls that have lost its race are answered. */
  #mayBeRemovedAtEnd({ id, key, actions }: Job): boolean {
    const ended = this.#find('end', id)?.number ?? Infinity;
    return actions.at(-1)?.type === 'race' && this.#all('remove', key).some(({ number }) => number > ended);
  }

  #hasCause({ id, key, task, parent }: Job): boolean {
    const entries = this.#entries.get(key)!;
    const isCause = (entry: Entry): boolean =>
      entry.type === 'remove' ||
      (entry.type === 'cancel' && entry.task === task) ||
      (entry.type === 'start' && task === 'replace' && this.#taskOf(entry.id) === task);
    const at = (type: string): number =>
      entries.findIndex((entry) => entry.type === type && 'id' in entry && entry.id === id);
    if (entries.slice(at('start') + 1, at('end') < 0 ? Infinity : at('end')).some(isCause)) return true;
    if (parent === undefined) return false;
    const last = parent.actions.at(-1);
    return (last?.type === 'race' && last.children.some((one) => one.id === id)) || this.#hasCause(parent);
  }

  #taskOf(id: string): string {
    return (this.#workload.planned.get(id) as Job).task;
  }

  /** Runs begin one at a time and in order, except those that were cancelled while they waited. */
  #checkOverlap(key: string, task: string): void {
    let waiting: string[] = [];
    let running: string | undefined;
    /** Since the run was cancelled. One sleep may have ended just before that. */
    let sleeps: number | undefined;
    for (const entry of this.#entries.get(key)!) {
      if (entry.type === 'remove') [waiting, running] = [[], undefined];
      if (entry.type === 'cancel' && entry.task === task) sleeps ??= 0;
      if (!('id' in entry) || this.#taskOf(entry.id) !== task) continue;
      const { type, id } = entry;
      if (type === 'start') {
        assert(task !== 'skip' || !running, () => `${id} was not skipped during ${running}`);
        if (task === 'replace' && running) [waiting, sleeps] = [[], sleeps ?? 0];
        waiting.push(id);
      } else if (type === 'begin') {
        assert(
          !running && waiting.includes(id),
          () => `${id} has begun out of turn: ${running}, [${waiting}]`,
        );
        [waiting, running, sleeps] = [waiting.slice(waiting.indexOf(id) + 1), id, undefined];
      } else if (type === 'end') running = undefined;
      else if (type === 'rested' && sleeps !== undefined)
        assert(++sleeps < 2, () => `${id} has gone on after its cancellation`);
    }
  }
}
