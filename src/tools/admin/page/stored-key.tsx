/** The sections of a key's panel that come from the storage, and so need no process. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { durationText } from '../../../entity/operations/task-text.ts';
import type { Entry, EntryPage, KeyDetails, ListId } from '../dashboard/messages.ts';
import { usePolled } from './data.ts';
import { KeyLink } from './key-link.tsx';
import { Pager } from './pager.tsx';
import type { OpenProcess } from './process.tsx';
import { clipped, dateText, plural } from './text.ts';
import { Folded, Value } from './value.tsx';

interface Props {
  readonly address: string;
  readonly open: OpenProcess;
}

interface KeyProps extends Props {
  /** False while the panel has the state of the process. */
  readonly showsState: boolean;
  /** They follow the state. */
  readonly children: ComponentChildren;
}

export function StoredKey({ address, showsState, open, children }: KeyProps) {
  const { data, error } = usePolled<KeyDetails | string>('key', { key: address });
  if (typeof data === 'string')
    return (
      <>
        {showsState && <p class="soft">The entity {data}.</p>}
        {children}
      </>
    );
  return (
    <>
      {error !== undefined && <p class="bad">Cannot show what is stored: {error}</p>}
      {data === undefined && error === undefined && <p class="soft">Reading the storage…</p>}
      {data !== undefined && showsState && <State stored={data} />}
      {children}
      {data !== undefined && data.alarms.length > 0 && <Alarms stored={data} />}
      {data?.lists.map((list) => (
        <List key={`${list.kind} ${list.name}`} address={address} list={list} open={open} />
      ))}
    </>
  );
}

function State({
  stored: { state, isCut, version = 1, host, codeVersion },
}: {
  readonly stored: KeyDetails;
}) {
  if (state === undefined) return <p class="soft">This key has no stored state.</p>;
  return (
    <section>
      <h3>Stored state</h3>
      {version !== codeVersion && (
        <p class={version > codeVersion ? 'bad' : 'soft'}>
          It has version {version}, and the code on {host} has {codeVersion}.{' '}
          {version > codeVersion ? 'Only newer code can start this key.' : 'Its next start upgrades it.'}
        </p>
      )}
      <Value text={state} />
      {isCut && <p class="soft">This is its beginning. The command beamish states show prints all of it.</p>}
    </section>
  );
}

function Alarms({ stored }: { readonly stored: KeyDetails }) {
  const { alarms, alarmCount, failingAlarms, atMs } = stored;
  return (
    <section>
      <h3>
        {alarms.length < alarmCount && `The next ${alarms.length} of `}
        {plural(alarmCount, 'alarm')}
      </h3>
      <ul class="entries">
        {alarms.map(({ name, at, cron, timeZone }) => {
          const failing = failingAlarms.find((one) => one.name === name);
          return (
            <li key={name}>
              <p>
                <b>{clipped(name) || 'alarm'}</b> <time>{dateText(at)}</time>
              </p>
              <p class="soft">
                {at >= atMs ? `in ${durationText(at - atMs)}` : `due ${durationText(atMs - at)} ago`}
                {cron !== undefined && `, repeats at ${cron} (${timeZone ?? 'UTC'})`}
              </p>
              {failing && (
                <p class="clipped bad">
                  {plural(failing.attempts, 'failed attempt')}: {failing.error}
                </p>
              )}
            </li>
          );
        })}
      </ul>
    </section>
  );
}

const titleOf = ({ kind, name }: ListId): string =>
  ({
    outbox: 'Unsent messages',
    queue: `Queued runs of ${name}`,
    table: `Table ${name}`,
    feed: `Feed ${name}, the latest first`,
  })[kind];

/** A key may have many tables, so each is read only while it is open. */
function List({ list, ...props }: Props & { readonly list: ListId }) {
  const [isOpen, setOpen] = useState(list.kind === 'outbox');
  return (
    <details class="part" open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <h3>{titleOf({ ...list, name: clipped(list.name) })}</h3>
      </summary>
      {isOpen && <Entries list={list} {...props} />}
    </details>
  );
}

function Entries({ address, list, open }: Props & { readonly list: ListId }) {
  const [{ from, pages }, go] = useState({ from: '', pages: [''] as readonly string[] });
  const query = { key: address, ...list, from, after: pages.at(-1)! };
  const { data, error, isOld } = usePolled<EntryPage>('entries', query);
  return (
    <section>
      {list.kind === 'table' && (
        <form
          class="tools"
          onSubmit={(event) => {
            event.preventDefault();
            go({ from: String(new FormData(event.currentTarget).get('from')), pages: [''] });
          }}
        >
          <label class="grow">
            Begin at the key
            <input type="search" name="from" placeholder={'ada, 7 or [7, "ada"], then Enter'} />
          </label>
        </form>
      )}
      {error !== undefined && <p class="bad">{error}</p>}
      {data !== undefined && error === undefined && (
        <>
          {data.from !== undefined && <p class="soft">From {data.from}</p>}
          {data.entries.length === 0 && <p class="soft">No entries.</p>}
          <ul class="entries">
            {data.entries.map((entry, at) => (
              <EntryItem key={`${at} ${entry.title}`} entry={entry} open={open} />
            ))}
          </ul>
          <Pager pages={pages} next={data.next} isOld={isOld} turn={(pages) => go({ from, pages })} />
        </>
      )}
    </section>
  );
}

function EntryItem({ entry, open }: { readonly entry: Entry; readonly open: OpenProcess }) {
  const { title, value, other, sentAt, error } = entry;
  return (
    <li>
      <p>
        <span>
          <b>{clipped(title)}</b> {other !== undefined && (sentAt === undefined ? 'for ' : 'to ')}
          {other !== undefined && <KeyLink address={other} open={open} />}
        </span>
        {sentAt !== undefined && <time>{dateText(sentAt)}</time>}
      </p>
      {value !== '' && <Folded text={value} />}
      {error !== undefined && <p class="clipped bad">{error}</p>}
    </li>
  );
}
