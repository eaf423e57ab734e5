/** The sections of a key's panel that come from the storage, and so need no process. */

import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { durationText } from '../../../durable/entity/operations/task-text.ts';
import type { Entry, EntryPage, KeyDetails, ListId } from '../dashboard/messages.ts';
import { useField } from './address.ts';
import { usePolled } from './data.ts';
import { useFold } from './fold.ts';
import { KeyLink } from './key-link.tsx';
import { Pager, usePages } from './pager.tsx';
import { dateText, nameText, plural } from './text.ts';
import { Folded, Value } from './value.tsx';

interface Props {
  readonly address: string;
}

interface KeyProps extends Props {
  /** False while the panel has the state of the process. */
  readonly showsState: boolean;
  /** They follow the state. */
  readonly children: ComponentChildren;
}

export function StoredKey({ address, showsState, children }: KeyProps) {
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
        <List key={`${list.kind} ${list.name}`} address={address} list={list} />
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
                <b>{nameText(name) || 'alarm'}</b> <time>{dateText(at)}</time>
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

const ENTRY = { outbox: 'message', queue: 'run', table: 'row', feed: 'event' } as const;

/** The field of the URL that says whether the list is open. */
const fieldOf = ({ kind, name }: ListId): string => `key/${kind}/${name}`;

/** A key may have many tables, so each is read only while it is open. */
function List({ list, ...props }: Props & { readonly list: ListId }) {
  const [isOpen, fold] = useFold(fieldOf(list), list.kind === 'outbox');
  return (
    <details class="part" {...fold}>
      <summary>
        <h3>{titleOf({ ...list, name: nameText(list.name) })}</h3>
      </summary>
      {isOpen && <Entries list={list} {...props} />}
    </details>
  );
}

function Entries({ address, list }: Props & { readonly list: ListId }) {
  const [from, begin] = useField(`${fieldOf(list)}/from`);
  const [pages, turn] = usePages(`${fieldOf(list)}/from/page`);
  const [draft, setDraft] = useState(from);
  useEffect(() => setDraft(from), [from]);
  const query = { key: address, ...list, from, after: pages.at(-1)! };
  const { data, error, isOld } = usePolled<EntryPage>('entries', query);
  // To count a huge table may take long or fail, so the rows do not wait for it.
  const total = usePolled<EntryPage>('entries', { key: address, ...list, count: 'true' }).data?.total;
  return (
    <section>
      {list.kind === 'table' && (
        <form
          class="tools"
          onSubmit={(event) => {
            event.preventDefault();
            begin(draft);
          }}
        >
          <label class="grow">
            Begin at the key
            <input
              type="search"
              value={draft}
              onInput={(event) => setDraft(event.currentTarget.value)}
              placeholder={'ada, 7 or [7, "ada"], then Enter'}
            />
          </label>
        </form>
      )}
      {error !== undefined && <p class="bad">{error}</p>}
      {data !== undefined && error === undefined && (
        <>
          {total !== undefined && total > 0 && <p class="soft">{plural(total, ENTRY[list.kind])}</p>}
          {data.from !== undefined && <p class="soft">From {data.from}</p>}
          {data.entries.length === 0 && <p class="soft">No entries.</p>}
          <ul class="entries">
            {data.entries.map((entry, at) => (
              <EntryItem key={`${at} ${entry.title}`} entry={entry} />
            ))}
          </ul>
          <Pager pages={pages} next={data.next} isOld={isOld} turn={turn} />
        </>
      )}
    </section>
  );
}

function EntryItem({ entry }: { readonly entry: Entry }) {
  const { title, value, other, sentAt, error } = entry;
  return (
    <li>
      <p>
        <span>
          <b>{nameText(title)}</b> {other !== undefined && (sentAt === undefined ? 'for ' : 'to ')}
          {other !== undefined && <KeyLink address={other} />}
        </span>
        {sentAt !== undefined && <time>{dateText(sentAt)}</time>}
      </p>
      {value !== '' && <Folded text={value} />}
      {error !== undefined && <p class="clipped bad">{error}</p>}
    </li>
  );
}
