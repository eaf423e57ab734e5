/** Nodes find each other by gossip, and share one counter of visitors. With `--check`, a simulation tests them under random faults. */
import { actor, global, gossip, NameTakenError, type Node, startNode } from 'beamish';

const Visitors = actor('visitors', (self) => {
  let count = 0;
  return { visit: () => `visitor ${++count}, counted on ${self.pid.node}` };
});

// Each node with this secret must run this program, because any of them may get the counter.
const secret = 'the example of visitors';
const options = () => ({ discovery: gossip({ secret }), actors: [Visitors] });

/** Spawns the counter on another node, unless the cluster has it already, and calls it by name. */
async function visit(node: Node): Promise<string> {
  await node.joined();
  try {
    await node.spawnOn(node.nodes()[0]!, Visitors, [], { name: global('visitors'), timeout: 10_000 });
  } catch (error) {
    if (!(error instanceof NameTakenError)) throw error;
  }
  return node.client(Visitors, global('visitors')).visit();
}

async function check(): Promise<void> {
  const fc = await import('fast-check');
  const { checkConvergence, converged, faultPlan, namesAgree } = await import('beamish/testing');
  const recovers = fc.property(faultPlan({ nodes: 3, steps: [1, 8] }), (plan) =>
    checkConvergence(plan, {
      node: options,
      // During the faults, a visit may fail.
      started: (node) => void visit(node).catch(() => {}),
      eventually: [converged, namesAgree],
      // The visits of restarted nodes end in this time.
      quietMs: 20_000,
      finally: (cluster) => cluster.run(visit(cluster.nodes()[0]!)),
    }),
  );
  await fc.assert(recovers, { numRuns: 10 });
  console.log('after 10 plans of faults, the nodes agree, and a visit works');
}

if (process.argv.includes('--check')) await check();
else {
  const node = await startNode(options());
  console.log(`${node.name} is ${await visit(node)}`);
}
