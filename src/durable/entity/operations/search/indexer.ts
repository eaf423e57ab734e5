/**
 * Gives new index entries to the rows whose signature is not trusted.
 *
 * A host makes one pass for each of its entities, as soon as it has shards. After each batch it rests as long
 * as the batch took, unless a query waits. It does not look again, so hosts with different code cannot keep
 * each other busy. What older code writes later is left to the next query.
 */
import { messageOf } from '../../../../core/errors.ts';
import { atMost, delay } from '../../../../core/platform/wait.ts';
import { indexOf } from '../../../storage/contract/abilities.ts';
import type { EntryOf } from '../../../storage/contract/term-index.ts';
import { exists, open } from '../../../storage/formats/envelope.ts';
import type { Definition } from '../../key/definition.ts';
import { withFailures } from '../../key/indexed-failures.ts';
import { fieldsOf, type Order } from '../../key/indexed-fields.ts';
import type { Host } from '../host.ts';
import { skip } from './pager.ts';

const RETRY_MS = 60_000;
/** How long a stop waits for a batch. */
const PATIENCE_MS = 5_000;
const MAX_REST_MS = 200;

interface Rebuild {
  /** How many queries wait for it. */
  waiting: number;
  /** The last line about it in the log. */
  logged?: string;
  ended?: Promise<void>;
}

export class Indexer {
  readonly #host: Host;
  /** By entity and signature, so that the pass and the queries share the work. */
  readonly #rebuilds = new Map<string, Rebuild>();
  /** When the pass may begin. New code has a new definition. */
  readonly #passMs = new WeakMap<Definition, number>();
  readonly #passes = new Set<Promise<void>>();

  constructor(host: Host) {
    this.#host = host;
  }

  /** Runs in the host's own tick, so it must not throw or wait. */
  tick(nowMs: number): void {
    for (const { definition, holdings } of this.#host.hosted.values()) {
      const { index, storage } = definition.options;
      if (!index?.length || indexOf(storage) === undefined || holdings.owned.size === 0) continue;
      if (this.#host.system.stopping || nowMs < (this.#passMs.get(definition) ?? nowMs)) continue;
      this.#passMs.set(definition, Number.POSITIVE_INFINITY);
      const pass = this.#pass(definition).finally(() => this.#passes.delete(pass));
      this.#passes.add(pass);
    }
  }

  async #pass(definition: Definition): Promise<void> {
    const { system } = this.#host;
    try {
      await this.catchUp(definition, [], fieldsOf(definition).orders, 0);
    } catch (error) {
      if (system.stopping) return;
      this.#passMs.set(definition, system.clock.nowMs() + RETRY_MS);
      const line = `cannot add older keys to the index of ${definition.name}, and tries again in a minute: ${messageOf(error)}`;
      system.logger.report('INDEX_BACKFILL_FAILED', line, { per: definition.name });
    }
  }

  /** The host awaits this before it closes the storage, which a later batch would open again. */
  async close(): Promise<void> {
    if (this.#passes.size > 0) await atMost(this.#host.system.clock, PATIENCE_MS, Promise.all(this.#passes));
  }

  /**
   * Returns the signatures that can then be trusted for these fields and orders.
   * @param queries - 0 for the pass, for which nobody waits
   */
  async catchUp(
    definition: Definition,
    fields: readonly string[],
    orders: readonly Order[],
    queries = 1,
  ): Promise<string[]> {
    const { name, options } = definition;
    const index = indexOf(options.storage)!;
    const isTrusted = (signature: string): boolean => fieldsOf(definition).trusts(signature, fields, orders);
    const signatures = await index.signatures(name);
    if (signatures.every(isTrusted)) return signatures;
    for (const signature of signatures.filter(
      (one) => !isTrusted(one) && !fieldsOf(definition).isTooNew(one),
    )) {
      this.#checkRunning(name);
      const id = `${name}/${signature}`;
      const rebuild = this.#rebuilds.get(id) ?? { waiting: 0 };
      this.#rebuilds.set(id, rebuild);
      rebuild.waiting += queries;
      rebuild.ended ??= this.#rebuild(definition, signature, rebuild).finally(() =>
        this.#rebuilds.delete(id),
      );
      await rebuild.ended;
    }
    this.#checkRunning(name);
    return (await index.signatures(name)).filter(isTrusted);
  }

  async #rebuild(definition: Definition, signature: string, rebuild: Rebuild): Promise<void> {
    const { name, options } = definition;
    const { clock, logger } = this.#host.system;
    const fields = fieldsOf(definition);
    const inBackground = `older keys of ${name} are being indexed in the background`;
    const waits = `a query of ${name} waits until its older keys are indexed`;
    const entryOf: EntryOf = (key, head, old) => {
      this.#checkRunning(name);
      const envelope = open(head);
      const line = rebuild.waiting > 0 ? waits : inBackground;
      if (exists(envelope) && rebuild.logged !== line) {
        logger.infoOncePerHour('process', line === waits ? 'query waits for index' : 'indexing', line, name);
        rebuild.logged = line;
      }
      try {
        return withFailures(name, key, envelope, fields.merged(fields.entryOf(key, envelope), old));
      } catch (error) {
        return skip(logger, name, key, error);
      }
    };
    const firstMs = clock.nowMs();
    let beganMs = firstMs;
    await indexOf(options.storage)!.rebuild(name, signature, entryOf, async () => {
      const restMs = Math.min(clock.nowMs() - beganMs, MAX_REST_MS);
      if (rebuild.waiting === 0) await delay(clock, restMs);
      this.#checkRunning(name);
      beganMs = clock.nowMs();
    });
    const seconds = Math.floor((clock.nowMs() - firstMs) / 1_000);
    if (seconds > 0) logger.info('process', `older keys of ${name} are indexed, after ${seconds} s`);
  }

  #checkRunning(entity: string): void {
    if (this.#host.system.stopping) throw new Error(`the node stops, so the search in ${entity} has ended`);
  }
}
