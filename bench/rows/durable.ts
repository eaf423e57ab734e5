/** Calls that add 1 to a counter, and get their answer when that is on a slow disk. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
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

interface Load {
  /** A counter of `workers/durable.mjs`. */
  readonly kind: string;
  readonly keys: number;
  readonly callers?: number;
  /** The callers run in a second program. */
  readonly isHttp?: boolean;
}

function row(name: string, load: Load, more: Partial<Row> = {}): Row {
  const needs: Need[] = ['beamish', 'strace', ...(load.kind === 'files' ? [] : ['sqlite' as const])];
  return {
    name: `durable calls, ${name}`,
    unit: 'calls/s',
    needs,
    ...more,
    async measure(fleet) {
      const folder = mkdtempSync(join(tmpdir(), 'beamish-durable-'));
      const args = { callers: 64, ...load, folder };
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

function sqliteRows(name: string, keys: number, atLeast: number): Row[] {
  const batched = row(`${name}, batched SQL`, { kind: 'batched', keys });
  const goals = [{ against: batched.name, atLeast }];
  return [batched, row(`${name}, sqlite()`, { kind: 'sqlite', keys }, { goals })];
}

function httpRows(name: string, keys: number): Row[] {
  const http = (label: string, kind: string, more?: Partial<Row>) =>
    row(`HTTP, ${name}, ${label}`, { kind, keys, isHttp: true }, more);
  const bare = http('bare node:http without a storage', 'bare');
  const batched = http('batched SQL', 'batched');
  const goals = [{ against: bare.name, atLeast: 0.8 }, { against: batched.name }];
  return [bare, batched, http('sqlite()', 'sqlite', { goals })];
}

const oneCaller = row('one key, files() with one caller', { kind: 'files', keys: 1, callers: 1 });

export const durableRows: readonly Row[] = [
  ...sqliteRows('one key', 1, 0.8),
  oneCaller,
  row('one key, files()', { kind: 'files', keys: 1 }, { goals: [{ against: oneCaller.name, atLeast: 30 }] }),
  ...sqliteRows('1,000 keys', 1_000, 0.5),
  ...httpRows('one key', 1),
  ...httpRows('1,000 keys', 1_000),
];
