import { describe, expect, it } from 'vitest';
import { DecodeError, LimitError } from '../../../../src/core/errors.ts';
import { Assembly } from '../../../../src/core/wire/control/assembly.ts';
import { errorNaming } from '../../../support/messages.ts';

const DATA = Buffer.alloc(10, 7);
const limits = { frameBytes: 1_000, fragmentedMessages: 4, fragmentedBytes: 100 };

function begin(assembly: Assembly, sequence: bigint, fragments: bigint, data: Buffer): void {
  assembly.start(sequence, fragments, []);
  assembly.next(sequence, fragments, data);
}

/** Adds a whole message of two fragments. */
function pass(assembly: Assembly, sequence: bigint, bytes: number): void {
  begin(assembly, sequence, 2n, Buffer.alloc(bytes / 2));
  expect(assembly.next(sequence, 1n, Buffer.alloc(bytes / 2))!.data).toHaveLength(bytes);
}

/** An `Assembly` puts the fragments of long messages together. A message makes progress when a new fragment of it arrives. */
describe('Assembly', () => {
  it('drops messages without progress when too many messages are incomplete', () => {
    const assembly = new Assembly(limits);
    for (const sequence of [1n, 2n, 3n]) begin(assembly, sequence, 9n, DATA);
    pass(assembly, 9n, 40);
    expect([assembly.size, assembly.bytes]).toEqual([3, 30]);
    // Of the three incomplete messages, only the second one makes progress.
    assembly.next(2n, 8n, DATA);
    pass(assembly, 9n, 40);
    begin(assembly, 4n, 9n, DATA);
    expect([assembly.size, assembly.dropped]).toEqual([4, 0]);
    begin(assembly, 5n, 9n, DATA);
    expect([assembly.size, assembly.bytes, assembly.dropped]).toEqual([3, 40, 2]);
    assembly.next(2n, 7n, DATA);
    expect(() => assembly.next(1n, 8n, DATA)).toThrow(
      errorNaming('DecodeError', 'without the first', '2 incomplete'),
    );
  });

  it('drops messages without progress when incomplete messages have too many bytes', () => {
    const assembly = new Assembly(limits);
    for (const sequence of [1n, 2n, 3n]) begin(assembly, sequence, 9n, Buffer.alloc(20));
    pass(assembly, 9n, 20);
    // If a part of a fragment arrives, its message makes progress too.
    expect(assembly.target(3n, 8n, DATA, 20)).toHaveLength(10);
    expect(assembly.targetFilled()).toBeUndefined();
    pass(assembly, 9n, 20);
    pass(assembly, 9n, 20);
    begin(assembly, 4n, 3n, DATA);
    // Only half of this fragment has arrived. Other messages are dropped when all of it has arrived.
    expect(assembly.target(4n, 2n, DATA, 20)).toBeUndefined();
    assembly.next(4n, 2n, Buffer.alloc(20));
    expect([assembly.size, assembly.bytes, assembly.dropped]).toEqual([2, 70, 2]);
    expect(assembly.next(4n, 1n, DATA)!.data).toHaveLength(40);
    expect([assembly.size, assembly.bytes]).toEqual([1, 40]);
  });

  it('throws a LimitError for too many messages, and refuses a message for too many bytes, if all make progress', () => {
    const assembly = new Assembly(limits);
    for (const sequence of [1n, 2n, 3n, 4n]) begin(assembly, sequence, 9n, DATA);
    expect(() => begin(assembly, 5n, 9n, DATA)).toThrow(LimitError);
    for (const sequence of [1n, 2n, 3n, 4n]) assembly.next(sequence, 8n, DATA);
    assembly.next(1n, 7n, DATA);
    assembly.next(2n, 7n, DATA);
    const refused = assembly.next(1n, 6n, DATA)!;
    expect(refused.tooLong?.message).toMatch(/incomplete messages hold more than 100 bytes/);
    expect(refused.data).toHaveLength(40);
    expect([assembly.size, assembly.bytes, assembly.dropped]).toEqual([4, 70, 0]);
    for (const fragment of [5n, 4n, 3n, 2n, 1n]) expect(assembly.next(1n, fragment, DATA)).toBeUndefined();
    expect([assembly.size, assembly.bytes]).toEqual([3, 70]);
    expect(() => assembly.next(6n, 6n, DATA)).toThrow(DecodeError);
  });

  it('refuses a message as soon as it is known to be too long, and ignores its other fragments', () => {
    const assembly = new Assembly({ ...limits, frameBytes: 70 });
    assembly.start(1n, 9n, []);
    expect(assembly.target(1n, 9n, DATA, 10)).toBeUndefined();
    expect(assembly.next(1n, 9n, DATA)?.tooLong?.limit).toBe('frameBytes');
    expect(assembly.target(1n, 8n, DATA, 10)).toBeUndefined();
    expect(() => assembly.next(1n, 7n, DATA)).toThrow(/expected fragment 8/);
    expect(assembly.bytes).toBe(0);
    // Only the beginning of this fragment is here, because its frame is too long.
    const tooLong = new LimitError('frameBytes', 'a frame of 100 bytes');
    assembly.start(2n, 2n, []);
    expect(assembly.next(2n, 2n, DATA, tooLong)).toEqual({ data: DATA, refs: [], tooLong });
    expect(assembly.next(2n, 1n, DATA)).toBeUndefined();
    expect(assembly.size).toBe(1);
  });
});
