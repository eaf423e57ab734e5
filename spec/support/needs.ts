/**
 * What the tests outside of `quick` need besides Node.js. If it is missing, they are skipped, and the end of the run says how to get it.
 * With BEAMISH_REQUIRE_ALL=1, as in `.ci/run`, they fail instead. `.ci/run` installs all packages of `NEEDS`.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { TestOptions } from 'vitest';
import { otpAvailable } from './beam-node.ts';
import { eiFolder, jinterfaceJar } from './other-implementations.ts';
import { skipBecause } from './skip.ts';

export { skipBecause };

export const isInstalled = (command: string) => () =>
  spawnSync('sh', ['-c', `command -v ${command}`]).status === 0;

/** For each need the packages of Debian and Ubuntu. */
const NEEDS = {
  Erlang: { packages: 'erlang', isMet: () => otpAvailable('erl', '-version') },
  Elixir: { packages: 'elixir', isMet: () => otpAvailable('elixir', '--version') },
  Jinterface: { packages: 'erlang-jinterface', isMet: () => existsSync(jinterfaceJar()) },
  ei: { packages: 'erlang-dev', isMet: () => existsSync(join(eiFolder(), 'include/ei.h')) },
  Java: { packages: 'default-jdk-headless', isMet: isInstalled('javac') },
  gcc: { packages: 'gcc libc6-dev', isMet: isInstalled('gcc') },
  Chromium: { packages: 'chromium', isMet: isInstalled('chromium') },
  PostgreSQL: { packages: 'postgresql', isMet: () => postgresFolder() !== undefined },
  PgBouncer: { packages: 'pgbouncer', isMet: isInstalled('pgbouncer') },
  Redis: { packages: 'redis-server', isMet: isInstalled('redis-server') },
  nginx: { packages: 'nginx', isMet: isInstalled('nginx') },
  dnsmasq: { packages: 'dnsmasq-base', isMet: isInstalled('dnsmasq') },
  nftables: { packages: 'nftables', isMet: isInstalled('nft') },
  iproute2: { packages: 'iproute2', isMet: isInstalled('ip') },
  strace: { packages: 'strace', isMet: isInstalled('strace') },
} as const;

type Need = keyof typeof NEEDS;

/** To look for Elixir starts an Erlang VM, and many files ask. */
const met = new Set<Need>();

export function unmet(...needs: readonly Need[]): readonly Need[] {
  for (const need of needs) if (!met.has(need) && NEEDS[need].isMet()) met.add(need);
  return needs.filter((need) => !met.has(need));
}

/** Returns options for `describe` and `it`, for example `it('opens a page', needs('Chromium'), async () => {})`. */
export function needs(...needs: readonly Need[]): TestOptions {
  const [missing] = unmet(...needs);
  return missing === undefined
    ? {}
    : skipBecause(`this machine has no ${missing} (apt-get install ${NEEDS[missing].packages})`);
}

/** Begins a command that runs as root. */
export const AS_ROOT = process.getuid?.() === 0 ? [] : ['sudo', '-n', 'env', `PATH=${process.env.PATH}`];

export function needsRoot(): TestOptions {
  const [program, ...args] = [...AS_ROOT, 'true'];
  return spawnSync(program!, args).status === 0
    ? {}
    : skipBecause('this user is not root, and sudo asks for a password');
}

export const missingPackages = (): readonly string[] =>
  Object.values(NEEDS).flatMap(({ packages, isMet }) => (isMet() ? [] : packages.split(' ')));

const hasPostgres = (folder: string): boolean =>
  existsSync(join(folder, 'initdb')) && existsSync(join(folder, 'postgres'));

/** BEAMISH_POSTGRES chooses the folder. Debian does not put the server into a folder of PATH. */
export function postgresFolder(): string | undefined {
  const chosen = process.env.BEAMISH_POSTGRES;
  if (chosen && hasPostgres(chosen)) return resolve(chosen);
  if (chosen)
    throw new Error(`BEAMISH_POSTGRES: expected a folder with initdb and postgres, got "${chosen}"`);
  const versions = '/usr/lib/postgresql';
  const debian = existsSync(versions) ? readdirSync(versions).map((name) => join(versions, name, 'bin')) : [];
  const folders = [...(process.env.PATH ?? '').split(':'), ...debian];
  return folders.find(hasPostgres);
}
