/** A stream resumes by another call of its method, which would repeat the changes of that method. */
import { describe, expect, it } from 'vitest';
import { topic } from '../../../../src/index.ts';
import { type Any, accountLab } from './lab.ts';

async function outcomeOf(method: (parts: Any) => unknown) {
  let parts: Any;
  const lab = await accountLab((self) => {
    const task = self.task('work', async () => {});
    parts = { self, task, feed: self.feed('events'), table: self.table('rows'), presence: self.presence() };
  });
  return { lab, answer: await lab.run(() => method(parts)) };
}

describe.each([
  ['a feed', ({ feed }) => feed.since()],
  ['self.latest()', ({ self }) => self.latest(() => self.state.balance)],
  ['a subscription', ({ self }) => self.subscribe(topic('typing'))],
  ['a presence', ({ presence }) => presence.enter('ada')],
])('a method that returns %s', (_, streamOf) => {
  it.each([
    ['changes the state', ({ self }) => self.state.balance--, 100],
    ['pushes an event', ({ feed }) => feed.push(1), 100],
    ['sets a row', ({ table }) => table.set('a', 1), 100],
    ['saves a change', ({ self }) => self.state.balance-- && self.save(), 99],
    ['commits a change', ({ self }) => self.commit(() => self.state.balance--), 99],
    ['sends a message', ({ self }) => self.send(self.pid, 'hello'), 100],
    ['sends and saves', ({ self }) => self.send(self.pid, 'hello') && self.save(), 100],
    ['starts a task', ({ task }) => task.start(), 100],
    ['starts a task and saves', ({ self, task }) => task.start() && self.save(), 100],
  ])('fails if it %s', async (_, change, balance) => {
    const { lab, answer } = await outcomeOf(async (parts) => {
      await change(parts);
      return streamOf(parts);
    });
    expect(answer).toMatch(/run\(\) has changed.*stream that resumes.*another method/);
    expect(await lab.run((self) => self.state.balance)).toBe(balance);
  });

  it('gives its stream if it changes nothing', async () => {
    const { lab, answer } = await outcomeOf(streamOf);
    expect([typeof answer[Symbol.asyncIterator], lab.log]).toEqual(['function', []]);
  });
});
