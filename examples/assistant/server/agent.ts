/**
 * Runs the tool loop of the AI SDK's `streamText()` in the body of a task. This file knows nothing of the
 * conversation, so you can copy it into your own project.
 *
 * Each call of the model or of a tool is a step. After a restart, the SDK runs its loop again from the start,
 * and gets the stored results. A model's step that was interrupted asks again, and may get another answer. So
 * each attempt begins with the chunk `reset-step`, at which `useChat` drops the earlier text.
 *
 * The SDK gets a reply only when the model's step has ended. So that step pushes the reply's growing text to
 * the feed, and the body pushes all other chunks, each in an update, which a replay does not repeat.
 *
 * Of a tool, only `execute` runs in a step. Schemas and callbacks run in the body, so keep them deterministic
 * and free of I/O. The same rules out messages with the URLs of files, which the SDK may download.
 */
import {
  APICallError,
  convertToModelMessages,
  generateId,
  type Instructions,
  isStepCount,
  type LanguageModelCallOptions,
  readUIMessageStream,
  streamText,
  type TextStreamPart,
  type Tool,
  type ToolExecutionOptions,
  type ToolSet,
  toUIMessageChunk,
  type UIMessage,
  type UIMessageChunk,
  wrapLanguageModel,
} from 'ai';
import { ReplyError, type StepContext, TaskCancelledError, type TaskContext } from 'beamish';

export type Model = ReturnType<typeof wrapLanguageModel>;
export type Outcome = 'done' | 'stopped' | 'failed';
type Request = Parameters<Model['doStream']>[0];
type ModelPart = Awaited<ReturnType<Model['doStream']>>['stream'] extends ReadableStream<infer P> ? P : never;

export interface AgentOptions<Message, Tools> extends LanguageModelCallOptions {
  model: Model;
  instructions?: Instructions;
  /** Each `execute` gets the context of its step, with the `idempotencyKey`, as `context`. */
  tools: Tools;
  toolApproval?: { [Name in keyof Tools]?: 'user-approval' };
  /** Waits for the user's decision, with the functions of the task. Several decisions can be open at once. */
  approve(approvalId: string): Promise<boolean>;
  /** Loads the messages that the model gets. This function runs as a step. */
  messages(): Promise<Message[]>;
  /** How often the loop may call the model. A loop that needs more calls has failed. */
  maxSteps: number;
  /** Adds a chunk of the answer to a feed. This function runs in an update or a commit. */
  push(chunk: UIMessageChunk): void;
  self: { commit(change: () => void): Promise<unknown> };
}

/** How long a tool may run, and how long the model may be silent. */
const TIMEOUT_MS = 120_000;
const RETRY = { retries: 2, onExhausted: 'throw' } as const;
/** The types of the chunks that the model's step pushes. */
const LIVE = /^(text|reasoning)-(start|delta|end)$|^tool-input-(start|delta)$/;

/** Resolves with the answer, even if the task is cancelled or the model fails: see `metadata.outcome`. */
export async function runAgent<Message extends UIMessage<{ outcome: Outcome }>, Tools extends ToolSet>(
  { scope, step, update }: TaskContext<object>,
  options: AgentOptions<Message, Tools>,
): Promise<Message> {
  const { model, tools, toolApproval, approve, messages, maxSteps, push, self, ...settings } = options;
  const messageId = update('id', () => generateId());
  const chunks: UIMessageChunk[] = [];
  const denied = new Set<string>();
  let outcome: Outcome = 'done';
  let round = 0;

  const send = (chunk: UIMessageChunk) => {
    chunks.push(chunk);
    if (!LIVE.test(chunk.type)) update(chunk.type, () => push(chunk));
  };
  const fail = (error: unknown) => {
    if (outcome !== 'done') return;
    console.error(`The model has failed: ${error}`);
    outcome = 'failed';
  };
  // Some providers use the same ids in each reply.
  const idOf = (toolCallId: string) => `${messageId}-${round}-${toolCallId}`;
  const needsApproval = (name: string) => Boolean(toolApproval?.[name] ?? tools[name]?.needsApproval);
  // The SDK would hand a cancellation to the model, like any error of a tool, and go on.
  const noteStop = (error: unknown): never => {
    if (error instanceof TaskCancelledError) outcome = 'stopped';
    throw error;
  };

  const wrapStream = async ({ params }: { params: Request }) => {
    round += 1;
    send({ type: 'start-step' });
    const ask = ({ signal }: StepContext) =>
      askModel(model, params, signal, (part) => {
        const chunk = toUIMessageChunk(part, { tools })!;
        // Nothing waits for the disk: one write takes all the chunks that have come meanwhile.
        // The commits of an attempt that was given up reject, and the next attempt replaces their text.
        self.commit(() => signal.aborted || push(chunk)).catch(() => {});
      });
    const { parts, isStopped } = await step('model', ask, RETRY).catch(noteStop);
    if (isStopped) outcome = 'stopped';
    return { stream: streamOf(parts) };
  };

  const execute = async (name: string, input: unknown, call: ToolExecutionOptions<unknown>) => {
    const id = idOf(call.toolCallId);
    if (needsApproval(name)) {
      denied.add(id); // A request that is cancelled stays denied.
      try {
        if (await approve(id).catch(noteStop)) denied.delete(id);
      } finally {
        send({ type: 'tool-approval-response', approvalId: id, approved: !denied.has(id) });
      }
      if (denied.has(id)) throw new Error('The user has denied this call.');
    }
    const run = (context: StepContext) => runTool(tools[name]!, input, call, context);
    return step(`${name} ${id}`, run, { ...RETRY, timeout: TIMEOUT_MS })
      .catch(noteStop)
      .catch((error) => {
        // The model and the browsers get this text, so it must not have details of the server.
        throw error instanceof ReplyError
          ? error
          : new Error('The tool has not finished, but may have acted.');
      });
  };

  // The SDK awaits this callback before it calls the model again, so the chunks keep their order.
  const onChunk = ({ chunk: part }: { chunk: TextStreamPart<ToolSet> }) => {
    if (part.type === 'finish' && part.stoppedBy === 'stop-condition') fail(`no answer in ${maxSteps} calls`);
    if (['start', 'start-step', 'finish-step', 'finish', 'error'].includes(part.type)) return;
    if (part.type === 'tool-error' && denied.has(idOf(part.toolCallId)))
      return send({ type: 'tool-output-denied', toolCallId: part.toolCallId });
    const chunk = toUIMessageChunk(part, { tools });
    if (chunk !== undefined) send(chunk);
    if (chunk?.type === 'tool-input-available' && needsApproval(chunk.toolName))
      send({
        type: 'tool-approval-request',
        toolCallId: chunk.toolCallId,
        approvalId: idOf(chunk.toolCallId),
      });
  };

  const durableTools: ToolSet = {};
  for (const [name, { needsApproval: _, contextSchema: __, ...tool }] of Object.entries(tools))
    durableTools[name] = { ...tool, execute: tool.execute && execute.bind(null, name) } as Tool;

  send({ type: 'start', messageId });
  try {
    // In a scope, a cancellation reaches all parallel tools, and no later one can begin.
    await scope('loop', async () => {
      const history = await step('messages', messages);
      const { finishReason } = streamText({
        ...settings,
        model: wrapLanguageModel({ model, middleware: { wrapStream } }),
        tools: durableTools,
        // A model refuses a call without its result, which a stopped answer can have.
        messages: await convertToModelMessages(history, { tools, ignoreIncompleteToolCalls: true }),
        stopWhen: [isStepCount(maxSteps), () => outcome === 'stopped'],
        maxRetries: 0, // The step retries.
        onChunk,
        onError: ({ error }) => fail(error),
      });
      // Do not read the result's streams: Node.js closes them in `process.nextTick()`, which makes a
      // body stuck.
      await finishReason.then(undefined, fail);
    });
  } catch (error) {
    if (!(error instanceof TaskCancelledError)) throw error;
    outcome = 'stopped';
  }
  send({ type: 'finish', messageMetadata: { outcome } });

  let answer!: Message;
  for await (answer of readUIMessageStream<Message>({ stream: streamOf(chunks), terminateOnError: true }));
  return answer;
}

/** One attempt of the model's step. After a cancellation, it returns what the model has said so far. */
async function askModel(
  model: Model,
  request: Request,
  signal: AbortSignal,
  show: (part: TextStreamPart<ToolSet>) => void,
): Promise<{ parts: ModelPart[]; isStopped: boolean }> {
  const parts: ModelPart[] = [];
  const silence = new AbortController();
  const timer = setTimeout(() => silence.abort(new Error('the model has been silent too long')), TIMEOUT_MS);
  const abortSignal = AbortSignal.any([signal, silence.signal]);
  show({ type: 'reset-step' });
  try {
    signal.throwIfAborted();
    const { stream } = await model.doStream({ ...request, abortSignal });
    for await (const part of stream.pipeThrough(new TransformStream<ModelPart, ModelPart>(), {
      signal: abortSignal,
    })) {
      timer.refresh();
      if (part.type === 'error') throw part.error;
      if (LIVE.test(part.type))
        show({ ...part, text: 'delta' in part && part.delta } as TextStreamPart<ToolSet>);
      append(parts, part);
    }
    if (!parts.some(({ type }) => type === 'finish')) throw new Error('the reply has broken off');
    return { parts, isStopped: false };
  } catch (error) {
    if (signal.reason instanceof TaskCancelledError) return { parts, isStopped: true };
    // A `ReplyError` ends the retries, which cannot mend a wrong key or a prompt that is too long.
    if (APICallError.isInstance(error) && !error.isRetryable && (error.statusCode ?? 0) >= 400)
      throw new ReplyError(error.message);
    throw error;
  } finally {
    clearTimeout(timer);
  }
}

/** Adds a part to a reply. Deltas are joined, so that a long reply is quick to store and to replay. */
function append(parts: ModelPart[], part: ModelPart): void {
  const last = parts.at(-1);
  if (last?.type === part.type && 'delta' in last && 'delta' in part && last.id === part.id)
    parts[parts.length - 1] = {
      ...part,
      delta: last.delta + part.delta,
      providerMetadata: part.providerMetadata ?? last.providerMetadata,
    };
  // With one id, two calls would share one approval.
  else if (
    part.type === 'tool-call' &&
    parts.some((p) => p.type === part.type && p.toolCallId === part.toolCallId)
  )
    parts.push({ ...part, toolCallId: generateId() });
  else parts.push(part);
}

/** One attempt of a tool's step. It returns the output as the model sees it, because JSON can be stored. */
async function runTool(
  tool: Tool,
  input: unknown,
  call: ToolExecutionOptions<unknown>,
  context: StepContext,
) {
  let output = await tool.execute!(input, { ...call, context, abortSignal: context.signal });
  // The last value of a generator is its output.
  if (Symbol.asyncIterator in Object(output)) output = (await Array.fromAsync(output)).at(-1);
  return JSON.parse(JSON.stringify(output ?? null)) as unknown;
}

const streamOf = <T>(items: T[]) =>
  new ReadableStream<T>({
    start(controller) {
      for (const item of items) controller.enqueue(item);
      controller.close();
    },
  });
