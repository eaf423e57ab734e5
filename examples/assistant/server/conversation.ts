/**
 * One conversation with a model. Each turn is a task, so it goes on without a browser, also after a crash. A
 * table has the questions and the finished answers. The running answer is in a feed, as chunks of the AI SDK.
 */
import type { InferUITools, UIMessage, UIMessageChunk } from 'ai';
import { entity, type FeedPosition, ReplyError } from 'beamish';
import { type Model, type Outcome, runAgent } from './agent.ts';
import type { Tools } from './tools.ts';

export type Message = UIMessage<{ outcome: Outcome }, Record<never, never>, InferUITools<Tools>>;

const DAY = 86_400_000;
const MAX_QUESTION_LENGTH = 10_000;
/** The model gets the question and the 25 turns before it. */
const PROMPT_MESSAGES = 51;

interface State {
  /** The number of messages in the table. */
  count: number;
  /** Where the latest answer begins in the feed. */
  start?: FeedPosition;
  /** The requests for approval of this turn. An open request is null. */
  approvals: Record<string, boolean | null>;
}
const state: State = { count: 0, approvals: {} };

export const conversationWith = (model: Model, tools: Tools) =>
  entity('conversation', { state }, (self) => {
    const history = self.table<Message, number>('history');
    const questionIds = self.table<true>('question ids');
    const feed = self.feed<UIMessageChunk>('chunks', { keep: 20_000 });

    const turn = self.task('turn', async (task) => {
      const answer = await runAgent(task, {
        self,
        push: (chunk) => void feed.push(chunk),
        model,
        tools,
        toolApproval: { sendMail: 'user-approval' },
        maxSteps: 10,
        async messages() {
          const rows = await history.list({ reverse: true, limit: PROMPT_MESSAGES });
          return rows.map(({ value }) => value).reverse();
        },
        async approve(id) {
          task.update(`ask ${id}`, ({ approvals }) => (approvals[id] = null));
          await task.until(`approval ${id}`, ({ approvals }) => approvals[id] !== null, { timeout: DAY });
          return task.update(`decision ${id}`, ({ approvals }) => approvals[id] === true);
        },
      });
      task.update('save', (state) => {
        history.set(state.count++, answer);
        state.approvals = {};
      });
    });

    return {
      async ask(id: string, text: string) {
        if (await questionIds.get(id)) throw new ReplyError('A question needs a new id.');
        if (text.trim() === '') throw new ReplyError('Write a question.');
        if (text.length > MAX_QUESTION_LENGTH)
          throw new ReplyError(
            `The question has ${text.length} characters. Cut it to ${MAX_QUESTION_LENGTH}.`,
          );
        if (!turn.start()) throw new ReplyError('Wait for the answer, or stop it.');
        questionIds.set(id, true);
        history.set(self.state.count++, { id, role: 'user', parts: [{ type: 'text', text }] });
        self.state.start = feed.position;
      },
      /** The first decision counts. With the id, a late click cannot approve the next request. */
      decide(id: string, approved: boolean) {
        if (self.state.approvals[id] === null) self.state.approvals[id] = approved;
      },
      stop: () => turn.cancel(),
      count: () => self.latest((state) => state.count),
      /** Yields the messages from this index on. While a turn runs, the last message is its question. */
      async *messages(from: number) {
        for (;;) {
          const page = await history.list({ from, limit: 50 });
          if (page.length === 0) return;
          from += page.length;
          yield* page.map(({ value }) => value);
        }
      },
      answer: () => feed.since(self.state.start),
    };
  });
