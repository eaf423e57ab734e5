import { describe, expect, it } from 'vitest';
import { StrategyScope } from '../../../src/core/discovery/strategy-scope.ts';
import type { DatagramSocket } from '../../../src/core/platform/index.ts';
import { world } from './virtual.ts';

/** Each strategy of discovery has a `StrategyScope`. When the strategy ends, it closes the sockets and timers that are still open. */
describe('StrategyScope', () => {
  it('closes a socket that opens only after the end of the strategy, and closes it only once', async () => {
    let closes = 0;
    let open = (_socket: DatagramSocket): void => {};
    const { env } = world({
      datagrams: {
        open: () =>
          new Promise((resolve) => {
            open = resolve;
          }),
      },
    });
    const scope = new StrategyScope(env, () => {});
    const opening = scope.env.datagrams.open({ family: 'IPv4', port: 1 }, { message() {}, error() {} });
    scope.end();
    open({ close: () => void closes++ } as DatagramSocket);
    const late = await opening;
    expect(closes).toBe(1);
    late.close();
    expect(closes).toBe(1);
  });

  it('clears its own timers when it ends, and never the timers of other code', async () => {
    const { env, clock } = world();
    const scope = new StrategyScope(env, () => {});
    const fired: string[] = [];
    const foreign = env.clock.setTimeout(() => void fired.push('foreign'), 10);
    scope.env.clock.clearTimeout(foreign);
    const cleared = scope.env.clock.setTimeout(() => void fired.push('cleared'), 10);
    scope.env.clock.clearTimeout(cleared);
    scope.env.clock.setTimeout(() => void fired.push('kept'), 10);
    scope.env.clock.setTimeout(() => void fired.push('ended'), 20);
    await clock.advance(15);
    scope.end();
    scope.env.clock.setTimeout(() => void fired.push('late'), 10);
    await clock.advance(50);
    expect(fired).toEqual(['foreign', 'kept']);
    expect(clock.pending).toBe(0);
  });
});
