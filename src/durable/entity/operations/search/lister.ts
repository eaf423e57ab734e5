/** Proposes the keys of an entity in order. With `sqlite()` and `postgres()`, only as many as needed. */
import { CallTimeoutError } from '../../../../core/errors.ts';
import { within } from '../../../../core/platform/wait.ts';
import { indexOf, isCopies } from '../../../storage/contract/abilities.ts';
import type { Candidate, KeyPage, Listed, TermQuery } from '../../../storage/contract/term-index.ts';
import { open } from '../../../storage/formats/envelope.ts';
import { byUnit, inBatches, SortedKeys } from '../../../storage/formats/sorted-keys.ts';
import type { Definition } from '../../key/definition.ts';
import type { Page } from '../../key/index-checks.ts';
import type { Host } from '../host.ts';
import { storedKeys } from '../stored-keys.ts';
import { type Batch, growingSizes, type Proposed } from './pager.ts';
import type { Scan } from './scan.ts';

export type Terms = Pick<TermQuery, 'needs' | 'terms' | 'trusted'>;

export function proposed({ key, matches, read }: Listed & Partial<Candidate>): Proposed {
  return { key, matches, read: () => read().then(open) };
}

/** How many keys a scan reads at a time. */
export const PARALLEL = 32;
const MAX_CANDIDATES = 2_000;
/** Longer than a starting host waits for its first lookup, and then for a host that is cut off. */
const COPIES_MS = 50_000;

export class Lister {
  readonly #host: Host;
  readonly #scan: Scan;

  constructor(host: Host, scan: Scan) {
    this.#host = host;
    this.#scan = scan;
  }

  /** In any order. */
  async all({ name, isSingleton, options }: Definition): Promise<readonly string[]> {
    if (isSingleton) return [''];
    const { hosted, system } = this.#host;
    const keys = (hosted.get(name)?.storage ?? options.storage!).keys(name);
    if (!isCopies(options.storage!)) return await keys;
    const text = `cannot list the keys of ${name} within ${COPIES_MS / 1_000} s: copies() waits for all hosts. Look for a host that is down or frozen, or keeps blocking its event loop`;
    const late = (): Error => new CallTimeoutError(text, COPIES_MS);
    return await within([], () => keys, { clock: system.clock, timeoutMs: COPIES_MS, late });
  }

  /** Proposes the keys that may have these terms. Without terms or an index, it proposes all keys. */
  async *matching(definition: Definition, page: Page, terms: Terms | undefined): AsyncGenerator<Batch> {
    let { after, limit = MAX_CANDIDATES } = page;
    const index = indexOf(definition.options.storage);
    if (index === undefined || terms === undefined)
      return yield* this.pages(definition, MAX_CANDIDATES, { after, limit, reverse: false, compare: byUnit });
    for (const size of growingSizes(limit, MAX_CANDIDATES)) {
      const found = await index.find({ ...terms, entity: definition.name, after, limit: size });
      for (const some of inBatches(found, PARALLEL))
        yield { keys: some.filter(({ matches }) => matches !== false).map(proposed) };
      if (found.length < size) return;
      after = found.at(-1)!.key;
    }
  }

  /** Gives batches that are not empty, until the keys end. `limit` is how many the caller probably needs. */
  async *pages(definition: Definition, maxSize: number, first: KeyPage): AsyncGenerator<Batch> {
    const { compare } = first;
    const index = definition.isSingleton ? undefined : indexOf(definition.options.storage);
    let { after } = first;
    const isAhead = (key: string): boolean => after === undefined || compare(key, after) > 0;
    for (const limit of growingSizes(first.limit, maxSize)) {
      const listed = await index?.keys(definition.name, { ...first, after, limit });
      if (listed === undefined) break;
      const ahead = listed
        .filter(({ key }) => isAhead(key))
        .sort((one, other) => compare(one.key, other.key));
      if (ahead.length > 0) yield { keys: ahead.slice(0, limit).map(proposed) };
      if (ahead.length < limit) return;
      after = ahead[limit - 1]!.key;
      await this.#pause(definition);
    }
    yield* this.scanned(definition, isAhead, compare);
  }

  /** Proposes the wanted keys in order, without an index. */
  async *scanned(
    definition: Definition,
    isWanted: (key: string) => boolean,
    compare?: KeyPage['compare'],
  ): AsyncGenerator<Batch> {
    const { name, isSingleton, options } = definition;
    const keys = new SortedKeys(compare);
    for await (const page of isSingleton
      ? [['']]
      : storedKeys(options.storage, name, () => this.all(definition)))
      for (const key of page) if (isWanted(key)) keys.add(key);
    let isFirst = true;
    for (const page of inBatches(keys, PARALLEL)) {
      if (!isFirst) await this.#pause(definition);
      isFirst = false;
      yield { keys: page.map((key) => ({ key, read: () => this.#scan.head(definition, key) })) };
    }
  }

  /** `memory()` answers at once, so the event loop would stand still. */
  async #pause({ name }: Definition): Promise<void> {
    const { system } = this.#host;
    await new Promise<void>((resolve) => system.clock.setImmediate(resolve));
    if (system.stopping) throw new Error(`the node stops, so the search in ${name} has ended`);
  }
}
