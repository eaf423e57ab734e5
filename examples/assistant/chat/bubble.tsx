/** One message. What a model writes is untrusted: a text that it has read can tell it what to say. */
import { memo } from 'react';
import Markdown, { type Components } from 'react-markdown';
import remarkGfm from 'remark-gfm';
import type { Message } from '../server/conversation.ts';

type Part = Message['parts'][number];
type Decide = (id: string, approved: boolean) => void;

// react-markdown shows HTML as text, and empties addresses such as `javascript:`.
const components: Components = {
  a: ({ href, children }) =>
    href ? (
      <a href={href} target="_blank" rel="noreferrer">
        {children}
      </a>
    ) : (
      children
    ),
  // Loading an image would send its address, with whatever the model has put there, to a stranger.
  img: ({ alt }) => <em>[{alt || 'image'}]</em>,
};

const Text = memo(({ text }: { text: string }) => (
  <Markdown remarkPlugins={[remarkGfm]} components={components}>
    {text}
  </Markdown>
));

const STATES: Record<string, string> = {
  'approval-requested': 'Send this mail?',
  'output-available': 'Mail sent',
  'output-denied': 'Mail denied',
  'output-error': 'The mail has failed',
};

function Mail({ part, onDecide }: { part: Part & { type: 'tool-sendMail' }; onDecide?: Decide }) {
  return (
    <section className={`tool ${part.state}`}>
      <strong>{STATES[part.state] ?? 'Mail'}</strong>
      {part.state !== 'output-error' && part.state !== 'input-streaming' && (
        <dl>
          <dt>To</dt>
          <dd>{part.input.to}</dd>
          <dt>Text</dt>
          <dd>{part.input.text}</dd>
        </dl>
      )}
      {part.state === 'output-error' && <p>{part.errorText}</p>}
      {part.state === 'approval-requested' && onDecide && (
        <div>
          <button type="button" className="primary" onClick={() => onDecide(part.approval.id, true)}>
            Allow
          </button>
          <button type="button" onClick={() => onDecide(part.approval.id, false)}>
            Deny
          </button>
        </div>
      )}
    </section>
  );
}

export function Bubble({ message, onDecide }: { message: Message; onDecide: Decide }) {
  const { role, parts, metadata } = message;
  // A reply that is cut short can leave a request for approval unanswered.
  const decide = metadata?.outcome === undefined ? onDecide : undefined;
  // Parts have no ids, and keep their places.
  const show = (part: Part, index: number) => {
    if (part.type === 'text') return role === 'user' ? part.text : <Text key={index} text={part.text} />;
    return part.type === 'tool-sendMail' && <Mail key={index} part={part} onDecide={decide} />;
  };
  return (
    <article className={role}>
      {parts.map(show)}
      {metadata?.outcome === 'stopped' && <p className="stopped">Stopped</p>}
      {metadata?.outcome === 'failed' && <p role="alert">The model has failed. Ask again.</p>}
    </article>
  );
}
