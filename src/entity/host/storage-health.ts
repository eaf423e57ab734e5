/**
 * Asks one storage on disk whether it can be used, for the readiness of the node, and logs the damage that
 * the storage reports. For a database server, the renewals of the lease do this job (`lease-status.ts`).
 */
import { messageOf } from '../../errors.ts';
import type { Logger } from '../../platform/logger.ts';
import type { Health } from '../../storage/abilities.ts';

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
    this.#stopListening ??= this.#health.onError?.((message) => this.#logger.error('process', message));
    if (this.#isChecking) return;
    this.#isChecking = true;
    const problem = await this.#health.check().then(() => undefined, messageOf);
    this.#isChecking = false;
    if (problem !== undefined)
      this.#logger.oncePerMinute('process', 'unusable storage', `this node is not ready: ${problem}`);
    else if (this.problem !== undefined) this.#logger.info('process', 'this node can load and save again');
    this.problem = problem;
  }

  close(): void {
    this.#stopListening?.();
  }
}
