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
  /** Undefined until the host has answered. */
  entities?: readonly string[];
  /** The question that is on its way. */
  asking?: Promise<void> | undefined;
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
    return format < SCOPES_FORMAT || this.#findOlderHost(entity) === undefined;
  }

  /** For a feature that needs format 7 whatever the option says. Asks the older hosts first. */
  async olderHostOf(entity: string): Promise<string | undefined> {
    await Promise.all(Array.from(this.#olderHosts, ([node, host]) => this.#ask(node, host)));
    return this.#findOlderHost(entity);
  }

  #findOlderHost(entity: string): string | undefined {
    for (const [node, { entities }] of this.#olderHosts) if (entities?.includes(entity) ?? true) return node;
    return undefined;
  }

  /** Records a connected node that may be a host, and runs 0.2.0 or an earlier release. */
  addOlderHost(node: string): void {
    this.#olderHosts.set(node, {});
    this.tick();
  }

  /** Called when a connection is lost. */
  forget(node: string): void {
    this.#olderHosts.delete(node);
  }

  /** Asks the older hosts that have not answered, if the option makes their answers matter. */
  tick(): void {
    if (this.#allowedFormat < SCOPES_FORMAT) return;
    for (const [node, host] of this.#olderHosts) void this.#ask(node, host);
  }

  #ask(node: string, host: OlderHost): Promise<void> | undefined {
    if (host.entities !== undefined) return undefined;
    host.asking ??= this.#peers.call(node, 'snapshot', []).then(
      (answer) => {
        host.entities = Object.keys((answer as EntitiesSnapshot).hosted);
      },
      () => {
        host.asking = undefined;
      },
    );
    return host.asking;
  }
}
