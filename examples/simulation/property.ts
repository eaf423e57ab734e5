import { at, hosts, type Node } from 'beamish';
import { checkConvergence, faultPlan, type SimCluster } from 'beamish/testing';
import * as fc from 'fast-check';
import { type SafeAccount, type SimpleAccount, START, Teller } from './transfer.ts';

type Account = typeof SimpleAccount | typeof SafeAccount;

/**
 * A property for fast-check: when the network works again after any failures, the account has all the money, and not more.
 * @param report - the file for an HTML report of the shortest failing plan
 */
export function moneyIsKept(account: Account, report?: string) {
  // Only network faults: these actors save nothing, so a crash would lose money.
  const plans = faultPlan({
    nodes: 2,
    steps: [1, 8],
    faults: ['partition', 'partitionOneWay', 'hold', 'reset', 'heal'],
    restMs: 20_000,
    weather: false,
  });
  return fc.property(plans, async (plan) => {
    const [bank, shop] = plan.nodes as [string, string];
    await checkConvergence(plan, {
      report,
      node: { netTickTime: 8_000, discovery: hosts([bank]) },
      started: (node) => {
        if (node.name === bank) node.spawn(account, [], { name: 'account' });
        else node.spawn(Teller, [bank], { name: 'teller' });
      },
      // This runs after the last fault, when the network works again.
      finally: async (cluster) => {
        await cluster.advance(60_000);
        const money = await count(cluster, cluster.node(bank), cluster.node(shop));
        if (money.till !== 0 || money.balance !== START)
          throw new Error(
            `expected ${START} in the account and 0 in the till, got ${money.balance} and ${money.till}`,
          );
      },
    });
  });
}

async function count(
  cluster: SimCluster,
  bank: Node,
  shop: Node,
): Promise<{ till: number; balance: number }> {
  const [till, balance] = await cluster.run(
    Promise.all([
      shop.call(at<typeof Teller>(shop.name, 'teller'), 'till'),
      bank.call(at<typeof SimpleAccount>(bank.name, 'account'), 'balance'),
    ]),
  );
  return { till, balance };
}
