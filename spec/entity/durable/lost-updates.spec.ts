/** Tasks that change rows: the manual's recipe, and the warning for a read in a step with a later write. */
import { describe, expect, it } from 'vitest';
import { entity, type Table, type TaskContext } from '../../../src/index.ts';
import { explore } from '../../../src/testing/index.ts';
import { type Any, refuse, type Self, sleep, start } from '../state/lab.ts';

type Points = Table<number>;
type Use = (points: Points, self: Self) => unknown;
type Body = (context: TaskContext<Any>, points: Points, self: Self) => Promise<unknown>;

/** Runs a task on the rows `ada` and `ben`, and a method 50 ms after its start. Returns the log. */
async function logOf(body: Body, method: Use, runs = 1): Promise<string[]> {
  let [task, points]: [Any, Any] = [undefined, undefined];
  using lab = await start((self) => {
    points = self.table('points');
    task = self.task('bonus', async (context) => void (await body(context, points, self)));
  });
  await lab.run(() => [points.set('ada', 1), points.set('ben', 1)]);
  for (let run = 0; run < runs; run += 1) {
    await lab.run(() => task.start());
    await lab.cluster.advance(50);
    await lab.run((self) => method(points, self));
    await lab.cluster.advance(500);
    expect(await lab.run(() => task.status)).toBe('done');
  }
  return lab.log;
}

const readThenWrite =
  (read: Use, write: Use): Body =>
  async ({ step, sleep, update }, points, self) => {
    await step('read', () => read(points, self));
    await sleep('pause', 100);
    update('write', () => write(points, self));
  };
const get = (key: string) => (points: Points) => points.get(key);
const set = (key: string) => (points: Points) => points.set(key, 2);
const list =
  (options = {}) =>
  (points: Points) =>
    points.list(options);
const drop = (key: string) => (points: Points) => points.delete(key);
const clear = (points: Points) => points.clear();
const LOST = [
  expect.stringMatching(/table "points".*"read".*"bonus".*lost-updates.spec.ts.*TABLE_LOST_UPDATE/),
];

describe('a lost update is logged', () => {
  it.each<[string, Use, Use, Use]>([
    ['overwrites a changed row', get('ada'), set('ada'), set('ada')],
    ['overwrites a row that was missing', get('new'), set('new'), set('new')],
    ['overwrites the last row of a page', list({ limit: 2 }), set('ben'), set('ben')],
    ['deletes a changed row', list(), set('ada'), drop('ada')],
    ['brings a deleted row back', get('ada'), drop('ada'), set('ada')],
    ['brings a row of a cleared table back', get('ada'), clear, set('ada')],
    ['clears a row that its export lacks', async (points) => void (await points.list()), set('new'), clear],
  ])('if a task %s', async (_, read, method, write) => {
    expect(await logOf(readThenWrite(read, write), method)).toEqual(LOST);
  });

  it('if the step reads between the change and its commit', async () => {
    const body = readThenWrite((points) => sleep(80).then(() => points.get('ada')), set('ada'));
    expect(await logOf(body, async (points) => [points.set('ada', 5), await sleep(60)])).toEqual(LOST);
  });

  it('if the step itself commits', async () => {
    const body: Body = ({ step }, points, self) =>
      step('read', async () => {
        const before = await points.get('ada');
        await sleep(100);
        await self.commit(() => points.set('ada', before! + 1));
      });
    expect(await logOf(body, set('ada'))).toEqual(LOST);
  });
});

describe('nothing is logged', () => {
  it.each<[string, Use, Use, Use]>([
    ['another row changes', list(), set('ben'), set('ada')],
    ['another table changes', list(), (_, self) => self.table('other').set('ada', 1), set('ada')],
    ['the task has not read the row', get('ben'), set('ada'), set('ada')],
    ['the row is behind the page', list({ limit: 1 }), set('ben'), set('ben')],
    ['the row is behind a reverse page', list({ limit: 1, reverse: true }), set('ada'), set('ada')],
    ['the change is undone', get('ada'), (points) => [points.set('ada', 5), refuse()], set('ada')],
    ['both delete the row', get('ada'), drop('ada'), drop('ada')],
    ['a missing row is deleted', get('new'), drop('new'), set('new')],
    ['the step returns nothing', async (points) => void (await points.list()), set('ada'), set('ada')],
    [
      'only methods write',
      get('ada'),
      async (points, self) => [points.set('ada', 2), await self.save(), points.set('ada', 3)],
      () => {},
    ],
  ])('if %s', async (_, read, method, write) => {
    expect(await logOf(readThenWrite(read, write), method)).toEqual([]);
  });

  it.each<[string, Body]>([
    [
      'reads the row again',
      ({ step }, points) => step('again', () => sleep(100).then(() => points.get('ada'))),
    ],
    ['has waited for the change', ({ until }) => until('approved', (state) => state.balance > 100)],
    [
      'has written the row since',
      async ({ update, sleep }, points) => [
        update('own', () => points.set('ada', 3)),
        await sleep('pause', 100),
      ],
    ],
  ])('if the run %s', async (_, between) => {
    const body: Body = async (context, points, self) => {
      await context.step('read', () => points.get('ada'));
      await between(context, points, self);
      context.update('write', () => points.set('ada', 9));
    };
    expect(await logOf(body, (points, self) => [points.set('ada', 2), self.state.balance++])).toEqual([]);
  });

  it('if the update is undone', async () => {
    const body = readThenWrite(get('ada'), (points) => [points.set('ada', 2), refuse()]);
    expect(await logOf((...args) => body(...args).catch(() => {}), set('ada'))).toEqual([]);
  });

  it('if only an earlier run has read the row', async () => {
    const body: Body = async ({ step, update }, points) => {
      update('write', () => points.set('ada', 0));
      await step('read', () => points.get('ada'));
    };
    expect(await logOf(body, set('ada'), 2)).toEqual([]);
  });

  it('if the run has made the change through a call', async () => {
    let task: Any;
    using lab: Any = await start((self) => {
      task = self.task('job', async ({ step, call, update }: Any) => {
        await step('read', () => self.table('points').list());
        // This repeats the first code that the lab has run.
        await call('change', lab.Account('ada')).run(0);
        update('clear', () => self.table('points').clear());
        return 'cleared';
      });
    });
    await lab.run((self: Self) => self.table('points').set('ada', 1));
    expect([await lab.run(() => task.run()), lab.log]).toEqual(['cleared', []]);
  });
});

describe('with concurrent additions and faults', () => {
  const exploreWith = (recipe: 'call' | 'update') =>
    explore(() => {
      const Club = entity('club', { state: {} }, (self, id) => {
        const points = self.table<number>('points');
        const bonus = self.task('bonus', async ({ call, step, update }): Promise<void> => {
          for (const _ of [1, 2])
            if (recipe === 'call') await call('add', Club(id)).add(10);
            else {
              const before = await step('read', () => points.get('ada'));
              update('write', () => points.set('ada', (before ?? 0) + 10));
            }
        });
        return {
          add: async (amount: number) => points.set('ada', ((await points.get('ada')) ?? 0) + amount),
          bonus: () => bonus.run(),
          sum: () => points.get('ada'),
        };
      });
      let sum: number | undefined;
      return {
        entities: [Club],
        client: async (node) => {
          const club = node.client(Club('chess'), { retry: true, timeout: 120_000 });
          await Promise.all([club.bonus(), club.add(1).then(() => club.add(1))]);
          sum = await club.sum();
        },
        check: () => expect(sum).toBe(22),
      };
    });

  it("a call of the task's own key adds exactly once", { tags: 'slow', timeout: 300_000 }, async () => {
    await exploreWith('call');
  });

  it('a step and an update lose an addition', { tags: 'slow', timeout: 300_000 }, async () => {
    await expect(exploreWith('update')).rejects.toThrow(/expected 2[01] to be 22/);
  });
});
