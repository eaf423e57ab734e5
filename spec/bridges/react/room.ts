/** A component that a test renders on the server, and hydrates in a browser. */
import { createElement as h, StrictMode, useState } from 'react';
import { connect } from '../../../src/bridges/browser/index.ts';
import { useFeed, useLatest, usePresence, useStatus, useStream } from '../../../src/bridges/react/index.ts';

// biome-ignore lint/suspicious/noExplicitAny: spec/bridges/react/types.spec.ts tests the types
const live: any = connect('/live');

function Room() {
  const [id, setId] = useState('tea');
  const { events, missed } = useFeed<string>(() => live.room(id).messages(), [id]);
  const { users } = usePresence(() => live.room(id).people(), [id]);
  const { value } = useLatest(() => live.room(id).visits(), [id]);
  const { items, done } = useStream(() => live.room(id).visit(), [id]);
  const { error } = useFeed(() => live.room(id).secrets(), [id]);
  const shown = [useStatus(live), events.length, missed, users, value, items, done, error?.code];
  return h(
    'main',
    null,
    h('button', { type: 'button', onClick: () => setId('coffee') }, shown.join('|')),
    events.map((event) => h('p', { key: event }, event)),
  );
}

/** Shows what the server has read for the room `tea`. */
export function Rendered({ page, said }: { page: { event: string; position: string }[]; said: number }) {
  const [id, setId] = useState('tea');
  const { events, missed } = useFeed((after) => live.room(id).messages(after), [id], {
    first: page,
    user: 'ada',
  });
  const { value } = useLatest(() => live.room(id).said(), [id], { first: said, user: 'ada' });
  const { error } = useFeed(() => live.room(id).messages(), [id], { first: page, user: 'ada' });
  const shown = [events, missed, value, error?.message.includes('Pass the position')].join('|');
  return h(
    'main',
    null,
    h('p', null, shown),
    h('button', { type: 'button', onClick: () => setId('coffee') }, 'key'),
    h('button', { type: 'button', onClick: () => live.reconnect() }, 'user'),
  );
}

export const app = h(StrictMode, null, h(Room));
