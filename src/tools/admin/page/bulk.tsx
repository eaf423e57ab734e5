/** The buttons that change many runs, and the outcome of each run. `dashboard/bulk.ts` is the other side. */
import { useState } from 'preact/hooks';
import { addressText } from '../../../durable/entity/operations/task-text.ts';
import type { BulkOutcomes } from '../dashboard/messages.ts';
import { type Change, Changes } from './changes.tsx';
import { change, LostAnswer, usePolled } from './data.ts';
import { KeyLink } from './key-link.tsx';
import { clipped, countText } from './text.ts';

const FIRST_RUNS = 100;
const COLOURS = {
  unknown: 'bad',
  'stuck again': 'bad',
  failed: 'bad',
  skipped: 'warn',
  'still at work': '',
  finished: '',
};

export interface BulkChange extends Omit<Change, 'run'> {
  readonly action: string;
  readonly wish: object;
}

interface Sent {
  readonly id: string;
  readonly label: string;
  /** `lost`: the request has ended without an answer, and the user has not asked for the outcome yet. */
  readonly phase: 'sent' | 'lost' | 'ended';
}

export function BulkChanges({ changes }: { readonly changes: readonly BulkChange[] }) {
  const [sent, setSent] = useState<Sent | undefined>();
  // A new key clears the message about the lost answer.
  const [checks, setChecks] = useState(0);
  const changeOf = ({ action, wish, ...texts }: BulkChange): Change => ({
    ...texts,
    run: async () => {
      const request = { id: crypto.getRandomValues(new Uint32Array(4)).join('-'), label: texts.label };
      setSent({ ...request, phase: 'sent' });
      try {
        await change(action, { ...wish, id: request.id });
        setSent({ ...request, phase: 'ended' });
        return '';
      } catch (error) {
        setSent(error instanceof LostAnswer ? { ...request, phase: 'lost' } : undefined);
        throw error;
      }
    },
  });
  const check = (): void => {
    setSent({ ...sent!, phase: 'ended' });
    setChecks(checks + 1);
  };
  return (
    <>
      <Changes key={checks} changes={changes.map(changeOf)} refusal="No" />
      {sent?.phase === 'lost' && (
        <button type="button" class="button" onClick={check}>
          Check the outcome
        </button>
      )}
      {sent !== undefined && sent.phase !== 'lost' && (
        <Outcomes key={sent.id} sent={sent} close={() => setSent(undefined)} />
      )}
    </>
  );
}

const summaryOf = ({ isSending, total, summary }: NonNullable<BulkOutcomes['report']>): string =>
  isSending ? `It is still under way.${total > 0 ? ` So far, ${summary}` : ''}` : summary;

function Outcomes(props: { readonly sent: Sent; readonly close: () => void }) {
  const { id, label, phase } = props.sent;
  const [limit, setLimit] = useState(FIRST_RUNS);
  // The server ignores `phase`. A new one makes the page ask at once.
  const { data, error, isOld } = usePolled<BulkOutcomes>('outcomes', { id, phase, limit: String(limit) });
  const report = data?.report;
  const isKnown = data !== undefined && !isOld && phase === 'ended';
  const missing = isKnown
    ? 'The server has not received this change, so nothing was changed.'
    : 'Asking the server…';
  return (
    <section class="outcomes" aria-label="Outcome">
      <p role="status">
        <b>{label}.</b> {report ? summaryOf(report) : error === undefined && missing}{' '}
        {phase === 'ended' && (
          <button type="button" class="link" onClick={props.close}>
            Hide
          </button>
        )}
      </p>
      {[error ?? [], report?.uncovered ?? []].flat().map((text) => (
        <p key={text} class="bad">
          {clipped(text)}
        </p>
      ))}
      {report !== undefined && report.total > 0 && (
        <ul aria-label="Outcomes">
          {report.runs.map((run) => (
            <li key={JSON.stringify([run.entity, run.key, run.task])}>
              <span>
                <KeyLink address={addressText(run)} task={run.task} />{' '}
                <span class="soft">{clipped(run.task)}</span>
              </span>
              <b class={COLOURS[run.outcome]}>{run.outcome}</b>
              <span>{run.succeeded ? run.detail : clipped(run.detail)}</span>
            </li>
          ))}
        </ul>
      )}
      {report !== undefined && report.runs.length < report.total && (
        <p>
          These are {countText(report.runs.length)} of {countText(report.total)}.{' '}
          <button type="button" class="link" onClick={() => setLimit(10 * limit)}>
            Show more
          </button>
        </p>
      )}
    </section>
  );
}
