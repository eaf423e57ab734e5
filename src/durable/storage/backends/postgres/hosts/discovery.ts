/**
 * `db.discovery()`: each node keeps a row with its name and port in the database, and reads all rows. A row
 * that was copied from another database shows no port (`../schema/tables.ts`), so its node is not found.
 */
import { randomUUID } from 'node:crypto';
import type { Strategy } from '../../../../../core/discovery/index.ts';
import { poll } from '../../../../../core/discovery/polling.ts';
import type { FirstLookup, StrategyContext } from '../../../../../core/discovery/strategy.ts';
import { familyOf, isLoopback } from '../../../../../core/platform/address.ts';
import {
  ABSENT_MS,
  type HostInfo,
  type HostRow,
  MIN_GRANT_MS,
  type OwnCookies,
  type Session,
} from '../../../contract/arbiter.ts';

const RENEW_MS = 1_000;
/** In this time, a running node renews its row, reads the row of a new node, and connects to that node. */
const NEXT_RENEWAL_MS = 1.5 * RENEW_MS;
/** A node whose lease has been over for this time has ended or lost the database. */
const LATE_MS = 3_000;

const isFresh = ({ ageMs = 0, leaseMs = MIN_GRANT_MS }: HostRow): boolean => ageMs < leaseMs + LATE_MS;

/**
 * Keeps a node without entities out of the table of another cluster. Its row gives no keys and no vote, so
 * this is simpler than `src/durable/entity/placement/admission.ts`, and trusts the server's clock.
 */
class ForeignHosts {
  #last: { readonly node: string; readonly untilMs: number } | undefined;

  /** Returns the host that keeps this node out. */
  among(rows: readonly HostRow[], nowMs: number): string | undefined {
    const fresh = rows.filter(isFresh);
    const foreignHost = fresh.find((row) => row.sharesCookie === false);
    if (fresh.some((row) => row.sharesCookie)) this.#last = undefined;
    else if (foreignHost !== undefined) this.#last = { node: foreignHost.node, untilMs: nowMs + ABSENT_MS };
    return this.#last !== undefined && nowMs < this.#last.untilMs ? this.#last.node : undefined;
  }
}

/**
 * After a migration or a failover, running nodes show no port until their next renewal. A starting node must
 * not conclude that it is alone, so it waits for these renewals. In a copy of the database they never come.
 */
function waitForHiddenNodes({ env, firstLookup }: StrategyContext): Follower['listed'] {
  let lookup: FirstLookup | undefined;
  return (rows) => {
    if (!rows.some((row) => row.formerPort && isFresh(row))) lookup?.answered();
    else if (lookup === undefined) {
      lookup = firstLookup?.();
      env.clock.setTimeout(() => lookup?.answered(), NEXT_RENEWAL_MS);
    }
  };
}

/** A host calls these inside the renewal of its lease (`hosts.ts`), so they must not throw. */
export interface Follower {
  listed(rows: readonly HostRow[]): void;
  failed(error: unknown): void;
}

export interface Roster {
  /** Returns true if the node renews a row as a host of entities. The follower then gets those outcomes. */
  follow(node: string, creation: number, follower: Follower): boolean;
  open(host: HostInfo, cookies: OwnCookies | undefined): Session;
}

/** @param server - the host of the database */
export function discovery(roster: Roster, server: string | undefined): Strategy {
  return {
    kind: 'postgres',
    // A database on this machine may be a proxy, through which nodes of other machines are found.
    towards: () => (server !== undefined && familyOf(server) && !isLoopback(server) ? server : undefined),
    start(context) {
      const { name: node, creation, port } = context.self;
      const first = context.firstLookup?.();
      const awaitHidden = waitForHiddenNodes(context);
      const listed: Follower['listed'] = (rows) => {
        // Of two rows with one name, the later one is that of the running node.
        const latest = new Map(rows.filter(isFresh).map((row) => [row.node, row]));
        for (const { node, port, creation } of latest.values())
          if (port) context.found(node, { port, creation, certain: true });
        awaitHidden(rows);
        first?.answered();
      };
      if (roster.follow(node, creation, { listed, failed: (error) => first?.failed(error) }))
        return { stop: () => {} };
      // `poll` has a first lookup of its own.
      first?.answered();

      const session = roster.open({ node, creation, port, entities: [] }, context.cookies);
      const run = randomUUID();
      const foreignHosts = new ForeignHosts();
      let number = 0;
      let joins: boolean | undefined;
      let renewing: Promise<unknown> | undefined;
      // This row owns nothing, so it is created again whenever it is missing.
      const polling = poll(context, 'postgres', RENEW_MS, async () => {
        const answered = session.renew({ run, number: ++number, after: 0, joins });
        renewing = answered;
        const answer = await answered;
        if (answer === 'refused') return;
        listed(answer.hosts);
        const foreignHost = foreignHosts.among(answer.hosts, performance.now());
        joins = foreignHost === undefined;
        if (foreignHost === undefined) return;
        const line = `this node is not listed in the database, because ${foreignHost} uses it with another cookie. Correct the URL, the option schema or the cookie`;
        context.logger.report('DATABASE_OF_OTHER_CLUSTER', line, { per: 'discovery' });
      });
      return {
        stop: async () => {
          void polling.stop();
          await renewing?.catch(() => {});
          await session.close(run);
        },
      };
    },
  };
}
