/** A restarted node gives its calls the same numbers as before, while the old calls may still be open at their receiver. */
import { describe, expect, it } from 'vitest';
import { actor, at, type Deferred, ReplyError } from '../../../src/index.ts';
import { simulate } from '../../properties/common.ts';

const [CALLER, HOST] = ['caller@a.sim', 'host@b.sim'];

describe.each([
  ['answered', (old: Deferred) => old.reply('old')],
  ['refused', (old: Deferred) => old.fail(new ReplyError('old'))],
])('a call of a restarted node, whose old call is %s late', (_, settle) => {
  async function callTwice() {
    const cluster = simulate(1, { latencyMs: 1 });
    const calls: { deferred: Deferred; signal: AbortSignal }[] = [];
    const Desk = actor('desk', (self) => ({
      ask: () => void calls.push({ signal: self.callSignal, deferred: self.deferReply() }),
      settleOld: () => settle(calls[0]!.deferred),
      leave: () => self.exit('shutdown'),
    }));
    const host = await cluster.start(HOST);
    const desk = host.client(Desk, host.spawn(Desk, [], { name: 'desk' }));
    const cancel = new AbortController();
    const ends: string[] = [];
    for (const start of [() => cluster.start(CALLER), () => cluster.restart(CALLER)]) {
      const client = (await start()).client(at<typeof Desk>(HOST, 'desk'), {
        timeout: Infinity,
        signal: cancel.signal,
      });
      client.ask().then(
        () => ends.push('answered'),
        (error) => ends.push(error.message),
      );
      await cluster.advance(1_000);
    }
    await cluster.run(desk.settleOld());
    await cluster.advance(1_000);
    expect([calls.length, ends]).toEqual([2, []]);
    return { cluster, desk, calls, cancel, ends, [Symbol.dispose]: () => cluster[Symbol.dispose]() };
  }

  it('fails when its actor ends', async () => {
    using w = await callTwice();
    w.desk.leave().catch(() => {});
    await w.cluster.advance(1_000);
    expect(w.ends).toEqual([expect.stringContaining('exited (shutdown)')]);
  });

  it('can be cancelled', async () => {
    using w = await callTwice();
    w.cancel.abort();
    await w.cluster.advance(1_000);
    expect(w.calls[1]!.signal.aborted).toBe(true);
  });
});
