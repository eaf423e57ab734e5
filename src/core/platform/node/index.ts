/**
 * Implements the interfaces of `platform/` with Node.js: sockets, DNS, timers, files and randomness. It knows
 * nothing about Erlang, except where a cookie file is.
 */
import { randomBytes, randomInt } from 'node:crypto';
import { isMainThread } from 'node:worker_threads';
import type { Env, Random, WhenCollected } from '../index.ts';
import { clock } from './clock.ts';
import { endings } from './endings.ts';
import { host } from './host.ts';
import { log } from './output.ts';
import { rejections } from './rejections.ts';
import { resolver } from './resolver.ts';
import { stopSignals } from './stop-signals.ts';
import { streams } from './streams.ts';
import { startSuccessor } from './successor.ts';
import { sharesKeys } from './tls-key.ts';
import { tracing } from './tracing.ts';
import { datagrams } from './udp.ts';
import { watchdog } from './watchdog.ts';
import { workers } from './workers.ts';

const POOL_BYTES = 4_096;
const pool = { bytes: Buffer.alloc(0), used: 0 };

/** Each run and each send has a random id. To ask the system for each one takes ten times as long. */
function pooledBytes(count: number): Buffer {
  if (pool.used + count > pool.bytes.length) {
    pool.bytes = randomBytes(Math.max(count, POOL_BYTES));
    pool.used = 0;
  }
  pool.used += count;
  return Buffer.from(pool.bytes.subarray(pool.used - count, pool.used));
}

export const random: Random = {
  bytes: pooledBytes,
  u32: () => randomInt(0, 2 ** 32),
  between: (min, max) => randomInt(min, max + 1),
};

const collected = new FinalizationRegistry<() => void>((listener) => listener());

const whenCollected: WhenCollected = (target, listener) => {
  collected.register(target, listener, listener);
  return () => void collected.unregister(listener);
};

/** The environment has no state that belongs to a node, so several nodes can share it. */
export function platformEnv(): Env {
  return {
    clock,
    random,
    // All other programs of a container end with its process 1.
    streams: { ...streams, sharesKeys, startSuccessor: process.pid === 1 ? undefined : startSuccessor },
    datagrams,
    resolver,
    host,
    log,
    rejections,
    endings,
    watchdog,
    workers,
    // Other threads get no signals.
    stopSignals: isMainThread ? stopSignals : undefined,
    tracing,
    whenCollected,
  };
}
