/** Asks a model through the streaming HTTP interface that most providers have: `/chat/completions`. */
import { TOOLS } from './tools.ts';

interface ToolCall {
  id: string;
  type: 'function';
  function: { name: string; arguments: string };
}

export interface Message {
  role: 'user' | 'assistant' | 'tool';
  content: string;
  tool_calls?: ToolCall[];
  tool_call_id?: string;
}

const { MODEL_URL = 'http://localhost:8100/v1', MODEL = 'parrot', MODEL_KEY = 'none' } = process.env;

/** Gives each piece of text to `onText`, and returns the whole reply, with at most one call of a tool. */
export async function askModel(
  messages: readonly Message[],
  signal: AbortSignal,
  onText: (text: string) => void,
): Promise<Message> {
  const response = await fetch(`${MODEL_URL}/chat/completions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', authorization: `Bearer ${MODEL_KEY}` },
    body: JSON.stringify({ model: MODEL, messages, tools: TOOLS, parallel_tool_calls: false, stream: true }),
    signal,
  });
  if (!response.ok) throw new Error(`${MODEL_URL} has answered with ${response.status}`);
  const reply: Message = { role: 'assistant', content: '' };
  let rest = '';
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + chunk).split(/\r?\n/);
    rest = lines.pop()!;
    for (const line of lines) {
      if (line === 'data: [DONE]') return reply;
      if (!line.startsWith('data: ')) continue;
      const { content, tool_calls } = JSON.parse(line.slice(6)).choices[0]?.delta ?? {};
      if (content) {
        reply.content += content;
        onText(content);
      }
      // The first piece of a call has its id and name. The arguments come in pieces, like the text.
      for (const { index, id, function: piece } of tool_calls ?? []) {
        if (index > 0) continue;
        reply.tool_calls ??= [{ id, type: 'function', function: { name: piece.name, arguments: '' } }];
        reply.tool_calls[0]!.function.arguments += piece.arguments ?? '';
      }
    }
  }
  throw new Error(`the answer of ${MODEL_URL} has ended early`);
}
