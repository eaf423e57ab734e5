/**
 * The life of one key on one host. It does no I/O and reads no clock: `step` takes an event and returns
 * actions, and `../host/hosted-entity.ts` carries them out.
 *
 * | Phase | What happens | What comes next |
 * |---|---|---|
 * | absent | The key has no process here. | `awaiting lease` when a message or an alarm needs it, `awaiting state` when it moves here |
 * | awaiting state | A process collects calls. The previous host has not sent the state yet. | `awaiting lease`, or `leaving` if it got an order meanwhile |
 * | awaiting lease | The process starts no code of the user, because another host may own the key. | `opening`, or `running` if it ran before, or `leaving` |
 * | opening | It reads the storage, chooses its state (`survivor` in `survivor.ts`), and runs the setup. | `running`, or `leaving` if it got an order meanwhile |
 * | running | It handles messages. They reach it without a step of this machine. | `leaving`, `awaiting lease` |
 * | leaving | It finishes the running handler, saves, and runs `onStop`. | `sending` if the key has a new owner, else `absent` or a new process |
 * | sending | The process has ended. Its state has not reached the new owner yet. | `absent`, or a new process if the key comes back |
 *
 * # A move
 *
 * The old host gives its process an order to leave, and names the key's *new owner*. That host starts a
 * process that awaits the state. Each new owner gets exactly one answer from the old host, also if there is
 * no state to send. With a storage, the answer usually only says that the last save is done.
 *
 * If both hosts have run the key, the new owner's process leaves too, and its successor gets both states. If
 * the key moves on before its state has arrived, the host passes that state on.
 *
 * # A crash during a move
 *
 * A process crashes alone, and its host goes on. A host ends with all its processes.
 *
 * - *The old process crashes while it leaves.* Its running and waiting calls fail, and its unsaved changes
 *   are lost, as in each crash. The new owner learns that no state comes (`ONLY_IF_STORED`). It goes on with
 *   the saved state, and without one it starts the key only for a message.
 * - *The new process crashes while it awaits the state.* Its waiting calls fail. The state is not lost:
 *   another process takes its place and awaits it.
 * - *The connection is lost.* The new owner goes on waiting. The old host sends the state again until the new
 *   owner has confirmed it.
 * - *The old host ends.* The new owner goes on with the saved state: at once if it knows of the end, and
 *   otherwise when it has had no answer for as long as a lease lasts.
 * - *The old host has missed the new owner's acceptance*, and keeps the key. The new owner asks for a late
 *   state. When it hears twice that none will come, it stops waiting. (Once is not enough: the answer can
 *   overtake a long state.) If the new owner gives the shard back first, the old host's process goes on.
 * - *The new owner ends.* The old host gives up after the time of a lease. Another host takes the key over
 *   from the new owner, with the saved state.
 */

import { type Envelope, ONLY_IF_STORED } from '../../storage/formats/envelope.ts';
import { LEASE_MS } from '../placement/failure-detector.ts';

export type Phase =
  'absent' | 'awaiting state' | 'awaiting lease' | 'opening' | 'running' | 'leaving' | 'sending';

/** `onStop` gets this word as its reason, and the process exits with `{shutdown, Word}`. */
export type Leave = (typeof LEAVES)[number];
export const LEAVES = [
  'idle',
  'moved',
  'conflict',
  'partition',
  'merge',
  'removed',
  'shutdown',
  'fenced',
] as const;

/**
 * Whether a host will send the state of a key. `runs`: it runs the key, but not for the host that asks. These
 * words go to other hosts, and `../host/protocol.ts` lists them too.
 */
export type Sending = 'sends' | 'runs' | 'none';

export type Answer = Sending | 'no answer';

export type KeyEvent =
  /** A message needs a process. For an alarm, `state` is `ONLY_IF_STORED`. */
  | { readonly type: 'needed'; readonly state?: Envelope | undefined }
  /** This host has taken the key over from a host that runs it. */
  | { readonly type: 'expected'; readonly from: string }
  | { readonly type: 'arrived'; readonly from: string; readonly state: Envelope | undefined }
  /** The host whose state is late has said whether it will send it. */
  | { readonly type: 'answered'; readonly from: string; readonly answer: Answer }
  /** The host has a lease. */
  | { readonly type: 'lease' }
  /** The process has a message, and has found that the lease is over. */
  | { readonly type: 'lease over' }
  /** Other hosts may have run the key, and saved newer states. */
  | { readonly type: 'doubted' }
  /** The storage has answered, and the setup runs. Only entities with an arbiter tell it. */
  | { readonly type: 'read' }
  | { readonly type: 'opened' }
  /** While the process waited for its turn at the storage, the lease has ended or an order has come. */
  | { readonly type: 'not opened'; readonly states: readonly Envelope[] }
  | { readonly type: 'order'; readonly why: Leave; readonly newOwner?: string }
  /** An idle process does not end after all. */
  | { readonly type: 'stays' }
  /** `state` is undefined if the next process needs only the storage. */
  | { readonly type: 'left'; readonly state: Envelope | undefined }
  | { readonly type: 'crashed' }
  | { readonly type: 'sent'; readonly to: string };

export type KeyAction =
  /** Start a process. It waits for `open` or `wake`. */
  | { readonly type: 'start' }
  /** `states` come from earlier processes of the key. */
  | { readonly type: 'open'; readonly states: readonly Envelope[] }
  /** The process may handle messages again. */
  | { readonly type: 'resume' }
  /** The process has an order. */
  | { readonly type: 'wake' }
  /** The process must find out whether its token is still valid. */
  | { readonly type: 'check' }
  | { readonly type: 'send'; readonly to: string; readonly states: readonly Envelope[] };

/** What all keys of an entity have in common. */
export interface Traits {
  /** `copies`: each part of a split cluster has its own saved states. */
  readonly storage: 'none' | 'shared' | 'copies';
  readonly merges: boolean;
}

interface KeyAround {
  readonly nowMs: number;
  readonly hasLease: boolean;
  /** Then no process can start. */
  readonly isStopping: boolean;
  readonly traits: Traits;
}

interface Expected {
  readonly from: string;
  readonly sinceMs: number;
  /** Whether that host has said once that it sends no state. The state may have been under way then. */
  readonly isDoubtful: boolean;
  /** When it last answered. */
  readonly heardMs: number;
}

/** Longer than the old host waits for the new owner to accept a move. */
const LATE_MS = 3_000;

const NONE: readonly never[] = Object.freeze([]);
const WITH_PROCESS: readonly Phase[] = ['awaiting state', 'awaiting lease', 'opening', 'running', 'leaving'];

/** All fields are plain, so that a test can copy the machine. `Process` is whatever the driver starts. */
export class KeyMachine<Process = unknown> {
  phase: Phase = 'absent';
  /** The driver sets it at the action `start`. */
  process: Process | undefined = undefined;
  /** Why the process must end. */
  order: Leave | undefined = undefined;
  /** The host that gets the state when the process has ended. */
  newOwner: string | undefined = undefined;
  /** Whether the process has loaded its state and finished its setup. */
  hasOpened = false;
  /** The hosts whose states are on their way here. */
  private expected: readonly Expected[] = NONE;
  /** States that no process has used yet. Without the option `merge`, the first one wins. */
  private states: readonly Envelope[] = NONE;
  /** The host that the last action `send` has not reached yet. */
  private sendsTo: string | undefined = undefined;
  /** In the phase `opening`: whether the event `read` has come. */
  private hasRead = false;

  get hasProcess(): boolean {
    return this.phase !== 'absent' && this.phase !== 'sending';
  }

  get isReading(): boolean {
    return this.phase === 'opening' && !this.hasRead;
  }

  get isExpecting(): boolean {
    return this.expected.length > 0;
  }

  private get hasOtherState(): boolean {
    return this.isExpecting || this.states.length > 0;
  }

  expects(from: string): boolean {
    return this.expected.some((one) => one.from === from);
  }

  /**
   * Whether the process waits to open, has no state, and awaits none from a third host. A doubtful wait does
   * not count, because an answer that is already under way can end it.
   */
  hasNothingFor(host: string): boolean {
    return (
      (this.phase === 'awaiting state' || this.phase === 'awaiting lease') &&
      !this.hasOpened &&
      this.states.every((state) => state === ONLY_IF_STORED) &&
      this.expected.every(({ from, isDoubtful }) => from === host && !isDoubtful)
    );
  }

  /** Returns the hosts to ask whether they will send their states. */
  lateHosts(nowMs: number): string[] {
    return this.expected.flatMap(({ from, sinceMs }) => (nowMs - sinceMs >= LATE_MS ? [from] : []));
  }

  /** Answers a host that awaits the state. */
  sends(to: string): Sending {
    if (this.newOwner === to || this.sendsTo === to) return 'sends';
    return this.hasProcess ? 'runs' : 'none';
  }

  step(event: KeyEvent, around: KeyAround): readonly KeyAction[] {
    switch (event.type) {
      case 'needed':
        this.assert(event, 'absent', 'sending');
        return [...this.sendNow(), ...this.start(listOf(event.state), around)];
      case 'expected':
        return this.expect(event.from, around);
      case 'arrived':
        return this.arrive(event.from, event.state, around);
      case 'answered':
        return this.answered(event.from, event.answer, around);
      case 'lease':
        this.assert(event, 'awaiting lease');
        return this.proceed(around);
      case 'lease over':
        this.assert(event, 'running');
        this.phase = 'awaiting lease';
        return NONE;
      case 'doubted':
        this.assert(event, ...WITH_PROCESS);
        if (around.traits.storage === 'none' || this.isExpecting) return NONE;
        // Only a process that starts finds the copies of the other part, and merges them.
        return around.traits.storage === 'copies' ? this.leave('merge') : [{ type: 'check' }];
      case 'read':
        this.assert(event, 'opening');
        this.hasRead = true;
        return NONE;
      case 'opened':
        this.assert(event, 'opening');
        this.hasOpened = true;
        return this.proceed(around);
      case 'not opened':
        this.assert(event, 'opening');
        this.states = [...event.states, ...this.states];
        return this.proceed(around);
      case 'order':
        return event.newOwner === undefined
          ? this.leave(event.why)
          : this.handOver(event.newOwner, event.why, around);
      case 'stays':
        this.assert(event, 'leaving');
        // Meanwhile, the process may have got another order.
        if (this.order !== 'idle') return NONE;
        this.order = undefined;
        this.phase = 'running';
        return NONE;
      case 'left':
        this.assert(event, 'leaving');
        return this.end(event.state, this.restarts(), around);
      case 'crashed':
        this.assert(event, ...WITH_PROCESS);
        return this.end(ONLY_IF_STORED, this.hasOtherState, around);
      case 'sent':
        if (this.sendsTo === event.to) this.sendsTo = undefined;
        if (this.phase === 'sending' && this.newOwner === undefined && this.sendsTo === undefined)
          this.phase = 'absent';
        return NONE;
      default:
        return event satisfies never;
    }
  }

  private assert({ type }: Pick<KeyEvent, 'type'>, ...phases: readonly Phase[]): void {
    if (!phases.includes(this.phase))
      throw new Error(`a key got the event "${type}" in the phase "${this.phase}". This is a bug of Beamish`);
  }

  // ---- The start ----

  private start(states: readonly Envelope[], around: KeyAround): readonly KeyAction[] {
    if (around.isStopping) return this.forget();
    this.states = states;
    return [{ type: 'start' }, ...this.proceed(around)];
  }

  /** Goes as far as the process can: to its order, or to its next message. */
  private proceed({ hasLease }: KeyAround): readonly KeyAction[] {
    if (this.isExpecting && !this.hasOpened) this.phase = 'awaiting state';
    else if (this.order !== undefined) {
      this.phase = 'leaving';
      return [{ type: 'wake' }];
    } else if (this.hasOpened) {
      const wasPaused = this.phase === 'awaiting lease';
      this.phase = 'running';
      if (wasPaused) return [{ type: 'resume' }];
    } else if (hasLease) {
      const { states } = this;
      this.states = NONE;
      this.phase = 'opening';
      this.hasRead = false;
      return [{ type: 'open', states }];
    } else this.phase = 'awaiting lease';
    return NONE;
  }

  // ---- The state of another host ----

  private expect(from: string, around: KeyAround): readonly KeyAction[] {
    const { nowMs, traits } = around;
    const added = { from, sinceMs: nowMs, heardMs: nowMs, isDoubtful: false };
    if (!this.hasProcess) {
      const sent = this.sendNow();
      this.expected = [added];
      return [...sent, ...this.start(NONE, around)];
    }
    // The key may come back while our process still runs its last method.
    this.newOwner = undefined;
    const isWaiting = this.phase === 'awaiting state';
    // Then the other state can neither be newer than ours, nor be merged with it.
    if (!isWaiting && traits.storage === 'none' && !traits.merges) return NONE;
    this.expected = [...this.expected.filter((one) => one.from !== from), added];
    return isWaiting ? NONE : this.leave('merge');
  }

  private arrive(from: string, state: Envelope | undefined, around: KeyAround): readonly KeyAction[] {
    if (!this.expects(from)) return NONE;
    this.assert({ type: 'arrived' }, 'awaiting state', 'opening', 'leaving', 'sending');
    this.expected = this.expected.filter((one) => one.from !== from);
    this.states = [...this.states, ...listOf(state)];
    if (this.isExpecting) return NONE;
    this.expected = NONE;
    if (this.phase === 'sending') return this.sendNow();
    return this.phase === 'awaiting state' ? this.proceed(around) : NONE;
  }

  private answered(from: string, answer: Answer, around: KeyAround): readonly KeyAction[] {
    const { nowMs } = around;
    if (!this.lateHosts(nowMs).includes(from)) return NONE;
    const { heardMs, isDoubtful } = this.expected.find((one) => one.from === from)!;
    if (answer === 'no answer')
      return nowMs - heardMs < LEASE_MS ? NONE : this.arrive(from, undefined, around);
    // As long as the other host runs the key, a process of ours must not begin without that state.
    const willBegin = this.hasProcess && this.order === undefined;
    const isUseless = answer === 'none' || (answer === 'runs' && !willBegin);
    if (isUseless && isDoubtful) return this.arrive(from, undefined, around);
    this.update(from, { heardMs: nowMs, isDoubtful: isUseless });
    return NONE;
  }

  private update(from: string, change: Partial<Expected>): void {
    this.expected = this.expected.map((one) => (one.from === from ? { ...one, ...change } : one));
  }

  // ---- The end ----

  private handOver(newOwner: string, why: Leave, around: KeyAround): readonly KeyAction[] {
    if (!this.hasProcess) {
      // The process has ended since the move began. The new owner still needs its answer.
      const sent = this.sendNow();
      this.newOwner = newOwner;
      return [...sent, ...this.end(ONLY_IF_STORED, false, around)];
    }
    this.newOwner = newOwner;
    // If our process awaits the state of the new owner, each host would wait for the other.
    return [...this.leave(why), ...this.arrive(newOwner, undefined, around)];
  }

  /** A later order replaces an earlier one. */
  private leave(why: Leave): readonly KeyAction[] {
    this.assert({ type: 'order' }, ...WITH_PROCESS);
    if (why === 'idle' && this.phase !== 'running') return NONE;
    // If the key moves on meanwhile, its next host gets the merged state.
    if (this.order === 'merge' && (why === 'moved' || why === 'conflict')) return NONE;
    this.order = why;
    if (this.phase === 'awaiting state' || this.phase === 'opening') return NONE;
    this.phase = 'leaving';
    return [{ type: 'wake' }];
  }

  /** Whether a process that leaves without a new owner gets a successor at once. */
  private restarts(): boolean {
    const { order } = this;
    if (order === 'fenced') return this.hasOtherState;
    // With `moved` and `conflict`, the key has come back.
    return order === 'merge' || order === 'moved' || order === 'conflict';
  }

  private end(state: Envelope | undefined, restarts: boolean, around: KeyAround): readonly KeyAction[] {
    this.process = undefined;
    this.order = undefined;
    this.hasOpened = false;
    this.states = [...listOf(state), ...this.states];
    if (this.newOwner === undefined) return restarts ? this.start(this.states, around) : this.forget();
    this.phase = 'sending';
    return this.isExpecting ? NONE : this.sendNow();
  }

  /** Sends what this host has to a new owner that still waits. */
  private sendNow(): readonly KeyAction[] {
    const { newOwner: to, states } = this;
    if (to === undefined) return NONE;
    this.newOwner = undefined;
    this.sendsTo = to;
    this.forget();
    return [{ type: 'send', to, states }];
  }

  private forget(): readonly KeyAction[] {
    this.expected = NONE;
    this.states = NONE;
    this.phase = this.sendsTo === undefined ? 'absent' : 'sending';
    return NONE;
  }
}

const listOf = (state: Envelope | undefined): readonly Envelope[] => (state === undefined ? NONE : [state]);
