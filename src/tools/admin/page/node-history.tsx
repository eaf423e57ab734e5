import { useMemo } from 'preact/hooks';
import type { NodeRecord } from '../../inspect/index.ts';
import type { ErlangRecord, RecordView } from '../dashboard/messages.ts';
import { COUNTS, type Scale, SIZES, TIMES, TRAFFIC } from './chart.tsx';
import { usePolled } from './data.ts';
import { clockText } from './text.ts';
import { Tile } from './tile.tsx';

interface ChartKind {
  readonly title: string;
  readonly what: keyof NodeRecord | keyof ErlangRecord;
  readonly scale: Scale;
}

const CHARTS: readonly ChartKind[] = [
  { title: 'Event loop delay', what: 'delayMs', scale: TIMES },
  { title: 'Processes that wait for a CPU', what: 'runQueue', scale: COUNTS },
  { title: 'Waiting messages', what: 'waiting', scale: COUNTS },
  { title: 'Traffic', what: 'bytesPerSecond', scale: TRAFFIC },
  { title: 'Processes', what: 'processes', scale: COUNTS },
  { title: 'Memory', what: 'memoryBytes', scale: SIZES },
];

/**
 * The last ten minutes of one node. A Beamish node records them itself. For an Erlang node, the server of the
 * page does.
 */
export function NodeHistory({ node }: { readonly node: string }) {
  const { data, error } = usePolled<RecordView>('record', { node });
  const answeredMs = useMemo(() => Date.now(), [data]);
  if (error !== undefined) return <p class="error">{error}</p>;
  if (data === undefined) return null;
  const { record } = data;
  if (record === undefined) return <p class="note">Asking the node…</p>;
  const lists: Partial<NodeRecord & ErlangRecord> = record;
  const timeOf = (index: number): number => answeredMs - record.agoMs[index]!;
  return (
    <>
      <div class="past">
        {CHARTS.map(({ title, what, scale }) => {
          const points = lists[what]?.map((value, index) => ({ atMs: timeOf(index), value }));
          return points && <Tile key={what} title={title} scale={scale} points={points} />;
        })}
      </div>
      {'runQueue' in record && (
        <p class="soft">
          Erlang keeps no numbers and no log lines of the past. This page has collected them since{' '}
          {clockText(timeOf(0))}.
        </p>
      )}
    </>
  );
}
