/** The panel with the details of one process, or of one key with or without a process. */
import { useState } from 'preact/hooks';
import type { ProcessView, RestartAnswer } from '../dashboard/messages.ts';
import { Call, type Change, Changes } from './changes.tsx';
import { change, isRecorded, usePolled } from './data.ts';
import { Followed } from './followed.tsx';
import { limiterFacts, Pause } from './limiters.tsx';
import { Panel } from './panel.tsx';
import { States } from './states.tsx';
import { StoredKey } from './stored-key.tsx';
import { TasksOfKey } from './task.tsx';
import { countText, LONG_MAILBOX, plural, sizeText } from './text.ts';
import { Value } from './value.tsx';

export interface ProcessId {
  /** Empty if `pid` is the address of an entity's key, whose process may run on any node, or on none. */
  readonly node: string;
  /**
   * The pid, a name, or an entity and its key: `room/42`. With a name, the page also follows the process that
   * replaces it.
   */
  readonly pid: string;
  /** Of a key: the task to show first. */
  readonly task?: string | undefined;
}

export type OpenProcess = (process: ProcessId | undefined) => void;

interface PanelProps {
  readonly id: ProcessId;
  readonly open: OpenProcess;
  readonly canWrite: boolean;
}

export function ProcessPanel({ id, open, canWrite }: PanelProps) {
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
      closed={() => open(undefined)}
    >
      {process !== undefined && (
        <Details key={`${id.node} ${id.pid}`} id={id} process={process} open={open} canWrite={canWrite} />
      )}
    </Panel>
  );
}

const WAITING = 'Waiting messages';

interface DetailsProps extends PanelProps {
  readonly process: ProcessView;
}

function Details({ id, process, open, canWrite }: DetailsProps) {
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
        ['Status', process.status],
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
      {canChange && asleep === undefined && <Changes changes={changesOf(process, open)} />}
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
        <StoredKey address={address} showsState={shown === undefined} open={open}>
          <TasksOfKey address={address} chosen={id.task} open={open} canWrite={canWrite} />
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
      <Others title="Parent" others={parentText === undefined ? [] : [parentText]} node={node} open={open} />
      <Others
        title="Links"
        others={process.links.filter((link) => link !== parentText)}
        node={node}
        open={open}
      />
      <Others title="Monitors" others={process.monitors} node={node} open={open} />
      <Others title="Monitored by" others={process.monitoredBy} node={node} open={open} />
    </div>
  );
}

function changesOf({ node, pid, name }: ProcessView, open: OpenProcess): readonly Change[] {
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
        open({ node, pid: name ?? next });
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
  readonly open: OpenProcess;
}) {
  const { title, others, node, open } = props;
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
                <button type="button" class="link" onClick={() => open({ node: elsewhere ?? node, pid })}>
                  {text}
                </button>
              )}
            </li>
          );
        })}
      </ul>
    </section>
  );
}
