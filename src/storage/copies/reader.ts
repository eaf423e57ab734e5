/** Reads the states of `copies()`, with the requests that `keeper.ts` answers. */

import { isJournal, valueIn } from '../journal.ts';
import { headOfBytes, snapshotOfBytes } from '../journal-reader.ts';
import { isOf, keysWithAlarms, type Reader } from '../reader.ts';
import { shardsOf } from '../shards.ts';
import { StateCodec } from '../state-codec.ts';
import { type Copy, type Opening, withCopy } from './copy.ts';

/** Returns the answers of all hosts. */
export type AskHosts = (method: 'open' | 'keys' | 'due', args: readonly unknown[]) => Promise<unknown[]>;

export const COPIES_ARE_READ_ONLY =
  'copies() has states only while its nodes run, so only their methods can change them. Call a method, or copy the states to another storage';

/** It comes before the opening of each process, so it makes no token invalid. */
const FIRST: Opening = [0, ''];

export function copiesReader(ask: AskHosts): Reader {
  const codec = new StateCodec();
  const due = async (shard: number, until: number): Promise<string[]> =>
    (await ask('due', [shard, until])).flat() as string[];
  const dueShards = async (until: number): Promise<number[]> => {
    // Earlier releases answer with an array of keys.
    const answers = (await ask('due', [0, until, true])) as { readonly shards?: readonly number[] }[];
    return [...new Set(answers.flatMap(({ shards }) => shards ?? [...Array(shardsOf(false)).keys()]))];
  };
  const bytesOf = async (key: string): Promise<Buffer | undefined> => {
    const answers = (await ask('open', [key, FIRST])) as { readonly copies: readonly Copy[] }[];
    const [newest] = answers.flatMap(({ copies }) => copies).reduce(withCopy, []);
    const bytes = newest?.bytes;
    return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  };
  return {
    keys: async ({ entity, withAbsent }) => {
      const saved = (await ask('keys', [''])).flat() as string[];
      const waking = withAbsent ? await keysWithAlarms({ due, dueShards }, shardsOf(false)) : [];
      return [...new Set([...saved, ...waking])].filter((key) => isOf(entity, key));
    },
    head: async (key) => headOfBytes(codec, await bytesOf(key)),
    snapshot: async (key, work) => await work(snapshotOfBytes(codec, await bytesOf(key))),
    read: async (key) => {
      const bytes = await bytesOf(key);
      return bytes && (isJournal(bytes) ? valueIn(codec, bytes, true) : codec.decode(bytes));
    },
  };
}
