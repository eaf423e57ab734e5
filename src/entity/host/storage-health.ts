/**
 * Asks one storage on disk whether it can be used, for the readiness of the node, and logs the damage that
 * the storage reports. For a database server, the renewals of the lease do this job (`lease-status.ts`).
 */
import { messageOf } from '../../errors.ts';
import type { Logger } from '../../platform/logger.ts';
import { WARNINGS } from '../../platform/warnings/index.ts';
import { abilitiesOf, type Health, type StorageWarning, withCode } from '../../storage/abilities.ts';
import type { Storage } from '../../storage/index.ts';

/** A storage of a later release may give a code that this release does not know. */
function reportOfStorage(logger: Logger, { code, text }: StorageWarning): void {
  logger.report(Object.hasOwn(WARNINGS, code) ? code : 'STORAGE_WARNING', text);
}

/** Logs the next warning that any kind of storage has kept for its host. */
export function logNextWarning(logger: Logger, storage: Storage | undefined): void {
  const { takeCodedWarning, takeWarning } = abilitiesOf(storage);
  const warning = takeCodedWarning ? takeCodedWarning() : withCode('STORAGE_WARNING', takeWarning?.());
  if (warning !== undefined) reportOfStorage(logger, warning);
}

export class StorageHealth {
  /** Why the last check has failed. */
  problem: string | undefined;
  readonly #logger: Logger;
  readonly #health: Health;
  #stopListening: (() => void) | undefined;
  #isChecking = false;

  constructor(logger: Logger, health: Health) {
    this.#logger = logger;
    this.#health = health;
  }

  /** Called once a second. Never rejects. */
  async check(): Promise<void> {
    this.#stopListening ??= this.#health.onError?.((text, code) =>
      reportOfStorage(this.#logger, { code, text }),
    );
    if (this.#isChecking) return;
    this.#isChecking = true;
    const problem = await this.#health.check().then(() => undefined, messageOf);
    this.#isChecking = false;
    if (problem !== undefined) this.#logger.report('STORAGE_UNUSABLE', `this node is not ready: ${problem}`);
    else if (this.problem !== undefined) this.#logger.info('process', 'this node can load and save again');
    this.problem = problem;
  }

  close(): void {
    this.#stopListening?.();
  }
}
