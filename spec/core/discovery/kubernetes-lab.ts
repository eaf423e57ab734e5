import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createPlainServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { mayPass } from '../../../src/core/discovery/failures.ts';
import { type KubernetesOptions, kubernetes, type StrategyContext } from '../../../src/index.ts';
import { Authority } from '../../support/certificates.ts';
import { world } from './virtual.ts';

export const SHOP = { selector: 'app=shop', basename: 'shop' };
export const TOKEN = 'first.secret.token';
/** Longer than the pause between two warnings, so each failure is logged. */
const INTERVAL_MS = 60_000;
const REQUEST_TIMEOUT_MS = 15_000;
export const authority = new Authority();
const certificate = authority.issue({ hosts: ['127.0.0.1', '::1'] });

export type Answer = (response: ServerResponse, request: IncomingMessage) => void;

export const json =
  (body: unknown, status = 200): Answer =>
  (response) =>
    response.writeHead(status).end(JSON.stringify(body));
export const page = (items: readonly unknown[], next?: string) =>
  json({ metadata: { continue: next }, items });
export const pod = (podIP?: string, more: { status?: object; spec?: object; metadata?: object } = {}) => ({
  metadata: { namespace: 'prod', ...more.metadata },
  spec: { ...more.spec },
  status: { phase: 'Running', podIP, ...more.status },
});

export interface Setup extends Partial<KubernetesOptions> {
  readonly host?: string;
  readonly plain?: boolean;
  readonly certificate?: { cert: string; key: string };
  /** Files of the service account. Undefined: the file is missing. */
  readonly files?: Record<string, string | undefined>;
}

/** Runs the strategy as in a pod, with a virtual clock, against a server that gives the answers of the test. */
export async function lab(setup: Setup = {}) {
  const {
    host = '127.0.0.1',
    plain,
    certificate: shown = certificate,
    files,
    interval = INTERVAL_MS,
    ...options
  } = setup;
  const folder = mkdtempSync(join(tmpdir(), 'beamish-account-'));
  const write = (name: string, text: string) => writeFileSync(join(folder, name), text);
  const all = { token: `${TOKEN}\n`, 'ca.crt': authority.cert, namespace: 'prod', ...files };
  for (const [name, text] of Object.entries(all)) if (text !== undefined) write(name, text);

  let answers: Answer[] = [];
  const requests: { path: string; query: Record<string, string>; authorization: string | undefined }[] = [];
  const serve = (request: IncomingMessage, response: ServerResponse) => {
    const { pathname: path, searchParams } = new URL(request.url!, 'http://api');
    const { authorization } = request.headers;
    requests.push({ path, query: Object.fromEntries(searchParams), authorization });
    (answers.length > 1 ? answers.shift()! : answers[0]!)(response, request);
  };
  const server = plain ? createPlainServer(serve) : createServer(shown, serve);
  await once(server.listen(0, host), 'listening');
  const { port } = server.address() as AddressInfo;

  const { clock, env, lines, ...parts } = world();
  const variables: Record<string, string> = {
    KUBERNETES_SERVICE_HOST: host,
    KUBERNETES_SERVICE_PORT: String(port),
  };
  let ended = () => {};
  /** After each look-up. */
  const pauses: number[] = [];
  const setTimeout = clock.setTimeout.bind(clock);
  clock.setTimeout = (fn, delayMs) => {
    if (delayMs !== REQUEST_TIMEOUT_MS && delayMs >= interval) {
      pauses.push(delayMs);
      ended();
    }
    return setTimeout(fn, delayMs);
  };
  const events: string[] = [];
  /** For each failure: whether a starting node would go on waiting. */
  const holds: boolean[] = [];
  const context: Partial<StrategyContext> = {
    ...parts,
    env: {
      ...env,
      resolver: { ...env.resolver, lookup: async () => [] },
      host: { ...env.host, variable: (name) => variables[name] },
    },
    self: { name: 'shop@10.0.0.1', port: 1, creation: 1 },
    topology: 'pods',
    peers: () => [],
    firstLookup: () => ({
      isAwaited: () => false,
      failed: (error) => holds.push(mayPass(error)),
      answered() {},
    }),
    names: async (host) => ['shop-1', 'office'].map((name) => ({ name: `${name}-of-${host}`, port: 1 })),
    isHidden: async () => false,
    found: (name) => void events.push(name),
    gone: (name) => void events.push(`gone ${name}`),
    ignored: (name, reason) => void events.push(`ignored ${name}: ${reason}`),
  };
  const strategy = kubernetes({
    ...SHOP,
    serviceAccountPath: folder,
    interval,
    ...(plain && { server: `http://${host}:${port}/clusters/one/` }),
    ...options,
  });
  let handle: Awaited<ReturnType<typeof strategy.start>> | undefined;
  onTestFinished(async () => {
    await handle?.stop();
    server.close().closeAllConnections();
    rmSync(folder, { recursive: true });
  });

  /** Lets one look-up happen, and returns what it has reported and logged. The last answer repeats. */
  async function look(...given: Answer[]): Promise<string[]> {
    answers = given;
    const done = new Promise<void>((resolve) => {
      ended = resolve;
    });
    if (handle === undefined) handle = await strategy.start(context as StrategyContext);
    else await clock.advance(pauses.at(-1)!);
    await done;
    // The names of hosts follow in later promise callbacks.
    await new Promise(setImmediate);
    return [...events.splice(0), ...lines.splice(0).map(({ message }) => message)];
  }
  return { look, requests, pauses, holds, write, folder, clock, lines, stop: () => handle?.stop() };
}

export const failure = (text: string) => expect.stringContaining(text);
