import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { EpmdClient } from '../../../src/core/epmd/client.ts';
import { ConnectionError, NameTakenError } from '../../../src/core/errors.ts';
import type { Clock } from '../../../src/core/platform/clock.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import type { Streams } from '../../../src/core/platform/streams.ts';
import { KeeperProcess, makeKeeper, type TestKeeper } from '../../support/epmd/keepers.ts';
import { naming } from '../../support/messages.ts';
import { freePort } from '../../support/ports.ts';

const env = platformEnv();
const LOOPBACK = '127.0.0.1';
const stops: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const stop of stops.splice(0).reverse()) await stop();
});

function keeperOn(...args: Parameters<typeof makeKeeper>): TestKeeper {
  const made = makeKeeper(...args);
  stops.push(() => made.keeper.stop());
  return made;
}

function keeperProcess(epmdPort: number, name: string, port: number): KeeperProcess {
  const made = new KeeperProcess(epmdPort, name, port);
  stops.push(() => made.kill());
  return made;
}

function nextRegistration(name: string): Promise<void> {
  return new Promise((resolve) => {
    const listener = (message: unknown): void => {
      if ((message as { name: string }).name !== name) return;
      unsubscribe('beamish:epmd.registered', listener);
      resolve();
    };
    subscribe('beamish:epmd.registered', listener);
  });
}

const node = (name: string, port = 9100) => ({ name, port, hidden: false });

/** An `EpmdKeeper` keeps its node registered with the port mapper (EPMD), and starts a port mapper if none runs. */
describe('a keeper in mode auto', () => {
  it('works if the operating system cannot list the addresses of this machine', async () => {
    const port = await freePort();
    const interfaces = (): never => {
      throw new ConnectionError('no list');
    };
    const host = { ...env.host, interfaces };
    const owner = keeperOn(port, 'auto', { host });
    await owner.keeper.start(node('one'));
    const guest = keeperOn(port, 'auto', { host, listenHost: undefined });
    await guest.keeper.start(node('two'));
    expect(guest.keeper.role).toBe('guest');
    expect(await guest.keeper.lookup('one', '127.0.0.2')).toMatchObject({ name: 'one' });
  });

  it('starts the port mapper if none runs, and registers its node there', async () => {
    const port = await freePort();
    const { keeper } = keeperOn(port);
    const { creation } = await keeper.start(node('one', 9101));
    expect(creation).toBeGreaterThanOrEqual(4);
    expect(keeper.role).toBe('owner');
    expect(await keeper.names()).toEqual([{ name: 'one', port: 9101 }]);
    expect(await keeper.lookup('one', LOOPBACK)).toMatchObject({
      name: 'one',
      port: 9101,
      nodeType: 77,
      highestVersion: 6,
      lowestVersion: 5,
    });
  });

  it('registers with the port mapper if one runs already', async () => {
    const port = await freePort();
    const owner = keeperOn(port);
    await owner.keeper.start(node('one', 9101));
    const guest = keeperOn(port);
    await guest.keeper.start({ ...node('two', 9102), hidden: true });
    expect(guest.keeper.role).toBe('guest');
    expect(await owner.keeper.lookup('two', LOOPBACK)).toMatchObject({ port: 9102, nodeType: 72 });
    expect(await guest.keeper.names()).toEqual([
      { name: 'two', port: 9102 },
      { name: 'one', port: 9101 },
    ]);
  });

  it('finds the same port mapper as the other keepers if many nodes start at the same time', async () => {
    const port = await freePort();
    const keepers = Array.from({ length: 8 }, () => keeperOn(port).keeper);
    await Promise.all(keepers.map((keeper, index) => keeper.start(node(`n${index}`, 9100 + index))));
    expect(keepers.map((keeper) => keeper.role).sort()).toEqual([...Array(7).fill('guest'), 'owner']);
    expect(await keepers[0]!.names()).toHaveLength(8);
  });

  it('rejects with a clear error if the name is taken', async () => {
    const port = await freePort();
    await keeperOn(port).keeper.start(node('one'));
    const second = keeperOn(port).keeper;
    const failure = await second.start(node('one')).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(NameTakenError);
    expect((failure as Error).message).toMatch(
      naming('"one"', 'already registered', '127.0.0.1', `port ${port}`),
    );
    expect(second.role).toBe('none');
  });

  it('starts a port mapper when the previous one stops', async () => {
    const port = await freePort();
    const owner = keeperOn(port).keeper;
    await owner.start(node('one', 9101));
    const guest = keeperOn(port);
    await guest.keeper.start(node('two', 9102));
    const again = nextRegistration('two');
    await owner.stop();
    await again;
    expect(guest.keeper.role).toBe('owner');
    expect(await guest.keeper.names()).toEqual([{ name: 'two', port: 9102 }]);
    expect(guest.telemetry.counter('epmd.lost')).toBe(1);
    expect(guest.records.filter((record) => record.level === 'warn')).toEqual([]);
  });

  it('starts a port mapper that answers lookups of unknown names only after 1 s, or after 3 s if it replaces another one', async () => {
    // During this time, the nodes that have lost the previous port mapper register with the new one.
    const port = await freePort();
    const delays: number[] = [];
    const clock = {
      ...env.clock,
      setTimeout: (fn: () => void, ms: number) => {
        delays.push(ms);
        return env.clock.setTimeout(fn, ms);
      },
    };
    const owner = keeperOn(port).keeper;
    await owner.start(node('one', 9101));
    const next = keeperOn(port, 'auto', { clock });
    await next.keeper.start(node('two', 9102));
    expect(delays).not.toContain(1_000);
    const again = nextRegistration('two');
    await owner.stop();
    await again;
    expect(delays).toContain(3_000);
    expect(delays).not.toContain(1_000);
    // The lookup also finds a name that is registered while it waits.
    const client = new EpmdClient({ streams: env.streams, clock: env.clock, host: LOOPBACK, port });
    const found = client.lookup('late', LOOPBACK);
    const late = keeperOn(port, 'auto', { clock }).keeper;
    await late.start(node('late', 9103));
    expect(await found).toMatchObject({ port: 9103 });
    const first = keeperOn(await freePort(), 'auto', { clock }).keeper;
    await first.start(node('first'));
    expect(delays.filter((ms) => ms === 3_000)).toHaveLength(1);
    expect(delays).toContain(1_000);
  });

  it('starts a new port mapper when the old one is killed, and lookups never fail meanwhile', async () => {
    const port = await freePort();
    const processes = ['a', 'b', 'c', 'd'].map((name, index) => keeperProcess(port, name, 9201 + index));
    const first = await Promise.all(processes.map((each) => each.registered()));
    // This node is never killed and never runs a port mapper. So its name must be found at any time.
    const watched = keeperOn(port, 'external').keeper;
    await watched.start(node('watched', 9300));

    let isPolling = true;
    const failures: string[] = [];
    const pollLookups = async (): Promise<void> => {
      while (isPolling) {
        const found = await watched.lookup('watched', LOOPBACK).catch((error: Error) => error.message);
        if (typeof found !== 'object') failures.push(String(found));
      }
    };
    const polling = pollLookups();

    let alive = processes;
    for (let round = 1; round <= 3; round++) {
      const owner = alive.find((each) => each.reports.at(-1)?.role === 'owner')!;
      alive = alive.filter((each) => each !== owner);
      const counts = alive.map((each) => each.reports.length + 1);
      const again = nextRegistration('watched');
      await owner.kill('SIGKILL');
      const reports = await Promise.all(alive.map((each, index) => each.registered(counts[index])));
      expect(reports.filter((report) => report.role === 'owner')).toHaveLength(1);
      await again;
    }
    isPolling = false;
    await polling;
    expect(failures).toEqual([]);
    for (const [index, each] of processes.entries())
      expect(new Set(each.reports.map((report) => report.creation))).toEqual(
        new Set([first[index]!.creation]),
      );
    expect(new Set((await watched.names()).map((known) => known.name))).toEqual(
      new Set(['watched', ...alive.map((each) => each.name)]),
    );
  });

  it('moves its port mapper to another program when an Erlang node registers, which stays registered when the first program ends', async () => {
    const port = await freePort();
    const first = keeperProcess(port, 'first', 9101);
    await first.registered();
    const client = new EpmdClient({ streams: env.streams, clock: env.clock, host: LOOPBACK, port });
    const { registration } = await client.register(node('erlang', 9102));
    let isLost = false;
    void registration.lost.then(() => {
      isLost = true;
    });
    await first.kill('SIGTERM');
    expect(await client.names()).toEqual([{ name: 'erlang', port: 9102 }]);
    expect(isLost).toBe(false);
    await registration.close();
  });

  it('does not keep its OS process running after it is stopped', async () => {
    const process = keeperProcess(await freePort(), 'one', 9101);
    await process.registered();
    await process.kill('SIGTERM');
  });
});

describe('a keeper in mode', () => {
  it('external fails at once if no port mapper runs', async () => {
    const { keeper } = keeperOn(await freePort(), 'external');
    await expect(keeper.start(node('one'))).rejects.toThrow(ConnectionError);
    await expect(keeper.start(node('one'))).rejects.toThrow(/stops/);
  });

  it('external never starts a port mapper, and registers again when another keeper has started one', async () => {
    const port = await freePort();
    const owner = keeperOn(port);
    await owner.keeper.start(node('one'));
    const { keeper } = keeperOn(port, 'external');
    await keeper.start(node('two', 9102));
    await owner.keeper.stop();
    const again = nextRegistration('two');
    const next = keeperOn(port);
    await next.keeper.start(node('three'));
    await again;
    expect(keeper.role).toBe('guest');
    expect(await next.keeper.lookup('two', LOOPBACK)).toMatchObject({ port: 9102 });
  });

  it('external warns once and keeps trying while an unexpected error prevents its registration', async () => {
    const port = await freePort();
    const owner = keeperOn(port);
    await owner.keeper.start(node('one'));
    let failuresLeft = 0;
    let aheadMs = 0;
    const connect = (options) => {
      if (failuresLeft === 0) return env.streams.connect(options);
      failuresLeft -= 1;
      aheadMs += 10_000;
      throw new TypeError('a bug');
    };
    const streams = { ...env.streams, connect };
    const clock = { ...env.clock, nowMs: () => env.clock.nowMs() + aheadMs };
    const { keeper, records } = keeperOn(port, 'external', { streams, clock });
    await keeper.start(node('two', 9102));
    failuresLeft = 3;
    const again = nextRegistration('two');
    await owner.keeper.stop();
    await keeperOn(port).keeper.start(node('three'));
    await again;
    expect(records.filter(({ code }) => code !== undefined)).toMatchObject([
      { code: 'EPMD_REGISTRATION_FAILED', message: expect.stringContaining('a bug') },
    ]);
  });

  it('embedded fails if a port mapper runs already', async () => {
    const port = await freePort();
    const first = keeperOn(port, 'embedded').keeper;
    await first.start(node('one'));
    expect(first.role).toBe('owner');
    await expect(keeperOn(port, 'embedded').keeper.start(node('two'))).rejects.toThrow(/EADDRINUSE/);
  });

  it('off does not register, and chooses a random creation', async () => {
    const port = await freePort();
    const { keeper } = keeperOn(port, 'off');
    const { creation } = await keeper.start(node('one'));
    expect(creation).toBeGreaterThanOrEqual(4);
    expect(keeper.role).toBe('none');
    await expect(keeper.names()).rejects.toThrow(ConnectionError);
  });
});

describe("a keeper's lookup", () => {
  it('is not retried if another program answers', async () => {
    let requests = 0;
    const server = createServer((socket) => {
      socket.on('error', () => {});
      socket.on('data', () => {
        requests++;
        socket.end('HTTP/1.1 400 Bad Request');
      });
    }).listen(0, LOOPBACK);
    await once(server, 'listening');
    stops.push(async () => server.close());
    const { keeper } = keeperOn((server.address() as { port: number }).port, 'off');
    await expect(keeper.lookup('one', LOOPBACK)).rejects.toThrow('another program uses it');
    expect(requests).toBe(1);
  });

  it('is retried if it asks the port mapper of this machine, but not if it asks another machine', async () => {
    // On this machine, a node may just be starting the next port mapper. Other machines must not get many requests for invented names.
    const port = await freePort();
    const asked: string[] = [];
    const streams: Streams = {
      ...env.streams,
      connect(options) {
        asked.push(options.host);
        const cause = Object.assign(new Error('refused'), { code: 'ECONNREFUSED', address: options.host });
        return Promise.reject(new ConnectionError('refused', { cause }));
      },
    };
    // On this clock, the time for retries is over after 20 requests.
    const clock: Clock = { ...env.clock, nowMs: () => (asked.length < 20 ? 0 : 1_000) };
    const { keeper } = keeperOn(port, 'off', { streams, clock });
    for (const host of ['203.0.113.7', 'far.example'])
      await expect(keeper.lookup('one', host)).rejects.toThrow('refused');
    await expect(keeper.names('203.0.113.7')).rejects.toThrow('refused');
    expect(asked).toEqual(['203.0.113.7', 'far.example', '203.0.113.7']);
    await expect(keeper.lookup('one', LOOPBACK)).rejects.toThrow('refused');
    expect(asked.length).toBeGreaterThanOrEqual(20);
  });

  it('rejects when its signal is aborted, also between two attempts', async () => {
    const { keeper } = keeperOn(await freePort(), 'off');
    const controller = new AbortController();
    const looking = keeper.lookup('one', LOOPBACK, { signal: controller.signal });
    controller.abort(new Error('enough'));
    await expect(looking).rejects.toThrow('enough');
    const slow = keeper.lookup('one', LOOPBACK, { signal: AbortSignal.timeout(100) });
    await expect(slow).rejects.toThrow(/timeout/);
  });
});

describe('a keeper that stops', () => {
  it('has released its name and port when stop() resolves, and can be stopped twice', async () => {
    const port = await freePort();
    const owner = keeperOn(port).keeper;
    await owner.start(node('one'));
    const guest = keeperOn(port).keeper;
    await guest.start(node('two'));
    await guest.stop();
    expect(await owner.names()).toEqual([{ name: 'one', port: 9100 }]);
    await Promise.all([owner.stop(), owner.stop()]);
    const server = createServer().listen(port, LOOPBACK);
    await once(server, 'listening');
    server.close();
    await expect(owner.lookup('one', LOOPBACK)).rejects.toThrow(/stops/);
  });

  it('while it is still starting leaves no port mapper running', async () => {
    const port = await freePort();
    const { keeper } = keeperOn(port);
    const starting = keeper.start(node('one')).catch((error: unknown) => error);
    await keeper.stop();
    expect(await starting).toBeInstanceOf(ConnectionError);
    const client = new EpmdClient({ streams: env.streams, clock: env.clock, host: LOOPBACK, port });
    await expect(client.names()).rejects.toThrow(/ECONNREFUSED/);
  });

  it('does not wait for a frozen port mapper to close the connection', async () => {
    // This port mapper sends one response, and never closes its side of the connection.
    const frozen = createServer({ allowHalfOpen: true }, (socket) => {
      socket.on('error', () => {});
      socket.once('data', () => socket.write(Buffer.from('760000001000', 'hex')));
      stops.push(async () => socket.destroy());
    }).listen(0, LOOPBACK);
    await once(frozen, 'listening');
    stops.push(async () => frozen.close());
    const { port } = frozen.address() as { port: number };
    const { keeper } = keeperOn(port);
    expect(await keeper.start(node('one'))).toEqual({ creation: 4096 });
    await keeper.stop();
  });
});
