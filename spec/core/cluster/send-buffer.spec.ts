import { describe, expect, it } from 'vitest';
import { SendBuffer } from '../../../src/core/cluster/send-buffer.ts';
import type { Clock } from '../../../src/core/platform/clock.ts';
import type { Stream, StreamHandlers } from '../../../src/core/platform/streams.ts';
import { BufferPool } from '../../../src/core/term/bytes/buffer-pool.ts';
import { internPid } from '../../../src/core/term/identifiers.ts';
import { BulkQueue } from '../../../src/core/wire/control/bulk.ts';

const PID = internPid('a@h', 1, 0, 1);

function setUp(highWaterBytes: number, bulk?: BulkQueue, pool?: BufferPool) {
  const written: Buffer[] = [];
  const turns: (() => void)[] = [];
  const timers = new Map<number, () => void>();
  const state = { bufferedBytes: 0, accepts: true, drained: 0, nowMs: 0 };
  const stream: Stream = {
    remoteHost: '',
    remotePort: 0,
    localHost: '',
    localPort: 0,
    start: (_handlers: StreamHandlers) => {},
    write: (bytes) => {
      written.push(Buffer.from(bytes));
      if (!state.accepts) state.bufferedBytes += bytes.length;
      return state.accepts;
    },
    writeAll: (pieces) => {
      for (const piece of pieces) stream.write(piece);
      return state.accepts;
    },
    get bufferedBytes() {
      return state.bufferedBytes;
    },
    pause: () => {},
    resume: () => {},
    end: () => {},
    destroy: () => {},
  };
  let lastTimer = 0;
  const clock: Clock = {
    wallMs: () => 0,
    nowMs: () => state.nowMs,
    setTimeout: (fn) => {
      timers.set(++lastTimer, fn);
      return lastTimer;
    },
    clearTimeout: (handle) => {
      timers.delete(handle as number);
    },
    setImmediate: (fn) => {
      turns.push(fn);
    },
  };
  const buffer = new SendBuffer(stream, clock, highWaterBytes, () => state.drained++, bulk, pool);
  return {
    buffer,
    stream,
    pendingTurns: () => turns.length,
    state,
    written,
    timers,
    turn: () => {
      for (const fn of turns.splice(0)) fn();
    },
    tickTimers: () => {
      for (const [handle, fn] of [...timers]) {
        timers.delete(handle);
        fn();
      }
    },
    send: (bytes: number, fill = 1) => {
      buffer.writer.bytes(new Uint8Array(bytes).fill(fill));
      return buffer.wrote();
    },
  };
}

describe('the send buffer of a connection', () => {
  it('writes all frames of one turn together, and does not write without frames', () => {
    const { buffer, send, turn, written } = setUp(1_000);
    for (let i = 0; i < 10; i++) expect(send(3, i)).toBe(true);
    expect(written).toEqual([]);
    turn();
    expect(written.map(({ length }) => length)).toEqual([30]);
    expect([...written[0]!.subarray(0, 6)]).toEqual([0, 0, 0, 1, 1, 1]);
    turn();
    buffer.flush();
    expect(buffer.writes).toBe(1);
    expect(buffer.writtenBytes).toBe(30);
  });

  it('does not change bytes after it has passed them to the stream', () => {
    for (const bytes of [10, 40_000]) {
      const { send, turn, written } = setUp(1_000_000);
      send(bytes, 7);
      turn();
      send(bytes, 9);
      turn();
      expect(written.map((chunk) => [chunk[0], chunk.at(-1)])).toEqual([
        [7, 7],
        [9, 9],
      ]);
    }
  });

  it('uses memory again, but only after the stream has sent the bytes in it', () => {
    const given: { readonly bytes: Uint8Array; readonly copy: Buffer }[] = [];
    const { buffer, state, stream, turn } = setUp(100_000_000);
    stream.write = (bytes) => {
      given.push({ bytes, copy: Buffer.from(bytes) });
      state.bufferedBytes += bytes.length;
      return false;
    };
    const memory = new Set<ArrayBufferLike>();
    for (let round = 0; round < 6; round++) {
      for (let i = 0; i < 40; i++) {
        buffer.writer.bytes(new Uint8Array(i % 7 === 0 ? 270_000 : 900).fill(round * 40 + i));
        buffer.wrote();
        if (i % 3 === 0) turn();
      }
      turn();
      for (const { bytes, copy } of given) expect(Buffer.compare(bytes, copy)).toBe(0);
      for (const { bytes } of given) memory.add(bytes.buffer);
      if (round === 2) expect(memory.size).toBeGreaterThan(5);
      if (round < 2) continue;
      given.length = 0;
      state.bufferedBytes = 0;
      buffer.drain();
    }
    // Only the first three rounds need new memory.
    expect(memory.size).toBeLessThan(20);
    expect(buffer.writtenBytes).toBe(6 * (6 * 270_000 + 34 * 900));
  });

  it('does not copy bytes that the stream already has when the buffer grows', () => {
    const { buffer, state, send } = setUp(100_000_000);
    state.accepts = false;
    const lengths = new Set<number>();
    for (let i = 0; i < 40; i++) {
      send(65_600);
      lengths.add(buffer.writer.buffer.length);
    }
    // The first buffer grows twice before anything is written. No other buffer grows.
    expect([...lengths]).toEqual([512 * 1024, 1024 * 1024]);
  });

  it('keeps its memory after a turn with many bytes, and returns it to the pool after a turn with few', () => {
    const { buffer, state, send, turn } = setUp(100_000_000);
    for (let i = 0; i < 20; i++) send(65_600);
    turn();
    const memory = buffer.writer.buffer;
    expect(memory.length).toBe(1024 * 1024);
    // The test compares the buffers with `===`, because `toBe` would print a megabyte if they differ.
    for (let i = 0; i < 20; i++) send(65_600);
    turn();
    expect(buffer.writer.buffer.buffer === memory.buffer).toBe(true);
    state.accepts = false;
    send(50);
    turn();
    expect(buffer.writer.buffer.buffer === memory.buffer).toBe(true);
    state.accepts = true;
    state.bufferedBytes = 0;
    send(50);
    turn();
    expect(buffer.writer.buffer.length).toBe(64 * 1024);
    for (let i = 0; i < 8; i++) send(65_600);
    expect(buffer.writer.buffer.buffer === memory.buffer).toBe(true);
  });

  it('uses memory again if the stream never reports that it is empty', () => {
    const { buffer, state, stream, turn } = setUp(100_000_000);
    const memory = new Set<ArrayBufferLike>();
    stream.write = (bytes) => {
      memory.add(bytes.buffer);
      state.bufferedBytes += bytes.length;
      return true;
    };
    for (const bytes of [10_000, 900_000]) {
      memory.clear();
      for (let i = 0; i < 200; i++) {
        buffer.writer.bytes(new Uint8Array(bytes));
        buffer.wrote();
        turn();
        // Over TLS, the stream sends the bytes only after write() has returned.
        state.bufferedBytes = 0;
      }
      expect(memory.size).toBeLessThan(6);
    }
  });

  it('uses small buffers for a connection that sends little, even if the stream is slow', () => {
    const { buffer, state, send, turn } = setUp(100_000_000);
    state.accepts = false;
    const memory = new Set<Buffer>();
    for (let i = 0; i < 3_000; i++) {
      send(50);
      turn();
      memory.add(buffer.writer.buffer);
    }
    expect([...memory].map(({ length }) => length)).toEqual(new Array(memory.size).fill(64 * 1024));
    expect(memory.size).toBeLessThan(5);
  });

  it('keeps its memory out of the pool after it was closed, as long as the stream may still read that memory', () => {
    const pool = new BufferPool();
    const { buffer, state, send, turn } = setUp(100_000_000, undefined, pool);
    state.accepts = false;
    for (let i = 0; i < 4; i++) send(65_600);
    buffer.flushAll();
    const memory = buffer.writer.buffer;
    buffer.close();
    turn();
    for (let i = 0; i < 10; i++) expect(pool.take(memory.length).buffer === memory.buffer).toBe(false);
  });

  it('does not keep the memory of a very long frame', () => {
    const { buffer, send, turn } = setUp(100_000_000);
    send(30_000_000);
    turn();
    expect(buffer.writer.buffer.length).toBeLessThan(1_000_000);
  });

  it('waits for a full stream without checking it in every turn', () => {
    const bulk = new BulkQueue();
    const { buffer, state, turn, pendingTurns, written, timers } = setUp(1_000, bulk);
    state.accepts = false;
    bulk.message(PID, Buffer.alloc(2_000_000), 0, 65_536);
    expect(buffer.wrote()).toBe(false);
    for (let i = 0; i < 5; i++) turn();
    expect(pendingTurns()).toBe(0);
    expect(timers.size).toBe(1);
    const before = written.length;
    expect(before).toBeGreaterThan(0);
    // The buffer has written as much as one turn allows, and then nothing more, because the stream was full.
    expect(written.reduce((sum, { length }) => sum + length, 0)).toBeLessThan(700_000);
    state.bufferedBytes = 0;
    state.accepts = true;
    buffer.drain();
    expect(written.length).toBe(before);
    while (pendingTurns() > 0) turn();
    expect(written.reduce((sum, { length }) => sum + length, 0)).toBe(2_000_000 + 31 * 22 + 1);
    expect(state.drained).toBe(1);
    expect(timers.size).toBe(0);
  });

  it('sends fewer fragments per turn while small messages overtake them', () => {
    const bulk = new BulkQueue();
    const { buffer, state, send, turn, tickTimers, pendingTurns, written } = setUp(100_000_000, bulk);
    const turnBytes = (): number => {
      written.length = 0;
      turn();
      return written.reduce((sum, { length }) => sum + length, 0);
    };
    bulk.message(PID, Buffer.alloc(4_000_000), 0, 65_536);
    buffer.wrote();
    expect(turnBytes()).toBeGreaterThan(500_000);
    bulk.isOvertaken = true;
    send(50);
    expect(turnBytes()).toBeLessThan(350_000);
    // The small frame is sent first. More fragments follow after a millisecond.
    expect(written[0]).toHaveLength(50);
    expect(pendingTurns()).toBe(0);
    send(50);
    expect(turnBytes()).toBe(50);
    tickTimers();
    const shared = turnBytes();
    expect(shared).toBeGreaterThan(200_000);
    expect(shared).toBeLessThan(350_000);
    state.nowMs = 100;
    tickTimers();
    expect(turnBytes()).toBeGreaterThan(500_000);
    expect(pendingTurns()).toBe(1);
    buffer.close();
    turn();
    expect(pendingTurns()).toBe(0);
  });

  it('writes before the end of the turn if there are many bytes', () => {
    const { send, turn, written } = setUp(10_000_000);
    for (let i = 0; i < 10; i++) send(200_000);
    expect(written.map(({ length }) => length)).toEqual([600_000, 600_000, 600_000]);
    turn();
    expect(written.reduce((sum, { length }) => sum + length, 0)).toBe(2_000_000);
    const low = setUp(1_000);
    for (let i = 0; i < 4; i++) low.send(70_000);
    expect(low.written.map(({ length }) => length)).toEqual([140_000, 140_000]);
  });

  it('reports once that it is no longer above its high-water mark', () => {
    const { buffer, state, send, turn, timers } = setUp(100);
    state.accepts = false;
    expect(send(100)).toBe(true);
    expect(send(1)).toBe(false);
    expect(buffer.isAboveHighWater).toBe(true);
    turn();
    expect(buffer.unsentBytes).toBe(101);
    expect(state.drained).toBe(0);
    state.bufferedBytes = 0;
    buffer.drain();
    buffer.drain();
    expect(state.drained).toBe(1);
    expect(buffer.isAboveHighWater).toBe(false);
    expect(timers.size).toBe(0);
  });

  it('notices that the stream is empty even if the stream does not report it', () => {
    const { buffer, state, send, turn, tickTimers, timers } = setUp(100);
    state.accepts = false;
    send(200);
    turn();
    tickTimers();
    expect(state.drained).toBe(0);
    expect(timers.size).toBe(1);
    state.bufferedBytes = 0;
    expect(buffer.unsentBytes).toBe(0);
    tickTimers();
    expect(state.drained).toBe(1);
    expect(timers.size).toBe(0);
  });

  it('is below its high-water mark again at the end of the turn if the stream has sent everything', () => {
    const { state, send, turn } = setUp(100);
    expect(send(200)).toBe(false);
    turn();
    expect(state.drained).toBe(1);
  });

  it('keeps no bytes and no timers after it is closed', () => {
    const { buffer, state, send, turn, timers, written } = setUp(100);
    state.accepts = false;
    send(200);
    turn();
    expect(timers.size).toBe(1);
    buffer.close();
    expect(timers.size).toBe(0);
    for (let i = 0; i < 3; i++) expect(send(500)).toBe(false);
    turn();
    buffer.drain();
    expect(written).toHaveLength(1);
    expect(buffer.writer.position).toBe(0);
    expect(buffer.unsentBytes).toBe(0);
    expect(buffer.isAboveHighWater).toBe(false);
    expect(state.drained).toBe(0);
  });
});

it('a turn with many frames writes the first ones early, and needs few writes for all', () => {
  const { send, turn, written } = setUp(1_000_000);
  for (const frames of [31, 300, 31, 40]) {
    for (let at = 0; at < frames; at += 1) send(1);
    turn();
  }
  expect(written.map(({ length }) => length)).toEqual([31, 32, 32, 64, 128, 44, 31, 32, 8]);
});
