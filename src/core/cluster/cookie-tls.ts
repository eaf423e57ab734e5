/**
 * `tls: 'cookie'`: TLS without certificates. Both sides compute a key from the cookie, and prove that they
 * have this key. After that, the usual handshake of Erlang nodes follows, and proves the cookie again.
 */
import { scrypt } from 'node:crypto';
import { OptionsError } from '../errors.ts';
import type {
  SharedKey,
  SharedKeyClientOptions,
  SharedKeyServerOptions,
  Streams,
  TlsListenOptions,
  TlsPeer,
} from '../platform/streams.ts';
import type { Cookies } from './cookies.ts';
import { NO_TLS, type Tls } from './tls.ts';

/**
 * The key must be the same on all nodes, so the salt is fixed. Each guess at a cookie costs an attacker 32
 * MiB of memory and a tenth of a second. The start of a node costs the same.
 */
const KDF = { salt: 'beamish tls cookie 1', N: 2 ** 15, r: 8, p: 1, maxmem: 2 ** 26 } as const;
const SECRET_BYTES = 32;
const ID_BYTES = 16;

export class CookieTls implements Tls {
  readonly #cookies: Cookies;
  readonly #keys = new Map<string, SharedKey>();

  private constructor(cookies: Cookies) {
    this.#cookies = cookies;
  }

  /** @throws OptionsError if the streams do not support TLS with shared keys */
  static async create(cookies: Cookies, streams: Streams): Promise<CookieTls> {
    if (streams.secure === undefined) throw new OptionsError('tls', NO_TLS);
    if (streams.sharesKeys === false)
      throw new OptionsError(
        'tls',
        "tls: 'cookie' needs Node.js: Bun and Deno do not support shared keys in TLS. Use certificates: tls: { cert, key, ca }",
      );
    const tls = new CookieTls(cookies);
    await tls.prepare(cookies.all);
    return tls;
  }

  /** Must have resolved before the node uses these cookies. */
  async prepare(cookies: readonly string[]): Promise<void> {
    // Computes one key after the other, because each needs 32 MiB of memory.
    for (const cookie of cookies) if (!this.#keys.has(cookie)) this.#keys.set(cookie, await keyOf(cookie));
  }

  client(nodeName: string): SharedKeyClientOptions {
    return { sharedKey: this.#keyFor(this.#cookies.offered(nodeName)) };
  }

  server(callers: TlsListenOptions): SharedKeyServerOptions {
    const keys = () => this.#cookies.all.map((cookie) => this.#keyFor(cookie));
    return {
      ...callers,
      get sharedKeys() {
        return keys();
      },
    };
  }

  mismatch(nodeName: string, peer: TlsPeer | undefined): string | undefined {
    if (this.#cookies.accepted(nodeName).some((cookie) => this.#keyFor(cookie).id === peer?.keyId))
      return undefined;
    return 'it has proven another cookie than the one that this node expects for its name (option cookies)';
  }

  binds(): boolean {
    return true;
  }

  #keyFor(cookie: string): SharedKey {
    return this.#keys.get(cookie)!;
  }
}

function keyOf(cookie: string): Promise<SharedKey> {
  const { salt, ...cost } = KDF;
  return new Promise((resolve, reject) => {
    scrypt(Buffer.from(cookie, 'latin1'), salt, SECRET_BYTES + ID_BYTES, cost, (error, bytes) => {
      if (error) reject(error);
      else
        resolve({
          id: `beamish 1 ${bytes.toString('hex', SECRET_BYTES)}`,
          secret: bytes.subarray(0, SECRET_BYTES),
        });
    });
  });
}
