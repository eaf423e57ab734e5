import { describe, expect, it } from 'vitest';
import { actor } from '../../../src/core/actor/actor.ts';
import type { Limits } from '../../../src/core/platform/limits.ts';
import type { Pid } from '../../../src/core/term/identifiers.ts';
import { World } from './world.ts';

const MIB = 1024 * 1024;

/** Starts a process that handles no message until the test calls `release`, and two processes that send messages to it. */
async function scene(limits: Partial<Limits> = {}) {
  const world = new World();
  const system = world.start('a@one', {
    limits: { mailboxMessages: 1_000, mailboxBytes: 64 * MIB, ...limits },
  });
  let release = (): void => {};
  const Slow = actor('slow', () => ({
    work: () =>
      new Promise<void>((resolve) => {
        release = resolve;
      }),
    note: () => {},
  }));
  const Feeder = actor('feeder', (self, to: Pid) => ({
    feed: (count: number, message: () => unknown) => {
      for (let i = 0; i < count; i += 1) self.send(to, message());
    },
  }));
  const slow = system.spawn(Slow, [], { name: 'stock' });
  const [main, other] = [1, 2].map(() => system.spawn(Feeder, [slow]));
  const feed = async (pid: Pid | undefined, count: number, message: () => unknown = () => 'hello') => {
    system.tell(system.outside, pid!, 'feed', [count, message]);
    await world.clock.advance(0);
  };
  const block = async () => {
    system.tell(system.outside, slow, 'work', []);
    await world.clock.advance(0);
  };
  await block();
  const lines = () => world.log.map(({ code, message }) => `${code} ${message}`);
  return { world, system, slow, main, other, feed, block, release: () => release(), lines };
}

describe('the warning about a long mailbox', () => {
  it('is logged once, with the length and the main sender', async () => {
    const { feed, main, other, lines, slow, system } = await scene();
    await feed(other, 700);
    expect(lines()).toEqual([]);
    await feed(main, 298);
    await feed(other, 1);
    expect(lines()).toEqual([]);
    await feed(main, 2_500);
    expect(lines()).toHaveLength(1);
    expect(lines()[0]).toMatch(
      /^MAILBOX_GROWING .*\(slow, registered as stock\).* 1000 .* 1 MiB.* 61% .*\(feeder\)/,
    );
    expect(lines()[0]).toContain(`from ${system.lookup(main!)!.describe()}`);
    expect(lines()[0]).toContain('pool.map()');
    expect(system.info(slow)!.messageQueueLength).toBe(3_499);
  });

  it('is repeated when the mailbox is four times as long, or was short and is long again, but at most once a minute', async () => {
    const { feed, block, release, main, lines, world } = await scene();
    await feed(main, 1_000);
    expect(lines()).toHaveLength(1);
    await world.clock.advance(60_000);
    await feed(main, 2_999);
    expect(lines()).toHaveLength(1);
    await feed(main, 1);
    expect(lines()).toHaveLength(2);
    for (const count of [2, 3]) {
      release();
      await world.clock.advance(0);
      await block();
      await feed(main, 1_000);
      expect(lines()).toHaveLength(count);
      if (count === 2) await world.clock.advance(60_000);
    }
  });

  it.each([
    ['bytes', () => new Uint8Array(MIB)],
    ['text in an object in a list', () => [{ page: 'x'.repeat(MIB) }]],
    [
      'many small values',
      () => Array.from({ length: MIB / 64 }, () => ({ a: 1, b: 2, c: 3, d: 4, e: 5, f: 6, g: 7 })),
    ],
  ])('comes earlier when the messages are large: %s', async (_what, message) => {
    const one = message();
    const { feed, main, lines } = await scene({ mailboxMessages: 100_000 });
    await feed(main, 60, () => one);
    expect(lines()).toEqual([]);
    await feed(main, 40, () => one);
    expect(lines()).toHaveLength(1);
  });

  it('does not run getters and proxies in the messages that it measures', async () => {
    const { feed, main, lines } = await scene({ mailboxMessages: 128 });
    const called: string[] = [];
    const trap = new Proxy(
      {},
      { get: () => called.push('get'), ownKeys: () => [String(called.push('keys'))] },
    );
    const nested = {
      trap,
      get lazy() {
        return called.push('getter');
      },
    };
    await feed(main, 128, () => nested);
    expect(lines()).toHaveLength(1);
    expect(called).toEqual([]);
  });
});
