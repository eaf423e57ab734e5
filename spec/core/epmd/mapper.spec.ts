import { describe, expect, it } from 'vitest';
import {
  type ConnectionState,
  type EpmdServerAction,
  type EpmdServerEvent,
  EpmdServerMachine,
  type EpmdServerOptions,
  REQUEST_TIMEOUT_MS,
} from '../../../src/core/epmd/mapper.ts';
import {
  decodeAlive2Response,
  decodePort2Response,
  encodeRequest,
  NODE_TYPE_NORMAL,
  type Registration,
} from '../../../src/core/epmd/messages.ts';
import { fromHex, golden, toHex } from './golden.ts';

/** Runs an `EpmdServerMachine`, which decides what the embedded port mapper does, and records these decisions. */
class Rig {
  readonly machine: EpmdServerMachine;
  readonly actions: EpmdServerAction[] = [];
  #last = 0;

  constructor(options: Partial<EpmdServerOptions> = {}) {
    this.machine = new EpmdServerMachine({
      randomU32: () => 1_000_000,
      maxSockets: 128,
      settleMs: 0,
      ...options,
    });
    this.actions.push(...this.machine.start());
  }

  step(event: EpmdServerEvent): EpmdServerAction[] {
    const actions = this.machine.step(event);
    this.actions.push(...actions);
    return actions;
  }

  open(isLocal = true, address = '10.0.0.7', state?: ConnectionState): number {
    const connection = ++this.#last;
    this.step({ type: 'opened', connection, port: 14369, address, isLocal, state });
    return connection;
  }

  ask(bytes: Uint8Array, isLocal = true): number {
    const connection = this.open(isLocal);
    this.step({ type: 'bytes', connection, bytes });
    return connection;
  }

  register(name: string, port = 9100, overrides: Partial<Registration> = {}): number {
    return this.ask(alive2(name, port, overrides));
  }

  sent(connection: number): Buffer {
    const parts = this.actions.flatMap((action) =>
      action.type === 'send' && action.connection === connection ? [action.bytes] : [],
    );
    return Buffer.concat(parts);
  }

  isClosed(connection: number): boolean {
    return this.actions.some(
      (action) => (action.type === 'close' || action.type === 'destroy') && action.connection === connection,
    );
  }
}

function alive2(name: string, port = 9100, overrides: Partial<Registration> = {}): Uint8Array {
  return encodeRequest({
    type: 'ALIVE2_REQ',
    registration: {
      name,
      port,
      nodeType: NODE_TYPE_NORMAL,
      protocol: 0,
      highestVersion: 6,
      lowestVersion: 5,
      extra: new Uint8Array(0),
      ...overrides,
    },
  });
}

const lookup = (name: string): Uint8Array => encodeRequest({ type: 'PORT_PLEASE2_REQ', name });
const foundPort = (bytes: Uint8Array): number | undefined => decodePort2Response(bytes)?.registration?.port;
const creation = (bytes: Uint8Array): number | undefined => decodeAlive2Response(bytes)?.creation;

/** Returns a response without its creations and file descriptors, which differ on each recording. */
function comparable(hex: string): string {
  const bytes = fromHex(hex);
  if (bytes[0] === 0x76 && bytes[1] === 0) return '7600--------';
  if (bytes[0] === 0x79 && bytes[1] === 0) return '7900----';
  return bytes.toString('latin1').replace(/fd = \d+/g, 'fd = N');
}

/** A creation is a number that the port mapper gives a node at each start. Pids contain it, so old pids do not reach new processes. */
describe('the embedded port mapper', () => {
  it('answers every recorded request like the port mapper of OTP 25', () => {
    const rig = new Rig();
    const held = new Map<string, number>();
    let isCompared = 0;
    for (const entry of golden.requests) {
      // These recordings are left out: the embedded port mapper has no option for relaxed checks, and does not stop on request.
      if (entry.name.startsWith('relaxed') || entry.name === 'kill with nothing registered') continue;
      if (entry.request === undefined || entry.response === undefined) continue;
      if (entry.name.startsWith('names after all connections closed'))
        for (const connection of held.values()) rig.step({ type: 'closed', connection });
      if (
        entry.name.startsWith('port_please2 one, right after') ||
        entry.name.startsWith('alive2 same name a third')
      )
        rig.step({ type: 'closed', connection: held.get('one')! });

      const connection = rig.open();
      const request = fromHex(entry.request);
      const chunks = entry.name.startsWith('split') ? [...request].map((byte) => Buffer.of(byte)) : [request];
      for (const bytes of chunks) rig.step({ type: 'bytes', connection, bytes });

      expect(comparable(toHex(rig.sent(connection))), entry.name).toBe(comparable(entry.response));
      expect(rig.isClosed(connection), entry.name).toBe(entry.connection_after === 'closed');
      if (entry.connection_after?.startsWith('open (kept')) {
        const nameBytes = request.readUInt16BE(11);
        if (/^7[69]00/.test(entry.response))
          held.set(request.toString('utf8', 13, 13 + nameBytes), connection);
      } else rig.step({ type: 'closed', connection });
      isCompared++;
    }
    expect(isCompared).toBeGreaterThan(45);
  });

  it('answers a request only after its last byte, even if each byte arrives alone', () => {
    const rig = new Rig();
    const connection = rig.open();
    const bytes = alive2('one');
    for (const [index, byte] of bytes.entries()) {
      expect(rig.sent(connection)).toHaveLength(0);
      rig.step({ type: 'bytes', connection, bytes: Uint8Array.of(byte) });
      if (index < bytes.length - 1) expect(rig.machine.registrations()).toHaveLength(0);
    }
    expect(rig.sent(connection)).toHaveLength(6);
    expect(rig.machine.registrations()).toMatchObject([{ name: 'one', port: 9100 }]);
  });

  it('keeps a name until the connection of its node is closed', () => {
    const rig = new Rig();
    const connection = rig.register('one', 9101);
    expect(foundPort(rig.sent(rig.ask(lookup('one'))))).toBe(9101);
    rig.step({ type: 'closed', connection });
    expect(foundPort(rig.sent(rig.ask(lookup('one'))))).toBeUndefined();
  });

  it('gives the next creation to a name that is registered again', () => {
    const rig = new Rig();
    const first = rig.register('one');
    rig.step({ type: 'closed', connection: first });
    const second = rig.register('one');
    expect(creation(rig.sent(second))).toBe(creation(rig.sent(first))! + 1);
  });

  it('never gives a creation below 4, even after the highest creation', () => {
    const low = new Rig({ randomU32: () => 0 });
    expect(creation(low.sent(low.register('one')))).toBe(4);
    const high = new Rig({ randomU32: () => 0xffff_ffff });
    const first = high.register('one');
    expect(creation(high.sent(first))).toBe(0xffff_ffff);
    high.step({ type: 'closed', connection: first });
    expect(creation(high.sent(high.register('one')))).toBe(4);
  });

  it('frees a name if its connection sends another request', () => {
    const rig = new Rig();
    const connection = rig.register('one');
    rig.step({ type: 'bytes', connection, bytes: lookup('one') });
    expect(rig.isClosed(connection)).toBe(true);
    expect(rig.machine.registrations()).toHaveLength(0);
  });

  it('answers registrations, dump and kill requests only from this machine, and lookups from all machines', () => {
    const rig = new Rig();
    rig.register('one', 9101);
    const refused = [
      alive2('two'),
      alive2('n'.repeat(256)),
      encodeRequest({ type: 'DUMP_REQ' }),
      encodeRequest({ type: 'KILL_REQ' }),
    ].map((bytes) => rig.ask(bytes, false));
    for (const connection of refused) {
      expect(rig.sent(connection)).toHaveLength(0);
      expect(rig.isClosed(connection)).toBe(true);
    }
    expect(foundPort(rig.sent(rig.ask(lookup('one'), false)))).toBe(9101);
    expect(rig.sent(rig.ask(encodeRequest({ type: 'NAMES_REQ' }), false)).toString()).toContain('name one');
    expect(rig.machine.registrations()).toHaveLength(1);
  });

  it('closes a connection that sends no complete request within a minute, but never the connection of a registered node', () => {
    const rig = new Rig();
    const idle = rig.open();
    expect(rig.actions).toContainEqual({ type: 'arm', timer: idle, afterMs: REQUEST_TIMEOUT_MS });
    rig.step({ type: 'timeout', timer: idle });
    expect(rig.isClosed(idle)).toBe(true);

    const registered = rig.register('one');
    expect(rig.actions).toContainEqual({ type: 'disarm', timer: registered });
    expect(rig.step({ type: 'timeout', timer: registered })).toEqual([]);
  });

  it('closes a connection if it has too many: the oldest one of the address with the most, but never that of a registered node', () => {
    const rig = new Rig({ maxSockets: 2 });
    rig.register('one');
    rig.register('two');
    rig.register('three');
    const all = [rig.open(false), rig.open(false), rig.open(), rig.open(false, '10.0.0.8')];
    expect(all.map((connection) => rig.isClosed(connection))).toEqual([true, true, false, false]);
    expect(rig.machine.registrations()).toHaveLength(3);
  });

  it('counts a connection towards the limit until its socket is closed, even if it was answered', () => {
    const rig = new Rig({ maxSockets: 2 });
    const destroyed = () => rig.actions.flatMap((a) => (a.type === 'destroy' ? [a.connection] : []));
    const kept = rig.ask(lookup('one'), false);
    const left = rig.ask(lookup('one'), false);
    rig.step({ type: 'closed', connection: left });
    rig.open(false);
    expect(destroyed()).toEqual([]);
    rig.open(false);
    expect(destroyed()).toEqual([kept]);
  });

  it('ignores all events of a connection that it has closed', () => {
    const rig = new Rig();
    const connection = rig.ask(lookup('one'));
    expect(rig.isClosed(connection)).toBe(true);
    expect(rig.step({ type: 'bytes', connection, bytes: lookup('one') })).toEqual([]);
    expect(rig.step({ type: 'timeout', timer: connection })).toEqual([]);
    expect(rig.step({ type: 'closed', connection })).toEqual([]);
  });

  it('refuses the requests KILL_REQ and STOP_REQ', () => {
    const rig = new Rig();
    rig.register('one');
    const kill = rig.ask(encodeRequest({ type: 'KILL_REQ' }));
    expect(rig.sent(kill).toString()).toBe('NO');
    const stop = rig.ask(encodeRequest({ type: 'STOP_REQ', name: 'one' }));
    expect(rig.sent(stop)).toHaveLength(0);
    expect(rig.isClosed(stop)).toBe(true);
    expect(rig.machine.registrations()).toHaveLength(1);
  });

  it('refuses a name that is not UTF-8 and gives the reason', () => {
    const rig = new Rig();
    const invalid = Buffer.from(alive2('xx'));
    invalid[13] = 0xff;
    const refused = rig.ask(invalid);
    expect(toHex(rig.sent(refused))).toBe('760100000063');
    expect(rig.actions).toContainEqual({
      type: 'note',
      note: { type: 'refused', cause: 'bad_name', detail: 'the name is not UTF-8' },
    });
  });
});

/**
 * When the port mapper of a machine has ended, a node starts a new port mapper. For `settleMs`, the new port mapper waits until the other
 * nodes have registered again.
 */
describe('the embedded port mapper after a take-over', () => {
  it('answers a lookup of an unknown name as soon as a node registers the name', () => {
    const rig = new Rig({ settleMs: 1_000 });
    expect(rig.actions).toContainEqual({ type: 'arm', timer: 'settle', afterMs: 1_000 });
    const waiting = rig.ask(lookup('one'));
    const other = rig.ask(lookup('two'));
    expect(rig.sent(waiting)).toHaveLength(0);
    rig.register('one', 9101);
    expect(foundPort(rig.sent(waiting))).toBe(9101);
    expect(rig.isClosed(waiting)).toBe(true);
    expect(rig.isClosed(other)).toBe(false);
  });

  it('answers that a name is unknown when the time to register again is over', () => {
    const rig = new Rig({ settleMs: 1_000 });
    const waiting = rig.ask(lookup('one'));
    rig.step({ type: 'timeout', timer: 'settle' });
    expect(toHex(rig.sent(waiting))).toBe('7701');
    expect(toHex(rig.sent(rig.ask(lookup('two'))))).toBe('7701');
  });

  it('forgets a waiting lookup when its connection is closed', () => {
    const rig = new Rig({ settleMs: 1_000 });
    const waiting = rig.ask(lookup('one'));
    rig.step({ type: 'closed', connection: waiting });
    rig.register('one');
    expect(rig.sent(waiting)).toHaveLength(0);
  });
});

/** When an Erlang node registers, another program becomes the port mapper. It gets the open connections and what is known about them. */
describe('a port mapper that gets the connections of another one', () => {
  it('goes on where the other one has stopped', () => {
    const before = new Rig({ settleMs: 1_000 });
    const after = new Rig({ settleMs: 1_000 });
    const move = (connection: number): number =>
      after.open(true, undefined, before.machine.stateOf(connection));
    const request = lookup('late');
    const half = before.open();
    before.step({ type: 'bytes', connection: half, bytes: request.subarray(0, 4) });

    const waiting = move(before.ask(lookup('one')));
    const one = move(before.register('one', 9101));
    expect(foundPort(after.sent(waiting))).toBe(9101);
    expect(after.sent(one)).toHaveLength(0);
    expect(after.machine.registrations()).toEqual(before.machine.registrations());

    const rest = move(half);
    after.step({ type: 'bytes', connection: rest, bytes: request.subarray(4) });
    after.register('late', 9102);
    expect(foundPort(after.sent(rest))).toBe(9102);

    after.step({ type: 'closed', connection: one });
    const again = after.register('one');
    expect(creation(after.sent(again))).toBe(1_000_001);
  });

  it('closes the connection of a node whose name is taken, so that the node registers again later', () => {
    const before = new Rig();
    const after = new Rig();
    after.register('one');
    const second = after.open(true, undefined, before.machine.stateOf(before.register('one')));
    expect(after.isClosed(second)).toBe(true);
    expect(after.machine.registrations()).toHaveLength(1);
  });
});
