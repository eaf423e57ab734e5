import { Down } from '../../core/process/index.ts';
import { atom } from '../../core/term/atom.ts';
import { inspectTerm } from '../../core/term/print.ts';
import { Tuple } from '../../core/term/tuple.ts';
import type { Inspector } from './index.ts';

const MAX_CALLERS = 1_000;

export interface Traced {
  readonly kind: 'call' | 'cast' | 'message' | 'sent';
  readonly term: unknown;
  /** The caller or receiver, if it is known. */
  readonly other: unknown;
}

interface Trace {
  /** Resolves when the process has ended. Rejects if the trace cannot go on. */
  readonly ended: Promise<void>;
  stop(): void;
}

/**
 * Calls `hear` with each message that a process receives. For an actor, also with each reply that it sends,
 * and for an Erlang process with all messages that it sends.
 * @param text - a name or a pid
 * @throws Error if there is no such process, or if its messages cannot be traced
 */
export async function traceMessages(
  inspector: Inspector,
  peer: string,
  text: string,
  hear: (message: Traced) => void,
): Promise<Trace> {
  const { node } = inspector;
  const pid = await inspector.pid(peer, text);
  const reader = new Reader();
  const { promise: ended, resolve, reject } = Promise.withResolvers<void>();
  // The caller may have stopped the trace, and then does not wait for its end.
  ended.catch(() => {});
  // The other node stops tracing when this process ends.
  const receiver = node.spawn(async function messageTrace(self) {
    self.monitor(pid);
    for (;;) {
      const message = await self.receive();
      if (message instanceof Down) {
        // The traced process has ended. Its last messages may still arrive, and then the message `{ended}`.
        if (message.reason !== atom('noconnection')) continue;
        return reject(new Error(`the connection to ${peer} is lost, so the trace has ended`));
      }
      const [kind, term, other] = message as Tuple;
      if (kind === atom('in')) hear(reader.received(term));
      else if (kind === atom('out')) hear(reader.sent(term, other));
      else if (kind === atom('ended')) return resolve();
      else
        return reject(
          new Error(`${text} has more messages than the connection can carry, so the trace has ended`),
        );
    }
  });
  const stop = (): void => node.exit(receiver, atom('kill'));
  try {
    const answer = String(await inspector.ask(peer, 'trace', text, receiver));
    if (answer === 'not_an_actor')
      throw new Error(
        `${text} only passes messages on, to a worker of a pool or to an entity, so they cannot be traced here`,
      );
    if (answer === 'badarg')
      throw new Error(`another program already traces ${text}, and Erlang allows only one at a time`);
    if (answer !== 'ok') throw new Error(`${peer} cannot trace ${text}: ${answer}`);
  } catch (error) {
    stop();
    throw error;
  }
  return { ended, stop };
}

/** Recognizes the messages of Erlang's `gen_server:call`, `gen_server:cast` and `sys`, and the replies. */
class Reader {
  /** The callers that wait for a reply, by the tag that it will have. */
  readonly #callers = new Map<string, unknown>();

  received(term: unknown): Traced {
    const [type, from, request] = term instanceof Tuple ? term : [];
    if (type === atom('$gen_cast') && from !== undefined)
      return { kind: 'cast', term: from, other: undefined };
    const isCall = type === atom('$gen_call');
    if (!(from instanceof Tuple) || !(isCall || type === atom('system')))
      return { kind: 'message', term, other: undefined };
    const [caller, tag] = from;
    this.#callers.set(inspectTerm(tag), caller);
    // A caller that has given up may never get its reply.
    if (this.#callers.size > MAX_CALLERS) this.#callers.delete(this.#callers.keys().next().value!);
    return isCall
      ? { kind: 'call', term: request, other: caller }
      : { kind: 'message', term, other: undefined };
  }

  sent(term: unknown, to: unknown): Traced {
    const [tag, reply] = term instanceof Tuple && term.length === 2 ? term : [];
    const key = inspectTerm(tag);
    const caller = this.#callers.get(key);
    if (caller === undefined) return { kind: 'sent', term, other: to };
    this.#callers.delete(key);
    return { kind: 'sent', term: reply, other: caller };
  }
}
