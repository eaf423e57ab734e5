import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { SwitchingStream } from '../../../src/core/cluster/switching-stream.ts';
import type { Stream, StreamHandlers } from '../../../src/core/platform/streams.ts';
import { runs } from '../../support/seeds.ts';

/** One end of a socket. Its bytes and its end arrive only when the test calls `deliver`. */
class End implements Stream {
  readonly remoteHost = 'h';
  readonly remotePort = 1;
  readonly localHost = 'h';
  readonly localPort = 2;
  peer!: End;
  handlers: StreamHandlers | undefined;
  unsent: number[] = [];
  isPaused = false;
  hasEnded = false;
  isDestroyed = false;
  isClosed = false;

  static pair(): [End, End] {
    const [a, b] = [new End(), new End()];
    [a.peer, b.peer] = [b, a];
    return [a, b];
  }

  start(handlers: StreamHandlers) {
    this.handlers = handlers;
  }
  write(bytes: Uint8Array) {
    if (!this.hasEnded) this.unsent.push(...bytes);
    return true;
  }
  writeAll(pieces: readonly Uint8Array[]) {
    return pieces.every((piece) => this.write(piece));
  }
  get bufferedBytes() {
    return this.unsent.length;
  }
  pause() {
    this.isPaused = true;
  }
  resume() {
    this.isPaused = false;
  }
  end() {
    this.hasEnded = true;
  }
  destroy() {
    this.unsent = [];
    this.hasEnded = this.isDestroyed = true;
  }

  /** Returns whether anything has happened. As in Node.js, the end of the other side ends this side too. */
  deliver(most: number): boolean {
    const { peer, handlers } = this;
    if (this.isClosed || handlers === undefined) return false;
    if (!this.isDestroyed) {
      if (peer.unsent.length > 0) {
        if (this.isPaused) return false;
        const chunk = Uint8Array.from(peer.unsent.splice(0, most));
        handlers.data(chunk, false);
        chunk.fill(0xff);
        return true;
      }
      if (!peer.hasEnded) return false;
      this.hasEnded = true;
      if (this.unsent.length > 0 && !peer.isDestroyed) return false;
    }
    this.isClosed = true;
    handlers.closed(undefined);
    return true;
  }
}

class Side {
  readonly stream: SwitchingStream;
  readonly written: number[] = [];
  readonly read: number[] = [];
  closes = 0;
  hasEnded = false;

  constructor(end: End) {
    this.stream = new SwitchingStream(end);
    this.stream.start({ data: (chunk) => void this.read.push(...chunk), closed: () => void this.closes++ });
  }

  write(count: number) {
    if (this.hasEnded || this.closes > 0) return;
    const bytes = Uint8Array.from({ length: count }, (_, i) => (this.written.length + i) % 251);
    this.written.push(...bytes);
    if (count % 2 === 0) this.stream.write(bytes);
    else this.stream.writeAll([bytes.subarray(0, 1), bytes.subarray(1)]);
  }
}

const steps = (...more: string[]) =>
  fc.array(
    fc.tuple(
      fc.constantFrom(
        'write',
        'write',
        'deliver',
        'deliver',
        'deliver',
        'pause',
        'resume',
        'switch',
        ...more,
      ),
      fc.nat(11),
      fc.integer({ min: 1, max: 30 }),
    ),
    { maxLength: 80, size: 'max' },
  );

/** The sides lead in turns, as the one with the accepted socket does. */
function play(plan: readonly (readonly [string, number, number])[]) {
  const ends: End[] = End.pair();
  const sides = ends.map((end) => new Side(end)) as [Side, Side];
  let switches = 0;
  let isOffered = false;
  let isOver = false;
  const lead = () => {
    sides[switches++ % 2]!.stream.switchTo(ends.at(-1)!, true);
    isOffered = false;
  };
  for (const [what, index, count] of plan) {
    const side = sides[index % 2]!;
    if (what === 'write') side.write(count);
    else if (what === 'deliver') ends.at(-1 - (index % Math.min(4, ends.length)))!.deliver(count);
    else if (what === 'pause') side.stream.pause();
    else if (what === 'resume') side.stream.resume();
    else if (isOver) continue;
    else if (what === 'switch' && isOffered) lead();
    else if (what === 'switch' && !sides[switches % 2]!.stream.isSwitching) {
      ends.push(...End.pair());
      sides[(switches + 1) % 2]!.stream.switchTo(ends.at(-2)!, false);
      isOffered = true;
    } else if (what === 'end' || what === 'break') {
      if (isOffered) lead();
      if (what === 'break') for (const end of ends.slice(-2)) end.destroy();
      else side.stream.end();
      side.hasEnded = isOver = true;
    }
  }
  if (isOffered) lead();
  for (const side of sides) side.stream.resume();
  while (ends.some((end) => end.deliver(7)));
  return { sides, ends, isOver };
}

const RUNS = { numRuns: runs(6_000) };

it('all bytes arrive in order through any number of switches, and only the last socket stays open', async () => {
  await fc.assert(
    fc.property(steps(), (plan) => {
      const { sides, ends } = play(plan);
      const [a, b] = sides;
      expect([a.read, b.read, a.closes, b.closes]).toEqual([b.written, a.written, 0, 0]);
      expect(ends.filter((end) => !end.isClosed)).toEqual(ends.slice(-2));
    }),
    RUNS,
  );
});

it('a side that ends during a switch has its last bytes read, and all sockets close', async () => {
  await fc.assert(
    fc.property(steps('end'), (plan) => {
      const { sides, ends, isOver } = play(plan);
      if (!isOver) return;
      const [ended, other] = sides[0].hasEnded ? sides : [sides[1], sides[0]];
      expect(other.read).toEqual(ended.written);
      expect(ended.read).toEqual(other.written.slice(0, ended.read.length));
      expect([ended.closes, other.closes, ends.filter((end) => !end.isClosed)]).toEqual([1, 1, []]);
    }),
    RUNS,
  );
});

it('if the new socket breaks, both sides notice it, and no bytes are skipped', async () => {
  await fc.assert(
    fc.property(steps('break'), (plan) => {
      const { sides, isOver } = play(plan);
      const [a, b] = sides;
      expect([a.read, b.read]).toEqual([
        b.written.slice(0, a.read.length),
        a.written.slice(0, b.read.length),
      ]);
      if (isOver) expect([a.closes, b.closes]).toEqual([1, 1]);
    }),
    RUNS,
  );
});

it('a socket that closes before the leader uses it changes nothing', () => {
  const [first, second] = End.pair();
  const [a, b] = [new Side(first), new Side(second)];
  const [offered, unused] = End.pair();
  b.stream.switchTo(offered, false);
  unused.destroy();
  offered.deliver(1);
  a.write(4);
  second.deliver(4);
  expect([b.read, b.closes, b.stream.isSwitching]).toEqual([a.written, 0, false]);
});

it('counts the unsent bytes of the old socket too, because their memory must not be used again', () => {
  const side = new Side(End.pair()[0]);
  side.write(10);
  side.stream.switchTo(End.pair()[0], true);
  expect(side.stream.bufferedBytes).toBe(18);
});
