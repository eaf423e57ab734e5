/**
 * The changes of one key since its last commit point: those of the state, of its other parts, and the
 * outputs at the gate. `commit` makes them one numbered commit point, and `undo` takes them all back.
 * `handlers.ts` says when. It does no I/O and reads no clock.
 */
import { strict as assert } from 'node:assert';
import type { Receipt } from '../../storage/formats/appended.ts';
import { canChange } from '../../storage/formats/storable.ts';
import type { Life } from '../key/life.ts';
import { audit } from './audit.ts';
import { detached } from './detach.ts';
import type { Gate } from './gate.ts';
import { Originals } from './originals.ts';
import { refuseDiscarded, type SinceRemoval } from './removal.ts';
import { capture, copyFrom, isEqual, isSame, restore, type Shadow } from './shadow.ts';
import { leastWeightOf, SPARE_BYTES, weightOfState } from './weight.ts';

/** What a key stores beside its state, such as its feeds, rows, alarms or tasks. */
export interface Part {
  /**
   * Lower ranks commit first, and may change parts of a higher rank while they commit. For example, tasks (0)
   * add to the outbox (1), whose messages are a kept list (2), whose entries are rows (3).
   * @default 0
   */
  readonly rank?: number;
  /** Whether a handler has asked for a change since the last commit point. */
  readonly hasChanges: boolean;
  /** Throws if `self.remove()` would discard what the running handler has just asked for. */
  checkRemoval?(): void;
  /** Called for `self.remove()`. This is a change like any other. */
  remove?(): void;
  /** Returns a function that takes back the later changes. A part without `undo` needs none. */
  savepoint?(): () => void;
  undo?(): void;
  /** Applies the changes, and must not throw. Returns whether the storage lacks something now. */
  commit(): boolean;
  /** Called when the commit point has its number, so that outputs wait for it. */
  committed?(gate: Gate): void;
}

/** `../stateful/weight-limit.ts` implements this. */
export interface Scale {
  /** The limit of the key's weight. */
  readonly maxWeight: number;
  /** The key's weight at the last commit point. */
  readonly weight: number;
  /** @throws LimitError if the key may not grow by so many bytes */
  checkGrowth(bytes: number): void;
  /** @throws LimitError if the runs of the key have no room for results of this weight */
  checkResults(bytes: number): void;
  /** Returns the growth that need not count in a turn of a cancelled run. */
  creditOfCleanup(): number;
}

export interface TransactionOwner {
  readonly life: Life;
  readonly scale: Scale;
  /** Asks for a write of the last commit point, and of this receipt. */
  write(receipt?: Receipt): void;
  stateCommitted(): void;
  removed(): void;
}

/** Returns the receipt of the running call, if it needs one. It must add no change to the transaction. */
export type ReceiptMaker = (hasChanged: boolean) => Receipt | undefined;

/** A moment in a handler. */
export interface Savepoint {
  readonly shadow: Shadow;
  undo(): void;
}

const EMPTY = capture({}, undefined, 'self.state');

export class Transaction {
  /** `self.state`. */
  value: object = EMPTY.object;
  /** As of the last commit point. `new`: nothing has changed yet. `removed`: the process is about to end. */
  existence: 'new' | 'exists' | 'removed' = 'new';
  /** Counts the commit points, also those that have changed nothing. */
  commits = 0;
  /** Whether the parts commit. The conditions of tasks run then. */
  isCommitting = false;
  /** Set while a handler of Beamish runs, until code of the user gets the state. It saves the comparison. */
  isUntouched = false;
  /** Undefined unless the node is strict. */
  readonly originals: Originals | undefined;
  readonly #gate: Gate;
  readonly #owner: TransactionOwner;
  #parts: readonly Part[] = [];
  #shadow = EMPTY;
  /** Set from `self.remove()` until the next commit point, which removes the key. */
  #removal: SinceRemoval | undefined;
  /** The objects that the running handler has committed from outside, and the state before the first. */
  #outside: { readonly objects: Set<object>; readonly before: Shadow } | undefined;
  /** Whether the next commit point has a change that no comparison finds. */
  #mustWrite = false;
  /** The weight that the parts have gained since the last commit point. */
  #growth = 0;

  constructor(gate: Gate, owner: TransactionOwner) {
    this.#gate = gate;
    this.#owner = owner;
    this.originals = owner.life.system.isStrict ? new Originals(owner.life) : undefined;
  }

  /** Within a rank, later parts commit first, so they may use earlier ones there, as tasks use feeds. */
  add<P extends Part>(part: P): P {
    const lower = this.#parts.findLastIndex(({ rank = 0 }) => rank < (part.rank ?? 0));
    // `splice` would reserve space for 16 more.
    this.#parts = this.#parts.toSpliced(lower + 1, 0, part);
    return part;
  }

  /** Sets the loaded state. @param mustWrite - whether the storage has another form, as before an upgrade */
  open(value: object, mustWrite: boolean): void {
    assert(this.#shadow === EMPTY, 'a process loads its state once');
    // `copyOf` has copied the defaults and the result of `upgrade`, apart from errors of the user's classes.
    const mayBeShared = ({ kind, object }: Shadow): boolean => kind === 'other' && canChange(object);
    this.#shadow = detached(capture(value, undefined, 'self.state'), undefined, mayBeShared);
    this.value = this.#shadow.object;
    this.#mustWrite = mustWrite;
  }

  /** The state at the last commit point. */
  get shadow(): Shadow {
    return this.#shadow;
  }

  /** Returns a copy of the state at the last commit point. */
  committedState(): object {
    return copyFrom(this.#shadow) as object;
  }

  /** Compares the whole state, by default with the last commit point. */
  isDirty(since = this.#shadow): boolean {
    return this.value !== since.object || !isSame(since);
  }

  /** Whether an undo would take anything back. */
  hasChanges(): boolean {
    return this.#gate.held > 0 || this.hasUnstored();
  }

  /** Whether the state or a part has changed since the last commit point. */
  hasUnstored(): boolean {
    return this.#hasChangedParts() || this.isDirty();
  }

  #hasChangedParts(): boolean {
    return this.#parts.some(({ hasChanges }) => hasChanges);
  }

  // ---- Weight ----

  get scale(): Scale {
    return this.#owner.scale;
  }

  /**
   * Call this before a change of a part. What the parts change while they commit is never refused.
   * @param bytes - negative if the change frees memory
   * @throws LimitError if the changes alone are too heavy for a key. Otherwise the commit point decides
   */
  grows(bytes: number): void {
    if (this.isCommitting) return;
    const growth = this.#growth + bytes;
    if (growth > this.scale.maxWeight) this.scale.checkGrowth(growth);
    this.#growth = growth;
  }

  /** Refuses a state whose shadow could fill the heap, before that is made. */
  #checkNewState(before: Shadow): void {
    const most = before.weight + this.scale.maxWeight;
    const weight = leastWeightOf(this.value, most);
    if (weight > most) this.scale.checkGrowth(weight - before.weight);
  }

  #checkGrowth(shadow: Shadow, before: Shadow): void {
    const kept = this.isRemoving ? -SPARE_BYTES : weightOfState(shadow);
    const growth = this.#growth + kept - weightOfState(before);
    if (growth > 0) this.scale.checkGrowth(growth);
  }

  // ---- Removal ----

  get isRemoved(): boolean {
    return this.existence === 'removed';
  }

  get isRemoving(): boolean {
    return this.#removal !== undefined;
  }

  remove(): void {
    let shadow: Shadow | undefined;
    try {
      shadow = capture(this.value, this.#shadow, 'self.state');
    } catch {
      // The handler may still repair a state that cannot be stored. Otherwise its commit throws.
    }
    for (const part of this.#parts) part.checkRemoval?.();
    this.#removal = { shadow, added: [] };
    for (const part of this.#parts) part.remove?.();
  }

  /** Called for each new row or event, so that a removal refuses to delete later data. */
  addsTo(kind: 'table' | 'feed', name: string): void {
    const removal = this.#removal;
    if (removal === undefined) return;
    const what = `the ${kind} "${name}"`;
    if (!removal.added.includes(what)) this.#removal = { ...removal, added: [...removal.added, what] };
  }

  /** @throws TypeError after `remove`, for a use that needs the key to stay */
  refuseIfRemoving(what: string): void {
    if (this.isRemoving)
      throw new TypeError(
        `${this.#owner.life.fullKey} cannot ${what} after self.remove(). Call self.remove() last: the end of the handler stores it. To reset the key, assign self.state and clear() its tables instead`,
      );
  }

  // ---- Commit and undo ----

  /**
   * Makes a commit point. All that can throw comes before `commits` rises, so a failure commits nothing.
   * @throws EncodeError if the state or the receipt cannot be stored, LimitError if the key gets too heavy
   */
  commit(receiptFor?: ReceiptMaker): void {
    assert(this.#shadow !== EMPTY, 'nothing commits before the state is loaded');
    const before = this.#shadow;
    const isKept = this.isUntouched && this.value === before.object;
    const checkNew = (): void => this.#checkNewState(before);
    const shadow = isKept ? before : capture(this.value, before, 'self.state', true, checkNew);
    this.#checkGrowth(shadow, before);
    const added = shadow === before ? undefined : audit(shadow, before);
    if (this.#removal !== undefined) refuseDiscarded(this.#owner.life, this.#removal, shadow);
    let hasChanged = this.#mustWrite || !isEqual(shadow, before);
    const receipt = receiptFor?.(hasChanged || this.#hasChangedParts());
    this.commits += 1;
    if (this.isRemoved) {
      // `onStop` of a removed key can still send, but stores nothing.
      this.#gate.passHeld();
      this.undo();
      return;
    }
    if (this.#outside === undefined) this.#outside = added && { objects: added, before };
    else for (const object of added ?? []) this.#outside.objects.add(object);
    this.#shadow = shadow;
    this.#mustWrite = false;
    this.#growth = 0;
    this.isCommitting = true;
    try {
      // A part may add another while it commits, but only one of a higher rank, which this loop still
      // reaches.
      for (let at = 0; at < this.#parts.length; at += 1) if (this.#parts[at]!.commit()) hasChanged = true;
    } finally {
      this.isCommitting = false;
    }
    if (this.#settleExistence(hasChanged) || receipt !== undefined) this.#owner.write(receipt);
    for (const part of this.#parts) part.committed?.(this.#gate);
    if (shadow !== before) this.#owner.stateCommitted();
    this.#gate.passHeld();
  }

  /** Returns whether the storage must change. */
  #settleExistence(hasChanged: boolean): boolean {
    if (this.isRemoving) {
      const existed = this.existence === 'exists';
      this.#removal = undefined;
      this.existence = 'removed';
      this.#owner.removed();
      return existed;
    }
    if (hasChanged) this.existence = 'exists';
    return hasChanged;
  }

  /**
   * Replaces the objects that came from outside the state by copies, so that no two keys share one. This
   * waits for the end of the handler, which may go on changing its objects after `self.save()`.
   */
  detach(needsCopies: boolean): void {
    const outside = this.#outside;
    this.#outside = undefined;
    if (outside === undefined || !needsCopies) return;
    const isOutside = ({ object }: Shadow): boolean => outside.objects.has(object);
    this.#shadow = detached(this.#shadow, outside.before, isOutside, this.originals);
    this.value = this.#shadow.object;
  }

  undo(): void {
    if (this.isDirty()) {
      this.value = restore(this.#shadow) as object;
      // `restore` may create new objects, and a shadow compares objects by identity.
      this.#shadow = capture(this.value, this.#shadow, 'self.state');
    }
    for (const part of this.#parts) part.undo?.();
    this.#removal = undefined;
    this.#growth = 0;
    this.#gate.undo();
  }

  /** @throws EncodeError if the state cannot be stored, LimitError if it is far too heavy */
  savepoint(last?: Savepoint): Savepoint {
    if (last !== undefined) this.#checkNewState(this.#shadow);
    const shadow = capture(this.value, last?.shadow ?? this.#shadow, 'self.state');
    const removal = this.#removal;
    const growth = this.#growth;
    const held = this.#gate.held;
    const commits = this.commits;
    const parts = this.#parts;
    const undos = parts.map((part) => part.savepoint?.());
    return {
      shadow,
      undo: () => {
        assert(commits === this.commits, 'a savepoint ends with the next commit point');
        this.value = restore(shadow) as object;
        for (const part of this.#parts) (undos[parts.indexOf(part)] ?? (() => part.undo?.()))();
        this.#removal = removal;
        this.#growth = growth;
        this.#gate.undo(held);
      },
    };
  }
}
