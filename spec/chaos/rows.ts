/** The rows of the entities in the plans `data` and `postgres`. They must always agree with the state. */
import type { StateSelf } from 'beamish';

const KEEP = 20;

/** A table and a paged feed, each with the last numbers of a list. */
export function rowsOf(self: Pick<StateSelf, 'table' | 'feed'>, list: () => readonly number[]) {
  const table = self.table<number, number>('last');
  const feed = self.feed<number>('pages', { keep: KEEP, paged: true });
  return {
    /** Call it when the list has got this number. */
    added(number: number): void {
      table.set(list().length, number);
      table.delete(list().length - KEEP);
      feed.push(number);
    },
    async problem(): Promise<string | undefined> {
      const last = list().slice(-KEEP).join();
      const [rows, entries] = await Promise.all([table.list(), feed.read()]);
      const found = [rows.map(({ value }) => value).join(), entries.map(({ event }) => event).join()];
      if (found.every((one) => one === last)) return undefined;
      return `the table has ${found[0]}, the paged feed ${found[1]}, and the list ends with ${last}`;
    },
  };
}
