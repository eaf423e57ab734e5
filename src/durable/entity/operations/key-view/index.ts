/**
 * What a host answers about stored keys, for the dashboard and `beamish states show`. Any host of an entity
 * answers for all its keys, and starts none. `../task-view.ts` has their tasks.
 *
 * Times are milliseconds since 1970. Values are in the syntax of JavaScript, and long ones are cut. Keys and
 * names that come and go are `escaped`. Tools of other releases read the answers, so keep each field.
 */
import { valueText } from '../../../../core/term/value-text.ts';
import { exists } from '../../../storage/formats/envelope.ts';
import { escaped, unescaped } from '../escapes.ts';
import type { Host } from '../host.ts';
import type { Search } from '../search/index.ts';
import { whyUnreadable } from '../search/scan.ts';
import { alarmsOf, documentOf, keepsAlarms, type StoredState, shown } from '../states/shown.ts';
import { type EntryPage, type EntryQuery, entriesOf, type ListId, listsOf } from './entries.ts';
import { type IndexPage, type IndexQuery, indexesOf, indexPage } from './indexes.ts';

export type { Entry, EntryPage, EntryQuery, ListId } from './entries.ts';
export type { IndexPage, IndexQuery } from './indexes.ts';

const STATE_CHARACTERS = 100_000;
const SHOWN_ALARMS = 20;

export interface StoredKey {
  /** As it was saved. Undefined if the key has none, or was removed. */
  readonly state: string | undefined;
  readonly isCut: boolean;
  readonly version: number | undefined;
  /** The host that answers, and its option `version`. */
  readonly host: string;
  readonly codeVersion: number;
  /** The next ones. */
  readonly alarms: StoredState['alarms'];
  readonly alarmCount: number;
  /** Those that have entries. */
  readonly lists: readonly ListId[];
}

export class KeyView {
  readonly #node: string;
  readonly #search: Search;

  constructor({ system }: Host, search: Search) {
    this.#node = system.node;
    this.#search = search;
  }

  /** Returns a sentence if no key of this entity can be read. */
  async stored(entity: string, key: string): Promise<StoredKey | string> {
    const definition = this.#search.definitionOf(entity);
    const why = whyUnreadable(definition);
    if (why !== undefined) return why;
    return await this.#search.look(entity, unescaped(key), 'head', async (value) => {
      const envelope = value?.envelope;
      const all = keepsAlarms(envelope)
        ? this.#search.look(entity, unescaped(key), 'rows', alarmsOf)
        : alarmsOf(value);
      const alarms = (await all).toSorted((one, other) => one.at - other.at);
      const state = exists(envelope) ? valueText(envelope.state, STATE_CHARACTERS) : undefined;
      return {
        state,
        isCut: (state?.length ?? 0) >= STATE_CHARACTERS,
        version: exists(envelope) ? envelope.version : undefined,
        host: this.#node,
        codeVersion: definition.options.version ?? 1,
        alarms: alarms.slice(0, SHOWN_ALARMS).map((one) => ({ ...one, name: escaped(one.name) })),
        alarmCount: alarms.length,
        lists: listsOf(envelope?.lists),
      };
    });
  }

  entries(entity: string, key: string, query: EntryQuery): Promise<EntryPage> {
    return this.#search.look(entity, unescaped(key), 'rows', (value) => entriesOf(value, query));
  }

  /** Returns the JSON that `beamish states show` prints, or undefined if the key has no state. */
  async document(entity: string, key: string): Promise<string | undefined> {
    const found = await this.#search.look(entity, unescaped(key), 'rows', shown);
    return found && JSON.stringify(documentOf(found));
  }

  indexes(entity: string): readonly (readonly string[])[] {
    return indexesOf(this.#search.definitionOf(entity));
  }

  indexed(entity: string, query: IndexQuery): Promise<IndexPage> {
    return indexPage(this.#search, this.#search.definitionOf(entity), query);
  }
}
