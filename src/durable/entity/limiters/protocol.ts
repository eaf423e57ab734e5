/** The messages between a step and its limiter. Outboxes store them, so keep their names and arguments. */
import { OWN_METHOD } from '../../../core/process/index.ts';

/**
 * To the limiter: `(holder, isRepeat, mayBeDuplicate)`. `isRepeat`: the step has waited for long, and asks
 * again. The outbox adds `mayBeDuplicate`: whether it may have delivered this very message before.
 */
export const ASK = `${OWN_METHOD}ask`;
/**
 * To the limiter: `(permitId, hasBegun)`. The answer says whether the permit is still held, or is
 * `PAUSED`. A rate counts starts, so this message and the next tell whether the attempt has begun.
 */
export const RENEW = `${OWN_METHOD}renew`;
/** The permit is still held, but its attempt must not begin any more. */
export const PAUSED = 'paused';
/** To the limiter: `(permitId, mayHaveBegun)`. This also withdraws a request. */
export const RELEASE = `${OWN_METHOD}release`;
/** To the step's key: `(holder, grant, mayBeDuplicate)`. */
export const GRANTED = `${OWN_METHOD}granted`;

/**
 * A limiter takes back a permit that nobody has renewed for this long. It must exceed `LOST_MS` of
 * `permit.ts` in each release that may be connected, or two attempts would run with one permit.
 */
export const RETURNS_MS = 30_000;

/** The step that wants a permit. */
export interface Holder {
  /** The step's key, such as `order/42`. */
  readonly address: string;
  readonly task: string;
  /** The id of the run, and the index of the step in that run. */
  readonly run: string;
  readonly index: number;
  /** Numbers the step's requests from 1, because each attempt needs a permit of its own. */
  readonly count: number;
  /** The name of the step, for the log. */
  readonly label: string;
  /** The `place` of an earlier grant that the step has not used up. The step returns to that place. */
  readonly place?: number;
}

export interface Grant {
  /** The limiter's key. */
  readonly limiter: string;
  /** When the permit was granted, in milliseconds since 1970. */
  readonly atMs: number;
  /** Whether the limiter wants to know when the attempt has begun. */
  readonly hasRate: boolean;
  /** The step's number in the queue. A stored grant may lack it. */
  readonly place?: number;
}

/** Names one request, and the permit that answers it. Both sides compute it, and the limiter stores it. */
export const permitIdOf = ({ run, index, count }: Pick<Holder, 'run' | 'index' | 'count'>): string =>
  `${run}-${index}-${count}`;
