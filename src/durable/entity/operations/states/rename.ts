/**
 * Finds the keys that a copy under a new entity name would cut off from work in flight. Stored sends, calls,
 * parents and requests for permits contain addresses, and a copy does not rewrite these.
 *
 * Other work survives a rename. A receiver recognizes a repeated send by its id, whatever the sender is
 * called. A call that has not been attempted takes its address from the new code. A permit that was granted
 * returns to its limiter by itself.
 */
import { messageOf } from '../../../../core/errors.ts';
import { entityOf } from '../../../storage/contract/reader.ts';
import type { Lists } from '../../../storage/formats/envelope.ts';
import { SortedKeys } from '../../../storage/formats/sorted-keys.ts';
import { OUTBOX, type QueuedRun, type StoredSend } from '../../../storage/formats/stored-sends.ts';
import { hasEnded, labelOf } from '../../../storage/formats/stored-tasks.ts';
import { keptEntries, keptListsIn, latestSteps, type Value } from '../stored-value.ts';
import { type Access, forEachKey } from './access.ts';

/** Work of one key that involves another key. */
interface Link {
  readonly to: string;
  /** Whether the other key needs this key's address too. */
  readonly isMutual: boolean;
  /** Completes a sentence between the two addresses. */
  readonly verb: string;
}

/**
 * Returns the keys of the entity that must keep their name for now, each with the reason. Such a key may have
 * no state yet, if a send is on its way to the key. Reads the keys of all entities, because only the sender
 * knows of a send. `copy.ts` reports the returned keys as failed, and copies the others.
 *
 * @param proceed - called before each key, and may throw
 */
export async function strandedByRename(
  source: Access,
  entity: string,
  proceed: () => Promise<void>,
): Promise<Map<string, string>> {
  const stranded = new Map<string, string>();
  const examine = async (key: string, value: Value | undefined): Promise<void> => {
    if (value?.envelope.lists === undefined) return;
    const isRenamed = entityOf(key) === entity;
    for await (const { to, isMutual, verb } of linksOf(value.envelope.lists, value))
      if (entityOf(to) === entity || (isRenamed && isMutual))
        stranded.set(
          isRenamed ? key : to,
          `${key} ${verb} ${to}, and a rename would strand that work. Let the work end under the old name, or cancel it with "beamish tasks cancel". Then remove the partial copy, and copy again`,
        );
  };
  const warn = (key: string, error: unknown): void =>
    source.warn(`cannot tell whether ${key} has open work for ${entity}: ${messageOf(error)}`);

  if (source.readsByOpening)
    source.warn(
      `${source.place} cannot list other entities. Make sure that none has open work for ${entity}`,
    );
  const filter = { entity: source.readsByOpening ? entity : undefined, withAbsent: true, unknown: warn };
  const keys = new SortedKeys();
  const count = await keys.addAll(source.keyPages(filter));
  // A custom backend does not list a singleton.
  await forEachKey(count === 0 ? [entity] : keys, async (key) => {
    await proceed();
    try {
      const lists = (await source.head(key))?.lists;
      const mayHaveWork =
        lists && (lists.tasks?.some((task) => !hasEnded(task)) || keptListsIn(lists).length > 0);
      if (mayHaveWork) await source.look(key, 'rows', (value) => examine(key, value));
    } catch (error) {
      if (entityOf(key) === entity) stranded.set(key, messageOf(error));
      else warn(key, error);
    }
  });
  return stranded;
}

async function* linksOf(lists: Lists, value: Value): AsyncGenerator<Link> {
  for (const task of lists.tasks ?? []) {
    if (task.isOutbox || hasEnded(task)) continue;
    const parent = task.caller?.parent;
    if (parent) yield { to: parent.address, isMutual: true, verb: `runs "${task.name}" as a child of` };
    for (const step of (await latestSteps(value, task, 0)).steps) {
      const waits = `waits in "${labelOf(step)}" for`;
      if (step.sinceMs !== undefined)
        yield { to: step.to!, isMutual: true, verb: `${waits} a call or child in` };
      else if (step.to !== undefined && (step.end?.outcome === 'value' || step.end?.outcome === 'error'))
        yield { to: step.to, isMutual: false, verb: `must replay "${labelOf(step)}", which has called` };
      if (step.asksMs !== undefined)
        yield { to: step.limiter!, isMutual: true, verb: `${waits} a permit of` };
    }
  }
  for (const list of keptListsIn(lists))
    for await (const entry of keptEntries(value, list))
      if (list === OUTBOX) {
        const { to, isOptional } = entry as StoredSend;
        if (!isOptional) yield { to, isMutual: false, verb: 'has a send in its outbox for' };
      } else {
        const parent = (entry as QueuedRun).caller?.parent;
        if (parent) yield { to: parent.address, isMutual: true, verb: 'has queued a run as a child of' };
      }
}
