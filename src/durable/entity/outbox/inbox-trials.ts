/**
 * Counts the crashes of the OS process against the sends from SQL that were under way, by the rules for steps
 * (`../key/deaths/index.ts`). The work is the step that the tools show for a send, and its marks are in its
 * row.
 *
 * The statement that takes a send without marks also marks it, and a success deletes the row. So an ordinary
 * send needs no further write. A trial outlives a failed attempt, because the method's code may go on.
 * `inbox-attempts.ts` calls `begin` before each attempt, and then `succeeded`, `takeBack` or neither.
 */
import { INBOX_TASK, type InboxMarks, type TakenSend } from '../../storage/contract/inbox.ts';
import { DeathCounts } from '../key/deaths/counts.ts';
import type { DeathWatch } from '../key/deaths/watch.ts';
import { idOf, type Work } from '../key/deaths/work.ts';

export const workOf = ({ method }: TakenSend): Work => ({ task: INBOX_TASK, index: 0, step: method });

/** Resolves when the row has these marks. It never rejects. */
type Store = (marks: InboxMarks) => Promise<void>;

export class InboxTrials {
  readonly #watch: DeathWatch;
  readonly #store: Store;
  /** By the id of the send. */
  readonly #trials = new Map<string, { readonly counts: DeathCounts; store(): Promise<void> }>();

  constructor(watch: DeathWatch, store: Store) {
    this.#watch = watch;
    this.#store = store;
  }

  /** Waits until an attempt may begin. Returns false if crashes have made the send stuck. */
  async begin(send: TakenSend): Promise<boolean> {
    const work = workOf(send);
    const counts = this.#trials.get(send.id)?.counts ?? this.#open(send, work);
    const turn = Promise.withResolvers<void>();
    const isMarked = send.marks === undefined;
    const answer = counts.ask(work, turn.resolve, isMarked);
    if (answer === 'stuck') {
      this.#trials.delete(send.id);
      return false;
    }
    if (answer === 'waits') await turn.promise;
    counts.begin(work);
    return true;
  }

  /** The trial must not keep the arguments of the send in memory. */
  #open({ to, lane, number, id, marks = [] }: TakenSend, work: Work): DeathCounts {
    const store = (): Promise<void> => {
      if (!counts.hasTrials) this.#trials.delete(id);
      return this.#store({ to, lane, number, id, marks: counts.stored()?.[0]?.[1] ?? [] });
    };
    const counts: DeathCounts = new DeathCounts(this.#watch, to, store, [[idOf(work), marks]], false);
    this.#trials.set(id, { counts, store });
    return counts;
  }

  succeeded(send: TakenSend): void {
    this.#trials.get(send.id)?.counts.clear(workOf(send));
    this.#trials.delete(send.id);
  }

  /** Ends the trial of a send without a death. Its earlier deaths stay. */
  takeBack(id: string): void {
    const trial = this.#trials.get(id);
    trial?.counts.close();
    void trial?.store();
  }

  close(): void {
    for (const id of this.#trials.keys()) this.takeBack(id);
  }
}
