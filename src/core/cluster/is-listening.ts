import type { Clock } from '../platform/clock.ts';
import type { Streams } from '../platform/streams.ts';

/** How long a connection must stay open to show that a program has accepted it. */
const ACCEPTED_MS = 100;
const MAX_ATTEMPTS = 20;
const TIMEOUT_MS = 1_000;

/**
 * Whether a program listens on a port. Resolves with false only if connections are refused. That means that
 * the program has ended, unless a firewall refuses them. Without an answer it resolves with true.
 *
 * While a program ends, the operating system still accepts connections for a moment, and resets them. So this
 * tries again after a reset.
 */
export async function isListening(
  streams: Streams,
  clock: Clock,
  host: string,
  port: number,
): Promise<boolean> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    try {
      const stream = await streams.connect({ host, port, timeoutMs: TIMEOUT_MS });
      const isOpen = await new Promise<boolean>((resolve) => {
        const timer = clock.setTimeout(() => resolve(true), ACCEPTED_MS);
        stream.start({
          data: () => {},
          closed: () => {
            clock.clearTimeout(timer);
            resolve(false);
          },
        });
      });
      stream.destroy();
      if (isOpen) return true;
    } catch (error) {
      const codes: unknown[] = [];
      for (let one = error; one instanceof Error; one = one.cause)
        codes.push((one as { code?: unknown }).code);
      if (codes.includes('ECONNREFUSED')) return false;
      if (!codes.includes('ECONNRESET')) return true;
    }
  }
  return true;
}
