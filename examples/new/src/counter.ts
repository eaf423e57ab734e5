import { entity } from 'beamish';

/**
 * An entity is an actor with a key, such as one per customer. For each key, one process runs in the whole cluster. It handles one call at
 * a time, so it needs no locks. The caller gets the answer when the new state is stored.
 */
export const Counter = entity('counter', { state: { count: 10 } }, (self) => ({
  add: (by: number) => (self.state.count += by),
}));
