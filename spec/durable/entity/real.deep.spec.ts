/** Tests entities on five real programs, which are stopped and killed under load. */

import { beforeEach, describe, expect, it } from 'vitest';
import { entityAt, gossip, type Node } from '../../../src/index.ts';
import { compiled } from '../../support/compiled.ts';
import { useNodes } from '../../support/nodes.ts';
import { freeUdpPort } from '../../support/ports.ts';
import { Program } from '../../support/program.ts';
import type { Counter } from './member.ts';

const HOSTS = 5;
const CALLERS = 200;
const PATIENT = { timeout: 60_000 };

const counterAt = (key: number) => entityAt<typeof Counter>('counter', String(key));

describe('entities on five programs', () => {
  let gossipPort: number;
  let caller: Node;

  const nodes = useNodes();
  beforeEach(async () => {
    gossipPort = await freeUdpPort();
    const discovery = gossip({ port: gossipPort, multicastIf: '127.0.0.1' });
    caller = await nodes.start({ discovery });
  });

  const startProgram = async (name: string): Promise<Program> => {
    const ports = [gossipPort, nodes.epmdPort].map(String);
    const program = new Program([process.execPath, compiled('spec/durable/entity/member'), name, ...ports]);
    await program.until((lines) => lines.includes('joined'));
    return program;
  };
  /** Resolves when each program runs some keys. */
  const shared = (names: readonly string[]) =>
    expect
      .poll(async () => {
        const keys = Array.from({ length: 100 }, (_, key) => caller.client(counterAt(-key), PATIENT).where());
        return [...new Set(await Promise.all(keys))].sort();
      })
      .toEqual([...names].sort());
  const callAll = async (count: number, call: (key: number) => Promise<unknown>) => {
    let next = 0;
    const one = async () => {
      while (next < count) {
        next += 1;
        await call(next);
      }
    };
    await Promise.all(Array.from({ length: CALLERS }, one));
  };

  it('lose no call and no state while each program is restarted under 1,000 calls a second', async () => {
    const names = Array.from({ length: HOSTS }, (_, i) => nodes.name(`host${i}`));
    const programs = await Promise.all(names.map(startProgram));
    await shared(names);

    const KEYS = 1_000;
    const errors: unknown[] = [];
    const running = new Set<Promise<unknown>>();
    const begunMs = performance.now();
    let calls = 0;
    const timer = setInterval(() => {
      for (; calls < performance.now() - begunMs; calls += 1) {
        const call = caller
          .client(counterAt(1 + (calls % KEYS)), PATIENT)
          .add()
          .catch((error) => errors.push(error))
          .finally(() => running.delete(call));
        running.add(call);
      }
    }, 5);
    for (const [i, program] of programs.entries()) {
      expect(await program.end('SIGTERM')).toEqual([null, 'SIGTERM']);
      programs[i] = await startProgram(names[i]!);
    }
    clearInterval(timer);
    await Promise.all(running);
    expect(errors).toEqual([]);

    let sum = 0;
    await callAll(KEYS, async (key) => {
      const count = await caller.client(counterAt(key), PATIENT).add();
      sum += count - 1;
    });
    expect(sum).toBe(calls);
  });

  it('answer for all of 100,000 keys after one of the programs was killed', async () => {
    const KEYS = 100_000;
    const names = Array.from({ length: HOSTS }, (_, i) => nodes.name(`host${i}`));
    const programs = await Promise.all(names.map(startProgram));
    await shared(names);
    await callAll(KEYS, (key) => caller.client(counterAt(key), PATIENT).add());
    await programs[0]!.end('SIGKILL');
    const counts = { kept: 0, lost: 0 };
    await callAll(KEYS, async (key) => {
      let count: number | undefined;
      while (count === undefined) count = await caller.call(counterAt(key), 'add').catch(() => undefined);
      counts[count === 1 ? 'lost' : 'kept'] += 1;
    });
    // The entity has no storage. So the keys of the killed program count from 0 again, and all other keys keep their count.
    expect(counts.kept).toBeGreaterThan(KEYS / 2);
    expect(counts.lost).toBeGreaterThan(0);
  });
});
