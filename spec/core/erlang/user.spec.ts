import { expect, it } from 'vitest';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { atom, tuple } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';

const nodes = useNodes();

it('a process that prints gets an answer only after its text was written', async () => {
  const env = platformEnv();
  const printed: string[] = [];
  let read = (): void => {};
  const output = (text: string) => {
    printed.push(text);
    return new Promise<void>((resolve) => {
      read = resolve;
    });
  };
  const node = await nodes.start({ env: { ...env, host: { ...env.host, output } } });
  const events: unknown[] = [];
  const done = new Promise<void>((resolve) => {
    node.spawn(async (self) => {
      const request = (what: unknown) => tuple(atom('io_request'), self.pid, 'reference', what);
      self.send(self.groupLeader, request(tuple(atom('put_chars'), atom('unicode'), 'one')));
      self.send(self.groupLeader, request(atom('nonsense')));
      events.push(String(await self.receive()));
      events.push('read');
      read();
      events.push(String(await self.receive()));
      const local = self.io.write('two').then(() => events.push('two is written'));
      events.push('read');
      read();
      await local;
      resolve();
    });
  });
  await done;
  expect(printed).toEqual(['one', 'two']);
  expect(events).toEqual([
    expect.stringMatching(/^\{io_reply,.*request/),
    'read',
    expect.stringMatching(/^\{io_reply,.*,ok\}/),
    'read',
    'two is written',
  ]);
});

it('if the reply to a request to print cannot be encoded, it is dropped, and the program goes on', async () => {
  const node = await nodes.start({ asyncContext: false });
  const other = await nodes.start();
  await node.connect(other.name, { port: other.port! });
  const otherPid = other.spawn((self) => self.receive());
  const printed = new Promise<unknown>((resolve) => {
    node.spawn(async (self) => {
      const put = tuple(atom('put_chars'), atom('unicode'), '');
      self.send(self.groupLeader, tuple(atom('io_request'), otherPid, Symbol('reference'), put));
      self.send(self.groupLeader, tuple(atom('io_request'), self.pid, 'reference', put));
      resolve(await self.receive());
    });
  });
  // If the reply had caused an unhandled rejection, the test runner would report a failure.
  expect(String(await printed)).toMatch(/^\{io_reply,.*,ok\}/);
});
