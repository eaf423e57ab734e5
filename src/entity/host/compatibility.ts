/**
 * Decides whether an entity may use a storage format that it could do without. The option `compatibleWith`
 * must allow the format, and each connected host of the entity must read it.
 *
 * The handshake tells whether a node reads format 7, but not which entities it hosts. So this node asks each
 * older host. Until the answer comes, that host counts for all entities.
 */
import { COMPOSED_FORMAT, SCOPES_FORMAT } from '../../storage/appended.ts';
import type { EntitiesSnapshot } from '../operations/entity-view.ts';
import type { Peers } from './peers.ts';

/** The newest format that each release reads. */
const FORMATS = { '0.2': COMPOSED_FORMAT, '0.3': SCOPES_FORMAT } as const;

export type Release = keyof typeof FORMATS;

interface OlderHost {
  entities: 'unknown' | 'asked' | readonly string[];
}

export class Compatibility {
  readonly #allowedFormat: number;
  readonly #peers: Pick<Peers, 'call'>;
  readonly #olderHosts = new Map<string, OlderHost>();

  constructor(compatibleWith: Release, peers: Pick<Peers, 'call'>) {
    this.#allowedFormat = FORMATS[compatibleWith];
    this.#peers = peers;
  }

  allows(entity: string, format: number): boolean {
    if (format > this.#allowedFormat) return false;
    if (format < SCOPES_FORMAT) return true;
    for (const { entities } of this.#olderHosts.values())
      if (typeof entities === 'string' || entities.includes(entity)) return false;
    return true;
  }

  /** Records a connected node that may be a host, and runs 0.2.0 or an earlier release. */
  addOlderHost(node: string): void {
    if (this.#allowedFormat < SCOPES_FORMAT) return;
    this.#olderHosts.set(node, { entities: 'unknown' });
    this.tick();
  }

  /** Called when a connection is lost. */
  forget(node: string): void {
    this.#olderHosts.delete(node);
  }

  /** Asks the older hosts that have not answered. */
  tick(): void {
    for (const [node, host] of this.#olderHosts) if (host.entities === 'unknown') void this.#ask(node, host);
  }

  async #ask(node: string, host: OlderHost): Promise<void> {
    host.entities = 'asked';
    const answer = await this.#peers.call(node, 'snapshot', []).catch(() => undefined);
    host.entities = answer === undefined ? 'unknown' : Object.keys((answer as EntitiesSnapshot).hosted);
  }
}
