/**
 * Warns of a *lost update* of a row: a step of a task reads the row, other code changes it, and the same run
 * of the task then replaces or deletes it, in an `update` or in a step's `self.commit()`. Steps run
 * concurrently with the key's handlers, so nothing keeps the row from changing in between.
 *
 * Each open run has a list of its last reads. A commit notes each changed row in the newest read that covers
 * it, so a run that reads the row again has seen the change. Undone changes never count.
 *
 * The check changes no result, and prefers a miss to a false alarm. The reads are only in memory, and their
 * number is limited. The parallel branches of one run count as one writer.
 */
import { showName } from '../../checks.ts';
import { type Bounds, decodeKey, justAfter, narrowed, type Ordered } from '../../storage/key-order.ts';
import { currentOrigin, type Origin } from '../key/origins.ts';
import { here, type Site, warn } from '../key/warnings.ts';
import type { KeyParts, Part } from '../state/index.ts';
import type { Listing, Row } from '../state/row-pages.ts';
import type { RowChange, TableWatcher } from '../state/table.ts';
import { AttemptScope } from '../tasks/attempt-scope.ts';
import type { Tasks } from '../tasks/index.ts';
import type { Task } from '../tasks/task.ts';

const MAX_READS_PER_RUN = 100;
const MAX_CHANGES_PER_READ = 100;

/** One `get` or `list` in a step. */
interface Read {
  readonly table: string;
  readonly step: string;
  /** The async context of this call of the step's function. */
  readonly attempt: AttemptScope;
  /** How many steps and waits the run had begun. */
  readonly begun: number;
  bounds: Bounds;
  /** Undefined until the read has its result. */
  hasRows?: boolean;
  /** Whether other code has cleared the table since. */
  isCleared?: true;
  /** What other code has last done to each row since. `own`: the run has written it, which ends the watch. */
  readonly changed: Map<Ordered, 'set' | 'delete' | 'own'>;
}

/** An open run whose steps have read rows. */
interface Reader {
  readonly task: Task;
  readonly runId: string;
  /** The oldest first. */
  reads: Read[];
}

interface Loss {
  readonly key: Ordered;
  readonly step: string;
  readonly site: Site;
}

/** A change that waits for its commit. */
interface Pending {
  readonly change: RowChange;
  /** Undefined unless a `Reader` has made the change. */
  readonly writer: Reader | undefined;
  readonly loss: Loss | undefined;
}

const isOpen = ({ task, runId }: Reader): boolean => task.isActive && task.run!.head.run === runId;

const newestRead = ({ reads }: Reader, table: string, key: Ordered): Read | undefined =>
  reads.findLast((read) => read.table === table && key >= read.bounds.from && key < read.bounds.to);

export class LostUpdates implements TableWatcher, Part {
  /** After the tasks, so that `commit` sees which runs have ended. */
  readonly rank = 4;
  /** This part stores nothing. */
  readonly hasChanges = false;
  readonly #parts: KeyParts;
  readonly #tasks: Tasks;
  #readers: Reader[] = [];
  /** Also filled without readers, because a step may read before the running handler commits. */
  readonly #pending: Pending[] = [];

  constructor(parts: KeyParts, tasks: Tasks) {
    this.#parts = parts;
    this.#tasks = tasks;
  }

  /** Returns undefined unless the origin is a running step of this key. */
  #taskOf(origin: Origin | undefined): Task | undefined {
    const isOurs = origin instanceof AttemptScope && origin.pid === this.#parts.life.process.pid;
    return isOurs && origin.step !== undefined ? this.#tasks.named(origin.step.task) : undefined;
  }

  reads(table: string, listing: Listing, result: Promise<Row[]>): void {
    const task = this.#taskOf(currentOrigin());
    if (task?.run === undefined) return;
    const attempt = currentOrigin() as AttemptScope;
    let reader = this.#readers.find((one) => one.task === task);
    if (reader === undefined) {
      reader = { task, runId: task.run.head.run, reads: [] };
      this.#readers.push(reader);
    }
    const [{ step }, begun] = [attempt.step!, task.run.steps.length];
    const read: Read = { table, step, attempt, begun, bounds: listing, changed: new Map() };
    if (reader.reads.push(read) > MAX_READS_PER_RUN) reader.reads.shift();
    const ended = (rows: Row[]): void => {
      read.hasRows = rows.length > 0;
      if (!read.hasRows || rows.length < listing.limit) return;
      // A full page says nothing about the rows behind it.
      const last = rows.at(-1)!.key;
      read.bounds = narrowed(listing, listing.reverse ? { from: last } : { to: justAfter(last) });
    };
    result.then(ended, () => {});
  }

  changes(change: RowChange): void {
    const committing = this.#taskOf(this.#parts.handlers.running?.step);
    const writer = this.#readers.find(({ task }) => task === committing || task.steps?.body.isUpdating);
    this.#pending.push({ change, writer, loss: writer && this.#lossBy(writer, change) });
  }

  #lossBy(writer: Reader, change: RowChange): Loss | undefined {
    const keys =
      change.type === 'clear' ? writer.reads.flatMap(({ changed }) => [...changed.keys()]) : [change.key];
    for (const key of keys) {
      const read = newestRead(writer, change.table, key);
      if (read === undefined) continue;
      const theirs = read.changed.get(key) ?? (read.isCleared && 'delete');
      const revives = theirs === 'delete' && change.type === 'set' && read.hasRows;
      if ((theirs === 'set' || revives) && this.#reliesOn(read, writer, change))
        return { key, step: read.step, site: here() };
    }
    return undefined;
  }

  /** Whether the change can rest on the read, and the run has had no later news from its key. */
  #reliesOn({ attempt, hasRows, begun }: Read, { task }: Reader, { type }: RowChange): boolean {
    const { handlers, fullKey } = this.#parts;
    if (attempt === handlers.running?.step) return true;
    if (attempt.returned === undefined || attempt.givenUp !== undefined) return false;
    // The body cannot compute a value from rows of which the step has told it nothing.
    if (type === 'set' && hasRows && attempt.returned === 'nothing') return false;
    // The run may have waited for just that change, or have asked for it.
    return !task.run!.steps.slice(begun).some(({ kind, to }) => kind === 'until' || to === fullKey);
  }

  // ---- Commit and undo ----

  savepoint(): () => void {
    const { length } = this.#pending;
    return () => void this.#pending.splice(length);
  }

  undo(): void {
    this.#pending.length = 0;
  }

  commit(): boolean {
    if (!this.#readers.every(isOpen)) this.#readers = this.#readers.filter(isOpen);
    for (const { change, writer, loss } of this.#pending) {
      if (loss !== undefined) this.#warn(writer!.task.name, change, loss);
      for (const reader of this.#readers) note(reader, change, reader === writer);
    }
    this.#pending.length = 0;
    return false;
  }

  #warn(task: string, { table, type }: RowChange, { key, step, site }: Loss): void {
    const what = `has lost a change of the row ${showName(decodeKey(key))} in its table "${table}": the row changed after the step "${step}" had read it, and the task "${task}" then ${type === 'set' ? 'overwrote' : 'deleted'} it`;
    const cure = 'Read and change the row in one method, and let the task call() that method on its own key';
    warn(this.#parts.life, { code: 'TABLE_LOST_UPDATE', what, cure, site, task, step });
  }
}

/** Notes a committed change in the reads of a run. @param isOwn - whether that run has made the change */
function note(reader: Reader, change: RowChange, isOwn: boolean): void {
  if (change.type !== 'clear') {
    const read = newestRead(reader, change.table, change.key);
    if (read === undefined || read.changed.get(change.key) === 'own') return;
    if (read.changed.has(change.key) || read.changed.size < MAX_CHANGES_PER_READ)
      read.changed.set(change.key, isOwn ? 'own' : change.type);
  } else if (isOwn) reader.reads = reader.reads.filter(({ table }) => table !== change.table);
  else
    for (const read of reader.reads.filter(({ table }) => table === change.table)) {
      read.isCleared = true;
      for (const [key, last] of read.changed) if (last === 'set') read.changed.set(key, 'delete');
    }
}
