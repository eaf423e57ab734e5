/**
 * Tries every order in which two nodes can connect to each other: when each begins, when messages arrive, when timers end, and which
 * connection breaks. In the end, both must have the same connection, or none.
 */
import { beforeAll, describe, expect, it } from 'vitest';
import {
  type PeerAction,
  type PeerConnection,
  type PeerEvent,
  PeerMachine,
} from '../../../src/core/cluster/peer-machine.ts';

const NAMES = ['a', 'b'] as const;
type Name = (typeof NAMES)[number];
const other = (name: Name): Name => (name === 'a' ? 'b' : 'a');

type Message =
  'name' | 'ok' | 'nok' | 'alive' | 'true' | 'proof' | 'ack' | 'server finished' | 'client finished' | 'end';

let encrypts = false;

/** One side of a connection. */
class End implements PeerConnection {
  readonly reads = 0;
  readonly outgoing: boolean;
  replacesOld = false;
  /** An incoming connection whose peer has sent its name, and has not proven the cookie yet. */
  isClaim = false;
  /** TLS reads from the socket itself, so such a connection cannot be held. */
  isStartingTls = false;
  isOpen = true;
  inbox: Message[] = [];
  opposite!: End;

  constructor(outgoing: boolean) {
    this.outgoing = outgoing;
  }
}

class Side {
  readonly machine: PeerMachine<End>;
  readonly ends: End[] = [];
  /** The connection between `nodeup` and `nodedown`. */
  up: End | undefined;
  mayConnect = true;
  isDialling = false;
  isWaiting = false;
  held: End[] = [];

  constructor(name: Name) {
    this.machine = new PeerMachine({ self: { name }, peer: other(name), setupMs: 7_000 });
  }

  readable(): End[] {
    return this.ends.filter(
      (end) => end.isOpen && end.inbox.length > 0 && (end.isStartingTls || !this.held.includes(end)),
    );
  }

  connect(): void {
    this.mayConnect = false;
    this.step({ type: 'connect' });
  }

  step(event: PeerEvent<End>): void {
    const { machine } = this;
    const { attempt } = machine;
    const actions = machine.step(event, {
      nowMs: 0,
      isPeerConnecting: this.ends.some((end) => end.isClaim),
      isPeerStartingTls: this.ends.some((end) => end.isClaim && end.isStartingTls),
    });
    if (machine.attempt !== attempt) {
      this.isDialling = false;
      this.isWaiting = false;
      this.held = [];
    }
    for (const action of actions) this.#perform(action);
  }

  #perform(action: PeerAction<End>): void {
    switch (action.type) {
      case 'dial':
        this.isDialling = true;
        break;
      case 'wait':
        this.isWaiting = true;
        break;
      case 'hold incoming':
        this.held = this.ends.filter((end) => end.isClaim);
        break;
      case 'close incoming':
        for (const end of this.ends) if (end.isClaim) this.close(end, 'abandoned');
        break;
      case 'close':
        this.close(action.connection, action.reason);
        break;
      case 'nodedown':
        expect(this.up).toBe(action.connection);
        this.up = undefined;
        break;
    }
  }

  close(end: End, reason: string): void {
    if (!end.isOpen) return;
    end.isOpen = false;
    end.isClaim = false;
    end.opposite.inbox.push('end');
    this.step({ type: 'closed', connection: end, error: undefined, reason });
    if (!end.outgoing) this.step({ type: 'claim ended' });
  }

  read(end: End): void {
    const message = end.inbox.shift()!;
    const send = (...answers: Message[]) => end.opposite.inbox.push(...answers);
    switch (message) {
      case 'name': {
        const { answer } = this.machine;
        send(answer === 'ok_simultaneous' ? 'ok' : answer);
        if (answer === 'nok') this.close(end, 'nok');
        else end.isClaim = true;
        break;
      }
      case 'alive':
        send('true', 'proof');
        break;
      case 'ok':
        send('proof');
        break;
      case 'true':
        end.replacesOld = true;
        break;
      case 'proof':
        send('ack');
        end.isStartingTls = encrypts;
        if (!encrypts) this.becameUp(end);
        break;
      case 'ack':
        if (encrypts) send('server finished');
        else this.becameUp(end);
        break;
      case 'server finished':
        send('client finished');
        this.becameUp(end);
        break;
      case 'client finished':
        this.becameUp(end);
        break;
      case 'nok':
        this.close(end, 'nok');
        break;
      case 'end':
        this.close(end, 'peer_closed');
        break;
    }
  }

  becameUp(end: End): void {
    end.isClaim = false;
    this.step({ type: 'up', connection: end });
    if (this.machine.state.name !== 'flushing') return;
    this.step({ type: 'flushed', isUp: true });
    expect(this.up).toBeUndefined();
    this.up = end;
  }
}

class World {
  readonly sides = { a: new Side('a'), b: new Side('b') };
  readonly ends: End[] = [];
  isLate = false;
  mayBreak: boolean;

  /** `silentOf` has opened a connection on which nothing arrives any more, not even its end. */
  constructor(mayBreak: boolean, silentOf?: Name) {
    this.mayBreak = mayBreak;
    if (silentOf === undefined) return;
    for (const name of NAMES) {
      const end = new End(name === silentOf);
      end.opposite = new End(!end.outgoing);
      this.sides[name].becameUp(end);
    }
  }

  choices(): (() => void)[] {
    const sides = NAMES.map((name) => this.sides[name]);
    const choices = NAMES.flatMap((name) => {
      const side = this.sides[name];
      return [
        ...(side.mayConnect ? [() => side.connect()] : []),
        ...(side.isDialling ? [() => this.#open(name)] : []),
        ...side.readable().map((end) => () => side.read(end)),
      ];
    });
    const timers = sides
      .filter(({ isWaiting }) => isWaiting)
      .map((side) => () => side.step({ type: 'waited' }));
    return choices.length > 0 ? [...choices, ...this.#faults(sides, timers)] : timers;
  }

  /** Usually, messages arrive before timers end, and connections do not break. But each may happen once. */
  #faults(sides: readonly Side[], timers: readonly (() => void)[]): (() => void)[] {
    const early = timers.map((end) => () => {
      this.isLate = true;
      end();
    });
    const breaks = sides.flatMap((side) =>
      side.ends
        .filter(({ isOpen }) => isOpen)
        .map((end) => () => {
          this.mayBreak = false;
          side.close(end, 'connection_closed');
        }),
    );
    return [...(this.isLate ? [] : early), ...(this.mayBreak ? breaks : [])];
  }

  #open(name: Name): void {
    const [ours, theirs] = [new End(true), new End(false)];
    ours.opposite = theirs;
    theirs.opposite = ours;
    theirs.inbox.push('name');
    this.sides[name].ends.push(ours);
    this.sides[other(name)].ends.push(theirs);
    this.ends.push(ours, theirs);
    this.sides[name].step({ type: 'opened', connection: ours });
  }

  /** Two worlds with the same text have the same future. */
  toString(): string {
    const alive = this.ends.filter(({ isOpen }) => isOpen);
    const flat = (key: string, value: unknown): unknown => {
      if (value instanceof End) return alive.indexOf(value);
      return key === 'ends' || key === 'options' ? undefined : value;
    };
    const ends = alive.map(({ opposite, ...end }) => [end, alive.indexOf(opposite)]);
    return JSON.stringify([this.sides, ends, this.isLate, this.mayBreak], flat);
  }
}

/** Returns each world in which nothing more can happen. */
function outcomes(mayBreak: boolean, silentOf?: Name): World[] {
  const replay = (path: readonly number[]): World => {
    const world = new World(mayBreak, silentOf);
    for (const at of path) world.choices()[at]!();
    return world;
  };
  const seen = new Set<string>();
  const over: World[] = [];
  const paths: number[][] = [[]];
  for (const path of paths) {
    const world = replay(path);
    if (seen.has(String(world))) continue;
    seen.add(String(world));
    const choices = world.choices().length;
    if (choices === 0) over.push(world);
    for (let at = 0; at < choices; at++) paths.push([...path, at]);
  }
  return over;
}

describe.each([false, true])('two nodes that connect to each other (TLS: %s)', (withTls) => {
  beforeAll(() => {
    encrypts = withTls;
  });

  it('are connected in the end, by a connection that either of them has opened', () => {
    const all = outcomes(false).map(({ sides: { a, b } }) => {
      expect(a.up?.opposite).toBe(b.up);
      return `${a.machine.state.name}, ${b.machine.state.name}, ${a.up?.outgoing ? 'a' : 'b'}`;
    });
    expect(new Set(all)).toEqual(new Set(['connected, connected, a', 'connected, connected, b']));
  });

  it.each(NAMES)('have the same new connection if both replace a silent one that %s has opened', (name) => {
    for (const { sides } of outcomes(false, name)) {
      expect([sides.a.machine.state.name, sides.b.machine.state.name]).toEqual(['connected', 'connected']);
      expect(sides.a.up!.opposite).toBe(sides.b.up);
    }
  });

  it('have the same connection or none, if a connection breaks at any time', () => {
    const all = outcomes(true).map(({ sides: { a, b } }) => {
      expect(a.up?.opposite).toBe(b.up);
      return `${a.machine.state.name}, ${b.machine.state.name}`;
    });
    expect(new Set(all)).toEqual(new Set(['connected, connected', 'apart, apart']));
  });
});

describe('an attempt to replace a silent connection', () => {
  const around = { nowMs: 0, isPeerConnecting: false };
  const error = new Error('no answer');
  const silent = new End(true);

  function renewing(): PeerMachine<End> {
    const machine = new PeerMachine<End>({ self: { name: 'a' }, peer: 'b', setupMs: 7_000 });
    machine.step({ type: 'up', connection: silent }, around);
    machine.step({ type: 'flushed', isUp: true }, around);
    expect(machine.step({ type: 'connect' }, around)).toEqual([{ type: 'dial' }]);
    return machine;
  }

  it('changes nothing if it fails', () => {
    const machine = renewing();
    expect(machine.step({ type: 'failed', error }, around)).toEqual([]);
    expect(machine.state).toEqual({ name: 'connected', connection: silent });
  });

  it('accepts no second connection from a peer that speaks again, so that a short pause breaks no link', () => {
    const machine = renewing();
    expect(machine.answer).toBe('ok_simultaneous');
    Object.assign(silent, { reads: silent.reads + 1 });
    expect(machine.answer).toBe('alive');
  });

  it('continues if the silent connection breaks, and then reports its failure', () => {
    const machine = renewing();
    const closed = { connection: silent, error: undefined, reason: 'net_tick_timeout' };
    expect(machine.step({ type: 'closed', ...closed }, around)).toEqual([{ type: 'nodedown', ...closed }]);
    expect(machine.state).toEqual({ name: 'connecting' });
    expect(machine.step({ type: 'failed', error }, around)).toEqual([{ type: 'unreachable', error }]);
    expect(machine.state).toEqual({ name: 'apart' });
  });
});

it("the last attempt after a refused challenge waits longer, so that an Erlang node's challenge has changed", () => {
  const { machine } = new Side('a');
  const step = (event: PeerEvent<End>) => machine.step(event, { isPeerConnecting: false, nowMs: 0 });
  step({ type: 'connect' });
  const pauses = [1, 2, 3].map(() => {
    const connection = new End(true);
    step({ type: 'opened', connection });
    const actions = step({ type: 'closed', connection, error: new Error('refused'), reason: 'retry' });
    step({ type: 'waited' });
    return actions.find((action) => action.type === 'wait')?.forMs;
  });
  expect(pauses).toEqual([50, 500, undefined]);
});
