/** Stands in for a model, so that the example needs no account. For the word "mail", it calls the tool. */
import { generateId, simulateReadableStream } from 'ai';
import type { Model } from './agent.ts';

const ANSWER = `I am a stand-in for a model, and I answer slowly so that you can **try to interrupt me**.

### While I write

1. Refresh this page. I go on where I was.
2. Open the same address in a second window. It shows the same words.
3. End the server with \`kill -9\`, and start it again. I begin this answer anew, and nothing appears twice.

### Why it works

| Part | Job |
|---|---|
| Entity | stores the conversation |
| Task | runs each turn, also when no browser is open |
| Feed | brings each chunk to each window, once and in order |

The browser needs one hook:

\`\`\`js
const { messages, sendMessage } = useChat({ transport });
\`\`\`

Next, ask me to *send a mail*. I will wait for your approval, for up to a day.`;

const say = (text: string) => [
  { type: 'text-start', id: 'text' } as const,
  ...text.split(/(?<= )/).map((delta) => ({ type: 'text-delta', id: 'text', delta }) as const),
  { type: 'text-end', id: 'text' } as const,
];

const callTool = (text: string) =>
  ({
    type: 'tool-call',
    toolCallId: generateId(),
    toolName: 'sendMail',
    input: JSON.stringify({ to: 'team@example.com', text }),
  }) as const;

const FINISH = {
  type: 'finish',
  finishReason: { unified: 'stop', raw: undefined },
  usage: {
    inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
    outputTokens: { total: 0, text: 0, reasoning: 0 },
  },
} as const;

export const standIn: Model = {
  specificationVersion: 'v4',
  provider: 'example',
  modelId: 'stand-in',
  supportedUrls: {},
  doGenerate: () => Promise.reject(new Error('The stand-in only streams. Use streamText().')),
  async doStream({ prompt }) {
    const [last] = prompt.at(-1)?.content ?? [];
    const reply = () => {
      if (typeof last !== 'object') return say(ANSWER);
      if (last.type === 'tool-result')
        return say(last.output.type === 'text' ? 'Done. Anything else?' : 'All right, I have sent nothing.');
      if (last.type === 'text' && /mail/i.test(last.text))
        return [...say('Here is the mail. It needs your approval.'), callTool(last.text)];
      return say(ANSWER);
    };
    return { stream: simulateReadableStream({ chunks: [...reply(), FINISH], chunkDelayInMs: 120 }) };
  },
};
