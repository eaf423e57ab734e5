/** Wraps the setup of each entity and singleton in another function, as a user's helper for logging would. */
import { types } from 'node:util';
import { assert, vi } from 'vitest';

vi.mock(import('../../src/durable/entity/entity.ts'), async (original) => {
  const wrap = (given: unknown) =>
    typeof given === 'function' && !('behave' in given) ? (...args: unknown[]) => given(...args) : given;
  const wrapping = <F extends object>(define: F): F =>
    new Proxy(define, { apply: (real, _, args) => Reflect.apply(real as never, undefined, args.map(wrap)) });
  const real = await original();
  return { ...real, entity: wrapping(real.entity), singleton: wrapping(real.singleton) };
});

assert(types.isProxy((await import('../../src/index.ts')).entity), 'the path above must be that of entity()');
