import { expect, it, onTestFinished, vi } from 'vitest';
import { decodeTerm, encodeTerm } from '../../../src/index.ts';
import { LengthFramer } from '../../../src/term/bytes/framer.ts';

const MIB = 1024 * 1024;

function receive(bytes: number): void {
  const framer = new LengthFramer(4, bytes, 'frameBytes');
  const frame = Buffer.alloc(4 + bytes);
  frame.writeUInt32BE(bytes);
  framer.push(frame.subarray(0, 100));
  expect(framer.next()).toBe(false);
  framer.push(frame.subarray(100));
  expect(framer.next()).toBe(true);
}

it('long incoming messages cause short garbage collections, if the user has enabled gc()', () => {
  // The bytes of earlier tests count too. One long message sets the count to 0.
  receive(4 * MIB);
  const gc = vi.fn();
  vi.stubGlobal('gc', gc);
  onTestFinished(() => void vi.unstubAllGlobals());
  for (let i = 0; i < 8; i++) receive(4 * MIB);
  expect(gc).toHaveBeenCalledTimes(8);
  expect(gc).toHaveBeenCalledWith({ type: 'minor' });
});

it('encodeTerm and decodeTerm cause no garbage collections', () => {
  const gc = vi.fn();
  vi.stubGlobal('gc', gc);
  onTestFinished(() => void vi.unstubAllGlobals());
  for (let i = 0; i < 8; i++) decodeTerm(encodeTerm(Buffer.alloc(4 * MIB, 200)));
  expect(gc).not.toHaveBeenCalled();
});
