/** The process of the one key in `world.ts`. It does at once what `host/keys/key-process.ts` does with promises. */

import type { KeyEvent, KeyMachine } from '../../../../src/durable/entity/key/key-machine.ts';
import { survivor } from '../../../../src/durable/entity/key/survivor.ts';
import { type Envelope, ONLY_IF_STORED } from '../../../../src/durable/storage/formats/envelope.ts';

export interface Call {
  readonly number: number;
  readonly from: 'a' | 'b' | 'c';
}

export interface Run {
  /** The numbers of the handled calls. Undefined before the setup. */
  state: readonly number[] | undefined;
  token: number;
  readonly mailbox: Call[];
  /** Set by the action `open`. */
  states: readonly Envelope[] | undefined;
  mustCheck: boolean;
  /** Whether it is in a long method. */
  isBlocked: boolean;
}

export const newRun = (): Run => ({
  state: undefined,
  token: 0,
  mailbox: [],
  states: undefined,
  mustCheck: false,
  isBlocked: false,
});

export interface Stored {
  state: readonly number[] | undefined;
  token: number;
}

interface Surroundings {
  readonly storage: Stored | undefined;
  readonly hasLease: boolean;
  step(event: KeyEvent): void;
  answer(call: Call): void;
  redeliver(call: Call): void;
}

export const RULES = { key: 'key', options: {}, report: () => {} };

const envelopeOf = (state: readonly number[] | undefined): Envelope | undefined =>
  state && { state, version: 1, alarms: {} };

/** Does one piece of work. Returns false if there is none. */
export function work(machine: KeyMachine<Run>, around: Surroundings): boolean {
  const { process: run, phase } = machine;
  if (run === undefined || run.isBlocked) return false;
  if (phase === 'opening') open(machine, run, around);
  else if (phase === 'leaving') leave(machine, run, around);
  else if (phase !== 'running') return false;
  else if (run.mustCheck) {
    run.mustCheck = false;
    if (isFenced(run, around)) around.step({ type: 'order', why: 'merge' });
  } else if (run.mailbox.length === 0) return false;
  else if (around.hasLease) handle(run, run.mailbox.shift()!, around);
  else around.step({ type: 'lease over' });
  return true;
}

const isFenced = ({ token }: Run, { storage }: Surroundings): boolean =>
  storage !== undefined && token !== storage.token;

function open({ order }: KeyMachine<Run>, run: Run, { storage, step }: Surroundings): void {
  if (storage !== undefined) run.token = ++storage.token;
  const chosen = survivor(run.states!, RULES, storage && { state: envelopeOf(storage.state), isCopy: false });
  run.states = undefined;
  if (chosen !== ONLY_IF_STORED) run.state = (chosen?.state as number[] | undefined) ?? [];
  else if (order === undefined) step({ type: 'order', why: 'removed' });
  if (storage !== undefined && chosen?.state !== undefined) storage.state = run.state;
  step({ type: 'opened' });
}

function handle(run: Run, call: Call, around: Surroundings): void {
  // The call fails, and the next process loads the newer state.
  if (isFenced(run, around)) {
    around.step({ type: 'order', why: 'fenced' });
    return;
  }
  run.state = [...run.state!, call.number];
  if (around.storage !== undefined) around.storage.state = run.state;
  around.answer(call);
}

function leave({ order }: KeyMachine<Run>, run: Run, around: Surroundings): void {
  let state = order === 'removed' ? ONLY_IF_STORED : envelopeOf(run.state);
  if (around.storage !== undefined && run.state !== undefined) {
    const mark = isFenced(run, around) ? { isFenced: true } : { isStored: true };
    state = order === 'merge' || order === 'conflict' ? { ...state!, ...mark } : undefined;
  }
  around.step({ type: 'left', state });
  for (const call of run.mailbox) around.redeliver(call);
}
