/** Calls that add 1 to a counter, and get their answer when that is on a slow disk. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { postgresFolder } from '../../spec/support/needs.ts';
import type { Need, Row } from '../row.ts';

/**
 * Adds 2 ms to each sync of a program and its children. `strace` stops a new thread at every system call
 * until it makes a traced one, so it also traces those with which threads and programs start.
 */
export const SLOW_DISK = [
  'strace',
  '--daemonize',
  '--follow-forks',
  '--seccomp-bpf',
  '--output=/dev/null',
  '--trace=fsync,fdatasync,set_robust_list,sigaltstack,execve',
  '--inject=fsync,fdatasync:delay_exit=2000',
];

export const PEERS = [
  { kind: 'workerd', label: 'workerd', packages: ['workerd'] },
  { kind: 'rivetkit', label: 'rivetkit', packages: ['rivetkit'] },
  { kind: 'restate', label: 'Restate', packages: ['@restatedev/restate-sdk', '@restatedev/restate-server'] },
  { kind: 'dbos', label: 'DBOS', packages: ['@dbos-inc/dbos-sdk', 'pg'] },
] as const;

/** On a slow disk, rivetkit can need minutes to start 1,000 actors. */
const RIVETKIT_KEYS = 100;

interface Load {
  /** A counter of `workers/durable.mjs`. */
  readonly kind: string;
  readonly keys: number;
  readonly callers?: number;
  /** How each call gets an idempotency key. */
  readonly keyedBy?: 'retry' | 'idempotencyKey';
  /** The callers run in a second program. */
  readonly isHttp?: boolean;
  /** The folder in which the peers are installed. */
  readonly peers?: string;
}

const NEEDS: Readonly<Record<string, readonly Need[]>> = {
  sqlite: ['sqlite'],
  batched: ['sqlite'],
  postgres: ['postgres'],
  batchedPostgres: ['postgres'],
};

/** Each storage, and the hand-written program on the same database. */
const DATABASES = [
  { kind: 'sqlite', byHand: 'batched', label: 'batched SQL on SQLite' },
  { kind: 'postgres', byHand: 'batchedPostgres', label: 'batched SQL on PostgreSQL' },
] as const;

function row(name: string, load: Load, more: Partial<Row> = {}): Row {
  const needs: Need[] = ['beamish', 'strace', ...(NEEDS[load.kind] ?? [])];
  return {
    name: `durable calls, ${name}`,
    unit: 'calls/s',
    needs,
    ...more,
    async measure(fleet) {
      const folder = mkdtempSync(join(tmpdir(), 'beamish-durable-'));
      const args = { callers: 64, ...load, folder, bin: postgresFolder() };
      const server = fleet.worker('durable', [], SLOW_DISK);
      try {
        if (!load.isHttp) return await server.ask<number>('direct', args);
        const port = await server.ask<number>('listen', args);
        const client = fleet.worker('durable');
        return await client.ask<number>('overHttp', { ...args, port }).finally(() => client.end());
      } finally {
        await server.end();
        rmSync(folder, { recursive: true, maxRetries: 5 });
      }
    },
  };
}

/** A peer's server may fail to start, and a run without the fastest peer would flatter Beamish. */
function withRetries(one: Row): Row {
  const measure: Row['measure'] = (fleet) =>
    one
      .measure(fleet)
      .catch(() => one.measure(fleet))
      .catch(() => one.measure(fleet));
  // The retries need this time also under a short `--limit`.
  return { ...one, measure, limitMs: 600_000 };
}

function directRows(name: string, keys: number, atLeast: { sqlite: number; postgres: number }): Row[] {
  return DATABASES.flatMap(({ kind, byHand, label }) => {
    const batched = row(`${name}, ${label}`, { kind: byHand, keys });
    const goals = [{ against: batched.name, atLeast: atLeast[kind] }];
    return [batched, row(`${name}, ${kind}()`, { kind, keys }, { goals })];
  });
}

/** @param atLeast - the goal of `local()`, relative to the best peer */
function httpRows(name: string, keys: number, peers: string, atLeast: number): Row[] {
  const http = (label: string, kind: string, more?: Partial<Row>, used = keys) =>
    row(`HTTP, ${name}, ${label}`, { kind, keys: used, isHttp: true, peers }, more);
  const bare = http('bare node:http without a storage', 'bare');
  const others = PEERS.map(({ kind, label }) => {
    const needs: Need[] = [kind, 'beamish', 'strace', ...(kind === 'dbos' ? ['postgres' as const] : [])];
    const more = { needs, once: true };
    return kind === 'rivetkit' && keys > RIVETKIT_KEYS
      ? http(`${label} with only ${RIVETKIT_KEYS} keys`, kind, more, RIVETKIT_KEYS)
      : http(label, kind, more);
  }).map(withRetries);
  const ours = DATABASES.flatMap(({ kind, byHand, label }) => {
    const batched = http(label, byHand);
    // With one key, batched SQL on PostgreSQL itself reaches only 3 to 4 times the best peer.
    const isHot = kind === 'postgres' && keys === 1;
    const goals = [
      { against: others.map((other) => other.name), ...(!isHot && { atLeast: 3 }) },
      { against: bare.name, ...(!isHot && { atLeast: 0.8 }) },
      { against: batched.name, ...(isHot && { atLeast: 0.85 }) },
    ];
    return [batched, http(`${kind}()`, kind, { goals, needsOneGoal: true })];
  });
  const against = others.map((other) => other.name);
  const local = http('local()', 'local', { goals: [{ against, atLeast }] });
  return [bare, ...others, local, http('files()', 'files', { goals: [{ against }] }), ...ours];
}

/** The key has too many receipts to remember, so each call is looked up. */
const onceRows = DATABASES.flatMap(({ kind }) =>
  (['retry', 'idempotencyKey'] as const).map((keyedBy) => {
    const against = `durable calls, one key, ${kind}()`;
    const goals = [{ against, ...(kind === 'postgres' && { atLeast: 0.6 }) }];
    return row(`one key, ${kind}() with ${keyedBy}`, { kind, keys: 1, keyedBy }, { goals });
  }),
);

const oneCaller = row('one key, files() with one caller', { kind: 'files', keys: 1, callers: 1 });

export const durableRows = (peers = '.'): readonly Row[] => [
  ...directRows('one key', 1, { sqlite: 0.8, postgres: 0.7 }),
  ...onceRows,
  oneCaller,
  row('one key, files()', { kind: 'files', keys: 1 }, { goals: [{ against: oneCaller.name, atLeast: 30 }] }),
  ...directRows('1,000 keys', 1_000, { sqlite: 0.5, postgres: 0.5 }),
  ...httpRows('one key', 1, resolve(peers), 3),
  ...httpRows('1,000 keys', 1_000, resolve(peers), 6),
];
