/**
 * The record of one run of a task. It knows nothing of the user's code, and reads no clock.
 *
 * Each write has the head, so that has only the latest records of steps. The others are in the feed of the
 * task, where a later record of a step replaces an earlier one. Releases up to 0.1.0 read it the same way.
 */

import { strict as assert } from 'node:assert';
import { type CallContext, contextFrom } from '../../platform/call-context.ts';
import { labelOf, type StepEnd, type StepRecord, type StoredTask } from '../../storage/stored-tasks.ts';
import { capture } from '../state/shadow.ts';

/**
 * Steps that have ended leave the head when they are this many, or this large. Open ones: when they are more.
 */
const RECENT_STEPS = 8;
const RECENT_BYTES = 2_000;

export type Head = Omit<StoredTask, 'steps'>;

export class Run {
  /** By index. A record never changes, because a write may still need it. */
  readonly steps: StepRecord[] = [];
  /** The indexes of the steps that have not ended. */
  readonly open = new Set<number>();
  /** Those of them that the next commit point must look at. */
  readonly touched = new Set<number>();
  /** Those of them that wait for a child. */
  readonly children = new Set<number>();
  readonly context: CallContext | undefined;
  /** Whether the storage lacks something. */
  hasChanged = false;
  #head: Head;
  /** The indexes of each name. */
  readonly #named = new Map<string, number[]>();
  /** The steps that have ended, and are still in the head. */
  #recent: StepRecord[];
  #recentBytes = 0;
  /** The open steps whose latest record is only in the head. */
  readonly #recentOpen = new Set<number>();
  /** The open step that has failed most often. The tools find it in the head. */
  #failing: StepRecord | undefined;
  #nextOrder = 0;

  /** @param all - with the steps that have left the head */
  constructor({ steps, ...head }: StoredTask, all: readonly StepRecord[]) {
    this.#head = head;
    this.context = contextFrom(head.context);
    for (const step of all) this.#put(step);
    this.#recent = steps.filter(({ end }) => end !== undefined);
    for (const { index, end } of steps) if (end === undefined) this.#recentOpen.add(index);
  }

  get head(): Head {
    return this.#head;
  }

  /** An undefined value removes its field. */
  change(fields: { readonly [Name in keyof Head]?: Head[Name] | undefined }): void {
    const entries = Object.entries(fields) as [keyof Head, unknown][];
    if (entries.every(([name, value]) => this.#head[name] === value)) return;
    const all = Object.entries({ ...this.#head, ...fields });
    this.#head = Object.fromEntries(all.filter(([, value]) => value !== undefined)) as unknown as Head;
    this.hasChanged = true;
  }

  find(name: string, count: number): StepRecord | undefined {
    return this.steps[this.#named.get(name)?.[count - 1] ?? -1];
  }

  openSteps(): StepRecord[] {
    return Array.from(this.open, (index) => this.steps[index]!);
  }

  #put(step: StepRecord): void {
    const { index, name, count, end, failures = 0 } = step;
    assert(index <= this.steps.length, 'the steps of a run have no gaps');
    if (index === this.steps.length) {
      if (count === 1) this.#named.set(name, [index]);
      else this.#named.get(name)!.push(index);
    }
    this.steps[index] = step;
    if (this.#failing?.index === index) this.#failing = undefined;
    if (step.awaits) this.children.add(index);
    else this.children.delete(index);
    if (end === undefined) {
      this.open.add(index);
      if (failures > 0 && failures >= (this.#failing?.failures ?? 0)) this.#failing = step;
    } else {
      this.open.delete(index);
      this.#nextOrder = Math.max(this.#nextOrder, end.order + 1);
    }
  }

  /** Adds an open step, or replaces its record. */
  record(step: StepRecord): void {
    assert(this.steps[step.index]?.end === undefined, 'a step that has ended never changes');
    this.#put(step);
    this.touched.add(step.index);
    this.#recentOpen.add(step.index);
    this.hasChanged = true;
  }

  end(index: number, end: Omit<StepEnd, 'order'>): void {
    const { dueMs: _, awaits: __, asksMs: ___, sinceMs, ...open } = this.steps[index]!;
    // A call that was given up may still have a child.
    const step = {
      ...open,
      ...(end.outcome === 'exhausted' && sinceMs && { sinceMs }),
      end: { order: this.#nextOrder, ...end },
    };
    this.record(step);
    this.#recentOpen.delete(index);
    this.#recent.push(step);
    if (end.value !== undefined) this.#recentBytes += capture([end.value], undefined, 'result').bytes;
  }

  /** Returns the records that leave the head now. */
  takeOlder(): StepRecord[] {
    const open = this.#recentOpen.size > RECENT_STEPS ? this.#takeOpen() : [];
    if (this.#recent.length < RECENT_STEPS && this.#recentBytes < RECENT_BYTES) return open;
    this.#recentBytes = 0;
    return open.concat(this.#recent.splice(0));
  }

  #takeOpen(): StepRecord[] {
    const steps = Array.from(this.#recentOpen, (index) => this.steps[index]!);
    this.#recentOpen.clear();
    return steps;
  }

  /** Returns all records, for a feed that begins anew. */
  takeAll(): readonly StepRecord[] {
    this.#recentOpen.clear();
    [this.#recent, this.#recentBytes] = [[], 0];
    return this.steps;
  }

  stored(): StoredTask {
    const { status, step: label } = this.#head;
    const stuck = status === 'stuck' ? this.openSteps().find((one) => labelOf(one) === label) : undefined;
    const shown = this.open.size <= RECENT_STEPS ? this.open : [this.open.values().next().value];
    const open = new Set([...shown, ...this.#recentOpen, this.#failing?.index, stuck?.index]);
    open.delete(undefined);
    return { ...this.#head, steps: [...this.#recent, ...Array.from(open, (index) => this.steps[index!]!)] };
  }
}
