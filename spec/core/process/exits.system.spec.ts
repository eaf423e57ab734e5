import { expect, it } from 'vitest';
import type { Self } from '../../../src/core/process/self.ts';
import type { Pid } from '../../../src/core/term/identifiers.ts';
import { settled, World } from './world.ts';

it('the end of a process also ends 100,000 linked processes, without a stack overflow', {
  tags: 'slow',
}, async () => {
  const system = new World().start('a@one');
  let last: Pid | undefined;
  const first = system.spawn(async (self: Self) => self.receive(), []);
  for (let i = 0; i < 100_000; i += 1) {
    const previous: Pid = last ?? first;
    last = system.spawn(async (self: Self) => {
      self.link(previous);
      await self.receive();
    }, []);
  }
  while (system.info(last!)?.links.length !== 1) await settled();
  expect(system.count).toBe(100_001);
  system.exit(first, 'boom');
  expect(system.count).toBe(0);
});
