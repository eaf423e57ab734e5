import { useEffect, useRef, useState } from 'preact/hooks';
import type { Absent, NodeFinding } from '../dashboard/messages.ts';
import { type Question, useChecks } from './data.ts';
import { NodeName } from './node-name.tsx';
import { partsOf, plural } from './text.ts';

export type Ask = (question: Question) => void;

interface MissingProps {
  /** The node that runs the checks. Undefined: the command line. */
  readonly server: string | undefined;
  readonly absent: readonly Absent[];
  readonly strangers: readonly Absent[];
  /** The latest question. Other parts of the page can ask, too. */
  readonly asked: Question | undefined;
  readonly ask: Ask;
}

/** Checks why a node does not join. */
export function Missing({ server, absent, strangers, asked, ask }: MissingProps) {
  const [text, setText] = useState('');
  const card = useRef<HTMLElement>(null);
  const { findings, isRunning, error } = useChecks(asked);
  useEffect(() => {
    if (asked === undefined) return;
    setText(asked.text);
    card.current!.scrollIntoView();
  }, [asked]);
  const submit = (event: Event): void => {
    event.preventDefault();
    ask({ text: text.trim() });
  };
  const failed = findings.filter(({ ok }) => !ok).length;
  const names = [...new Set(findings.map(({ node }) => node))];
  return (
    <section class="card missing" aria-label="A node is missing?" ref={card}>
      <header>
        <h2>A node is missing?</h2>
        <p>Find out why it does not join</p>
      </header>
      <form class="tools" onSubmit={submit}>
        <label class="grow">
          Name of the node, or its machine
          <input
            required
            autocomplete="off"
            spellcheck={false}
            list="missing"
            placeholder="shop@10.0.0.5"
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
        </label>
        <datalist id="missing">
          {[...absent, ...strangers].map(({ name }) => (
            <option key={name} value={name} />
          ))}
        </datalist>
        <button type="submit" class="button" disabled={isRunning}>
          Check the node
        </button>
        <button type="button" class="button" disabled={isRunning} onClick={() => ask({ text: '' })}>
          Check {server === undefined ? 'this machine' : `the machine of ${partsOf(server)[0]}`}
        </button>
      </form>
      {asked !== undefined && (
        <div class="findings">
          <p role="status" class={failed > 0 || error !== '' ? 'bad' : 'soft'}>
            {error ||
              (isRunning
                ? 'Checking…'
                : failed > 0
                  ? `${failed} of ${plural(findings.length, 'check')} failed`
                  : `${plural(findings.length, 'check')} passed`)}
          </p>
          {names.map((node) => (
            <Findings key={node} node={node} findings={findings.filter((finding) => finding.node === node)} />
          ))}
        </div>
      )}
      {strangers.length > 0 && (
        <div class="strangers">
          <h3>Also on these machines, but not in this cluster</h3>
          <ul>
            {strangers.map(({ name, problem }) => (
              <li key={name}>
                <button type="button" class="link" disabled={isRunning} onClick={() => ask({ text: name })}>
                  <NodeName name={name} />
                </button>
                <p class="soft">{problem}</p>
              </li>
            ))}
          </ul>
        </div>
      )}
    </section>
  );
}

interface FindingsProps {
  readonly node: string | undefined;
  readonly findings: readonly NodeFinding[];
}

function Findings({ node, findings }: FindingsProps) {
  return (
    <>
      {node !== undefined && (
        <h3>
          <NodeName name={node} />
        </h3>
      )}
      <ul aria-label={node === undefined ? 'Checks' : `Checks of ${node}`}>
        {findings.map(({ check, ok, text }) => (
          <li key={`${check} ${text}`} class={ok ? '' : 'failed'}>
            <svg viewBox="0 0 16 16" role="img" aria-label={ok ? 'passed' : 'failed'}>
              <path d={ok ? 'M3 8.5 6.5 12 13 4.5' : 'm4 4 8 8M12 4l-8 8'} />
            </svg>
            <b>{check}</b>
            <span>{text}</span>
          </li>
        ))}
      </ul>
    </>
  );
}
