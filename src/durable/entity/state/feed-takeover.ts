/** Finds a feed in a state that an `onSave` version of the entity has stored. `self.feed()` takes it over. */
import { isPlain } from '../../../core/checks.ts';
import type { FeedState } from '../key/feed-interface.ts';

/** Old stored states have these names, so they must not follow a change of `FeedState`. */
const FEED_STATE = ['first', 'events', 'writers'] as const;

function isFeedState(value: unknown): value is FeedState<unknown> {
  const { first, events, writers } = (isPlain(value) ? value : {}) as Partial<FeedState<unknown>>;
  return Number.isInteger(first) && Array.isArray(events) && Array.isArray(writers);
}

/**
 * Takes the result of `feed.state()` out of a state: from the field with the name of the feed, or the whole
 * state if it was nothing else. Fields of the `initial` state stay.
 */
export function takeFeed(
  state: Record<string, unknown>,
  name: string,
  initial: object,
): FeedState<unknown> | undefined {
  const field = Object.hasOwn(state, name) ? state[name] : undefined;
  if (isFeedState(field) && !Object.hasOwn(initial, name)) {
    delete state[name];
    return field;
  }
  const whole = { first: state.first, events: state.events, writers: state.writers };
  if (!isFeedState(whole) || FEED_STATE.some((key) => Object.hasOwn(initial, key))) return undefined;
  for (const key of FEED_STATE) delete state[key];
  const { keep } = state;
  if (typeof keep !== 'number' || Object.hasOwn(initial, 'keep')) return whole;
  delete state.keep;
  return { ...whole, keep };
}
