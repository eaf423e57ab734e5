/**
 * One conversation with a model. Each turn is a task, so it goes on without a browser, also after a crash. The
 * state has the questions and the finished answers. The running answer is in a feed, as chunks of the AI SDK.
 *
 * After a crash or a deploy, the step asks the model again, which may answer differently. Each attempt begins
 * with the chunk `reset-step`, so `useChat` drops the earlier text. After three failed attempts, the turn
 * fails. A tool waits up to a day for its approval, and then runs as a step.
 */
import { generateId, type UIMessageChunk } from 'ai';
import { entity, type FeedPosition, ReplyError, TaskCancelledError } from 'beamish';
import { askModel, type Message, type Outcome, type Part } from './model.ts';
import { sendMail } from './tools.ts';

const DAY = 86_400_000;
const MAX_ATTEMPTS = 3;
/** How often one turn may ask the model. */
const MAX_STEPS = 10;
const MAX_QUESTION_LENGTH = 10_000;

interface State {
  messages: Message[];
  /** Where the latest answer begins in the feed. */
  start?: FeedPosition;
  /** The latest request for approval. */
  approval?: { id: string; approved?: boolean };
}
const state: State = { messages: [] };

export const Conversation = entity('conversation', { state }, (self) => {
  const chunks = self.feed<UIMessageChunk>('chunks', { keep: 20_000 });
  /** What the running attempt has said. A turn that is stopped keeps it. */
  // eslint-disable-next-line beamish/unstored -- after a restart, the step begins a new draft
  let draft: Part[] = [];

  /** The function of a step. It runs beside the handlers, so its chunks need `commit()`. */
  const reply = async (answer: Message, { attempt, signal }: { attempt: number; signal: AbortSignal }) => {
    // It does not wait for the disk: one write takes all the chunks that have come meanwhile.
    // The commits of an attempt that was given up reject, and the next attempt replaces their text.
    const push = (chunk: UIMessageChunk) =>
      self.commit(() => signal.aborted || chunks.push(chunk)).catch(() => {});
    push({ type: 'reset-step' });
    draft = [];
    try {
      for await (const parts of askModel([...self.state.messages, answer], signal, push))
        if (!signal.aborted) draft = parts;
      return draft;
    } catch (error) {
      if (attempt < MAX_ATTEMPTS || signal.aborted) throw error;
      console.error(`The model has failed: ${error}`);
      throw new ReplyError('The model has failed.'); // This ends the retries, and reaches the body.
    }
  };

  const turn = self.task('turn', async ({ step, update, until }, id: string) => {
    const answer: Message = { id, role: 'assistant', parts: [] };
    const send = (chunk: UIMessageChunk) => update(chunk.type, () => void chunks.push(chunk));

    const runIfAllowed = async (call: Part & { type: 'tool-sendMail'; state: 'input-available' }) => {
      const { toolCallId, input } = call;
      const approvalId = update('ask', (state) => {
        state.approval = { id: generateId() };
        return state.approval.id;
      });
      send({ type: 'tool-approval-request', toolCallId, approvalId });
      await until('approval', ({ approval }) => approval?.approved !== undefined, { timeout: DAY });
      const approved = update('decision', ({ approval }) => approval?.approved === true);
      send({ type: 'tool-approval-response', approvalId, approved });
      if (!approved) {
        send({ type: 'tool-output-denied', toolCallId });
        return { ...call, state: 'output-denied', approval: { id: approvalId, approved } } as const;
      }
      const output = await step('tool', ({ idempotencyKey }) => sendMail(input, idempotencyKey));
      send({ type: 'tool-output-available', toolCallId, output });
      return { ...call, state: 'output-available', output } as const;
    };

    const end = (outcome: Outcome) =>
      update('end', ({ messages }) => {
        messages.push({ ...answer, parts: [...answer.parts, ...draft], metadata: { outcome } });
        chunks.push({ type: 'finish', messageMetadata: { outcome } });
        draft = [];
      });

    try {
      send({ type: 'start', messageId: id });
      for (let count = 0; count < MAX_STEPS; count++) {
        send({ type: 'start-step' });
        answer.parts.push({ type: 'step-start' });
        const parts = await step('model', (attempt) => reply(answer, attempt));
        draft = [];
        answer.parts.push(...parts);
        if (!parts.some((part) => 'toolCallId' in part)) return end('done');
        for (const [index, part] of answer.parts.entries())
          if (part.type === 'tool-sendMail' && part.state === 'input-available')
            answer.parts[index] = await runIfAllowed(part);
      }
      end('failed');
    } catch (error) {
      if (error instanceof TaskCancelledError) return end('stopped');
      if (error instanceof ReplyError) return end('failed');
      throw error;
    }
  });

  return {
    ask: (id: string, text: string) => {
      const { messages } = self.state;
      if (messages.some((other) => other.id === id)) throw new ReplyError('A question needs a new id.');
      if (text.trim() === '') throw new ReplyError('Write a question.');
      if (text.length > MAX_QUESTION_LENGTH)
        throw new ReplyError(`The question has ${text.length} characters. Cut it to ${MAX_QUESTION_LENGTH}.`);
      if (!turn.start(generateId())) throw new ReplyError('Wait for the answer, or stop it.');
      messages.push({ id, role: 'user', parts: [{ type: 'text', text }] });
      self.state.start = chunks.position;
    },
    /** The first decision counts. With the id, a late click cannot approve the next request. */
    decide: (id: string, approved: boolean) => {
      const { approval } = self.state;
      if (approval !== undefined && approval.id === id) approval.approved ??= approved;
    },
    stop: () => turn.cancel(),
    /** While a turn runs, the last message is its question. */
    messages: () => self.latest((state) => state.messages),
    answer: () => chunks.since(self.state.start),
  };
});
