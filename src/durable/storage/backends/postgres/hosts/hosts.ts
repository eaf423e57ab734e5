/** PostgreSQL as the `Arbiter`. Discovery reads the same rows, so a node has one session for both. */
import type { Strategy } from '../../../../../core/discovery/index.ts';
import type { Arbiter, HostInfo, OwnCookies, Session } from '../../../contract/arbiter.ts';
import type { SessionWithInbox } from '../../../contract/inbox.ts';
import type { Database } from '../connection/database.ts';
import type { Health } from '../connection/health.ts';
import { discovery, type Follower, type Roster } from './discovery.ts';
import { HostSession } from './host-session.ts';

const idOf = (node: string, creation: number): string => `${node} ${creation}`;

/** The nodes of this program that use one database. */
export class Hosts implements Roster {
  readonly #database: Database;
  readonly #health: (() => Health) | undefined;
  /** The nodes with an open session, each with its discovery. */
  readonly #renewing = new Map<string, Follower | undefined>();

  constructor(database: Database, health?: () => Health) {
    this.#database = database;
    this.#health = health;
  }

  /** A host keeps one lease for each such function, so all entities must get the same one. */
  readonly arbiter: Arbiter = (host, cookies): SessionWithInbox => {
    const id = idOf(host.node, host.creation);
    this.#renewing.set(id, undefined);
    const health = host.entities.length > 0 ? this.#health?.() : undefined;
    const session = new HostSession(this.#database, host, cookies, health);
    return {
      leaseMs: session.leaseMs,
      renew: async (renewal) => {
        const answer = await session.renew(renewal).catch((error: unknown) => {
          this.#renewing.get(id)?.failed(error);
          throw error;
        });
        if (answer !== 'refused') this.#renewing.get(id)?.listed(answer.hosts);
        return answer;
      },
      openInbox: (listener) => session.openInbox(listener),
      close: (run) => {
        this.#renewing.delete(id);
        return session.close(run);
      },
    };
  };

  discovery(): Strategy {
    return discovery(this, this.#database.host);
  }

  follow(node: string, creation: number, follower: Follower): boolean {
    const id = idOf(node, creation);
    if (this.#renewing.has(id)) this.#renewing.set(id, follower);
    return this.#renewing.has(id);
  }

  open(host: HostInfo, cookies: OwnCookies | undefined): Session {
    return new HostSession(this.#database, host, cookies);
  }
}
