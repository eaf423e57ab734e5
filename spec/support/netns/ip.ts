/**
 * Creates network namespaces of Linux, and runs programs in them. Only this process sees the namespaces, and they end with it.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { UNSHARE } from '../namespaces.ts';

/** `ip` lists the namespaces in /run. On some systems /etc/resolv.conf is a link to a file in /run, and the link must not break. */
const OWN_RUN = `
  set -e
  resolv=$(readlink -m /etc/resolv.conf)
  mount -t tmpfs none /run
  [ -e "$resolv" ] || { mkdir -p "\${resolv%/*}"; touch "$resolv"; }
  echo ready
  exec cat`;

const REPLACE_FILE = `
  copy=$(mktemp -p /run) && printf %s "$1" >"$copy" && chmod a+r "$copy" && mount --bind "$copy" "/etc/$0" && shift && exec "$@"`;

/** Begins each command. If this user may not create namespaces, it is the error message instead. */
const inside = await createNamespaces().catch(String);

async function createNamespaces(): Promise<readonly string[]> {
  const [program, ...args] = [...UNSHARE, '--net', '--mount', 'sh', '-c', OWN_RUN];
  // `cat` ends with this process, because that closes its stdin.
  const keeper = spawn(program, args, { stdio: 'pipe' });
  const errors = text(keeper.stderr);
  const ended = once(keeper, 'close').then(async () => Promise.reject(await errors));
  await Promise.race([once(keeper.stdout, 'data'), ended]);
  keeper.unref();
  for (const stream of [keeper.stdin, keeper.stdout, keeper.stderr]) (stream as unknown as Socket).unref();
  const user = UNSHARE.length === 1 ? [] : ['--user', '--preserve-credentials'];
  return ['nsenter', `--target=${keeper.pid}`, ...user, '--net', '--mount'];
}

type Command = readonly [program: string, ...args: string[]];

function command(...words: readonly string[]): Command {
  if (typeof inside === 'string') throw new Error(inside);
  return [...inside, ...words] as unknown as Command;
}

export function ip(...args: readonly string[]): string {
  return execute(command('ip', ...args));
}

export function tc(...args: readonly string[]): string {
  return execute(command('tc', ...args));
}

/** Mounts an empty disk in memory. Only programs in the network namespaces see it. @param size - for example `8m` */
export function mountDisk(path: string, size: string): void {
  execute(command('mkdir', '-p', path));
  execute(command('mount', '-t', 'tmpfs', '-o', `size=${size}`, 'none', path));
}

function execute([program, ...args]: Command): string {
  return execFileSync(program, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] });
}

interface WithinOptions {
  readonly cwd?: string;
  /** Texts of files that the program finds in /etc, by their names. */
  readonly etc?: Readonly<Record<string, string>>;
}

/** Returns the command that runs this program in a network namespace. */
export function within(namespace: string, program: readonly string[], options: WithinOptions = {}): Command {
  const { cwd = process.cwd(), etc = {} } = options;
  const files = Object.entries(etc).flatMap(([name, content]) => ['sh', '-c', REPLACE_FILE, name, content]);
  const env = ['env', '--unset=ERL_EPMD_ADDRESS', '--chdir', cwd];
  return command('ip', 'netns', 'exec', namespace, ...env, ...files, ...program);
}
