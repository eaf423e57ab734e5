/** TCP as the simulated system gives it to a program. Errors are the codes of system errors: `EPIPE`. */
import type { Listener } from '../../../../core/platform/streams.ts';
import type { Guest } from '../guest.ts';

export interface TcpAddress {
  /** An IP address. */
  readonly host: string;
  readonly port: number;
}

export interface KeepAlive {
  /** Idle time until the first probe. */
  readonly delayMs: number;
  readonly intervalMs: number;
  /** The connection breaks after this many probes without an answer. */
  readonly probes: number;
}

/** These calls wait while the program is paused, and never come after its end. */
export interface TcpOwner {
  data(bytes: Uint8Array): void;
  /** Nothing more can be read. Without an error, the peer has sent its FIN. */
  ended(error: string | undefined): void;
  /** The queued bytes have left, or never will. */
  written(error: string | undefined): void;
}

export interface TcpSocket {
  readonly at: TcpAddress;
  readonly remote: TcpAddress;
  /** Written bytes for which the system has no space yet. */
  readonly queuedBytes: number;
  start(owner: TcpOwner): void;
  /** Starts or stops the calls of `data` and `ended`. */
  read(isReading: boolean): void;
  /** Whether a write of this size would leave nothing queued. */
  hasSpaceFor(bytes: number): boolean;
  /** Returns an error, if there is one. */
  write(chunks: readonly Uint8Array[]): string | undefined;
  /** Sends a FIN after the written bytes. Reading goes on. */
  end(): void;
  /** @param resets - sends a reset. By default, only if received bytes are unread */
  destroy(resets?: boolean): void;
  keepAlive(settings: KeepAlive | undefined): void;
}

export interface Tcp {
  /** Whether the machine has this address. */
  owns(address: string): boolean;
  listen(
    at: TcpAddress & { readonly ipv6Only: boolean },
    accept: (socket: TcpSocket) => void,
  ): Listener | string;
  /** Returns a function that ends the attempt. */
  connect(
    to: TcpAddress & { readonly localPort: number | undefined },
    done: (result: TcpSocket | string) => void,
  ): () => void;
}

export const tcpOf = ({ env }: Guest): Tcp => (env.streams as unknown as { readonly tcp: Tcp }).tcp;
