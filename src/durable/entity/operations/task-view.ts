/**
 * What a host answers about tasks, for `beamish tasks`, the dashboard and the page `/metrics`. Only `command`
 * and `rerun` start a key. Times are milliseconds since 1970. All keys that come and go are `escaped`.
 */

import type { Clock } from '../../../core/platform/clock.ts';
import { atMost } from '../../../core/platform/wait.ts';
import { INBOX_TASK } from '../../storage/contract/inbox.ts';
import { fullKey } from '../../storage/contract/shards.ts';
import { OTHER_SENDS, taskOfSends } from '../../storage/formats/stored-sends.ts';
import { hasEnded } from '../../storage/formats/stored-tasks.ts';
import { taskIn, taskOfAlarm, whyStuck } from '../key/deaths/work.ts';
import type { Rerun, RerunOutcome, TaskCommand, TaskCommanded } from '../key/task-commands.ts';
import { commandAlarm, commandKey, commandTask } from './commands.ts';
import { escaped, unescaped } from './escapes.ts';
import type { Host } from './host.ts';
import { InboxView } from './inbox-view.ts';
import type { LatestFailures, Search } from './search/index.ts';
import type { Counted } from './search/task-counter.ts';
import type { Value } from './stored-value.ts';
import { type Details, detailsOf, rowOf } from './task-details.ts';
import { type ListedStatus, sumCounts, type TaskCounts, type TaskRow } from './work.ts';

/** If counting takes longer, the previous counts are the answer. */
const COUNT_MS = 1_000;
/** Counts that are older say their age. */
const FRESH_MS = 5_000;

export class TaskView {
  readonly inbox: InboxView;
  readonly #clock: Clock;
  readonly #hosted: Host['hosted'];
  readonly #search: Search;
  readonly #counting = new Map<string, Promise<void>>();
  readonly #counts = new Map<string, Counted>();

  constructor(host: Host, search: Search) {
    this.inbox = new InboxView(host);
    this.#clock = host.system.clock;
    this.#hosted = host.hosted;
    this.#search = search;
  }

  /** The entities of this node that can have tasks. */
  get entities(): string[] {
    return [...this.#hosted.values()].flatMap(({ name, hasState }) => (hasState ? name : []));
  }

  /** Returns one list of tasks for each of the first `limit` keys after `after`, in the whole cluster. */
  async list(
    entity: string,
    statuses: readonly ListedStatus[],
    after: string | undefined,
    limit: number,
  ): Promise<TaskRow[][]> {
    const query = { statuses, after: after && unescaped(after), limit };
    const stored = this.#hosted.has(entity) ? await this.#search.tasks(entity, query) : [];
    const found = await this.inbox.addTo(stored, { entity, ...query });
    return found.map(({ key, tasks }) =>
      tasks
        .filter(({ status }) => statuses.includes(status as never))
        .map((one) => rowOf(entity, escaped(key), one)),
    );
  }

  /** As that of `Search`. An entity that this node does not host has only sends, which are no failed runs. */
  async latestFailures(entity: string, limit: number): Promise<LatestFailures<TaskRow> | undefined> {
    const found = this.#hosted.has(entity) ? await this.#search.latestFailures(entity, limit) : undefined;
    return (
      found && { ...found, tasks: found.tasks.map(({ key, task }) => rowOf(entity, escaped(key), task)) }
    );
  }

  /** Returns those in the shards of this node. Entities without `state` have them too. */
  stuckAlarms(entity: string): TaskRow[] {
    return [...(this.#hosted.get(entity)?.alarms.stuckAlarms ?? [])].flatMap(([key, alarms]) =>
      alarms.map(({ name, dueMs }) => ({
        entity,
        key: escaped(key),
        task: taskOfAlarm(name),
        status: 'stuck' as const,
        isCancelled: false,
        startedAt: dueMs,
        stoppedAt: undefined,
        step: undefined,
        kind: undefined,
        attempts: 0,
        error: whyStuck({ alarm: name }, fullKey(entity, escaped(key))).toWellFormed(),
        dueAt: undefined,
        isAlarm: true as const,
      })),
    );
  }

  /** Like `list`, for the removed keys in the shards of this node. No index has them. */
  stuckSends(entity: string, after: string | undefined, limit: number): TaskRow[][] {
    return [...(this.#hosted.get(entity)?.alarms.stuckSends ?? [])]
      .map(([key, tasks]) => ({ key: escaped(key), tasks }))
      .filter(({ key }) => after === undefined || key > after)
      .sort((one, other) => (one.key < other.key ? -1 : 1))
      .slice(0, limit)
      .map(({ key, tasks }) => tasks.map((one) => rowOf(entity, key, one)));
  }

  /** Returns the tasks of these keys that have a step which waits for its turn on this node. */
  queued(entity: string, keys: readonly string[]): [key: string, task: string][] {
    return keys.flatMap((key) => {
      const ids = this.#hosted.get(entity)?.keyProcessOf(unescaped(key))?.state.deaths.counts?.queued() ?? [];
      return ids.flatMap((id) => taskIn(id) ?? []).map((task): [string, string] => [key, task]);
    });
  }

  /** Returns the last run of each task of a key, and its history: the latest `limit` steps and runs. */
  async timelines(entity: string, key: string, limit: number): Promise<(TaskRow & Details)[]> {
    const sends: (TaskRow & Details)[] = [];
    for (const task of await this.inbox.tasksOf(entity, unescaped(key)))
      sends.push({
        ...rowOf(entity, key, task),
        ...(await detailsOf({ envelope: {} } as Value, task, limit)),
      });
    if (!this.#hosted.get(entity)?.hasState) return sends;
    return await this.#search.look(entity, unescaped(key), 'lists', async (value) => {
      const timelines: (TaskRow & Details)[] = [];
      for (const task of value?.envelope.lists?.tasks ?? [])
        timelines.push({ ...rowOf(entity, key, task), ...(await detailsOf(value!, task, limit)) });
      return [...timelines, ...sends];
    });
  }

  /** Returns undefined if this node does not own the key. The caller asks again, so change nothing then. */
  async command(
    entity: string,
    keyText: string,
    task: string,
    command: TaskCommand,
    run?: string,
  ): Promise<TaskCommanded | undefined> {
    const key = unescaped(keyText);
    const ofSend = task === INBOX_TASK ? await this.inbox.command(entity, key, command, run) : undefined;
    if (ofSend !== undefined) return ofSend;
    const hosted = this.#hosted.get(entity);
    if (!hosted?.owns(key)) return undefined;
    const alarm = hosted.alarms.stuckAlarms.get(key)?.find(({ name }) => taskOfAlarm(name) === task);
    if (alarm !== undefined && command === 'confirm')
      return { isApplied: false, status: 'stuck', isAlarm: true };
    if (alarm !== undefined) return await commandAlarm(hosted, key, alarm.name, command);
    if (hosted.backlog.isOn) await new Promise<void>((resolve) => hosted.backlog.afterSends(key, resolve));
    // A mistyped key must not start, because its setup may save a state.
    const tasks = await this.#search.tasksOf(entity, key);
    const named = (wanted: string) => tasks.find(({ name }) => name === wanted);
    // The head names only some of the receivers.
    const found = named(task) ?? (task.startsWith(taskOfSends('')) ? named(OTHER_SENDS) : undefined);
    if (found === undefined && run !== undefined) return { isApplied: false, status: 'idle', isLate: true };
    if (found === undefined || hasEnded(found)) return { isApplied: false, status: found?.status ?? 'idle' };
    if (!hosted.owns(key)) return undefined;
    const result = await commandTask(hosted, key, task, command, run);
    return { ...result, ...(found.isOutbox && { isOutbox: true }) };
  }

  /** Returns undefined if this node does not own the key. */
  async rerun(
    entity: string,
    keyText: string,
    task: string,
    rerun: Rerun,
  ): Promise<RerunOutcome | undefined> {
    const key = unescaped(keyText);
    const hosted = this.#hosted.get(entity);
    if (!hosted?.owns(key)) return undefined;
    if (!hosted.hasState) return { outcome: 'no task' };
    return (
      (await commandKey(hosted, key, (state) => state.rerunTask!(task, rerun))) ?? { outcome: 'no task' }
    );
  }

  /** Counts the tasks, sends and stuck alarms in our shards. Leaves out an entity whose storage fails. */
  async counts(): Promise<TaskCounts[]> {
    const { entities } = this;
    await atMost(
      this.#clock,
      COUNT_MS,
      Promise.all([this.inbox.count(), ...entities.map((entity) => this.#count(entity))]),
    );
    const unindexed = [...this.#hosted].flatMap(([entity, { alarms }]) => {
      const stuck = [...alarms.stuckAlarms.values(), ...alarms.stuckSends.values()].flat().length;
      return stuck === 0 ? [] : { entity, stuck };
    });
    const nowMs = this.#clock.nowMs();
    const indexed = Array.from(this.#counts, ([entity, { counts, countedMs = nowMs }]) => {
      const ageMs = Math.round(nowMs - countedMs);
      return { entity, ...counts, ...(ageMs > FRESH_MS && { ageMs }) };
    });
    return sumCounts([...indexed, ...unindexed, ...this.inbox.counts]);
  }

  #count(entity: string): Promise<void> {
    const counting =
      this.#counting.get(entity) ??
      this.#search
        .taskCounts(entity)
        .then(
          (counted) => void this.#counts.set(entity, counted),
          () => void this.#counts.delete(entity),
        )
        .finally(() => this.#counting.delete(entity));
    this.#counting.set(entity, counting);
    return counting;
  }
}
