import { messageOf } from '../../../core/errors.ts';
import type { Clock } from '../../../core/platform/clock.ts';
import { delay } from '../../../core/platform/wait.ts';
import { Atom } from '../../../core/term/atom.ts';
import { inspectStart, inspectTerm } from '../../../core/term/print.ts';
import { Tuple } from '../../../core/term/tuple.ts';
import { requestText, valueText } from '../../../core/term/value-text.ts';
import type { Inspector } from '../../inspect/index.ts';
import { type Traced, traceMessages } from '../../inspect/trace.ts';
import { programProcess } from './actions.ts';
import { elixirText } from './elixir-text.ts';
import { type MessageBatch, SHOWN_MESSAGES, type TracedMessage } from './messages.ts';

const PAUSE_MS = 200;
const MESSAGE_CHARACTERS = 1_000;

/**
 * Sends the messages of one process to the page, until `signal` is aborted or the process ends. If there are
 * very many messages, the page gets only some of them, and the number of the others.
 * @returns why no more messages follow, as a text for the page
 */
export async function feedMessages(
  { inspector, clock }: { readonly inspector: Inspector; readonly clock: Clock },
  { node, pid }: { readonly node: string; readonly pid: string },
  send: (batch: MessageBatch) => void,
  signal: AbortSignal,
): Promise<string> {
  let messages: TracedMessage[] = [];
  let skipped = 0;
  const flush = (): void => {
    if (messages.length > 0) send({ messages, skipped });
    messages = [];
    skipped = 0;
  };
  const isOurs = questionFilter();
  try {
    const found = await programProcess(inspector, node, pid);
    const isErlang = inspector.isErlang(node);
    const trace = await traceMessages(inspector, node, found.pid, (traced) => {
      if (isOurs(traced)) return;
      // The text is made now, because the program may change the value later.
      if (messages.length < SHOWN_MESSAGES) {
        const message = textOf(traced, clock.wallMs(), isErlang);
        messages.push(inspector.isElixir(node) ? { ...message, text: elixirText(message.text) } : message);
      } else skipped += 1;
    });
    let end: string | undefined;
    trace.ended.then(
      () => {
        end = 'The process has ended.';
      },
      (error) => {
        end = messageOf(error);
      },
    );
    // An empty batch says that the messages of the process arrive from now on.
    if (!signal.aborted) send({ messages: [], skipped: 0 });
    do {
      await delay(clock, PAUSE_MS, signal).catch(() => {});
      if (!signal.aborted) flush();
    } while (end === undefined && !signal.aborted);
    trace.stop();
    return end ?? '';
  } catch (error) {
    return messageOf(error);
  }
}

function textOf({ kind, term, other }: Traced, atMs: number, isErlang: boolean): TracedMessage {
  const show = isErlang ? inspectStart : kind === 'call' || kind === 'cast' ? requestText : valueText;
  return {
    atMs,
    kind,
    text: show(term, MESSAGE_CHARACTERS),
    other: other === undefined ? undefined : inspectTerm(other),
  };
}

/**
 * The dashboard asks Erlang processes for their state. Returns a function that recognizes these requests and
 * their answers, so that the page does not show them.
 */
function questionFilter(): (traced: Traced) => boolean {
  let asking: unknown;
  return ({ kind, term, other }) => {
    if (kind === 'sent' && asking !== undefined && other === asking) return true;
    const [type, from, question] = term instanceof Tuple && term.length === 3 ? term : [];
    if (!(type instanceof Atom && type.name === 'system' && String(question) === 'get_state')) return false;
    asking = (from as Tuple).at(0);
    return true;
  };
}
