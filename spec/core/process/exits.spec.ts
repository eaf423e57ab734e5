import { describe, expect, it } from 'vitest';
import type { Self } from '../../../src/core/process/self.ts';
import { settled, World } from './world.ts';

describe('the end of a process', () => {
  it('rejects the promises of the methods of `self`, aborts `self.signal`, and makes later calls of these methods fail', async () => {
    const system = new World().start('a@one');
    const seen: unknown[] = [];
    const other = system.spawn(async (self: Self) => self.receive(() => false), []);
    const pid = system.spawn(async (self: Self) => {
      self.signal.addEventListener('abort', () => seen.push('aborted'));
      const call = self.call(other, 'get').catch((error) => seen.push(['call', error.code]));
      await self.receive().catch((error) => seen.push(['receive', error.code, error.reason]));
      await call;
      try {
        self.send(other, 1);
      } catch (error) {
        seen.push(['send', (error as { code: string }).code]);
      }
      await self.receive().catch((error) => seen.push(['again', error.code]));
    }, []);
    await settled();
    system.exit(pid, 'boom');
    await settled();
    expect(seen).toEqual([
      'aborted',
      ['call', 'ExitError'],
      ['receive', 'ExitError', 'boom'],
      ['send', 'ExitError'],
      ['again', 'ExitError'],
    ]);
  });

  it('is logged once if the process crashes, and not at all if it exits otherwise', async () => {
    const world = new World();
    const system = world.start('a@one');
    const crash = system.spawn(async (self: Self) => {
      await self.receive();
      throw new Error('once');
    }, []);
    const linked = system.spawn(async (self: Self) => {
      self.link(crash);
      await self.receive();
    }, []);
    const killed = system.spawn(async (self: Self) => self.receive(), []);
    await settled();
    system.send(crash, 'go on');
    system.exit(killed, 'kill');
    await settled();
    expect(system.isAlive(linked)).toBe(false);
    expect(world.log.map((record) => record.level)).toEqual(['error']);
    expect(world.log[0]?.message).toContain('Error: once');
    expect(system.telemetry.counter('process.exit')).toBe(3);
  });

  it('comes after the end of all processes that started later, if the node stops, and is forced if it takes too long', async () => {
    const world = new World();
    const system = world.start('a@one');
    const order: string[] = [];
    for (const name of ['first', 'second']) {
      const pid = system.spawn(async (self: Self) => {
        self.trapExit = true;
        await self.receive();
        order.push(`${name} cleans up`);
      }, []);
      void system.ended(pid).then(() => order.push(`${name} ended`));
    }
    const stubborn = system.spawn(async (self: Self) => {
      self.trapExit = true;
      for await (const message of self) void message;
    }, []);
    void system.ended(stubborn).then((reason) => order.push(`stubborn ${String(reason)}`));
    const call = system.askTerm(stubborn, 'get').catch((error) => order.push(`call ${error.reason}`));
    await settled();
    const stopped = system.stop();
    await world.clock.advance(1_000);
    expect(order).toEqual([]);
    await world.clock.advance(4_000);
    await stopped;
    await call;
    expect(order.filter((line) => line.includes('cleans up'))).toEqual([
      'second cleans up',
      'first cleans up',
    ]);
    expect(order).toContain('stubborn killed');
    expect(order).toContain('call killed');
    expect(system.count).toBe(0);
    expect(world.clock.pending).toBe(0);
    expect(() => system.spawn(() => {}, [])).toThrow('stopping');
  });
});
