import type { TestOptions } from 'vitest';
import { skipBecause } from './needs.ts';

/**
 * Begins a command that creates namespaces of Linux, for example `[...UNSHARE, '--net', 'sh']`. Root may create them. Other users may do it in
 * a user namespace, where they count as root.
 */
export const UNSHARE: readonly [program: string, ...args: string[]] = [
  'unshare',
  ...(process.getuid?.() === 0 ? [] : ['--user', '--map-root-user']),
];

/** Returns options for `describe`. @param attempt - fails if this user may not create the namespaces */
export function needsNamespaces(attempt: () => unknown): TestOptions {
  try {
    attempt();
    return {};
  } catch (error) {
    const allow = 'sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0';
    const problem = (error as Error).message.trim().split('\n').at(-1);
    return skipBecause(`this machine gives no right to create namespaces (on Ubuntu: ${allow}): ${problem}`);
  }
}
