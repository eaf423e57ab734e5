/** One conversation with a model. Its answer goes on without any page, and after a crash it begins again. */
import { entity, type FeedState, files, ReplyError } from 'beamish';
import { askModel, type Message } from './model.ts';

export type Event =
  | { readonly type: 'question'; readonly text: string }
  /** The answer to the last question begins, or begins again. */
  | { readonly type: 'answer' }
  | { readonly type: 'text'; readonly text: string }
  | { readonly type: 'end'; readonly how: 'done' | 'stopped' | 'failed' };

interface Saved {
  readonly messages: Message[];
  readonly events: FeedState<Event>;
}

export const Conversation = entity(
  'conversation',
  (self, _key, saved?: Saved) => {
    const messages = saved?.messages ?? [];
    const events = self.feed(saved?.events, { keep: 10_000 });
    let running: AbortController | undefined;
    self.onSave(() => ({ messages: [...messages], events: events.state() }));
    self.onStop(() => running?.abort());
    self.signal.addEventListener('abort', () => running?.abort());

    const tell = (event: Event) => {
      events.push(event);
      // The next text does not wait for the disk. One save takes all that has come meanwhile.
      self.save().catch((error) => self.signal.aborted || console.error(error.message));
    };

    let content = '';
    const end = (how: 'done' | 'stopped' | 'failed') => {
      running?.abort();
      running = undefined;
      messages.push({ role: 'assistant', content });
      tell({ type: 'end', how });
    };

    const answer = async () => {
      running = new AbortController();
      const { signal } = running;
      content = '';
      tell({ type: 'answer' });
      try {
        for await (const text of askModel(messages, signal)) {
          signal.throwIfAborted();
          content += text;
          tell({ type: 'text', text });
        }
        if (!signal.aborted) end('done');
      } catch (error) {
        if (signal.aborted) return;
        console.error(`The model has failed: ${error}`);
        end('failed');
      }
    };

    // The last process has ended in the middle of an answer.
    if (messages.at(-1)?.role === 'user') void answer();

    return {
      ask: async (text: string) => {
        if (typeof text !== 'string' || text === '') throw new ReplyError('Write a question.');
        if (running !== undefined) throw new ReplyError('Wait for the answer, or stop it.');
        messages.push({ role: 'user', content: text });
        events.push({ type: 'question', text });
        void answer();
        await self.save();
      },
      stop: () => {
        if (running !== undefined) end('stopped');
      },
      events: () => events.since(),
    };
  },
  { storage: files('conversations') },
);
