/** Tests conversations with a scripted model. Most tests are simulations, in which a day passes in a moment. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { APICallError, readUIMessageStream, simulateReadableStream, type UIMessageChunk } from 'ai';
import { memory, type Node, ReplyError, startNode } from 'beamish';
import { explore, remote, SimCluster } from 'beamish/testing';
import type { Model } from './agent.ts';
import { conversationWith, type Message } from './conversation.ts';
import { standIn } from './stand-in.ts';
import { type Tools, tools } from './tools.ts';

type Request = Parameters<Model['doStream']>[0];
type Reply = (request: Request) => Iterable<object> | AsyncIterable<object>;
type Execute = (text: string, key: string, signal: AbortSignal) => unknown;

const FINISH = {
  type: 'finish',
  finishReason: { unified: 'stop' },
  usage: { inputTokens: {}, outputTokens: {} },
};
const begin = (...words: string[]) => [
  { type: 'text-start', id: 'text' },
  ...words.map((delta) => ({ type: 'text-delta', id: 'text', delta })),
];
const say = (...words: string[]) => [...begin(...words), { type: 'text-end', id: 'text' }, FINISH];
const mail = (text: unknown, toolCallId = String(text)) => ({
  type: 'tool-call',
  toolCallId,
  toolName: 'sendMail',
  input: JSON.stringify({ to: 'ada@example.com', text }),
});
/** Calls the tools in reply to a question, and ends the turn after their results. */
const calling =
  (...calls: object[]): Reply =>
  ({ prompt }) =>
    prompt.at(-1)?.role === 'user' ? [...calls, FINISH] : say('Done', '.');
const refusal = (statusCode: number) =>
  new APICallError({ message: `status ${statusCode}`, url: '', requestBodyValues: {}, statusCode });
const never = () => new Promise<never>(() => {});

/** Returns a conversation with a scripted model and tool, and the requests that the model has got. */
function scripted(reply: Reply, execute: Execute = () => 'Sent.') {
  const requests: Request[] = [];
  const model: Model = {
    ...standIn,
    async doStream(request) {
      requests.push(request);
      const parts = (async function* () {
        yield* reply(request);
      })();
      const pull = async (controller: ReadableStreamDefaultController) => {
        const { done, value } = await parts.next();
        return done ? controller.close() : controller.enqueue(value);
      };
      return { stream: new ReadableStream({ pull }) };
    },
  };
  const run: Tools['sendMail']['execute'] = ({ text }, { context, abortSignal }) =>
    execute(text, context.idempotencyKey, abortSignal!) as Promise<string>;
  const Conversation = conversationWith(model, { sendMail: { ...tools.sendMail, execute: run } } as Tools);
  const open = (node: Node) => node.client(Conversation('chat'), { retry: true, timeout: 600_000 });
  return { Conversation, open, requests };
}
type Chat = ReturnType<ReturnType<typeof scripted>['open']>;

const summaryOf = ({ parts, metadata }: Message) => [
  ...parts.flatMap((part) => {
    if (part.type === 'text') return part.text;
    return 'toolCallId' in part ? `${part.state} ${(part.input as { text?: string })?.text}` : [];
  }),
  metadata?.outcome,
];

/** Reads the answer as a browser does, and returns it. `onChunk` plays the user. */
async function read(chat: Chat, onChunk: (chunk: UIMessageChunk) => unknown = () => {}) {
  const chunks: UIMessageChunk[] = [];
  for await (const chunk of chat.answer()) {
    chunks.push(chunk);
    if (chunk.type === 'finish') break;
    await onChunk(chunk);
  }
  const stream = simulateReadableStream({ chunks, initialDelayInMs: null, chunkDelayInMs: null });
  return (await Array.fromAsync(readUIMessageStream<Message>({ stream, terminateOnError: true }))).at(-1)!;
}

/** Returns the summary of the answer, which must be the same in the feed and in the history. */
async function follow(chat: Chat, onChunk?: (chunk: UIMessageChunk) => unknown) {
  const shown = summaryOf(await read(chat, onChunk));
  assert.deepEqual(summaryOf((await Array.fromAsync(chat.messages(0))).at(-1)!), shown);
  return shown;
}

const allowing =
  (chat: Chat, ...denied: string[]) =>
  (chunk: UIMessageChunk) =>
    chunk.type === 'tool-approval-request' &&
    chat.decide(chunk.approvalId, !denied.includes(chunk.toolCallId));

/** Asks a question on a simulated node. */
async function simulate(t: TestContext, reply: Reply, execute?: Execute) {
  const { Conversation, open, requests } = scripted(reply, execute);
  // A strict simulation refuses the clock in a body, and the SDK reads the clock for its statistics.
  const cluster = new SimCluster({ seed: 1, strict: false });
  t.after(() => cluster.dispose());
  const errors = t.mock.method(console, 'error', () => {});
  const node = await cluster.start('app', { entities: [Conversation], storage: memory(), log: 'silent' });
  const chat = open(node);
  const run = <T>(work: PromiseLike<T>) => cluster.run(Promise.resolve(work), { withinMs: 3_600_000 });
  await run(chat.ask('first', 'Hello?'));
  const restart = async () => open(await cluster.restart(node.name));
  const lastPrompt = () => JSON.stringify(requests.at(-1)!.prompt);
  return { chat, cluster, errors, lastPrompt, requests, restart, run };
}

test('a crash at any commit sends each allowed mail under one key, and shows no text twice', async () => {
  await explore(
    () => {
      const sent = new Map<string, string>();
      const service = remote({ send: (text: string, key: string) => void sent.set(key, text) });
      // A model that is asked again chooses other ids.
      const reply: Reply = (request) =>
        calling(mail('one', crypto.randomUUID()), mail('two', crypto.randomUUID()), mail('no'))(request);
      const { Conversation, open } = scripted(reply, (text, key) => service.send(text, key));
      return {
        entities: [Conversation],
        client: async (node) => {
          const chat = open(node);
          await chat.ask('first', 'Hello?');
          return summaryOf(await read(chat, allowing(chat, 'no')));
        },
        check: (_node, result) => {
          assert.deepEqual([...sent.values()].sort(), ['one', 'two']);
          const calls = ['output-available one', 'output-available two', 'output-denied no'];
          assert.deepEqual(result, [...calls, 'Done.', 'done']);
        },
      };
    },
    { seeds: 2, search: 'basic', strict: false },
  );
});

test('a restart between the model and its tool keeps the reply and the request for approval', async (t) => {
  const { chat, cluster, requests, restart, run } = await simulate(t, calling(mail('one')));
  let approvalId = '';
  read(chat, (chunk) => (approvalId = 'approvalId' in chunk ? chunk.approvalId : '')).catch(() => {});
  await cluster.advance(1_000);
  const id = approvalId;
  const next = await restart();
  await run(next.decide(id, true));
  assert.deepEqual(await run(follow(next)), ['output-available one', 'Done.', 'done']);
  assert.equal(requests.length, 2);
});

test('parallel tools keep their results in a replay, and only the unfinished one runs again', async (t) => {
  const runs: string[] = [];
  const execute: Execute = (text) => (runs.push(text) === 1 ? never() : `${text} is sent`);
  const { chat, cluster, lastPrompt, restart, run } = await simulate(
    t,
    calling(mail('a'), mail('b')),
    execute,
  );
  read(chat, allowing(chat)).catch(() => {});
  await cluster.advance(1_000);
  const answer = await run(follow(await restart()));
  assert.deepEqual(answer, ['output-available a', 'output-available b', 'Done.', 'done']);
  assert.deepEqual(runs, ['a', 'b', 'a']);
  assert.match(lastPrompt(), /"toolCallId":"a"[^}]*a is sent.*"toolCallId":"b"[^}]*b is sent/);
});

test('a tool that throws has three attempts, and the model learns no details of the server', async (t) => {
  const keys: string[] = [];
  const { chat, lastPrompt, run } = await simulate(t, calling(mail('bug'), mail('full')), (text, key) => {
    keys.push(key);
    throw text === 'bug' ? new Error('wrong password hunter2') : new ReplyError('The mailbox is full.');
  });
  const answer = await run(follow(chat, allowing(chat)));
  assert.deepEqual(answer, ['output-error bug', 'output-error full', 'Done.', 'done']);
  assert.deepEqual([keys.length, new Set(keys).size], [4, 2]);
  assert.match(lastPrompt(), /has not finished.*The mailbox is full/);
  assert.doesNotMatch(lastPrompt() + JSON.stringify(await run(read(chat))), /hunter2/);
});

test('a tool may return an instance of a class, or be a generator', async (t) => {
  const generate = async function* () {
    yield* ['early', 'final'];
  };
  const execute: Execute = (text) => (text === 'a' ? new URL('mailto:ada') : generate());
  const { chat, lastPrompt, run } = await simulate(t, calling(mail('a'), mail('b')), execute);
  await run(follow(chat, allowing(chat)));
  assert.match(lastPrompt(), /"value":"mailto:ada".*"value":"final"/);
});

test('an invalid call needs no approval, and goes back to the model', async (t) => {
  const { chat, run } = await simulate(t, calling(mail(7)), () => assert.fail());
  assert.deepEqual(await run(follow(chat)), ['output-error 7', 'Done.', 'done']);
});

for (const [problem, attempts, reply] of [
  ['answers 500', 3, () => assert.fail(refusal(500))],
  ['answers 401', 1, () => assert.fail(refusal(401))],
  ['sends an error in its stream', 3, () => [...begin('Half'), { type: 'error', error: refusal(529) }]],
  ['breaks off', 3, () => begin('Half')],
  ['stays silent', 3, () => ({ [Symbol.asyncIterator]: () => ({ next: never }) })],
] as [string, number, Reply][])
  test(`if the provider ${problem}, the turn fails at attempt ${attempts}`, async (t) => {
    const { chat, errors, requests, run } = await simulate(t, reply);
    assert.equal((await run(read(chat))).metadata?.outcome, 'failed');
    assert.deepEqual([requests.length, errors.mock.callCount()], [attempts, 1]);
    await run(chat.ask('second', 'Again?'));
  });

test('a retry replaces the text of the failed attempt', async (t) => {
  const replies = [begin('Half'), say('Whole')];
  const { chat, run } = await simulate(t, () => replies.shift()!);
  assert.deepEqual(await run(follow(chat)), ['Whole', 'done']);
});

test('calls with one id need an approval each, and the loop ends after ten replies', async (t) => {
  const sent: string[] = [];
  const reply = () => [mail('a', 'same'), mail('b', 'same'), FINISH];
  const { chat, requests, run } = await simulate(t, reply, (text) => void sent.push(text));
  let first: string | undefined;
  const answer = follow(chat, async (chunk) => {
    if (chunk.type !== 'tool-approval-request') return;
    first ??= chunk.approvalId;
    await chat.decide(first, true);
    await chat.decide(chunk.approvalId, false);
  });
  assert.equal((await run(answer)).at(-1), 'failed');
  assert.deepEqual([sent, requests.length], [['a'], 10]);
});

test('a request for approval counts as denied after a day', async (t) => {
  const { chat, cluster, run } = await simulate(t, calling(mail('one')));
  await cluster.advance(86_401_000);
  assert.deepEqual(await run(follow(chat)), ['output-denied one', 'Done.', 'done']);
});

test('a stop in a stream aborts the request, and keeps the text', async (t) => {
  const { chat, lastPrompt, requests, run } = await simulate(t, async function* () {
    yield* begin('Grind');
    await never();
  });
  const answer = await run(follow(chat, ({ type }) => type === 'text-delta' && chat.stop()));
  assert.deepEqual(answer, ['Grind', 'stopped']);
  assert.deepEqual(
    requests.map(({ abortSignal }) => abortSignal?.aborted),
    [true],
  );
  await run(chat.ask('second', 'And then?'));
  await run(read(chat, ({ type }) => type === 'text-delta' && chat.stop()));
  assert.match(lastPrompt(), /Hello.*Grind.*And then/);
});

test('a stop ends the loop, and the next turn knows what each tool has done', async (t) => {
  const calls = calling(mail('finishes'), mail('aborts'), mail('waits'));
  const { chat, cluster, lastPrompt, requests, run } = await simulate(t, calls, (text, _key, signal) =>
    sleep(5_000, 'Sent.', text === 'aborts' ? { signal } : {}),
  );
  const allow = allowing(chat);
  const answer = follow(
    chat,
    (chunk) => 'toolCallId' in chunk && chunk.toolCallId !== 'waits' && allow(chunk),
  );
  await cluster.advance(1_000);
  await run(chat.stop());
  const states = ['output-available finishes', 'output-error aborts', 'output-denied waits'];
  assert.deepEqual(await run(answer), [...states, 'stopped']);
  assert.equal(requests.length, 1);
  await run(chat.ask('second', 'Well?'));
  await cluster.advance(1_000);
  assert.match(lastPrompt(), /Sent\..*may have acted.*denied.*Well/);
});

test('a stop right after the question still ends the turn with an answer', async (t) => {
  const { chat, run } = await simulate(t, () => say('Hi'));
  await run(follow(chat));
  await run(Promise.all([chat.ask('second', 'Never mind.'), chat.stop()]));
  assert.deepEqual(await run(follow(chat)), ['stopped']);
});

test('a long history stays whole, and the model gets its last 25 turns', async (t) => {
  const { chat, requests, run } = await simulate(t, () => say('Hi'));
  for (let turn = 1; turn <= 30; turn++) {
    await run(read(chat));
    await run(chat.ask(`id-${turn}`, `Question ${turn}`));
  }
  await run(read(chat));
  const { prompt } = requests.at(-1)!;
  assert.equal(prompt.length, 51);
  assert.match(JSON.stringify(prompt[0]), /Question 5"/);
  assert.equal((await run(Array.fromAsync(chat.messages(0)))).length, 62);
  await assert.rejects(run(chat.ask('first', 'Hello?')), /needs a new id/);
});

// A real node is less patient with a body than a simulation, so run this test after each upgrade of the SDK.
test('a real, strict node runs, stops and fails turns without a warning', async (t) => {
  let reply = calling(mail('one'), mail('two'));
  const { Conversation } = scripted((request) => reply(request));
  const warnings: string[] = [];
  const note = (line: string) => {
    warnings.push(line);
    t.diagnostic(line);
    void node.stop(); // A stuck task would keep the test waiting.
  };
  const log = { debug() {}, info() {}, warn: note, error: note };
  const node: Node = await startNode({ entities: [Conversation], storage: memory(), strict: true, log });
  t.after(() => node.stop());
  const chat = node.client(Conversation('chat'));
  await chat.ask('first', 'Hello?');
  const allowed = await follow(chat, allowing(chat, 'two'));
  assert.deepEqual(allowed, ['output-available one', 'output-denied two', 'Done.', 'done']);
  await chat.ask('second', 'Again?');
  const stopped = await follow(chat, ({ type }) => type === 'tool-approval-request' && chat.stop());
  assert.deepEqual(stopped, ['output-denied one', 'output-denied two', 'stopped']);
  reply = async function* () {
    yield* begin('Grind');
    await never();
  };
  await chat.ask('third', 'Coffee?');
  assert.deepEqual(await follow(chat, ({ type }) => type === 'text-delta' && chat.stop()), [
    'Grind',
    'stopped',
  ]);
  t.mock.method(console, 'error', () => {});
  reply = () => assert.fail(refusal(401));
  await chat.ask('fourth', 'Tea?');
  assert.deepEqual(await follow(chat), ['failed']);
  assert.deepEqual(warnings, []);
});
