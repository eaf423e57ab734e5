import { SHOWN_MESSAGES } from '../dashboard/messages.ts';
import { useMessages } from './data.ts';
import type { ProcessId } from './key-link.tsx';
import { clockText, plural } from './text.ts';

/** Matches a pid such as `#Pid<shop@10.0.0.5.12.0>`. The page shows it as `0.12.0 on shop@10.0.0.5`. */
const PID = /^#Pid<(.+)\.(\d+\.\d+)>$/;

/** Shows the messages that a process receives and sends from now on. */
export function Followed({ id }: { readonly id: ProcessId }) {
  const { messages, skipped, isReady, end } = useMessages(id);
  return (
    <>
      {end !== undefined && <p class="error">{end}</p>}
      {end === undefined && messages.length === 0 && (
        <p class="soft" role="status">
          {isReady
            ? 'New messages appear here. Nodes keep no messages that a process has handled before.'
            : 'Asking the node…'}
        </p>
      )}
      {skipped > 0 && (
        <p class="soft">{plural(skipped, 'message')} left out, because there are too many to show.</p>
      )}
      <ol class="followed" aria-label={`The latest ${SHOWN_MESSAGES} messages`}>
        {messages.map(({ atMs, kind, text, other }, index) => (
          <li key={messages.length - index} class={kind === 'sent' ? 'sent' : ''}>
            <time>{clockText(atMs)}</time>
            <b>{kind === 'sent' ? 'out' : 'in'}</b>
            <span>
              <code>{text}</code>{' '}
              <span class="soft">
                {kind === 'sent' ? 'to' : kind} {kind === 'sent' || other === undefined ? '' : 'from '}
                {other?.replace(PID, '0.$2 on $1')}
              </span>
            </span>
          </li>
        ))}
      </ol>
    </>
  );
}
