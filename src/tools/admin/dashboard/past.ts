import type { NodeRecord } from '../../inspect/index.ts';
import { HISTORY_SAMPLES, PERIOD_MS, type Sample } from './messages.ts';

export interface PastNode {
  readonly name: string;
  readonly record: NodeRecord;
  /** When the node has sent its record. */
  readonly atMs: number;
}

/**
 * Adds up what the nodes have recorded before the page was opened.
 * @param share - the sum of the traffic is multiplied by this, because both nodes of a link record its
 *   traffic. 0.5 if all nodes keep records
 */
export function pastOf(nodes: readonly PastNode[], nowMs: number, share: number): readonly Sample[] {
  const samples: Sample[] = [];
  for (let atMs = nowMs - HISTORY_SAMPLES * PERIOD_MS; atMs < nowMs; atMs += PERIOD_MS) {
    const found = nodes.flatMap(({ name, record, atMs: sentMs }) => {
      // Each number covers the time since the previous measurement, which a blocked event loop makes longer.
      const next = record.agoMs.findIndex((agoMs) => sentMs - agoMs >= atMs);
      // The node has answered, so it still ran after its latest measurement.
      const index = next < 0 ? record.agoMs.length - 1 : next;
      const isRunning = index > 0 || (index === 0 && sentMs - record.agoMs[0]! - PERIOD_MS < atMs);
      return isRunning ? [{ name, record, index }] : [];
    });
    if (found.length === 0) continue;
    const sum = (what: 'waiting' | 'bytesPerSecond'): number =>
      found.reduce((total, { record, index }) => total + record[what][index]!, 0);
    samples.push({
      atMs,
      slowestMs: Math.max(...found.map(({ record, index }) => record.delayMs[index]!)),
      waiting: sum('waiting'),
      bytesPerSecond: Math.round(sum('bytesPerSecond') * share),
      answering: Math.max(...found.map(({ record, index }) => record.peers[index]! + 1)),
      delaysMs: Object.fromEntries(found.map(({ name, record, index }) => [name, record.delayMs[index]!])),
    });
  }
  return samples;
}
