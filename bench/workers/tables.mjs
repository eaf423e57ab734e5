/** What one row of a table and one page of a paged feed cost, by their size. */
import { anyBelow, compare } from './by-size.mjs';
import { serve } from './serve.mjs';

const PAGE = 50;

serve({ row, page });

/** A call reads a random row, and changes it. */
function row(args) {
  return compare(args, {
    callsPerTurn: 300,
    setup(self) {
      const scores = self.table('scores');
      return {
        fill(from, to) {
          for (let at = from; at < to; at += 1) scores.set(`player ${at}`, 1_000);
        },
        async add(player) {
          const before = await scores.get(player);
          if (before === undefined) throw new Error(`${player} is missing`);
          scores.set(player, before + 1);
        },
      };
    },
    act: (board, size) => board.add(`player ${anyBelow(size)}`),
  });
}

/** A call starts the process of the key, and reads a random page. Another one ends the process. */
function page(args) {
  let starts = 0;
  return compare(args, {
    callsPerTurn: 100,
    setup(self) {
      starts += 1;
      const messages = self.feed('messages', { keep: Number.POSITIVE_INFINITY, paged: true });
      return {
        fill(from, to) {
          for (let at = from; at < to; at += 1) messages.push({ from: 'ada', text: `message number ${at}` });
        },
        history: (before) => messages.read({ before, limit: PAGE }),
        end: () => self.exit('normal'),
      };
    },
    async act(room, size) {
      await room.end().catch(() => {});
      const before = starts;
      const { length } = await room.history(PAGE + 1 + anyBelow(size - PAGE));
      if (length !== PAGE || starts !== before + 1) throw new Error('the page was not full, or not cold');
    },
  });
}
