import type { Clock } from '../platform/clock.ts';
import type { Telemetry } from '../platform/events.ts';
import type { Heap, Random } from '../platform/index.ts';
import type { Limits } from '../platform/limits.ts';
import type { BufferPool } from '../term/bytes/buffer-pool.ts';
import type { DistFlags } from '../wire/handshake/flags.ts';
import type { Authentication } from '../wire/handshake/handshake.ts';
import type { Role } from '../wire/handshake/messages.ts';
import type { Cookies } from './cookies.ts';
import type { Tls } from './tls.ts';

export interface ConnectionSettings {
  readonly name: string;
  readonly creation: number;
  readonly flags: DistFlags;
  readonly tls: Tls | undefined;
  /** Whether the platform has TLS with a shared key. @default false */
  readonly sharesKeys?: boolean;
  readonly cookies: Cookies;
  readonly authentication: Authentication;
  readonly netTickTimeMs: number;
  /** How many times per `netTickTimeMs` a connection checks whether its peer is silent. */
  readonly netTickIntensity: number;
  readonly busyWaitMs: number;
  readonly binaries: 'text' | 'bytes';
  /** `msgpack`: MessagePack with Beamish nodes, and Erlang's term format with Erlang nodes. */
  readonly payload: 'msgpack' | 'etf';
  readonly limits: Limits;
  /** @default no message is refused for the heap that it needs */
  readonly heap?: Heap | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly telemetry: Telemetry;
  readonly buffers: BufferPool;
  /** @default undeclared */
  role?(): Role;
  /** Where this node listens, if it has global names. */
  namesPort?(): number | undefined;
  /** Whether the processes have more messages than they can handle in this turn of the event loop. */
  isBehind(): boolean;
}
