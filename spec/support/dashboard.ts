import { randomBytes } from 'node:crypto';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { type IncomingHttpHeaders, request } from 'node:http';
import { fileURLToPath } from 'node:url';
import { type RolldownOptions as Config, rolldown } from 'rolldown';
import { expect } from 'vitest';
import type { Node } from '../../src/index.ts';
import type { ProcessList, Snapshot } from '../../src/tools/admin/dashboard/messages.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));

/** Builds the page of the dashboard from its sources, and puts it where `npm run build` puts it. */
export async function buildDashboard(): Promise<void> {
  const { dashboard } = (await import(`${ROOT}rolldown.config.js`)) as { dashboard: Config };
  const { output, ...config } = dashboard;
  const built = await rolldown({ ...config, cwd: ROOT, logLevel: 'silent' });
  const { output: files } = await built.generate(output as object);
  await built.close();
  const page = files.find(({ fileName }) => fileName === 'dashboard.html');
  if (page?.type !== 'asset') throw new Error('the build has made no dashboard.html');
  mkdirSync(`${ROOT}dist`, { recursive: true });
  // Another test may read the file at this moment, so it is replaced as a whole.
  const temporary = `${ROOT}dist/dashboard-${randomBytes(4).toString('hex')}.tmp`;
  writeFileSync(temporary, page.source);
  renameSync(temporary, `${ROOT}dist/dashboard.html`);
}

export interface Response {
  readonly status: number | undefined;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

/** Sends a GET request, or a POST request if there is a `body`. `fetch` cannot set the header `Host`. */
export function httpRequest(
  url: URL | string,
  headers: Readonly<Record<string, string>> = {},
  body?: string,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    const method = body === undefined ? 'GET' : 'POST';
    const sent = request(url, { method, headers, agent: false }, async (response) => {
      let text = '';
      for await (const chunk of response.setEncoding('utf8')) text += chunk;
      resolve({ status: response.statusCode, headers: response.headers, text });
    });
    sent.on('error', reject).end(body);
  });
}

export const tokenOf = ({ adminUrl }: Pick<Node, 'adminUrl'>): string =>
  new URL(adminUrl!).searchParams.get('token')!;

export function apiUrl(
  node: Pick<Node, 'adminUrl'>,
  path: string,
  query: Readonly<Record<string, string>> = {},
): URL {
  const url = new URL(`api/${path}`, node.adminUrl);
  url.search = String(new URLSearchParams({ ...query, token: tokenOf(node) }));
  return url;
}

export async function ask<T>(
  node: Node,
  path: string,
  query: Readonly<Record<string, string>> = {},
): Promise<T> {
  const { status, text } = await httpRequest(apiUrl(node, path, query));
  expect({ status, text }).toMatchObject({ status: 200 });
  return JSON.parse(text) as T;
}

/** Yields the events that the dashboard sends to its page, as text. Ends the request when the caller leaves the loop. */
export async function* eventsOf(url: URL | string): AsyncGenerator<string, void> {
  const stop = new AbortController();
  const response = await fetch(url, { signal: stop.signal });
  let text = '';
  try {
    for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
      text += chunk;
      const events = text.split('\n\n');
      text = events.pop()!;
      yield* events;
    }
  } finally {
    stop.abort();
  }
}

/** Reads the live data until `wanted` returns true for a snapshot, and returns this snapshot. */
export async function follow(
  node: Pick<Node, 'adminUrl'>,
  wanted: (snapshot: Snapshot) => boolean,
): Promise<Snapshot> {
  for await (const event of eventsOf(apiUrl(node, 'live'))) {
    if (!event.startsWith('data: ')) continue;
    const snapshot = JSON.parse(event.slice('data: '.length)) as Snapshot;
    if (wanted(snapshot)) return snapshot;
  }
  throw new Error('the live data has ended');
}

/** Checks what the dashboard shows of all processes of a node. */
export async function expectNoSecret(node: Node, peer: string, secrets: readonly string[]): Promise<void> {
  const query = { all: 'true', sort: 'memory', node: peer };
  const { lines } = await ask<ProcessList>(node, 'processes', query);
  expect(lines.length).toBeGreaterThan(10);
  for (const line of lines) {
    if (!('process' in line)) continue;
    const { text } = await httpRequest(apiUrl(node, 'process', { node: peer, pid: line.process.pid }));
    for (const secret of secrets) expect(text).not.toContain(secret);
  }
}
