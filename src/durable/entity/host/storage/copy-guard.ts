/**
 * Keeps a host from the entities of an unfinished `states copy`
 * (`storage/contract/reserved-keys/copy-marks.ts`). The host looks for marks at its start. If that look
 * decides nothing, it looks again before the first load of each entity.
 */
import type { Clock } from '../../../../core/platform/clock.ts';
import { atMost } from '../../../../core/platform/wait.ts';
import { abilitiesOf, unwrappedOf } from '../../../storage/contract/abilities.ts';
import { entityOf } from '../../../storage/contract/reader.ts';
import {
  COPY_MARKS,
  copyTargets,
  keeperOfMarks,
  unfinishedCopy,
} from '../../../storage/contract/reserved-keys/copy-marks.ts';
import { limited } from '../../../storage/contract/time-limit.ts';
import type { Storage } from '../../../storage/index.ts';
import { Claim } from '../../operations/states/claim.ts';

/** A node also starts while its storage is down. `field-check.ts` waits as long, for starts and listings. */
export const START_MS = 2_000;

export class CopyGuard {
  readonly #storage: Storage;
  readonly #clock: Clock;
  /** The entities whose keys open without another look. */
  readonly #unmarked = new Set<string>();
  #looking: Promise<readonly string[]> | undefined;

  constructor(storage: Storage, clock: Clock) {
    this.#storage = storage;
    this.#clock = clock;
  }

  #marked(): Promise<readonly string[]> {
    this.#looking ??= limited(keeperOfMarks(this.#storage), this.#clock)
      .keys(COPY_MARKS)
      .finally(() => {
        this.#looking = undefined;
      });
    return this.#looking;
  }

  /**
   * @param run - unique among all programs
   * @throws OptionsError if one of the entities has a mark, unless its copy is known to go on
   */
  async checkStart(entities: readonly string[], run: string): Promise<void> {
    const { arbiter } = abilitiesOf(this.#storage);
    let marked: readonly string[] | undefined;
    const look = async (): Promise<void> => {
      marked = await this.#marked();
    };
    const find = async (): Promise<string | undefined> => {
      marked = undefined;
      await atMost(this.#clock, START_MS, look());
      return entities.find((name) => marked?.includes(name));
    };
    if ((await find()) === undefined) {
      // A custom backend (not `unwrappedOf`) gets no second look, because its `keys` need not work for loads
      // to work. A built-in one gets it if this look had no answer (`marked` is undefined), or if it is an
      // arbiter, whose shards a copy may hold before its mark is there.
      if (unwrappedOf(this.#storage) === undefined || (marked !== undefined && arbiter === undefined))
        for (const entity of entities) this.#unmarked.add(entity);
      return;
    }
    // The copy goes on: in this program, or in another one that renews its lease at the arbiter.
    if (copyTargets.has(keeperOfMarks(this.#storage))) return;
    if (arbiter !== undefined && (await new Claim(arbiter, this.#clock, run).findsRival())) return;
    // The copy may have ended meanwhile.
    const entity = await find();
    if (entity !== undefined) throw unfinishedCopy(entity, this.#storage.place);
  }

  /** @throws OptionsError if the entity has a mark in a built-in storage */
  async checkCopied(entity: string): Promise<void> {
    if (unwrappedOf(this.#storage) !== undefined && (await this.#marked()).includes(entity))
      throw unfinishedCopy(entity, this.#storage.place);
  }

  /** Returns undefined if this full key may be opened at once. Rejects if its entity has a mark. */
  checkOpen(key: string): Promise<void> | undefined {
    const entity = entityOf(key);
    if (this.#unmarked.has(entity)) return undefined;
    return this.checkCopied(entity).then(() => {
      this.#unmarked.add(entity);
    });
  }
}
