/** The panel with the details of one process, or of one key with or without a process. */

import { useState } from 'preact/hooks';
import type { ProcessView, RestartAnswer } from '../dashboard/messages.ts';
import { go } from './address.ts';
import { Call, type Change, Changes } from './changes.tsx';
import { change, isRecorded, usePolled } from './data.ts';
import { Followed } from './followed.tsx';
import { type ProcessId, ProcessLink, panelFields } from './key-link.tsx';
import { Pause } from './limiters.tsx';
import { Panel } from './panel.tsx';
import { ReadOnly } from './read-only.tsx';
import { States } from './states.tsx';
import { StoredKey } from './stored-key.tsx';
import { TasksOfKey } from './task.tsx';
import { limiterFacts } from './task-numbers.ts';
import { countText, LONG_MAILBOX, plural, sizeText } from './text.ts';
import { Value } from './value.tsx';

interface PanelProps {
  readonly id: ProcessId;
  readonly canWrite: boolean;
}

export function ProcessPanel({ id, canWrite }: PanelProps) {
  const { data, error, isOld } = usePolled<ProcessView>('process', { node: id.node, pid: id.pid });
  const process = isOld ? undefined : data;
  const place = [process?.pid ?? id.pid, process?.node ?? id.node];
  return (
    <Panel
      id="process"
      title={process?.name ?? process?.actor ?? id.pid}
      subtitle={
        process?.asleep === undefined ? place.filter((part) => part !== '').join(' on ') : 'no process'
      }
      error={error}
      closed={() => go({ key: '' })}
    >
      {process !== undefined && (
        <Details key={`${id.node} ${id.pid}`} id={id} process={process} canWrite={canWrite} />
      )}
    </Panel>
  );
}

const WAITING = 'Waiting messages';

interface DetailsProps extends PanelProps {
  readonly process: ProcessView;
}

function Details({ id, process, canWrite }: DetailsProps) {
  const { mailbox, messages, state, machine, parent, node, pid, isOfProgram, handling, restarts } = process;
  const { asleep, limiter } = process;
  const address = id.node === '' ? id.pid : process.isKey ? process.actor : undefined;
  const shown = machine?.context ?? state;
  // A link also has the name of the process.
  const parentText = process.links.find((link) => link.startsWith(`${parent} `)) ?? parent;
  const [draft, setDraft] = useState({ method: '', args: '' });
  const [isFollowed, follow] = useState(false);
  const canChange = canWrite && isOfProgram;
  const send = (type: string): void => setDraft({ method: 'send', args: JSON.stringify({ type }) });
  const facts: readonly (readonly [string, string])[] = limiter
    ? limiterFacts(limiter)
    : [
        [WAITING, countText(mailbox)],
        ['Memory', sizeText(process.memory)],
        ['Restarts', restarts === undefined ? '–' : countText(restarts)],
        ['Process', process.status],
      ];
  return (
    <div>
      {asleep === undefined ? (
        <dl class="facts">
          {facts.map(([title, text]) => (
            <div key={title}>
              <dt>{title}</dt>
              <dd class={title === WAITING && mailbox >= LONG_MAILBOX ? 'bad' : ''}>{text}</dd>
            </div>
          ))}
        </dl>
      ) : (
        <p>{asleep}</p>
      )}
      {canChange && limiter && <Pause load={limiter} />}
      {canChange && asleep === undefined && <Changes changes={changesOf(process)} />}
      {handling !== undefined && (
        <section>
          <h3>{restarts === undefined ? 'The function that it runs' : 'The message that it handles now'}</h3>
          <pre>{handling}</pre>
        </section>
      )}
      {machine !== undefined && (
        <section>
          <h3>States</h3>
          <ul class="states">
            <States state={machine.states} send={canChange ? send : undefined} />
          </ul>
        </section>
      )}
      {asleep === undefined && (shown !== undefined || address === undefined) && (
        <section>
          <h3>{machine === undefined ? 'State' : 'Context'}</h3>
          {shown === undefined ? <p class="soft">This process shows no state.</p> : <Value text={shown} />}
        </section>
      )}
      {messages.length > 0 && (
        <section>
          <h3>
            {messages.length < mailbox
              ? `The oldest ${messages.length} of ${plural(mailbox, 'waiting message')}`
              : 'Waiting messages'}
          </h3>
          <pre>{messages.join('\n')}</pre>
        </section>
      )}
      {address !== undefined && !isRecorded() && (
        <StoredKey address={address} showsState={shown === undefined}>
          <TasksOfKey address={address} chosen={id.task} canWrite={canWrite} />
        </StoredKey>
      )}
      {canChange && (
        <Call
          // The call starts the process of a sleeping key, or finds it on another node.
          id={id.node === '' ? { node: '', pid: id.pid } : { node, pid }}
          language={process.language}
          methods={process.methods ?? []}
          draft={draft}
          setDraft={setDraft}
        />
      )}
      {isOfProgram && asleep === undefined && (
        <section>
          <h3>Messages</h3>
          {isFollowed ? (
            <Followed id={{ node, pid }} />
          ) : (
            <p>
              <button type="button" class="button" onClick={() => follow(true)}>
                Follow its messages
              </button>
            </p>
          )}
        </section>
      )}
      <Others title="Parent" others={parentText === undefined ? [] : [parentText]} node={node} />
      <Others title="Links" others={process.links.filter((link) => link !== parentText)} node={node} />
      <Others title="Monitors" others={process.monitors} node={node} />
      <Others title="Monitored by" others={process.monitoredBy} node={node} />
      {!canWrite && !isRecorded() && <ReadOnly />}
    </div>
  );
}

function changesOf({ node, pid, name }: ProcessView): readonly Change[] {
  const end = async (kill: boolean): Promise<string> => {
    await change('end', { node, pid, kill });
    return 'The process has ended.';
  };
  return [
    {
      label: 'Restart',
      warning:
        'The supervisor of this process stops it, and starts a new one. What the process has only in memory is lost. Without a supervisor, nothing happens.',
      run: async () => {
        const { pid: next } = await change<RestartAnswer>('restart', { node, pid });
        go(panelFields({ node, pid: name ?? next }), 'replace');
        return 'The process has restarted.';
      },
    },
    {
      label: 'Stop',
      warning:
        'The process ends when it has handled its current message. Its other messages are lost. If it has a supervisor, that may start a new one.',
      run: () => end(false),
    },
    {
      label: 'Kill',
      warning:
        'The process ends at once, without any clean-up. Processes that are linked to it may end too. If it has a supervisor, that may start a new one.',
      run: () => end(true),
    },
  ];
}

/** `others` has texts such as `0.12.0 (stock)`, `0.12.0 on shop@10.0.0.5` and `stock on shop@10.0.0.5`. */
function Others(props: {
  readonly title: string;
  readonly others: readonly string[];
  readonly node: string;
}) {
  const { title, others, node } = props;
  if (others.length === 0) return null;
  return (
    <section>
      <h3>{title}</h3>
      <ul>
        {others.map((text) => {
          const [, pid, , elsewhere] = /^(\S+)( \(.*\))?(?: on (\S+))?$/.exec(text) ?? [];
          return (
            <li key={text}>
              {pid === undefined ? (
                text
              ) : (
                <ProcessLink to={{ node: elsewhere ?? node, pid }}>{text}</ProcessLink>
              )}
            </li>
          );
        })}
      </ul>
    </section>
  );
}
