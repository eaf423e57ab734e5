import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { keepErrorsOf } from '../output.ts';
import { ip, tc, within } from './ip.ts';

const RELAY_SOURCE = fileURLToPath(new URL('./relay.c', import.meta.url));
const LOSS_PERCENT = 30;
/** How late each frame from a disturbed host arrives. */
export const DELAY_MS = 200;

/**
 * What loses and delays the frames that a host sends: the kernel (`netem`) or, if the kernel cannot do that, the program relay.c. The
 * frames that the host receives are not disturbed.
 */
export type Disturbance = 'netem' | 'relay';

const netem = (namespace: string, device: string): string[] => [
  ...['-n', namespace, 'qdisc', 'add', 'dev', device, 'root'],
  ...['netem', 'loss', `${LOSS_PERCENT}%`, 'delay', `${DELAY_MS}ms`],
];

export function disturbance(): Disturbance {
  const probe = 'netem';
  try {
    ip('netns', 'add', probe);
    try {
      tc(...netem(probe, 'lo'));
    } finally {
      ip('netns', 'del', probe);
    }
    return 'netem';
  } catch {
    return 'relay';
  }
}

export interface BadCable {
  lost(): Promise<number>;
  close(): void;
}

export function netemOn(namespace: string, device: string): BadCable {
  tc(...netem(namespace, device));
  return {
    async lost() {
      const shown = tc('-n', namespace, '-s', '-j', 'qdisc', 'show', 'dev', device);
      return (JSON.parse(shown) as { drops?: number }[]).reduce((sum, { drops = 0 }) => sum + drops, 0);
    },
    // The setting ends when the namespace is removed.
    close() {},
  };
}

/** `seed` decides which frames are lost. */
export async function relayBetween(
  namespace: string,
  near: string,
  far: string,
  seed: number,
): Promise<BadCable> {
  const work = mkdtempSync(join(tmpdir(), 'beamish-relay-'));
  const program = join(work, 'relay');
  execFileSync('gcc', ['-O1', '-o', program, RELAY_SOURCE], { stdio: 'pipe' });
  const order = [seed, LOSS_PERCENT, DELAY_MS].map(String);
  const [file, ...args] = within(namespace, [program, ...order, near, far]);
  const child = spawn(file, args);
  keepErrorsOf(child);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = async (): Promise<string> => {
    const { value } = await lines.next();
    if (value === undefined) throw new Error(`the relay between ${near} and ${far} has ended`);
    return value as string;
  };
  if ((await next()) !== 'ready') throw new Error('the relay is not ready');
  rmSync(work, { recursive: true });
  return {
    async lost() {
      child.stdin.write('\n');
      return Number((await next()).split(' ')[0]);
    },
    close: () => child.stdin.end(),
  };
}
