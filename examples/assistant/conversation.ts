/** One conversation with a model. Its answer goes on without any page, and after a crash it begins again. */
import { entity, ReplyError } from 'beamish';
import { askModel, type Message } from './model.ts';

export type Event =
  | { readonly type: 'question'; readonly text: string }
  /** The answer to the last question begins, or begins again. */
  | { readonly type: 'answer' }
  | { readonly type: 'text'; readonly text: string }
  | { readonly type: 'end'; readonly how: 'done' | 'stopped' | 'failed' };

export const Conversation = entity('conversation', { state: { messages: [] as Message[] } }, (self) => {
  const events = self.feed<Event>('events', { keep: 10_000 });
  let running: AbortController | undefined;
  let content = '';
  self.onStop(() => running?.abort());
  self.signal.addEventListener('abort', () => running?.abort());

  const end = (how: 'done' | 'stopped' | 'failed') => {
    running?.abort();
    running = undefined;
    self.state.messages.push({ role: 'assistant', content });
    events.push({ type: 'end', how });
  };

  const answer = async () => {
    running = new AbortController();
    const { signal } = running;
    content = '';
    events.push({ type: 'answer' });
    // After its first `await`, this function runs beside the handlers, so its changes need `commit()`.
    // It does not wait for the disk: one write takes all the text that has come meanwhile.
    const commit = (change: () => void) => void self.commit(() => signal.aborted || change());
    try {
      for await (const text of askModel(self.state.messages, signal))
        commit(() => {
          content += text;
          events.push({ type: 'text', text });
        });
      commit(() => end('done'));
    } catch (error) {
      if (!signal.aborted) console.error(`The model has failed: ${error}`);
      commit(() => end('failed'));
    }
  };

  // The last process has ended in the middle of an answer.
  if (self.state.messages.at(-1)?.role === 'user') void answer();

  return {
    ask: (text: string) => {
      if (typeof text !== 'string' || text === '') throw new ReplyError('Write a question.');
      if (running !== undefined) throw new ReplyError('Wait for the answer, or stop it.');
      self.state.messages.push({ role: 'user', content: text });
      events.push({ type: 'question', text });
      void answer();
    },
    stop: () => {
      if (running !== undefined) end('stopped');
    },
    events: () => events.since(),
  };
});
