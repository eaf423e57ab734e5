import { AsyncLocalStorage } from 'node:async_hooks';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { actor, type Pid, withContext } from '../../src/index.ts';
import { runtimeOf } from '../../src/node.ts';
import { Nodes } from '../support/nodes.ts';

let nodes: Nodes;
beforeEach(async () => {
  nodes = await Nodes.open();
});
afterEach(() => nodes.close());

it('with asyncContext, a process keeps nothing of a caller, however often it has run', async () => {
  const request = new AsyncLocalStorage<string>();
  const options = { asyncContext: true, listen: false } as const;
  const node = await request.run('start', () => withContext({ user: 'starter' }, () => nodes.start(options)));
  const { processes } = runtimeOf(node);
  const Reader = actor('reader', (self) => ({
    async read() {
      await null;
      return [request.getStore(), self.context.user, processes.rejections!.current()];
    },
  }));
  const pids = [node.spawn(Reader), node.spawn(Reader)];
  for (let i = 0; i < 40; i++) {
    const pid = pids[i % 2]!;
    const user = i < 20 ? `user ${i}` : undefined;
    const call = () => node.call(pid, 'read');
    await request.run(`request ${i}`, async () => {
      const [store, seen, owner] = await (user === undefined ? call() : withContext({ user }, call));
      expect([store, seen, request.getStore()]).toEqual(['start', user, `request ${i}`]);
      expect(owner === processes.lookup(pid as Pid)).toBe(true);
    });
  }
});
