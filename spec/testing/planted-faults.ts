/** Five apps for `checkConvergence()`. Each has a planted fault, which `isCorrect` cures. */
import { actor, child, global, type Node, supervisor, topic } from '../../src/index.ts';
import {
  type CheckOptions,
  converged,
  type FaultPlan,
  namesAgree,
  type Predicate,
} from '../../src/testing/index.ts';

const Worker = actor('worker', () => ({ ping: () => 'pong' }));
const Named = supervisor('app', (name: string) => [child(Worker, [], { name: global(name) })]);

const allKnow =
  (name: string): Predicate =>
  (cluster) =>
    cluster.nodes().every((node) => node.global.whereis(name) !== undefined) || `a node knows no ${name}`;

export const APPS: Record<string, (plan: FaultPlan, isCorrect: boolean) => CheckOptions> = {
  'no standby': ({ nodes }, isCorrect) => ({
    started: (node) => {
      if (isCorrect || node.name === nodes[0]) node.spawn(Named, ['mailer']);
    },
    eventually: [converged, namesAgree, allKnow('mailer')],
  }),

  'a leader that is elected only at the start': (_plan, isCorrect) => {
    const Candidate = actor('candidate', (self) => {
      self.onMessage(async () => {
        if (self.global.whereis('leader') === undefined) {
          const pid = self.spawn(Worker);
          await self.global.register('leader', pid).catch(() => self.exit(pid, 'kill'));
        }
        if (isCorrect) self.sendAfter(5_000, 'elect');
      });
      self.sendAfter(0, 'elect');
      return {};
    });
    return {
      started: (node) => void node.spawn(Candidate),
      eventually: [converged, namesAgree, allKnow('leader')],
    };
  },

  'a late subscriber that never catches up': (_plan, isCorrect) => {
    const greetings = topic<string>('greetings');
    const heard = new Map<Node, Set<string>>();
    const Greeter = actor('greeter', (self, name: string) => {
      self.onMessage(() => {
        self.publish(greetings, name);
        if (isCorrect) self.sendAfter(20_000, 'greet');
      });
      self.sendAfter(20_000, 'greet');
      return {};
    });
    const listen = async (node: Node): Promise<void> => {
      heard.set(node, new Set());
      for await (const name of node.subscribe(greetings)) heard.get(node)!.add(name);
    };
    return {
      started: (node) => {
        listen(node).catch(() => {});
        node.spawn(Greeter, [node.name]);
      },
      eventually: (cluster) =>
        cluster.nodes().every((node) => cluster.nodes().every(({ name }) => heard.get(node)?.has(name))) ||
        'a node has missed a greeting',
    };
  },

  'a name that is not registered again after a restart': ({ nodes }, isCorrect) => {
    const installed = new Set<string>();
    return {
      started: async (node) => {
        if (node.name !== nodes[0] || (installed.has(node.name) && !isCorrect)) return;
        installed.add(node.name);
        await node.global.register('gateway', node.spawn(Worker));
      },
      eventually: [
        converged,
        namesAgree,
        (cluster) => !cluster.isRunning(nodes[0]!) || allKnow('gateway')(cluster),
      ],
    };
  },

  // A node notes on its disk that it leaves, and takes no work then. After a deploy, each node has such a note.
  'a note of a graceful shutdown that the next start does not remove': ({ nodes }, isCorrect) => {
    const leaving = new Set<string>();
    const Note = actor('note', (self, name: string) => {
      self.onStop(() => void leaving.add(name));
      return {};
    });
    return {
      started: (node) => {
        if (isCorrect) leaving.delete(node.name);
        if (!leaving.has(node.name)) node.spawn(Named, ['mailer']);
        node.spawn(Note, [node.name]);
      },
      // This app needs all its nodes, so only the deploy can show the fault.
      eventually: [
        converged,
        namesAgree,
        (cluster) => cluster.nodes().length < nodes.length || allKnow('mailer')(cluster),
      ],
    };
  },
};
