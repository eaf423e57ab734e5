/** One conversation with a model. Each turn is a task, so it goes on without any page, also after a crash. */
import { entity, ReplyError, TaskCancelledError } from 'beamish';
import { askModel, type Message } from './model.ts';
import { runTool } from './tools.ts';

const DAY = 86_400_000;

export type Event =
  | { readonly type: 'question'; readonly text: string }
  /** A reply of the model begins, or begins again: readers drop the text that they have of it. */
  | { readonly type: 'answer' }
  | { readonly type: 'text'; readonly text: string }
  | { readonly type: 'approval'; readonly id: number; readonly tool: string; readonly input: string }
  | { readonly type: 'decision'; readonly isAllowed: boolean }
  | { readonly type: 'end'; readonly how: 'done' | 'stopped' | 'failed' };

interface State {
  messages: Message[];
  /** The latest request for approval. */
  approval: { id: number; isAllowed?: boolean };
}
const state: State = { messages: [], approval: { id: 0 } };

export const Conversation = entity('conversation', { state }, (self) => {
  const events = self.feed<Event>('events', { keep: 10_000 });

  /** The function of a step. It runs beside the handlers, so its events need `commit()`. */
  const stream = async ({ attempt, signal }: { attempt: number; signal: AbortSignal }) => {
    // It does not wait for the disk: one write takes all the text that has come meanwhile.
    // The commits of an attempt that was given up reject, and the next attempt replaces their text.
    const push = (event: Event) => self.commit(() => signal.aborted || events.push(event)).catch(() => {});
    push({ type: 'answer' });
    try {
      return await askModel(self.state.messages, signal, (text) => push({ type: 'text', text }));
    } catch (error) {
      if (attempt < 3 || signal.aborted) throw error;
      console.error(`The model has failed: ${error}`);
      throw new ReplyError('The model has failed.'); // This ends the retries, and reaches the body.
    }
  };

  const turn = self.task('turn', async ({ step, update, until }) => {
    const end = (how: 'done' | 'stopped' | 'failed') =>
      update('end', () => events.push({ type: 'end', how }));
    try {
      for (;;) {
        const reply = await step('model', stream);
        const [call] = reply.tool_calls ?? [];
        if (call === undefined) {
          update('reply', ({ messages }) => messages.push(reply));
          return end('done');
        }
        update('ask', (state) => {
          state.approval = { id: state.approval.id + 1 };
          const { name: tool, arguments: input } = call.function;
          events.push({ type: 'approval', id: state.approval.id, tool, input });
        });
        await until('approval', ({ approval }) => approval.isAllowed !== undefined, { timeout: DAY });
        const isAllowed = update('decision', ({ approval }) => {
          events.push({ type: 'decision', isAllowed: approval.isAllowed === true });
          return approval.isAllowed;
        });
        const content = isAllowed
          ? await step('tool', ({ idempotencyKey }) => runTool(call.function, idempotencyKey))
          : 'The user has not allowed it.';
        // A model refuses a history in which a call lacks its result, so both are stored together.
        update('result', ({ messages }) =>
          messages.push(reply, { role: 'tool', tool_call_id: call.id, content }),
        );
      }
    } catch (error) {
      if (error instanceof TaskCancelledError) return end('stopped');
      if (error instanceof ReplyError) return end('failed');
      throw error;
    }
  });

  return {
    ask: (text: string) => {
      if (typeof text !== 'string' || text === '') throw new ReplyError('Write a question.');
      self.state.messages.push({ role: 'user', content: text });
      events.push({ type: 'question', text });
      if (!turn.start()) throw new ReplyError('Wait for the answer, or stop it.'); // This undoes both.
    },
    /** The first decision counts. With the id, a late click cannot approve the next request. */
    decide: (id: number, isAllowed: boolean) => {
      if (id === self.state.approval.id) self.state.approval.isAllowed ??= isAllowed === true;
    },
    stop: () => turn.cancel(),
    events: () => events.since(),
  };
});
