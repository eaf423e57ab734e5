/**
 * Brings the running keys of one entity to its new code. Each key makes a move to its own host: the process
 * finishes its handler and saves, the next one gets its waiting calls, and readers of feeds resume.
 */
import type { ProcessSystem } from '../../../../core/process/index.ts';
import { type Envelope, ONLY_IF_STORED } from '../../../storage/formats/envelope.ts';
import type { KeyProcess } from './key-process.ts';

/**
 * How long a process with old code may stay for the replies that it has deferred. Then it may take as long
 * again to leave, unless a caller still waits for its handler.
 */
const HANG_MS = 5_000;

const hasOrder = ({ order }: KeyProcess): boolean => order !== undefined && order !== 'idle';

interface SwappedEntity {
  readonly storage: unknown;
  owns(key: string): boolean;
  keyProcesses(): Iterable<KeyProcess>;
  processOf(key: string): unknown;
  start(key: string, state: Envelope): unknown;
}

export class CodeSwap {
  readonly #entity: SwappedEntity;
  readonly #system: ProcessSystem;
  /** The processes with old code, and when they became old or got their order. */
  readonly #old = new Map<KeyProcess, number>();
  /** Without a storage, a state stays here until a setup has accepted it. New code may well throw. */
  readonly #states = new Map<string, Envelope>();

  constructor(entity: SwappedEntity, system: ProcessSystem) {
    this.#entity = entity;
    this.#system = system;
  }

  get isUnderWay(): boolean {
    return this.#old.size > 0;
  }

  begin(): void {
    const nowMs = this.#system.clock.nowMs();
    for (const keyProcess of [...this.#entity.keyProcesses()]) {
      if (!this.#old.has(keyProcess)) this.#old.set(keyProcess, nowMs);
      if (!keyProcess.owesReply) this.#order(keyProcess, nowMs);
    }
    for (const key of [...this.#states.keys()]) this.#start(key);
  }

  #order(keyProcess: KeyProcess, nowMs: number): void {
    if (hasOrder(keyProcess)) return;
    this.#old.set(keyProcess, nowMs);
    keyProcess.leave('moved');
  }

  /** Called for each process that leaves, and before the next one starts, which gets `stateOf`. */
  left(keyProcess: KeyProcess, state: Envelope | undefined): void {
    if (this.#old.delete(keyProcess) && keyProcess.order === 'moved') this.#keep(keyProcess, state);
  }

  stateOf(key: string): Envelope | undefined {
    return this.#states.get(key);
  }

  opened(key: string): void {
    this.#states.delete(key);
  }

  tick(nowMs: number): void {
    for (const key of this.#states.keys()) if (!this.#entity.owns(key)) this.#states.delete(key);
    for (const [keyProcess, sinceMs] of this.#old) {
      const { alive, current } = keyProcess.process;
      const isLate = nowMs - sinceMs >= HANG_MS;
      if (!alive) this.#old.delete(keyProcess);
      else if (!hasOrder(keyProcess)) {
        if (isLate || !keyProcess.owesReply) this.#order(keyProcess, nowMs);
      } else if (isLate && current?.settled !== false) this.#abandon(keyProcess);
    }
  }

  #abandon(keyProcess: KeyProcess): void {
    const { key, fullKey, state, hasBegun } = keyProcess;
    const line = `a handler of ${fullKey} is still running ${HANG_MS / 1000} s after an edit, and no caller waits for it. The key continues with the new code. Check what the handler awaits`;
    this.#system.logger.report('HANDLER_BLOCKS_KEY', line, { key: fullKey, per: 'an edit' });
    this.#old.delete(keyProcess);
    if (hasBegun) this.#keep(keyProcess, state.rescue?.());
    keyProcess.abandon();
    this.#start(key);
  }

  #keep({ key, newOwner }: KeyProcess, state: Envelope | undefined): void {
    if (this.#entity.storage !== undefined || newOwner !== undefined) return;
    if (state !== undefined && state !== ONLY_IF_STORED) this.#states.set(key, state);
  }

  #start(key: string): void {
    if (this.#entity.owns(key) && this.#entity.processOf(key) === undefined)
      this.#entity.start(key, ONLY_IF_STORED);
  }
}
