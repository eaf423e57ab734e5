/**
 * Random trees of tasks. Each *job* is one run, which sleeps, sends, calls methods and waits for child jobs.
 * Handlers and bodies note all that they do in the state, and `job-history.ts` checks what the storage has got.
 *
 * A child's key is one level below its parent's, so no two trees wait for each other. An *endless* job ends
 * only by a cancellation, so it is always below a race or a root that the client cancels or removes.
 */
import { entity, type Node, ReplyError, TaskCancelledError, withContext } from '../../../src/index.ts';
import type { SeededRandom } from '../../../src/testing/index.ts';
import { pick } from '../../durable/storage/keys.ts';

const OVERLAPS = ['queue', 'replace', 'skip'] as const;
export type Overlap = (typeof OVERLAPS)[number];
const LEVELS = 3;
export const CANCELLED = 'TaskCancelledError';

/** A send, or a call of a plain method. The receiver throws a `ReplyError` for one that `isRefused`. */
export interface Message {
  readonly type: 'send' | 'call';
  readonly id: string;
  readonly key: string;
  readonly isRefused: boolean;
}

type Action =
  | Message
  | { readonly type: 'sleep' | 'step'; readonly ms: number }
  | { readonly type: 'all' | 'race'; readonly children: readonly (Job | Message)[]; readonly ms: number };

export interface Job {
  readonly type: 'job';
  readonly id: string;
  readonly key: string;
  readonly task: Overlap;
  readonly parent: Job | undefined;
  readonly actions: Action[];
  /** What it does after a cancellation. */
  readonly compensation: Action[];
  readonly end: 'value' | 'refusal' | 'removal';
}

/** `number` counts the entries that any process has made, also those that were never stored. */
export type Entry = { readonly number: number } & Noted;
type Noted =
  | { readonly type: 'start'; readonly id: string }
  | { readonly type: 'begin'; readonly id: string }
  | { readonly type: 'rested'; readonly id: string }
  | { readonly type: 'end'; readonly id: string; readonly outcome: string }
  | { readonly type: 'got'; readonly id: string; readonly outcome: string; readonly wasOpen: boolean }
  | { readonly type: 'sent'; readonly id: string; readonly to: string }
  | { readonly type: 'received'; readonly id: string; readonly from: string; readonly tree: unknown }
  | { readonly type: 'cancel'; readonly task: Overlap }
  | { readonly type: 'remove' };

export interface JobSettings {
  readonly idleTimeout: number;
  /** Of one attempt of a `call()`. A short one lets requests arrive after their repetitions. */
  readonly timeout: number;
  /** How many keys each level has, and how many children a job may have at once. */
  readonly width: number;
  readonly fanOut: number;
  readonly refusesSends: boolean;
}

export const treeOf = (id: string): string => id.split('.')[0]!;
const outcomeOf = (error: unknown): string =>
  error instanceof TaskCancelledError ? CANCELLED : (error as ReplyError).code;
const sleepFor = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

export class JobWorkload {
  // biome-ignore lint/suspicious/noExplicitAny: its tasks call the entity itself
  readonly Jobs: any;
  readonly planned = new Map<string, Job | Message>();
  /** By root: what its client has got. Undefined while that waits, and null if it cannot know. */
  readonly answers = new Map<string, string | null | undefined>();
  /** By node and key: the entries of a process that has removed its key. No write shows the last of them. */
  readonly removals = new Map<string, readonly Entry[]>();
  /** Whether the storage has an open run of this job. */
  isOpen = (_id: string): boolean => false;
  problem: string | undefined;
  readonly #random: SeededRandom;
  readonly #settings: JobSettings;
  /** By level. The next job often has the same key and task, so that runs overlap. */
  readonly #lastJobs: Job[] = [];
  #entries = 0;

  constructor(random: SeededRandom, settings: JobSettings) {
    this.#random = random;
    this.#settings = settings;
    this.Jobs = this.#define();
  }

  // ---- Plans ----

  #keyAt(level = this.#random.between(0, LEVELS - 1)): string {
    return `${level}-${this.#random.between(1, this.#settings.width)}`;
  }

  #message(type: Message['type'], { id: owner, parent }: Job): Message {
    const random = this.#random;
    const key = parent !== undefined && random.chance(0.4) ? parent.key : this.#keyAt();
    const isRefused = (type === 'call' || this.#settings.refusesSends) && random.chance(0.15);
    const message = { type, id: `${owner}.${this.planned.size}`, key, isRefused };
    this.planned.set(message.id, message);
    return message;
  }

  #job(parent: Job | undefined, level: number, isDoomed: boolean, ownKey?: string): Job {
    const random = this.#random;
    const rival = ownKey === undefined && random.chance(0.5) ? this.#lastJobs[level] : undefined;
    const job: Job = {
      type: 'job',
      id: `${parent ? `${parent.id}.` : ''}${this.planned.size}`,
      key: ownKey ?? rival?.key ?? this.#keyAt(level),
      task: rival?.task ?? pick(random, ['queue', ...OVERLAPS]),
      parent,
      actions: [],
      compensation: [],
      end: pick(random, ['value', 'value', 'value', 'value', 'refusal', 'removal']),
    };
    this.planned.set(job.id, job);
    if (ownKey === undefined) this.#lastJobs[level] = job;
    const ms = (): number => pick(random, [0, 5, 100, 3_000]);
    const children = (areDoomed: boolean): (Job | Message)[] =>
      Array.from({ length: random.between(1, level === 0 ? this.#settings.fanOut : 2) }, () =>
        level + 1 < LEVELS && random.chance(0.8)
          ? this.#job(job, level + 1, areDoomed)
          : this.#message('call', job),
      );
    const action = (areDoomed: boolean): Action[] => {
      const type = pick(random, ['sleep', 'sleep', 'step', 'send', 'all', 'all'] as const);
      if (type === 'all') return [{ type, children: children(areDoomed), ms: 0 }];
      if (type !== 'send') return [{ type, ms: ms() }];
      return Array.from({ length: pick(random, [1, 2, 6]) }, () => this.#message('send', job));
    };
    for (let left = random.between(level === 0 ? 1 : 0, 3); left > 0; left -= 1)
      job.actions.push(...action(isDoomed));
    if (isDoomed && random.chance(0.4)) job.actions.push({ type: 'sleep', ms: Infinity });
    // Its losers go on until the end of the job, so nothing may follow it.
    else if (random.chance(0.3)) job.actions.push({ type: 'race', children: children(true), ms: ms() });
    if (random.chance(0.4)) job.compensation.push(...action(false));
    return job;
  }

  // ---- The entity ----

  #define() {
    const { idleTimeout, timeout } = this.#settings;
    return entity('job', { state: { entries: [] as Entry[] }, idleTimeout }, (self, key) => {
      const note = (entry: Noted): number => {
        self.state.entries.push({ ...entry, number: ++this.#entries });
        return this.#entries;
      };
      const remove = (): void => {
        note({ type: 'remove' });
        void self.remove();
        this.removals.set(`${self.pid.node} job/${key}`, structuredClone(self.state.entries));
      };
      const removeUnlessQueued = (): void => {
        try {
          remove();
        } catch (error) {
          if (!String(error).includes('queued run')) throw error;
          self.state.entries.pop();
        }
      };
      const taskWith = (overlap: Overlap) =>
        self.task(
          overlap,
          async ({ call, sleep, step, update }, id: string): Promise<string> => {
            const job = this.planned.get(id) as Job;
            const child = async ({ type, id, key }: Job | Message): Promise<void> => {
              const got = (outcome: string) =>
                update(`got ${id}`, () => void note({ type: 'got', id, outcome, wasOpen: this.isOpen(id) }));
              try {
                const to = call(id, this.Jobs(key), { timeout }) as ReturnType<typeof this.Jobs>;
                got(await (type === 'job' ? to.run(id) : to.receive(id, self.key)));
              } catch (error) {
                got(outcomeOf(error));
                if (error instanceof TaskCancelledError) throw error;
              }
            };
            const act = async (action: Action): Promise<void> => {
              if ('id' in action)
                update('send', () => {
                  note({ type: 'sent', id: action.id, to: action.key });
                  (self.outbox(this.Jobs(action.key)) as ReturnType<typeof this.Jobs>).receive(
                    action.id,
                    key,
                  );
                });
              else if (action.type === 'all') await Promise.all(action.children.map(child));
              else if (action.type === 'race')
                await Promise.race([...action.children.map(child), sleep('limit', action.ms)]);
              else if (action.type === 'step') await step('work', () => sleepFor(action.ms));
              else await sleep('rest', action.ms);
            };
            const end = (outcome: string): void =>
              update('end', () => void note({ type: 'end', id, outcome }));
            update('begin', () => void note({ type: 'begin', id }));
            try {
              for (const action of job.actions) {
                await act(action);
                if (action.type === 'sleep') update('rested', () => void note({ type: 'rested', id }));
              }
            } catch (error) {
              for (const action of job.compensation) await act(action);
              end(CANCELLED);
              throw error;
            }
            const outcome = `${job.end} of ${id}`;
            end(outcome);
            if (job.end === 'removal') update('remove', removeUnlessQueued);
            if (job.end === 'refusal') throw new ReplyError('refused', { code: outcome });
            return outcome;
          },
          { overlap, context: true, retries: Infinity, backoff: 200, maxBackoff: 5_000 },
        );
      const tasks = { queue: taskWith('queue'), replace: taskWith('replace'), skip: taskWith('skip') };
      return {
        run: (id: string) => {
          note({ type: 'start', id });
          return tasks[(this.planned.get(id) as Job).task].run(id);
        },
        receive: (id: string, from: string) => {
          const number = note({ type: 'received', id, from, tree: self.context.tree });
          if (!(this.planned.get(id) as Message).isRefused) return `entry ${number}`;
          (self.outbox(this.Jobs(from)) as ReturnType<typeof this.Jobs>).undone(id);
          throw new ReplyError('refused', { code: 'refused' });
        },
        undone: (id: string) => {
          this.problem ??= `the handler of ${id} has thrown, and its send has arrived`;
        },
        cancel(task: Overlap) {
          if (tasks[task].cancel()) note({ type: 'cancel', task });
        },
        remove,
      };
    });
  }

  // ---- The client ----

  /** Starts a new tree, and waits for its outcome. Never rejects. */
  async runTree(node: Node): Promise<void> {
    const random = this.#random;
    const isDoomed = random.chance(0.3);
    const root = this.#job(undefined, 0, isDoomed, isDoomed ? `doomed-${this.planned.size}` : undefined);
    const how = pick(random, isDoomed ? ['key', 'retry'] : ['key', 'retry', 'plain']);
    const options = { key: { idempotencyKey: root.id }, retry: { retry: true, timeout: 3_600_000 } }[how];
    this.answers.set(root.id, undefined);
    if (isDoomed) void this.#doom(node, root, pick(random, ['cancel', 'cancel', 'remove']));
    while (this.answers.get(root.id) === undefined)
      try {
        const client = node.client(this.Jobs(root.key), options) as ReturnType<typeof this.Jobs>;
        this.answers.set(root.id, await withContext({ tree: root.id }, () => client.run(root.id)));
      } catch (error) {
        if (error instanceof ReplyError) return void this.answers.set(root.id, error.code);
        if (how === 'retry' || /its run/.test(String(error)))
          this.problem ??= `the client of ${root.id} (${how}) has not got its outcome: ${error}`;
        if (how !== 'key') this.answers.set(root.id, null);
        await sleepFor(500);
      }
  }

  async #doom(node: Node, { id, key, task }: Job, method: string): Promise<void> {
    for (let ms = pick(this.#random, [5, 50, 1_000, 8_000]); ; ms = 10_000) {
      await sleepFor(ms);
      if (this.answers.get(id) !== undefined) return;
      await this.#tell(node, key, method, task);
    }
  }

  /** Cancels any task, or removes any key. */
  disturb(node: Node): Promise<void> {
    const random = this.#random;
    return this.#tell(
      node,
      this.#keyAt(),
      pick(random, ['cancel', 'cancel', 'remove']),
      pick(random, OVERLAPS),
    );
  }

  async #tell(node: Node, key: string, method: string, task: Overlap): Promise<void> {
    await (node.client(this.Jobs(key)) as ReturnType<typeof this.Jobs>)[method](task).catch(() => {});
  }
}
