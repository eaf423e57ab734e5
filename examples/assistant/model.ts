/** Asks a model through the streaming HTTP interface that most providers have: `/chat/completions`. */

export interface Message {
  readonly role: 'user' | 'assistant';
  readonly content: string;
}

const { MODEL_URL = 'http://localhost:8100/v1', MODEL = 'parrot', MODEL_KEY = 'none' } = process.env;

export async function* askModel(messages: readonly Message[], signal: AbortSignal): AsyncGenerator<string> {
  const response = await fetch(`${MODEL_URL}/chat/completions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', authorization: `Bearer ${MODEL_KEY}` },
    body: JSON.stringify({ model: MODEL, messages, stream: true }),
    signal,
  });
  if (!response.ok) throw new Error(`${MODEL_URL} has answered with ${response.status}`);
  let rest = '';
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + chunk).split(/\r?\n/);
    rest = lines.pop()!;
    for (const line of lines) {
      if (line === 'data: [DONE]') return;
      const text = line.startsWith('data: ') && JSON.parse(line.slice(6)).choices[0]?.delta.content;
      if (text) yield text;
    }
  }
  throw new Error(`the answer of ${MODEL_URL} has ended early`);
}
