import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { Input, Io } from '../../../src/tools/cli/command.ts';
import { printMany } from '../../../src/tools/cli/output.ts';

const inputWith = (json: boolean) => ({ on: () => json }) as unknown as Input;

it.each([0, 1, 20_000])('a list of %i texts is printed in chunks as it would be at once', async (length) => {
  const texts = Array.from({ length }, (_, at) => (at === 7 ? 'a\n"b' : `cart/${at}`));
  for (const json of [true, false]) {
    let [chunks, lines] = ['', ''];
    const write = async (text: string) => {
      chunks += text;
      return true;
    };
    await printMany(inputWith(json), { write } as Io, texts);
    await printMany(inputWith(json), { out: (line: string): unknown => (lines += `${line}\n`) } as Io, texts);
    expect(chunks).toBe(lines);
  }
});

it('a list waits for its reader, and ends when the reader has gone', async () => {
  const writes: ((isOpen: boolean) => void)[] = [];
  const io = { write: (_text) => new Promise((resolve) => writes.push(resolve)) } as Io;
  const printed = printMany(inputWith(false), io, Array(100_000).fill('cart/ada'));
  for (const isOpen of [true, false]) {
    await setImmediate();
    expect(writes).toHaveLength(1);
    writes.pop()!(isOpen);
  }
  await printed;
  expect(writes).toEqual([]);
});
