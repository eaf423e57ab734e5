/**
 * Finds processes whose state cannot be sent to another node, for example because it contains an instance of
 * a class. Such a process can run, but must not move, because its state would be lost.
 */
import { isBusy, type ProcessSystem } from '../../../../core/process/index.ts';
import type { StateCodec } from '../../../storage/formats/state-codec.ts';
import type { KeyProcess } from '../keys/key-process.ts';

/** How many keys one log line names. */
const MAX_NAMED = 20;
const MAX_CHECKS = 100;

/** Returns a text such as `room/1, room/2 and 5 more`, for all log lines of this folder. */
export function listed(names: readonly string[]): string {
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : '';
  return names.slice(0, MAX_NAMED).join(', ') + more;
}

interface Links {
  readonly system: ProcessSystem;
  readonly codec: StateCodec;
}

export class Unsendable {
  readonly #keyProcessOf: (key: string) => KeyProcess | undefined;
  readonly #links: Links;
  /** Keys whose processes have started since the last check. */
  readonly #started = new Set<string>();
  readonly #named = new WeakSet<KeyProcess>();

  constructor(keyProcessOf: (key: string) => KeyProcess | undefined, links: Links) {
    this.#keyProcessOf = keyProcessOf;
    this.#links = links;
  }

  started(key: string): void {
    if (this.#started.size < MAX_CHECKS) this.#started.add(key);
  }

  /**
   * Checks some of the processes that have started, once each. Without this, a program that runs on one node
   * for months would learn of the mistake only when the second node joins.
   */
  checkStarted(): void {
    const idle = [...this.#started].filter((key) => {
      const process = this.#keyProcessOf(key)?.process;
      return process === undefined || !isBusy(process);
    });
    for (const key of idle) this.#started.delete(key);
    void this.among(idle, false);
  }

  /**
   * Returns those of the keys that must not move, and names them in the log. Must not reject.
   * @param isStored - whether the entity has a storage. It may be able to save what cannot be sent
   */
  async among(keys: readonly string[], isStored: boolean): Promise<string[]> {
    const found: string[] = [];
    const unnamed: string[] = [];
    let why = '';
    for (const key of keys) {
      const keyProcess = this.#keyProcessOf(key);
      const problem = keyProcess?.state.whyUnsendable?.(this.#links.codec);
      if (keyProcess === undefined || problem === undefined) continue;
      const isSaved =
        isStored &&
        (await keyProcess.state.save().then(
          () => true,
          () => false,
        ));
      if (isSaved) continue;
      found.push(key);
      if (this.#named.has(keyProcess)) continue;
      this.#named.add(keyProcess);
      unnamed.push(keyProcess.fullKey);
      why ||= problem;
    }
    if (unnamed.length > 0)
      this.#links.system.logger.report(
        'STATE_CANNOT_MOVE',
        `${listed(unnamed)} cannot move to another node, because the state cannot be sent: ${why}. Let onSave() return plain data`,
      );
    return found;
  }
}
