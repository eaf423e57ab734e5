/** Reads the stored values of keys one by one, in the way that their storage allows. */

import { CallTimeoutError, messageOf } from '../../../../core/errors.ts';
import { delay, within } from '../../../../core/platform/wait.ts';
import { EntityAddress } from '../../../../core/process/index.ts';
import { copiesReader } from '../../../storage/backends/copies/reader.ts';
import { inspectionOf, isCopies } from '../../../storage/contract/abilities.ts';
import { type KeyHead, MissingStorageError, type Reader } from '../../../storage/contract/reader.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import { STORAGE_MS } from '../../../storage/contract/time-limit.ts';
import { type Envelope, open } from '../../../storage/formats/envelope.ts';
import type { Definition } from '../../key/definition.ts';
import { type Peeked, peeksOf } from '../../key/peeks.ts';
import type { EntityView } from '../entity-view.ts';
import type { Host } from '../host.ts';
import { envelopeOf, normalized } from '../states/values.ts';
import { type Needs, needsSnapshot, type Value, valueIn } from '../stored-value.ts';

/** `failure` is the message of the storage's error. */
type Answer = Peeked | { readonly failure: string } | undefined;

/** Whether the events of feeds are wanted. `whole`: also the receipts and rows. */
type Parts = boolean | 'whole';
const PARTS: Readonly<Record<Needs, Parts>> = { head: false, lists: true, rows: 'whole' };

const RETRY_MS = 100;
/** Longer than a failover. */
const OWNER_MS = 20_000;

function ifMissing(error: unknown): KeyHead {
  if (!(error instanceof MissingStorageError)) throw error;
  return { value: undefined, hasLists: true };
}

export function whyUnreadable({ name, options: { storage, state } }: Definition): string | undefined {
  if (storage === undefined) return `${name} has no storage, so its keys store nothing`;
  if (state !== undefined || isCopies(storage) || inspectionOf(storage) !== undefined) return undefined;
  return `${name} has a custom storage backend and lacks the option state, so only the process of a key can read it`;
}

export class Scan {
  readonly #host: Host;
  readonly #view: EntityView;

  constructor(host: Host, view: EntityView) {
    this.#host = host;
    this.#view = view;
  }

  /** The result may lack its events, receipts and rows. Do not wrap a `DamagedError`: callers skip it. */
  async head(definition: Definition, key: string): Promise<Envelope | undefined> {
    const reader = this.#readerOf(definition);
    if (reader === undefined) return await this.#ask(definition.name, key, false);
    const address = fullKey(definition.name, key);
    return open((await this.#limited(reader, address, reader.head(address).catch(ifMissing))).value);
  }

  /**
   * Lets `work` read one commit of a key. With a custom backend, only `rows` includes the receipts.
   *
   * @throws Error if only the process of the key can read it
   */
  async look<T>(
    definition: Definition,
    key: string,
    needs: Needs,
    work: (value: Value | undefined) => Promise<T>,
  ): Promise<T> {
    const why = whyUnreadable(definition);
    if (why !== undefined) throw new Error(why);
    const { name } = definition;
    const reader = this.#readerOf(definition);
    const address = fullKey(name, key);
    if (reader === undefined) {
      const envelope = normalized(await this.#ask(name, key, PARTS[needs]));
      return await work(envelope && { envelope });
    }
    const read = async (): Promise<T> => {
      const { value, hasLists, snapshot } = await reader.head(address).catch(ifMissing);
      const envelope = envelopeOf(value);
      if (!needsSnapshot(needs, envelope, hasLists)) return await work(envelope && { envelope });
      if (snapshot !== undefined) return await work(valueIn(snapshot()));
      return await reader.snapshot!(address, (taken) => work(valueIn(taken)));
    };
    return await this.#limited(reader, address, read());
  }

  /** With `copies()`, the node that lists the keys reads them: this one, or a host in this OS process. */
  #readerOf({ name, options }: Definition): Reader | undefined {
    const { hosted, copies } = this.#host;
    const storage = options.storage!;
    return isCopies(storage) && hosted.has(name)
      ? copiesReader(copies.askHosts)
      : inspectionOf(storage)?.reader();
  }

  /** Waits for a read. The reader is closed when the read ends, which may be after the time limit. */
  #limited<T>(reader: Reader, address: string, read: Promise<T>): Promise<T> {
    const text = `the storage has not answered within ${STORAGE_MS / 1_000} s: a read of ${address}. Check that it is reachable and not overloaded`;
    const late = (): Error => new CallTimeoutError(text, STORAGE_MS);
    const limit = { clock: this.#host.system.clock, timeoutMs: STORAGE_MS, late };
    return within([], () => read.finally(() => reader.close?.()), limit);
  }

  /** Asks the owner of the key, until one can tell. */
  async #ask(entity: string, key: string, parts: Parts): Promise<Envelope | undefined> {
    const { system, peers } = this.#host;
    const args = [entity, JSON.stringify(key), parts] as const;
    const endMs = system.clock.nowMs() + OWNER_MS;
    for (let asks = false; ; asks = true) {
      const owner = await this.#ownerOf(entity, key, asks);
      let answer: Answer;
      if (owner === system.node) answer = await this.peek(...args);
      else if (owner !== undefined)
        answer = (await peers.call(owner, 'peek', [...args], OWNER_MS).catch(() => undefined)) as Answer;
      if (answer && 'failure' in answer)
        throw new Error(`cannot read ${fullKey(entity, key)}: ${answer.failure}`);
      if (answer) return answer.envelope;
      if (system.stopping || system.clock.nowMs() >= endMs) {
        const why =
          owner === undefined
            ? `no node hosts it. Connect this node to one that hosts ${entity}`
            : `${owner} does not answer. Try again`;
        throw new CallTimeoutError(
          `cannot read ${fullKey(entity, key)}: with a custom storage backend, only the node that hosts a key can read it without harm, and ${system.stopping ? 'this node stops' : why}`,
          OWNER_MS,
        );
      }
      await delay(system.clock, RETRY_MS);
    }
  }

  /** @param asks - whether the hosts are asked, even if this node has a table of owners */
  async #ownerOf(entity: string, key: string, asks: boolean): Promise<string | undefined> {
    const { system, hosted, routes } = this.#host;
    if (hosted.get(entity)?.owns(key)) return system.node;
    const known = asks ? undefined : routes.ownerOf(entity, key);
    return known ?? (await this.#view.locate(new EntityAddress(entity, key))).node;
  }

  /**
   * Hosts of other releases call this too, and `../../host/protocol.ts` checks the answer.
   * @param key - as JSON, because a message cannot have half of a surrogate pair
   */
  async peek(entity: string, key: string, parts: Parts): Promise<Answer> {
    const hosted = this.#host.hosted.get(entity);
    try {
      const peeked = await (hosted && peeksOf(hosted)?.read(hosted, JSON.parse(key)));
      const { envelope } = peeked ?? {};
      if (envelope?.lists === undefined || parts === 'whole') return peeked;
      const events = parts ? envelope.lists.events : [];
      return { envelope: { ...envelope, lists: { ...envelope.lists, events, receipts: [], rows: [] } } };
    } catch (error) {
      return { failure: messageOf(error) };
    }
  }

  /** Returns a promise if a key is being read. Moves wait for it, or it could fence the next host. */
  ended(): Promise<unknown> | undefined {
    const reads = [...this.#host.hosted.values()].flatMap((hosted) => peeksOf(hosted)?.ended() ?? []);
    return reads.length === 0 ? undefined : Promise.all(reads);
  }
}
