/** The words of the messages that `index.ts` lists. */

import type { FeedPosition, FeedProgress } from '../../inbox.ts';
import { atom } from '../../term/atom.ts';
import { Pid } from '../../term/identifiers.ts';
import { Tuple } from '../../term/tuple.ts';
import { asService } from '../as-service.ts';
import type { Behaviour } from '../process.ts';
import type { AnyActor } from '../types.ts';

export const STREAM = atom('$stream');
export const MORE = atom('more');
export const FROM = atom('from');
export const STOP = atom('stop');
export const ITEM = atom('item');
export const AT = atom('at');
export const DONE = atom('done');
export const ERROR = atom('error');
export const BROWSER = atom('browser');
export const POSITIONS = atom('positions');
export const CHANGES = atom('changes');
export const CODES = atom('codes');
export const SKIPPED = atom('skipped');
export const SHARE = atom('share');
export const PASS = atom('pass');
export const TOPIC = atom('topic');

export const isHandle = (value: unknown): value is Tuple =>
  typeof value === 'object' &&
  value instanceof Tuple &&
  value.elements[0] === STREAM &&
  value.elements[1] instanceof Pid;

export const producerOf = (handle: Tuple): Pid => handle.elements[1] as Pid;

export const isStream = (value: unknown): value is AsyncIterable<unknown> =>
  typeof value === 'object' &&
  value !== null &&
  typeof (value as Partial<AsyncIterable<unknown>>)[Symbol.asyncIterator] === 'function';

/** Marks the iterators of streams that resume. */
export const RESUMES: unique symbol = Symbol.for('beamish.resumes') as never;

export interface Resumable extends Partial<FeedProgress> {
  /** The entity and the key at which a reader repeats its call. Empty if the stream ends with its process. */
  readonly [RESUMES]: string;
  /** True after `filter` or `map`. Such a stream may show the state, and its errors end only itself. */
  readonly runsUserCode?: boolean;
  /** True if the items are lost that come while the reader repeats its call. */
  readonly isTopic?: boolean;
  /** True if the reader repeats its call also after `self.remove()`. */
  readonly outlivesRemoval?: boolean;
  /** Goes on after this position. `missed` then counts from 0 again. */
  seek?(position: FeedPosition): void;
  /** Takes back the last item, which cannot be sent, to give it in another form. */
  takeBack?(item: unknown): void;
}

/** The iterator of a stream whose items are the same for all readers, so that browsers can share them. */
export interface Shareable {
  /** The same object for all these readers. */
  readonly origin: object;
  /** Of a list of users: the id of the reader's own user. */
  readonly userId?: string;
  /** Of a feed: the number of the last event that readers may get. */
  readonly newest?: number;
  readonly isOver: boolean;
  onClose: (() => void) | undefined;
  /** Returns the stream for a relay. It belongs to no user. */
  forRelay(): AsyncIterable<unknown>;
  /** Of a list of users: its own reader understands a `ListChange` in place of a list. */
  giveChanges?(): void;
  /** The reader gets its items from a relay. With a feed, it has got the events up to this number. */
  pass(number: number): void;
}

/** An item of the stream that a relay reads of a list of users. Those who come are added at the end. */
export type UsersChange = readonly [
  left: readonly string[],
  /** A user that cannot be sent has only an id. */
  came: readonly (readonly [id: string, user?: unknown])[],
  /** False if the next item belongs to the same change. */
  isComplete: boolean,
];

/** A list as a change of the last one: the indexes that have left it, and what is added at its end. */
export type ListChange<T> = { readonly left: readonly number[]; readonly came: readonly T[] };

/** Makes the program of a process that gives each message to a function. */
export function handling(name: string, handle: (message: unknown) => void): AnyActor {
  const behaviour: Behaviour = { init() {}, handle, hasTerminate: false, terminate() {} };
  return asService({ name, behave: () => behaviour } as unknown as AnyActor);
}
