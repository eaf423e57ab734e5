import { atom, type Node, type Pid, type Self, tuple } from '../../src/index.ts';
import { runtimeOf } from '../../src/node.ts';
import type { SimCluster } from '../../src/testing/index.ts';

/**
 * Suspends only the name server, so the node keeps its connections. When the name server resumes, it handles the messages that have
 * arrived in the meantime, even if their connection has ended.
 * @returns a function that resumes the name server
 */
export async function suspendNameServer(cluster: SimCluster, node: Node): Promise<() => Promise<void>> {
  const server = node.whereis('global_name_server')!;
  await cluster.run(sendSystemMessage(node, server, 'suspend'));
  return () => cluster.run(sendSystemMessage(node, server, 'resume'));
}

/** Sends the message that Erlang's `sys:suspend/1` or `sys:resume/1` sends. */
function sendSystemMessage(node: Node, server: Pid, what: 'suspend' | 'resume'): Promise<void> {
  return new Promise((resolve) => {
    node.spawn(async (self: Self) => {
      const ref = runtimeOf(node).processes.makeRef();
      self.send(server, tuple(atom('system'), tuple(self.pid, ref), atom(what)));
      await self.receive();
      resolve();
    });
  });
}
