/** The top of each view: what is wrong. The Overview has all problems, or says that there are none. */
import type { Problem, Snapshot } from '../dashboard/messages.ts';
import { useFlag } from './address.ts';
import { ProcessLink } from './key-link.tsx';
import type { Ask } from './missing.tsx';
import { clockText, dateText } from './text.ts';

export function FirstProblem({ problems }: Pick<Snapshot, 'problems'>) {
  const [first, ...others] = problems.flatMap((problem) => problem.more ?? problem);
  if (first === undefined) return null;
  return (
    <aside class="card first-problem" aria-label="First problem">
      <b>{first.title}</b>
      {others.length > 0 && ', among other problems'}.{' '}
      <a class="link" href="#overview">
        Open the Overview
      </a>
    </aside>
  );
}

interface ProblemsProps {
  readonly snapshot: Snapshot;
  /** Starts the checks of a missing node. */
  readonly ask?: Ask;
  readonly title?: string;
  /** What to say if there are none. */
  readonly fine?: string;
}

export function Problems({ snapshot, ask, title = 'What is wrong now', fine }: ProblemsProps) {
  const { problems, nodes, left = [], isPartial } = snapshot;
  const [isWhole, setWhole] = useFlag('all-problems');
  const isLong = problems.some(({ more }) => more);
  const shown = problems.flatMap((problem): readonly Problem[] =>
    isWhole && problem.more ? problem.more : [problem],
  );
  if (problems.length === 0 && isPartial) return <p class="card empty">Checking the nodes…</p>;
  if (problems.length === 0)
    return (
      <p class="card fine" role="status">
        <span class="dot" />
        <span>
          <b>All is well.</b>{' '}
          {fine ??
            `${nodes.length === 1 ? 'The node answers' : `All ${nodes.length} nodes answer`}, and no work piles up.`}
          {left
            .filter(({ isLoss }) => isLoss)
            .map(({ name, atMs }) => ` ${name} was lost on ${dateText(atMs)}.`)}
        </span>
      </p>
    );
  return (
    <section class="card problems" aria-label="Problems">
      <header>
        <h2>{title}</h2>
      </header>
      <ul>
        {shown.map((problem) => (
          <li key={`${problem.title} ${problem.key}`}>
            <div>
              <b>{problem.title}</b>
              {problem.sinceMs !== undefined && <span class="soft"> since {clockText(problem.sinceMs)}</span>}
              <p class="soft">{problem.text}</p>
            </div>
            {problem.process && (
              <ProcessLink class="button" to={problem.process}>
                Open the process
              </ProcessLink>
            )}
            {problem.key !== undefined && (
              <ProcessLink class="button" to={{ node: '', pid: problem.key }}>
                Open the key
              </ProcessLink>
            )}
            {ask !== undefined && problem.missing !== undefined && (
              <button type="button" class="button" onClick={() => ask({ text: problem.missing! })}>
                Show all checks
              </button>
            )}
            {problem.view && (
              <a class="button" href={problem.view.href}>
                {problem.view.label}
              </a>
            )}
            {problem.more !== undefined && (
              <button type="button" class="button" onClick={() => setWhole(true)}>
                Show them
              </button>
            )}
          </li>
        ))}
      </ul>
      {isLong && isWhole && (
        <button type="button" class="link all" onClick={() => setWhole(false)}>
          Show fewer problems
        </button>
      )}
    </section>
  );
}
