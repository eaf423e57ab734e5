import { type Pid, Ref } from '../term/identifiers.ts';

/** Old releases of Erlang keep only 18 bits of the first word of a reference. */
const FIRST_WORD = 0x40000;
const PLAIN = 0;
const CALL = 0xca11;
const CANCEL = 0xca12;
/**
 * Added to the number of a call to a global name, so that the target's node can tell it from a call to a pid.
 * The counter never gets this far.
 */
export const BY_NAME = FIRST_WORD * 2 ** 31;
/**
 * Added likewise if the caller passes the answer on to an *audience* that takes fewer values than a Beamish
 * node. A node that does not know these numbers ignores them.
 */
export const FOR_BROWSER = BY_NAME / 2;
export const FOR_ERLANG = BY_NAME / 4;
/** Added likewise if the call only resumes a stream. */
export const FOR_RESUME = BY_NAME / 8;

export const isOfResume = ({ words }: Ref): boolean => (words[1]! & (FOR_RESUME / FIRST_WORD)) !== 0;

/** Returns the audience that the reference of a call names. */
export function audienceOf({ words }: Ref): 'browser' | 'erlang' | undefined {
  if (words[1]! & (FOR_BROWSER / FIRST_WORD)) return 'browser';
  return words[1]! & (FOR_ERLANG / FIRST_WORD) ? 'erlang' : undefined;
}

/** Whether a Beamish node, this one or another, made the reference for a call. */
export function isOfCall(ref: unknown): ref is Ref {
  return ref instanceof Ref && ref.words[2] === CALL && ref.words.length === 3;
}

export const isOfCallByName = (ref: unknown): ref is Ref => isOfCall(ref) && counterOf(ref) >= BY_NAME;

/** Identifies a monitor on the watcher's node. For calls it is a number, because `ref.key` is slow. */
export function watchKey(watcher: Pid, ref: Ref): string | number {
  const isOwnCall = isOfCall(ref) && ref.node === watcher.node && ref.creation === watcher.creation;
  return isOwnCall ? counterOf(ref) : (ref as Ref).key;
}

const counterOf = ({ words }: Ref): number => words[1]! * FIRST_WORD + words[0]!;

/** Returns the reference of the call that a `cancelRef` cancels. Undefined for other references. */
export function cancelledBy({ node, creation, words }: Ref): Ref | undefined {
  return words[2] === CANCEL && words.length === 3
    ? new Ref(node, creation, [words[0]!, words[1]!, CALL])
    : undefined;
}

/**
 * A reference has a counter in two words, and a third word for the purpose. The third word shows that an
 * answer belongs to a call, even if the call has ended. So a late answer never reaches a mailbox.
 */
export class RefSource {
  readonly #node: string;
  readonly #creation: number;
  #last: number;

  /** @param last - the first reference gets the next number */
  constructor(node: string, creation: number, last = 0) {
    this.#node = node;
    this.#creation = creation;
    this.#last = last;
  }

  next(): number {
    this.#last += 1;
    return this.#last;
  }

  ref(number: number): Ref {
    return this.#make(number, PLAIN);
  }

  callRef(number: number): Ref {
    return this.#make(number, CALL);
  }

  /** Tells another node that the call with this number is cancelled: see `cancel.ts`. */
  cancelRef(number: number): Ref {
    return this.#make(number, CANCEL);
  }

  /** Returns undefined if `ref()` did not make this reference. */
  numberOf(ref: Ref): number | undefined {
    return this.#numberOf(ref, PLAIN);
  }

  /** Returns undefined if `callRef()` did not make this reference. */
  callNumberOf(ref: Ref): number | undefined {
    return this.#numberOf(ref, CALL);
  }

  #make(number: number, purpose: number): Ref {
    return new Ref(this.#node, this.#creation, [
      number % FIRST_WORD,
      Math.floor(number / FIRST_WORD) >>> 0,
      purpose,
    ]);
  }

  #numberOf(ref: Ref, purpose: number): number | undefined {
    const { words } = ref;
    if (words[2] !== purpose || words.length !== 3) return undefined;
    if (ref.creation !== this.#creation || ref.node !== this.#node) return undefined;
    return counterOf(ref);
  }
}
