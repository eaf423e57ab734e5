import { distinct } from '../../../core/plain-text.ts';
import { sizeText } from '../../inspect/size-text.ts';
import type { LeftNode } from '../dashboard/left-nodes.ts';
import type { NodeState, Snapshot } from '../dashboard/messages.ts';

export { sizeText };

const DAY_MS = 86_400_000;
const LONG_UNITS = [
  [DAY_MS, 'd'],
  [3_600_000, 'h'],
  [60_000, 'min'],
] as const;

export function timeText(ms: number | undefined): string {
  if (ms === undefined) return '–';
  for (const [unitMs, unit] of LONG_UNITS)
    if (ms >= unitMs) return `${(ms / unitMs).toFixed(ms < 10 * unitMs ? 1 : 0)} ${unit}`;
  if (ms >= 1_000) return `${(ms / 1_000).toFixed(1)} s`;
  if (ms > 0 && ms < 0.1) return `${Math.ceil(ms * 1_000)} µs`;
  return `${ms >= 10 ? Math.round(ms) : ms.toFixed(1)} ms`;
}

/** How late a node answers, or how long its event loop was blocked, whichever is longer. */
export const delayOf = ({
  answerMs,
  delayMs,
}: Pick<NodeState, 'answerMs' | 'delayMs'>): number | undefined =>
  answerMs === undefined ? delayMs : Math.max(answerMs, delayMs ?? 0);

/**
 * Returns the language of a node that does not run Beamish. The first part of its software is `Elixir 1.18.4`
 * or `OTP 28`.
 */
export const languageOf = ({ software }: NodeState): string =>
  software?.[0]?.startsWith('Elixir') ? 'Elixir' : 'Erlang';

/** Whether a process of the node has a problem, such as a mailbox that grows. */
export const hasProblem = ({ problems }: Snapshot, node: string): boolean =>
  problems.some(({ process }) => process?.node === node);

export const trafficText = (bytesPerSecond: number | undefined): string =>
  bytesPerSecond === undefined ? '–' : `${sizeText(bytesPerSecond)}/s`;

const CAUSES: Readonly<Record<LeftNode['cause'], string>> = {
  drained: 'drained',
  overdue: 'drain timed out',
  stopped: 'stopped',
  failed: 'failed',
  lost: 'lost',
  silent: 'silent, then lost',
  disconnected: 'disconnected',
  gone: 'gone',
};

export const leftText = ({ cause }: LeftNode): string => CAUSES[cause];

/** The page marks a mailbox of this length. */
export const LONG_MAILBOX = 100;

export const countText = (count: number): string => count.toLocaleString('en');

/** The time since the start of a simulation. */
export const momentText = (atMs: number): string => `${(atMs / 1_000).toFixed(3)} s`;

/** @param atMs - since 1970, or in a recorded simulation since its start */
export const clockText = (atMs: number): string =>
  atMs < DAY_MS ? momentText(atMs) : new Date(atMs).toLocaleTimeString('en-GB');

const DATE = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'medium' });

/** In the time zone of the browser. An alarm may lie beyond the last `Date`. */
export const dateText = (atMs: number): string =>
  Number.isNaN(new Date(atMs).getTime()) ? 'never' : DATE.format(atMs);

export function partsOf(node: string): readonly [alive: string, host: string] {
  const [alive = '', host = ''] = node.split('@');
  return [alive, host];
}

/** Returns the name without the host, unless another node differs only in its host. */
export function shortName(node: string, nodes: readonly { readonly name: string }[] = []): string {
  const [alive] = partsOf(node);
  return nodes.some(({ name }) => name !== node && name.startsWith(`${alive}@`)) ? node : alive;
}

export const plural = (count: number, one: string, many = `${one}s`): string =>
  `${countText(count)} ${count === 1 ? one : many}`;

/** A browser needs many seconds to break a huge word into lines. */
export const clipped = (name: string): string => (name.length <= 1_000 ? name : `${name.slice(0, 1_000)}…`);

export const nameText = (name: string): string => distinct(clipped(name));
