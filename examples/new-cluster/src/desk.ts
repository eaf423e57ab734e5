import { actor, child, global, supervisor } from 'beamish';

export const Counter = actor('counter', (self) => {
  let count = 0;
  return {
    next: () => `number ${++count} from ${self.pid.node}`,
    crash: () => {
      throw new Error('a bug');
    },
  };
});

// Restarts its counter after each crash, with a backoff of at most 10 seconds.
export const Desk = supervisor('desk', { maxBackoff: 10_000 }, (name: string) => [
  child(Counter, [], { name: global(name) }),
]);
