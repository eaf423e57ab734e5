/**
 * Lets tools read the states of `copies()` without disturbing the processes of their keys. The states are in
 * the memory of the *hosts* (the nodes that run entities), so each read asks all hosts. `store.ts` answers.
 *
 * The bytes of a state are either one encoded value or a *journal*: a log that also has the key's events and
 * receipts (the records of calls with an idempotency key).
 */

import { isOf, keysWithAlarms, type Reader } from '../../contract/reader.ts';
import { shardsOf } from '../../contract/shards.ts';
import { headOfBytes, snapshotOfBytes } from '../../formats/journal-reader.ts';
import { StateCodec } from '../../formats/state-codec.ts';
import { type Copy, type Opening, withCopy } from './copy.ts';

/** The arguments of each request. */
interface Requests {
  /** Answered with the host's copies of the key. An opening is the fencing token: a number and a node. */
  readonly open: readonly [key: string, opening: Opening];
  /** Answered with the keys that exist and have this prefix. */
  readonly keys: readonly [prefix: string];
  /**
   * Answered with the keys of the shard that have an alarm before `untilMs`. With `ofAllShards`, the answer
   * lists the shards that have such keys, and `shard` is ignored.
   */
  readonly due: readonly [shard: number, untilMs: number, ofAllShards?: boolean];
}

interface DueShards {
  readonly shards: readonly number[];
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
const READ_ONLY_OPENING: Opening = [0, ''];

export function copiesReader(ask: AskHosts): Reader {
  const codec = new StateCodec();
  const due = async (shard: number, until: number): Promise<string[]> =>
    (await ask('due', [shard, until])).flat() as string[];
  const dueShards = async (until: number): Promise<number[]> => {
    const [ignoredShard, ofAllShards] = [0, true];
    const answers = (await ask('due', [ignoredShard, until, ofAllShards])) as DueShards[];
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
