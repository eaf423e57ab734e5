/**
 * Shows the failed sends from SQL as the task `inbox:sql` of their keys, and retries or drops them. The
 * database has them all, so any host can answer, even for an entity that no node hosts. Keys here are not
 * `escaped`: `task-view.ts` converts them.
 */

import { addressOf } from '../../../core/process/index.ts';
import {
  type FailedQuery,
  type FailedSend,
  INBOX_TASK,
  type InboxCounts,
} from '../../storage/contract/inbox.ts';
import { byCodePoint } from '../../storage/formats/sorted-keys.ts';
import type { StoredTask } from '../../storage/formats/stored-tasks.ts';
import { isRetry, type TaskCommand, type TaskCommanded } from '../key/task-commands.ts';
import { afterRetry, allows } from '../outbox/message-changes.ts';
import { entryOfFailed } from '../outbox/summary.ts';
import type { Host } from './host.ts';
import type { KeyWithTasks } from './search/index.ts';

const ANY = ['stuck', 'waiting', 'running'];

const taskOf = (send: FailedSend): StoredTask => ({
  ...entryOfFailed(INBOX_TASK, send, send.queued),
  argsText: send.argsText ?? '',
});

export class InboxView {
  /** The result of the last `count`. */
  counts: readonly InboxCounts[] = [];
  readonly #host: Host;
  #counting: Promise<void> | undefined;

  constructor(host: Host) {
    this.#host = host;
  }

  /** A node has one inbox for each `postgres()` of its entities. Several of them may have the same table. */
  async #failed(query: FailedQuery) {
    const read = this.#host.inboxes.map(async ({ table }) =>
      (await table.failed(query)).map((send) => ({ table, send })),
    );
    const found = (await Promise.all(read)).flat();
    return [...new Map(found.map((one) => [one.send.id, one])).values()];
  }

  /** Returns the entities that have a failed or a held-back send. */
  async entities(): Promise<string[]> {
    return (await Promise.all(this.#host.inboxes.map(({ table }) => table.entities()))).flat();
  }

  /** Merges the failed sends into the page of tasks that the same query has found. */
  async addTo(page: readonly KeyWithTasks[], query: FailedQuery): Promise<readonly KeyWithTasks[]> {
    const failed = await this.#failed(query);
    if (failed.length === 0) return page;
    const byKey = new Map(page.map(({ key, tasks }) => [key, tasks]));
    for (const { send } of failed) {
      const { key } = addressOf(send.to);
      byKey.set(key, [...(byKey.get(key) ?? []), taskOf(send)]);
    }
    const keys = [...byKey.keys()].sort(byCodePoint).slice(0, query.limit);
    return keys.map((key) => ({ key, tasks: byKey.get(key)! }));
  }

  async tasksOf(entity: string, key: string): Promise<StoredTask[]> {
    return (await this.#failed({ entity, key, statuses: ANY, limit: 1 })).map(({ send }) => taskOf(send));
  }

  /**
   * Returns undefined if the key has no failed send, and may have a task of its own with the same name.
   * @param id - the only send to change
   */
  async command(
    entity: string,
    key: string,
    command: TaskCommand,
    id?: string,
  ): Promise<TaskCommanded | undefined> {
    const [found] = await this.#failed({ entity, key, statuses: ANY, limit: 1 });
    if (found === undefined && this.#host.hosted.has(entity)) return undefined;
    const result = { isApplied: false, status: 'idle', isOutbox: true } as const;
    if (id !== undefined && id !== found?.send.id) return { ...result, isLate: true };
    if (found === undefined) return result;
    if (!allows(command, found.send))
      return {
        ...result,
        status: taskOf(found.send).status,
        ...(command === 'retry' && { needsForce: true }),
      };
    const next = isRetry(command) ? afterRetry(found.send, command === 'repeat') : undefined;
    const isApplied = await found.table.command([found.send, next]);
    return isApplied ? { ...result, isApplied } : { ...result, status: 'running', isLate: true };
  }

  /** Counts anew, and never rejects. A failure leaves no counts. Only one host of a database gets any. */
  count(): Promise<void> {
    const counted = (counts: InboxCounts[][]): void => {
      this.counts = counts.flat();
      this.#counting = undefined;
    };
    this.#counting ??= Promise.all(this.#host.inboxes.map(({ table }) => table.counts())).then(counted, () =>
      counted([]),
    );
    return this.#counting;
  }
}
