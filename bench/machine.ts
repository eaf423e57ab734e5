/** What a reader must know about the machine of a run, and which rivals are installed on it. */
import { spawnSync } from 'node:child_process';
import {
  closeSync,
  existsSync,
  fdatasyncSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeSync,
} from 'node:fs';
import { availableParallelism, cpus, loadavg, release, tmpdir, totalmem, type } from 'node:os';
import { join } from 'node:path';
import { postgresFolder } from '../spec/support/needs.ts';
import { median, roughly } from './results.ts';

/** `2 cores of Intel Xeon Processor @ 2.00GHz` */
export const describeProcessor = (): string =>
  `${availableParallelism()} cores of ${cpus()[0]
    ?.model.replace(/\((R|TM)\)|[<>&|]/g, '')
    .trim()}`;

export function describeMachine(): string {
  return [
    describeProcessor(),
    ...(/\bhypervisor\b/.test(readFileSync('/proc/cpuinfo', 'utf8')) ? ['virtual machine'] : []),
    `${Math.round(totalmem() / 2 ** 30)} GiB`,
    `${type()} ${release()}`,
    `${roughly(syncMs())} ms per disk sync`,
    `load average ${loadavg()[0]!.toFixed(1)} before the run`,
  ].join(', ');
}

/** The disk of the temporary folder holds the data of all systems. */
function syncMs(): number {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-sync-'));
  const file = openSync(join(folder, 'log'), 'w');
  const timesMs = Array.from({ length: 51 }, () => {
    writeSync(file, Buffer.alloc(4_096, 1));
    const startMs = performance.now();
    fdatasyncSync(file);
    return performance.now() - startMs;
  });
  closeSync(file);
  rmSync(folder, { recursive: true });
  return median(timesMs);
}

/** Its command fails where this user may not create network namespaces. */
export const VETH = 'veth by iproute2';

/** Commands that print the version of a program. */
const PROGRAMS: Readonly<Record<string, () => readonly string[]>> = {
  PostgreSQL: () => [join(postgresFolder() ?? '', 'postgres'), '--version'],
  Redis: () => ['redis-server', '--version'],
  strace: () => ['strace', '--version'],
  'Erlang/OTP': () => ['erl', '-noinput', '-eval', 'io:put_chars(erlang:system_info(otp_release)), halt().'],
  [VETH]: () => ['unshare', '--net', 'sh', '-c', 'ip link add type veth && ip -V | cut -d- -f2'],
  Elixir: () => ['elixir', '--short-version'],
};

/** Returns the version of a program or of a package of `bench/package.json`, if it is installed. */
export function versionOf(need: string): string | undefined {
  const [program, ...args] = PROGRAMS[need]?.() ?? [];
  if (program !== undefined)
    return spawnSync(program, args, { encoding: 'utf8' }).stdout?.match(/\d[\d.]*/)?.[0];
  const manifest = new URL(`node_modules/${need}/package.json`, import.meta.url);
  if (!existsSync(manifest)) return undefined;
  return (JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }).version;
}
