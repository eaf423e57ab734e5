/** A component with the private data of one user, which a test renders on the server and in a browser. */
import { createElement as h, useState } from 'react';
import { connect } from '../../../src/bridges/browser/index.ts';
import { useFeed, useLatest, useStream } from '../../../src/bridges/react/index.ts';

// biome-ignore lint/suspicious/noExplicitAny: spec/bridges/react/types.spec.ts tests the types
export const live: any = connect('/live');

type Props = { user: string; first: { event: string; position: string }[] };

function Lines({ user, first }: Props) {
  const [question, setQuestion] = useState(0);
  const notes = useFeed((after) => live.shop('a').notes(after), [], { first, user });
  const balance = useLatest(() => live.shop('a').balance(), [], { first: `balance of ${user}`, user });
  const answer = useStream(() => question > 0 && live.shop('a').answer(), [question]);
  const line = (data: unknown, error?: { code?: string }) =>
    h('p', null, `${data ?? ''} ${error?.code ?? ''}`.trim());
  return h(
    'section',
    null,
    line(notes.events, notes.error),
    line(balance.value, balance.error),
    line(answer.items, answer.error),
    h('button', { type: 'button', onClick: () => setQuestion(question + 1) }, 'ask'),
  );
}

export function Desk(props: Props) {
  const [key, setKey] = useState(0);
  const button = h('button', { type: 'button', onClick: () => setKey(key + 1) }, 'mount again');
  return h('main', null, h(Lines, { ...props, key }), button);
}
