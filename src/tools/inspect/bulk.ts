/**
 * A *bulk action* retries, reruns or cancels many runs, for the command line and the dashboard. It sends each
 * run its command once, and never forces a retry or a rerun. A command that a key has accepted says little:
 * the run may be stuck again a moment later. So the action then reads the runs, until each has an outcome.
 */

import { messageOf } from '../../core/errors.ts';
import type { Clock } from '../../core/platform/clock.ts';
import type { RerunOutcome } from '../../durable/entity/key/task-commands.ts';
import { INBOX_TASK } from '../../durable/storage/contract/inbox.ts';
import { OTHER_SENDS, taskOfSends } from '../../durable/storage/formats/stored-sends.ts';
import type { Succeeded } from '../../durable/storage/formats/stored-tasks.ts';
import {
  addressText,
  type ClusterTasks,
  hasEnded,
  inParallel,
  nextText,
  outcomeText,
  type RunId,
  type RunRow,
  rerunText,
  succeededText,
  type Timeline,
  type Work,
  whyNoBulkRerun,
} from './tasks.ts';

/** `settle` waits this long for runs that are about to end. */
const SETTLE_MS = 2_000;
const LOOK_PAUSE_MS = 50;
/** A look reads this many of a task's latest steps and runs. */
const READ_RUNS = 50;

/** In the order of a report: what needs an operator comes first. */
const OUTCOMES = ['unknown', 'stuck again', 'failed', 'skipped', 'still at work', 'finished'] as const;

export type BulkCommand = 'retry' | 'rerun' | 'cancel' | 'end';

interface Outcome {
  readonly outcome: (typeof OUTCOMES)[number];
  /** Why, or where the run is. Empty if the outcome says all. */
  readonly detail: string;
  /** Of a run that has not accepted the command: the reason, as a code. */
  readonly reason?: string;
  /** Of a skipped rerun: the steps that it would repeat. */
  readonly succeeded?: Succeeded;
}

type RunOutcome = RunId & Outcome;

export interface BulkReport {
  /** Such as `55 runs: 28 skipped, 27 finished.` */
  readonly summary: string;
  readonly runs: readonly RunOutcome[];
  /** A sentence for each part of the work that the action has not covered. */
  readonly uncovered: readonly string[];
}

interface Entry {
  readonly id: RunId;
  /** Whether the key has accepted the command. */
  isChanged: boolean;
  /** The run whose outcome counts. Undefined means the task's current run. */
  followed: string | undefined;
  state: Outcome;
  /** The earliest time at which the run may go on. Undefined if it cannot be read. */
  nextAt: number | undefined;
}

const AT_WORK: Outcome = { outcome: 'still at work', detail: '' };
/** No list has a send from SQL between its retry and its next failure. So the action keeps looking. */
const NOT_FAILING: Outcome = { outcome: 'finished', detail: 'It has arrived, or is under way' };

const isOpen = ({ isChanged, state }: Entry): boolean =>
  isChanged && (state.outcome === 'still at work' || state.outcome === 'unknown' || state === NOT_FAILING);

export class BulkAction {
  readonly uncovered: string[] = [];
  /** How many commands were accepted, and how many have got no answer. */
  readonly counts = { changed: 0, failed: 0 };
  readonly #command: BulkCommand;
  readonly #clock: Clock;
  readonly #entries: Entry[] = [];

  constructor(command: BulkCommand, clock: Clock) {
    this.#clock = clock;
    this.#command = command;
  }

  /**
   * Sends each run its command. One that fails does not stop the others.
   * @throws the error of `pages`, if nothing has been sent before. A later one is in `uncovered`
   */
  async change(
    cluster: ClusterTasks,
    pages: AsyncIterable<readonly (RunId | Work)[]> | Iterable<readonly (RunId | Work)[]>,
    onProgress: () => void = () => {},
  ): Promise<void> {
    const { length } = this.#entries;
    try {
      for await (const rows of pages)
        await inParallel(rows, async (row) => {
          const id = { entity: row.entity, key: row.key, task: row.task, ...(row.run && { run: row.run }) };
          const entry: Entry = { id, isChanged: false, followed: id.run, state: AT_WORK, nextAt: undefined };
          this.#entries.push(entry);
          try {
            const skipped = await this.#send(cluster, row, entry);
            if (skipped !== undefined) entry.state = { outcome: 'skipped', ...skipped };
            else entry.isChanged = true;
          } catch (error) {
            entry.state = { outcome: 'unknown', reason: 'request failed', detail: messageOf(error) };
            this.counts.failed += 1;
          }
          if (entry.isChanged) this.counts.changed += 1;
          onProgress();
        });
    } catch (error) {
      if (this.#entries.length === length) throw error;
      this.uncovered.push(
        `The remaining runs were not changed, because their list has failed: ${messageOf(error)}`,
      );
    }
  }

  /** Resolves with undefined if the key has accepted the command. */
  async #send(
    cluster: ClusterTasks,
    row: RunId | Work,
    entry: Entry,
  ): Promise<Omit<Outcome, 'outcome'> | undefined> {
    const { id } = entry;
    const command = this.#command;
    if (command !== 'rerun') {
      const result = await cluster.command(id, command, id.run);
      if (result.isApplied) return undefined;
      const why = command === 'retry' ? 'not stuck' : 'ended or cancelled before';
      const reason = result.needsForce ? 'needs force' : why;
      return { reason, detail: `It ${outcomeText(command, result)}` };
    }
    const known = 'kind' in row && row.kind === 'run' ? whyNoBulkRerun(row) : undefined;
    // While a task has no open run, `seen` is the id of its last one.
    const result: RerunOutcome = known
      ? { outcome: known }
      : await cluster.rerun(id, { run: id.run, isForced: false, seen: id.run });
    const { outcome: reason, succeeded, run } = result;
    entry.followed = run;
    if (reason === 'started') return undefined;
    if (reason !== 'needs force') return { reason, detail: `It ${rerunText(result)}` };
    const detail = `A rerun would repeat ${succeededText(succeeded!)}. Check that, and rerun it by itself`;
    return { reason, succeeded: succeeded!, detail };
  }

  get hasOpenRuns(): boolean {
    return this.#entries.some(isOpen);
  }

  /** Reads each run that has no outcome yet. */
  async look(cluster: ClusterTasks, entries = this.#entries.filter(isOpen)): Promise<void> {
    await inParallel(entries, async (entry) => {
      try {
        const all = await cluster.allTimelines(addressText(entry.id), READ_RUNS);
        const { task } = entry.id;
        const now = rowOf(task, all);
        entry.state = !now && task === INBOX_TASK ? NOT_FAILING : this.#outcomeOf(now, entry.followed);
        // A limiter, a slot or a child can end a wait at any moment.
        const hasTime = now?.status === 'waiting' && !(now.kind === 'run' && now.limiter);
        entry.nextAt = (hasTime ? now.dueAt : undefined) ?? 0;
      } catch (error) {
        entry.state = {
          outcome: 'unknown',
          detail: `It was changed, but cannot be read: ${messageOf(error)}`,
        };
        entry.nextAt = undefined;
      }
    });
  }

  /** Looks once at each run, and for a moment longer at those that are about to go on. */
  async settle(cluster: ClusterTasks): Promise<void> {
    const clock = this.#clock;
    const endMs = clock.nowMs() + SETTLE_MS;
    const endAt = clock.wallMs() + SETTLE_MS;
    await this.look(cluster);
    while (clock.nowMs() < endMs) {
      const soon = this.#entries.filter((one) => isOpen(one) && (one.nextAt ?? Infinity) < endAt);
      if (soon.length === 0) return;
      await new Promise<void>((resolve) => clock.setTimeout(resolve, LOOK_PAUSE_MS));
      await this.look(cluster, soon);
    }
  }

  #outcomeOf(now: Timeline | undefined, followed = now?.run): Outcome {
    if (now === undefined) return { outcome: 'finished', detail: 'It is no longer stored' };
    if (now.kind !== 'run') return openOutcome(now, this.#clock.wallMs());
    const ended = now.endedRuns?.find(({ run }) => run === followed);
    if (ended !== undefined) return this.#endOutcome(ended);
    if (now.run === followed)
      return hasEnded(now) ? this.#endOutcome(now) : openOutcome(now, this.#clock.wallMs());
    return this.#command === 'rerun' && now.queued
      ? { outcome: 'still at work', detail: `It is queued behind a run that is ${now.status}` }
      : { outcome: 'finished', detail: 'It is no longer in the history' };
  }

  #endOutcome({ step, error, code, steps }: Pick<RunRow, 'step' | 'error' | 'code' | 'steps'>): Outcome {
    const isCancel = this.#command === 'cancel' || this.#command === 'end';
    if (error === undefined)
      return { outcome: 'finished', detail: isCancel ? 'Its body has returned without an error' : '' };
    // A cancelled run has this code even if a step of its cleanup has failed.
    const isClean =
      code === 'TaskCancelledError' && !steps.some((one) => one.step === step && one.status === 'failed');
    return this.#command !== 'rerun' && isClean
      ? { outcome: 'finished', detail: 'It has ended as cancelled' }
      : { outcome: 'failed', detail: placeText(step, error) };
  }

  get report(): BulkReport {
    const byOutcome = Map.groupBy(this.#entries, ({ state }) => state.outcome);
    const outcomes = OUTCOMES.filter((outcome) => byOutcome.has(outcome));
    const counted = (count: number, what: string): string => `${count.toLocaleString('en')} ${what}`;
    const { length } = this.#entries;
    const parts = outcomes.map((outcome) => counted(byOutcome.get(outcome)!.length, outcome)).join(', ');
    return {
      summary:
        length === 0 ? 'No run matches.' : `${counted(length, length === 1 ? 'run' : 'runs')}: ${parts}.`,
      runs: outcomes.flatMap((outcome) =>
        byOutcome.get(outcome)!.map(({ id, state }) => ({ ...id, ...state })),
      ),
      uncovered: this.uncovered,
    };
  }

  /** The report for scripts. It also says what the keys have answered to the commands. */
  toJSON() {
    const { report } = this;
    const { changed } = this.counts;
    const withReason = (...reasons: string[]) =>
      report.runs.filter(({ reason }) => reasons.includes(reason!));
    const errorOf = ({ entity, key, task, run, detail }: RunOutcome) => ({
      entity,
      key,
      task,
      run,
      error: detail,
    });
    if (this.#command === 'retry') {
      const failed = withReason('request failed', 'needs force').map(errorOf);
      return { retried: changed, unchanged: report.runs.length - changed - failed.length, failed, ...report };
    }
    const skipped: Record<string, number> = {};
    for (const { outcome, reason } of report.runs)
      if (outcome === 'skipped' && reason !== 'needs force') skipped[reason!] = (skipped[reason!] ?? 0) + 1;
    const failed = withReason('request failed').map(errorOf);
    return { changed, skipped, needsForce: withReason('needs force'), failed, ...report };
  }
}

/** A retried send is among `outbox:*` until it fails. Then it has a row of its own again. */
function rowOf(task: string, ofKey: readonly Timeline[]): Timeline | undefined {
  const named = (name: string) => ofKey.find((one) => one.task === name);
  const isOfOutbox = (name: string): boolean => name.startsWith(taskOfSends(''));
  if (task !== OTHER_SENDS) return named(task) ?? (isOfOutbox(task) ? named(OTHER_SENDS) : undefined);
  const sends = ofKey.filter((one) => isOfOutbox(one.task));
  return sends.find(({ status }) => status === 'stuck') ?? sends[0];
}

const placeText = (step: string | undefined, text: string | undefined): string =>
  [step && `At ${step}`, text].filter(Boolean).join(': ');

function openOutcome(work: Timeline, nowMs: number): Outcome {
  const { status, step, error } = work;
  if (status === 'stuck') return { outcome: 'stuck again', detail: placeText(step, error) };
  const next = [error, nextText(work, nowMs)].filter(Boolean).join(', ');
  return { outcome: 'still at work', detail: placeText(step, next) };
}
