/**
 * Keeps code that renames a field from the stored keys of one entity (`../../state/declared-fields.ts`).
 *
 * A start waits a moment for the check, and fails if it refuses. If the storage is down, the host tries again
 * at each tick and before each load, and a refusal stops the node, as it would have failed its start. Hosts
 * that start together fence each other at the record, and try again.
 *
 * Keys are listed only for a suspect, or if the entity has no record. A custom backend has no harmless read,
 * because `open` would fence a key that an old host runs. If its states matter, the first load decides.
 */

import { isPlain } from '../../../../core/checks.ts';
import { ExitError, FencedError, type OptionsError } from '../../../../core/errors.ts';
import { atMost, backoffMs, delay } from '../../../../core/platform/wait.ts';
import type { ProcessSystem } from '../../../../core/process/index.ts';
import { atom } from '../../../../core/term/atom.ts';
import { inspectionOf, isCopies } from '../../../storage/contract/abilities.ts';
import { DamagedError } from '../../../storage/contract/reader.ts';
import { openFieldRecord } from '../../../storage/contract/reserved-keys/field-records.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import { limited } from '../../../storage/contract/time-limit.ts';
import { type Envelope, exists, open } from '../../../storage/formats/envelope.ts';
import type { Storage } from '../../../storage/index.ts';
import type { Definition } from '../../key/definition.ts';
import { isLimiter } from '../../limiters/limiter.ts';
import type { Scan } from '../../operations/search/scan.ts';
import { storedKeys } from '../../operations/stored-keys.ts';
import {
  covers,
  type FieldSet,
  fieldSetOf,
  inferredFrom,
  isCleared,
  isForgotten,
  isSameSet,
  recordIn,
  refusalOf,
  startedWith,
  suspectsOf,
} from '../../state/declared-fields.ts';
import { START_MS } from './copy-guard.ts';

export interface FieldLinks {
  readonly system: ProcessSystem;
  readonly search: { readonly scan: Pick<Scan, 'head'> };
  readonly storages: { checkCopied(storage: Storage, entity: string): Promise<void> | undefined };
  /** Stops the node at once. */
  fail(error: ExitError): void;
}

/** How many states are read at most. */
const SAMPLE = 100;
/** How often a check begins anew because other hosts have opened the record. */
const ATTEMPTS = 8;
/** How long a node that stops waits for a check. */
const CLOSE_MS = 1_000;

type Verdict =
  /** The storage has not answered yet. */
  | { readonly phase: 'open' }
  /** The first load of one of these full keys decides, or without a list that of any stored key. */
  | { readonly phase: 'awaits a load'; readonly keys?: ReadonlySet<string> }
  | { readonly phase: 'passed' }
  | { readonly phase: 'refused'; readonly error: OptionsError };

/** What the check knows beside the record. */
interface Given {
  /** The code that a hot reload replaces. */
  readonly running?: Definition;
  /** The states of the load that decides. */
  readonly loaded?: readonly Envelope[];
}

const isState = (stored: Envelope | undefined): stored is Envelope => exists(stored) && isPlain(stored.state);

/** With `copies()`, no storage could keep a record. The state of a limiter belongs to Beamish. */
function isChecked(definition: Definition): boolean {
  const { state, storage } = definition.options;
  return state !== undefined && storage !== undefined && !isCopies(storage) && !isLimiter(definition);
}

export class FieldCheck {
  readonly #definition: Definition;
  readonly #links: FieldLinks;
  #verdict: Verdict;
  #checking: Promise<void> | undefined;
  #isStarting = false;

  constructor(definition: Definition, links: FieldLinks) {
    this.#definition = definition;
    this.#links = links;
    this.#verdict = { phase: isChecked(definition) ? 'open' : 'passed' };
  }

  /** Returns undefined if there is nothing to wait for. Rejects with an `OptionsError` for a refusal. */
  start(): Promise<void> | undefined {
    if (this.#verdict.phase !== 'open') return undefined;
    this.#isStarting = true;
    return atMost(this.#links.system.clock, START_MS, this.#check()).then(() => {
      this.#isStarting = false;
      if (this.#verdict.phase === 'refused') throw this.#verdict.error;
    });
  }

  tick(): void {
    // The loads report a storage that fails.
    if (this.#verdict.phase === 'open') this.#check().catch(() => {});
  }

  /**
   * Checks the code of a hot reload, and leaves the running code alone.
   * @param running - undefined for a new entity
   * @throws OptionsError if the code is refused
   */
  async checkEdit(next: Definition, running?: Definition): Promise<void> {
    if (!isChecked(next) || (running && isSameSet(fieldSetOf(running), fieldSetOf(next)))) return;
    if (running && this.#verdict.phase === 'open') await this.#check();
    const verdict = await this.#decide(next, running ? { running } : {});
    if (verdict.phase === 'refused') throw verdict.error;
  }

  get hasPassed(): boolean {
    return this.#verdict.phase === 'passed';
  }

  /** Opens a key while the check has not passed. Its result waits for the check. */
  async open<T extends { readonly state: unknown }>(key: string, load: () => Promise<T>): Promise<T> {
    if (this.#verdict.phase === 'open') await this.#check();
    this.#throwRefusal();
    const opened = await load();
    if (this.#verdict.phase === 'awaits a load' && this.#verdict.keys?.has(key) !== false) {
      const loaded = [open(opened.state)].filter(isState);
      if (loaded.length > 0 || this.#definition.isSingleton) await this.#check({ loaded });
    }
    this.#throwRefusal();
    return opened;
  }

  #throwRefusal(): void {
    if (this.#verdict.phase === 'refused') throw this.#verdict.error;
  }

  /** Call this before the storage closes, because a later operation would open it again. */
  async close(): Promise<void> {
    if (this.#checking !== undefined) await atMost(this.#links.system.clock, CLOSE_MS, this.#checking);
  }

  #check(given: Given = {}): Promise<void> {
    this.#checking ??= this.#decide(this.#definition, given)
      .then((verdict) => {
        this.#verdict = verdict;
        if (verdict.phase === 'refused' && !this.#isStarting) this.#stop(verdict.error);
      })
      .finally(() => {
        this.#checking = undefined;
      });
    return this.#checking;
  }

  #stop({ message }: OptionsError): void {
    const { node, logger } = this.#links.system;
    const text = `${node} stops: ${message}`;
    logger.report('STATE_FIELD_RENAMED', text);
    this.#links.fail(new ExitError(atom('state_field_renamed'), node, text));
  }

  async #decide(definition: Definition, given: Given): Promise<Verdict> {
    const { clock, random } = this.#links.system;
    // Not `HostedEntity.storage`, whose `open` waits for this check.
    const storage = definition.options.storage!;
    // A copy brings keys, and their record.
    await this.#links.storages.checkCopied(storage, definition.name);
    for (let attempt = 1; ; attempt += 1) {
      this.#checkRunning();
      const { text, replace } = await openFieldRecord(storage, definition.name, clock);
      const record = given.running ? startedWith(recordIn(text), fieldSetOf(given.running)) : recordIn(text);
      const verdict = await this.#judge(definition, record, given);
      const next = JSON.stringify(startedWith(record, fieldSetOf(definition)));
      if (verdict.phase !== 'passed' || next === text) return verdict;
      try {
        this.#checkRunning();
        await replace(next);
        return verdict;
      } catch (error) {
        if (!(error instanceof FencedError)) throw error;
        // A `FencedError` would tell the process of a key that it was replaced.
        if (attempt === ATTEMPTS) throw new Error(`other hosts keep checking ${definition.name}. Try again`);
      }
      const pauseMs = random.between(0, backoffMs(attempt, 20, 500));
      await delay(clock, pauseMs);
    }
  }

  #checkRunning(): void {
    const { stopping, node } = this.#links.system;
    if (stopping) throw new Error(`${node} stops`);
  }

  async #judge(definition: Definition, record: readonly FieldSet[], given: Given): Promise<Verdict> {
    const set = fieldSetOf(definition);
    const suspects = suspectsOf(record, set);
    if (record.length > 0 && suspects.length === 0) return { phase: 'passed' };
    const { name, isSingleton, options } = definition;
    if (given.loaded !== undefined) return verdictOn(definition, record, given.loaded, isSingleton);
    const isReadable = given.running !== undefined || inspectionOf(options.storage!) !== undefined;
    const keys = isSingleton ? [''] : await this.#keysOf(name, options.storage!, isReadable);
    if (keys === undefined) return { phase: 'awaits a load' };
    if (keys.length === 0) return { phase: 'passed' };
    // Without a new version, it is enough that keys exist. Only a singleton may not exist after all.
    const sure = suspects.find(({ version, isLoose }) => version === set.version && !(isLoose && isReadable));
    if (sure !== undefined && !isSingleton) return { phase: 'refused', error: refusalOf(definition, sure) };
    if (!isReadable) return { phase: 'awaits a load', keys: new Set(keys.map((key) => fullKey(name, key))) };
    const states = await this.#sample(definition, keys);
    return verdictOn(definition, record, states, states.length === keys.length);
  }

  /**
   * Returns all keys, or more than a sample needs. For a custom backend, it returns all, or undefined,
   * because its `keys` need not work.
   */
  async #keysOf(
    entity: string,
    storage: Storage,
    isReadable: boolean,
  ): Promise<readonly string[] | undefined> {
    this.#checkRunning();
    const { clock } = this.#links.system;
    const all = (): Promise<readonly string[]> => limited(storage, clock).keys(entity);
    if (!isReadable) {
      let keys: readonly string[] | undefined;
      const list = async (): Promise<void> => {
        keys = await all();
      };
      await atMost(clock, START_MS, list());
      return keys;
    }
    const keys = new Set<string>();
    for await (const page of storedKeys(storage, entity, all)) {
      for (const key of page) if (keys.size <= SAMPLE) keys.add(key);
      if (keys.size > SAMPLE) break;
    }
    return [...keys];
  }

  async #sample(definition: Definition, keys: readonly string[]): Promise<Envelope[]> {
    const states: Envelope[] = [];
    for (const key of keys.slice(0, SAMPLE)) {
      this.#checkRunning();
      const stored = await this.#links.search.scan.head(definition, key).catch((error: unknown) => {
        if (error instanceof DamagedError) return undefined;
        throw error;
      });
      if (isState(stored)) states.push(stored);
      if (covers(states, fieldSetOf(definition))) break;
    }
    return states;
  }
}

/** Judges the fields by stored states. `areAll`: the entity has no other states. */
function verdictOn(
  definition: Definition,
  record: readonly FieldSet[],
  states: readonly Envelope[],
  areAll: boolean,
): Verdict {
  const set = fieldSetOf(definition);
  const renamed = suspectsOf(record.length > 0 ? record : inferredFrom(states), set).find(
    (one) =>
      !isCleared(one, set, states, areAll) &&
      states.some((stored) => one.version === set.version || isForgotten(one, stored, definition)),
  );
  return renamed ? { phase: 'refused', error: refusalOf(definition, renamed) } : { phase: 'passed' };
}
