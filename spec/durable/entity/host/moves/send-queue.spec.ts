import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { SendQueue } from '../../../../../src/durable/entity/host/moves/send-queue.ts';

it('a message waits until the node has read the one before, also if none waited when that was sent', async () => {
  const sent: string[] = [];
  let drained = (): void => {};
  const sendQueue = new SendQueue(
    () =>
      new Promise((resolve) => {
        drained = resolve;
      }),
  );
  const add = (name: string) =>
    sendQueue.add('b', () => {
      sent.push(name);
      return false;
    });
  for (const name of ['first', 'second']) add(name);
  expect(sent).toEqual(['first']);
  drained();
  await undefined;
  expect(sent).toEqual(['first', 'second']);
  add('third');
  expect(sent).toEqual(['first', 'second']);
  drained();
  await undefined;
  expect(sent).toEqual(['first', 'second', 'third']);
  expect(sendQueue.isEmpty).toBe(false);
  drained();
  await undefined;
  expect(sendQueue.isEmpty).toBe(true);
});

it('a message that throws holds up no other', async () => {
  const sent: string[] = [];
  const errors: unknown[] = [];
  const drained = Promise.resolve();
  const then = drained.then.bind(drained);
  vi.spyOn(drained, 'then').mockImplementation((send) => then(send).catch((error) => errors.push(error)));
  const sendQueue = new SendQueue(() => drained);
  sendQueue.add('b', () => false);
  sendQueue.add('b', () => JSON.parse('broken'));
  sendQueue.add('b', () => sent.push('last') > 0);
  await setImmediate();
  expect([sent, errors, sendQueue.isEmpty]).toEqual([['last'], [expect.any(SyntaxError)], true]);
});
