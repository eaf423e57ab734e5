/**
 * Asks one storage on disk whether it can be used, for the readiness of the node, and logs the damage that
 * the storage reports. For a database server, the renewals of the lease do this job (`lease-status.ts`).
 */
import { messageOf } from '../../../../core/errors.ts';
import type { Logger } from '../../../../core/platform/logger.ts';
import { abilitiesOf, type Health, type StorageWarning } from '../../../storage/contract/abilities.ts';
import type { Storage } from '../../../storage/index.ts';

const reportOfStorage = (logger: Logger, { code, text }: StorageWarning) => logger.report(code, text);

/** Logs the next warning that any kind of storage has kept for its host. */
export function logNextWarning(logger: Logger, storage: Storage | undefined): void {
  const warning = abilitiesOf(storage).takeWarning?.();
  if (warning !== undefined) reportOfStorage(logger, warning);
}

/** A disk that leaves a check unanswered for this long makes the node unready. */
const SILENT_SECONDS = 10;

export class StorageHealth {
  /** Why the last check has failed. */
  problem: string | undefined;
  readonly #logger: Logger;
  readonly #health: Health;
  #stopListening: (() => void) | undefined;
  /** For how many seconds the running check has lasted. Undefined if none runs. */
  #seconds: number | undefined;
  #first: Promise<void> | undefined;

  constructor(logger: Logger, health: Health) {
    this.#logger = logger;
    this.#health = health;
  }

  /** Resolves at the end of the first check, which it begins if needed. Until then, ignore `problem`. */
  firstCheck(): Promise<void> {
    return this.#first ?? this.check();
  }

  /** Call it once a second and no more, because it counts its calls as seconds. Never rejects. */
  check(): Promise<void> {
    const check = this.#check();
    this.#first ??= check;
    return check;
  }

  async #check(): Promise<void> {
    this.#stopListening ??= this.#health.onError?.((text, code) =>
      reportOfStorage(this.#logger, { code, text }),
    );
    if (this.#seconds === undefined) {
      this.#seconds = 0;
      this.#note(await this.#health.check().then(() => undefined, messageOf));
      this.#seconds = undefined;
    } else if (++this.#seconds >= SILENT_SECONDS)
      this.#note(`its storage has not answered for ${SILENT_SECONDS} s. Check the disk`);
  }

  #note(problem: string | undefined): void {
    if (problem !== undefined) this.#logger.report('STORAGE_UNUSABLE', `this node is not ready: ${problem}`);
    else if (this.problem !== undefined) this.#logger.info('process', 'this node can load and save again');
    this.problem = problem;
  }

  close(): void {
    this.#stopListening?.();
  }
}
