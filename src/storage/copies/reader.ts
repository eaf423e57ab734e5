/** Reads the states of `copies()`, with the requests that `keeper.ts` answers. */

import { isJournal, valueIn } from '../journal.ts';
import { headOfBytes, snapshotOfBytes } from '../journal-reader.ts';
import { isOf, keysWithAlarms, type Reader } from '../reader.ts';
import { shardsOf } from '../shards.ts';
import { StateCodec } from '../state-codec.ts';
import { type Copy, type Opening, withCopy } from './copy.ts';

/** The arguments of each request. Hosts of earlier releases answer too, so these must not change. */
interface Requests {
  readonly open: readonly [key: string, opening: Opening];
  readonly keys: readonly [prefix: string];
  /** With `ofAllShards`, the answer lists shards instead of keys, and `shard` is ignored. */
  readonly due: readonly [shard: number, untilMs: number, ofAllShards?: boolean];
}

/** Sends a request to all hosts, and returns their answers. */
export type AskHosts = <Method extends keyof Requests>(
  method: Method,
  args: Requests[Method],
) => Promise<unknown[]>;

/** The number of shards of an entity that is not a singleton. */
const SHARDS = shardsOf(false);

export const COPIES_ARE_READ_ONLY =
  'copies() has states only while its nodes run, so only their methods can change them. Call a method, or copy the states to another storage';

/**
 * An `open` fences the processes with earlier openings. No opening is earlier than this, so it only reads.
 */
const FIRST: Opening = [0, ''];

export function copiesReader(ask: AskHosts): Reader {
  const codec = new StateCodec();
  const due = async (shard: number, until: number): Promise<string[]> =>
    (await ask('due', [shard, until])).flat() as string[];
  const dueShards = async (until: number): Promise<number[]> => {
    // Earlier releases answer with an array of keys.
    const answers = (await ask('due', [0, until, true])) as { readonly shards?: readonly number[] }[];
    return [...new Set(answers.flatMap(({ shards }) => shards ?? [...Array(SHARDS).keys()]))];
  };
  const bytesOf = async (key: string): Promise<Buffer | undefined> => {
    const answers = (await ask('open', [key, FIRST])) as { readonly copies: readonly Copy[] }[];
    // `withCopy` sorts the newest copy first. After a split, the key's next process merges the others.
    const [newest] = answers.flatMap(({ copies }) => copies).reduce(withCopy, []);
    const bytes = newest?.bytes;
    return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  };
  return {
    keys: async ({ entity, withAbsent }) => {
      const saved = (await ask('keys', [''])).flat() as string[];
      const waking = withAbsent ? await keysWithAlarms({ due, dueShards }, SHARDS) : [];
      return [...new Set([...saved, ...waking])].filter((key) => isOf(entity, key));
    },
    head: async (key) => headOfBytes(codec, await bytesOf(key)),
    snapshot: async (key, work) => await work(snapshotOfBytes(codec, await bytesOf(key))),
    read: async (key) => {
      const withReceipts = true;
      const bytes = await bytesOf(key);
      return bytes && (isJournal(bytes) ? valueIn(codec, bytes, withReceipts) : codec.decode(bytes));
    },
  };
}
