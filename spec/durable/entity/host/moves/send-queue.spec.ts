import { expect, it } from 'vitest';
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
