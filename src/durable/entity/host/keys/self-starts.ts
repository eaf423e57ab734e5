/** Starts the keys of one entity that no message asks for: a singleton, and keys with stored alarms. */
import { backoffMs } from '../../../../core/platform/wait.ts';
import type { Holdings } from '../../placement/holdings.ts';
import type { Moves } from '../moves/moves.ts';
import type { Searcher } from '../storage/alarm-search.ts';
import type { KeyHost } from './key-host.ts';

const RESTART_MS = 500;
/** The longest pause before a restart. After a longer run, a singleton starts with the shortest again. */
const STABLE_MS = 30_000;

interface Entity extends Pick<KeyHost, 'definition' | 'system' | 'alarms' | 'shardOf'> {
  readonly holdings: Holdings;
  processOf(key: string): unknown;
  start(key: string): unknown;
}

export class SelfStarts {
  readonly #entity: Entity;
  readonly #moves: Pick<Moves, 'counter'>;
  /** Counts the keys of a lost node that the running search finds. */
  #countRestart: ReturnType<Moves['counter']> | undefined;
  /** When a singleton may start again after a crash. */
  #restartMs = Number.NEGATIVE_INFINITY;
  #crashes = 0;

  constructor(entity: Entity, moves: Pick<Moves, 'counter'>) {
    this.#entity = entity;
    this.#moves = moves;
  }

  searcher(storage: Searcher['storage']): Searcher {
    const entity = this.#entity;
    return {
      storage,
      owned: entity.holdings.owned,
      begins: (shards) => {
        this.#countRestart = this.#moves.counter(entity.definition.name, shards);
      },
      found: (key) => this.#found(key),
      started: () => entity.alarms.started(),
      awaits: (key) => entity.alarms.awaits(key),
    };
  }

  /** Each tick calls this, so a restart needs no timer. It does nothing for an entity with keys. */
  startSingleton(): void {
    const { definition, holdings, system } = this.#entity;
    if (!definition.isSingleton || !holdings.owned.has(0) || this.#entity.processOf('') !== undefined) return;
    if (system.clock.nowMs() >= this.#restartMs) this.#entity.start('');
  }

  crashed(): void {
    if (!this.#entity.definition.isSingleton) return;
    const nowMs = this.#entity.system.clock.nowMs();
    this.#crashes = nowMs - this.#restartMs > STABLE_MS ? 1 : this.#crashes + 1;
    this.#restartMs = nowMs + backoffMs(this.#crashes, RESTART_MS, STABLE_MS);
  }

  forgetCrashes(): void {
    this.#restartMs = Number.NEGATIVE_INFINITY;
  }

  /** The storage has an alarm of this key for the next minute. */
  #found(key: string): void {
    if (this.#entity.definition.isSingleton) this.startSingleton();
    else if (key !== '') {
      this.#countRestart?.(this.#entity.shardOf(key), key);
      this.#entity.alarms.start(key);
    }
  }
}
