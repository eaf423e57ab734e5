/**
 * Lists the keys of an entity in order. With `sqlite()` and `postgres()`, it reads only what is asked for.
 */
import { CallTimeoutError } from '../../../errors.ts';
import { within } from '../../../platform/wait.ts';
import { indexOf, isCopies } from '../../../storage/abilities.ts';
import { type Envelope, open } from '../../../storage/envelope.ts';
import { inBatches, SortedKeys } from '../../../storage/sorted-keys.ts';
import type { KeyPage, Listed } from '../../../storage/term-index.ts';
import type { Definition } from '../../key/definition.ts';
import type { Host } from '../host.ts';
import { storedKeys } from '../stored-keys.ts';
import type { Scan } from './scan.ts';

export interface Proposed {
  readonly key: string;
  read(): Promise<Envelope | undefined>;
}

export const proposed = ({ key, read }: Listed): Proposed => ({ key, read: () => read().then(open) });

/** How many keys a scan reads at a time. */
export const PARALLEL = 32;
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

  /** Gives pages that are not empty, until the keys end. `limit` is how many the caller probably needs. */
  async *pages(definition: Definition, maxSize: number, first: KeyPage): AsyncGenerator<Proposed[]> {
    const { compare } = first;
    const index = definition.isSingleton ? undefined : indexOf(definition.options.storage);
    let { after } = first;
    const isAhead = (key: string): boolean => after === undefined || compare(key, after) > 0;
    for (let limit = Math.min(first.limit, maxSize); ; limit = Math.min(4 * limit, maxSize)) {
      const listed = await index?.keys(definition.name, { ...first, after, limit });
      if (listed === undefined) break;
      const ahead = listed
        .filter(({ key }) => isAhead(key))
        .sort((one, other) => compare(one.key, other.key));
      if (ahead.length > 0) yield ahead.slice(0, limit).map(proposed);
      if (ahead.length < limit) return;
      after = ahead[limit - 1]!.key;
      await this.#pause(definition);
    }
    yield* this.scanned(definition, isAhead, compare);
  }

  /** Gives pages of the wanted keys in order, without an index. */
  async *scanned(
    definition: Definition,
    isWanted: (key: string) => boolean,
    compare?: KeyPage['compare'],
  ): AsyncGenerator<Proposed[]> {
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
      yield page.map((key) => ({ key, read: () => this.#scan.head(definition, key) }));
    }
  }

  /** `memory()` answers at once, so the event loop would stand still. */
  async #pause({ name }: Definition): Promise<void> {
    const { system } = this.#host;
    await new Promise<void>((resolve) => system.clock.setImmediate(resolve));
    if (system.stopping) throw new Error(`the node stops, so the search in ${name} has ended`);
  }
}
