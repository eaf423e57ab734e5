/** The first card of a report whose test has failed: the message, and the faults that have led to it. */
import type { RunFailure } from '../dashboard/recorded-run.ts';
import type { Run } from './run.ts';
import { momentText, plural } from './text.ts';

export function Failure({ run, failure }: { readonly run: Run; readonly failure: RunFailure }) {
  const { message, faults } = failure;
  const failedMs =
    run.recorded.events.findLast(([, , event]) => event === 'failed')?.[0] ?? run.recorded.endMs;
  const row = (atMs: number, text: string, fault?: (typeof faults)[number]) => (
    <li>
      <button
        type="button"
        aria-current={atMs === run.atMs ? 'time' : undefined}
        onClick={() => run.chooseFault(fault)}
      >
        <time>{momentText(atMs)}</time>
        <span>{text}</span>
      </button>
    </li>
  );
  return (
    <section class="card failure" aria-label="Failure">
      <header>
        <h2>The test has failed</h2>
      </header>
      <pre>{message}</pre>
      <div>
        <h3>
          {faults.length === 0
            ? 'It fails without any fault'
            : `The cause: ${plural(faults.length, 'fault')}`}
        </h3>
        <ul class="moments">{faults.map((fault) => row(fault.atMs, fault.text, fault))}</ul>
        <ul class="moments">{row(failedMs, 'the test fails')}</ul>
      </div>
    </section>
  );
}
