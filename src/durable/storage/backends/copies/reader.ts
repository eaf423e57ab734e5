/** Lets tools read the states of `copies()` without disturbing their processes. Each read asks all hosts. */

import type { Keeper } from '../../contract/abilities.ts';
import { isOf, keysWithAlarms, type Reader } from '../../contract/reader.ts';
import { shardsOf } from '../../contract/shards.ts';
import { StateCodec } from '../../formats/state-codec.ts';
import { headOfBytes, snapshotOfBytes } from '../journal-reader.ts';
import { type Copy, type Opening, withCopy } from './copy.ts';
import { type DueShards, dueShardsRequest } from './protocol.ts';

/** The number of shards of an entity that is not a singleton. */
const SHARDS = shardsOf(false);

export const COPIES_ARE_READ_ONLY =
  'copies() has states only while its nodes run, so only their methods can change them. Call a method, or copy the states to another storage';

/** No opening is earlier than this one, so an `open` with it fences no process. */
const READ_ONLY_OPENING: Opening = [0, ''];

export function copiesReader(ask: Keeper['askHosts']): Reader {
  const codec = new StateCodec();
  const due = async (shard: number, until: number): Promise<string[]> =>
    (await ask('due', [shard, until])).flat() as string[];
  const dueShards = async (until: number): Promise<number[]> => {
    const answers = (await ask('due', dueShardsRequest(until))) as DueShards[];
    return [...new Set(answers.flatMap(({ shards }) => shards))];
  };
  const bytesOf = async (key: string): Promise<Buffer | undefined> => {
    const answers = (await ask('open', [key, READ_ONLY_OPENING])) as { readonly copies: readonly Copy[] }[];
    // `withCopy` sorts the newest copy first. After a partition, the key's next process merges the others.
    const [newest] = answers.flatMap(({ copies }) => copies).reduce(withCopy, []);
    const bytes = newest?.bytes;
    return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  };
  return {
    async *keyPages({ entity, withAbsent }) {
      const saved = (await ask('keys', [''])).flat() as string[];
      // `withAbsent` also asks for removed keys that still have receipts. The request `keys` omits these, but
      // each has an alarm, at which it is deleted.
      const withAlarms = withAbsent ? await keysWithAlarms({ due, dueShards }, SHARDS) : [];
      yield [...new Set([...saved, ...withAlarms])].filter((key) => isOf(entity, key));
    },
    head: async (key) => headOfBytes(codec, await bytesOf(key)),
    snapshot: async (key, work) => await work(snapshotOfBytes(codec, await bytesOf(key))),
  };
}
