import { useState } from 'preact/hooks';
import type { MeasuredMethods, MethodNumbers } from '../dashboard/messages.ts';
import { ColumnHeads } from './column-heads.tsx';
import { usePolled } from './data.ts';
import { countText, timeText } from './text.ts';

interface Column {
  readonly title: string;
  readonly read: (numbers: MethodNumbers, seconds: number) => number;
  readonly text: (value: number) => string;
  /** `wide`: narrow screens have no space for it. */
  readonly width: string;
}

const rateText = (value: number): string =>
  `${value >= 10 ? countText(Math.round(value)) : value.toFixed(1)}/s`;

const COLUMNS: readonly Column[] = [
  { title: 'Calls', read: ({ calls }, seconds) => calls / seconds, text: rateText, width: '' },
  { title: 'Failed', read: ({ failed }) => failed, text: countText, width: '' },
  { title: 'Average time', read: ({ calls, totalMs }) => totalMs / calls, text: timeText, width: '' },
  { title: 'Longest time', read: ({ longestMs }) => longestMs, text: timeText, width: 'wide' },
];

/**
 * Shows how often methods are called, and how long they take. @param find - searches for the processes of an
 * actor
 */
export function Methods({ find }: { readonly find: (text: string) => void }) {
  const { data, error } = usePolled<MeasuredMethods>('methods');
  /** Undefined: the methods that took the most time together are the first. */
  const [order, setOrder] = useState<Column | undefined>();
  if (data === undefined) return <p class="card empty">{error ?? 'Asking the nodes…'}</p>;
  const seconds = Math.max(1, data.forMs / 1_000);
  const methods =
    order === undefined
      ? data.methods
      : [...data.methods].sort((a, b) => order.read(b, seconds) - order.read(a, seconds));
  return (
    <section class="card">
      <header>
        <h2>Calls in the last {timeText(data.forMs)}</h2>
        <p>Nodes count calls only while this view is open, because counting makes calls a little slower</p>
      </header>
      {methods.length === 0 ? (
        <p class="empty">No method of an actor was called yet.</p>
      ) : (
        <div class="scroll">
          <table>
            <thead>
              <tr>
                <th>Method</th>
                <ColumnHeads columns={COLUMNS} order={order} setOrder={setOrder} />
              </tr>
            </thead>
            <tbody>
              {methods.map((numbers) => (
                <tr key={`${numbers.actor} ${numbers.method}`}>
                  <td>
                    <button type="button" class="link" onClick={() => find(numbers.actor)}>
                      {numbers.actor}
                    </button>{' '}
                    {numbers.method}
                  </td>
                  {COLUMNS.map(({ title, read, text, width }) => {
                    const value = read(numbers, seconds);
                    const isBad = title === 'Failed' && value > 0;
                    return (
                      <td key={title} class={`number ${width} ${isBad ? 'bad' : value === 0 ? 'soft' : ''}`}>
                        {text(value)}
                      </td>
                    );
                  })}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </section>
  );
}
