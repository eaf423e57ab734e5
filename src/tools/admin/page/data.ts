/** Gets the page's data, from the server or from a recorded run, and gives it to the components as hooks. */
import { useEffect, useRef, useState } from 'preact/hooks';
import {
  type History,
  longer,
  type MessageBatch,
  type NodeFinding,
  type Opening,
  OWN_ERROR,
  SHOWN_MESSAGES,
  type Snapshot,
  type TracedMessage,
} from '../dashboard/messages.ts';
import type { Query, Source } from './source.ts';
import { takeToken } from './token.ts';

/** The token is never part of an address, because proxies write addresses to their logs. */
const HEADERS = { 'x-beamish-token': takeToken() };

let source: Source | undefined;

/** Makes a recording answer the page's questions, instead of the server. Call it before the page is drawn. */
export function answerFrom(recording: Source): void {
  source = recording;
}

export const isRecorded = (): boolean => source !== undefined;

/** The address is relative, so that the page also works below a path of a proxy. */
const addressOf = (path: string, query: Query = {}): string => `api/${path}?${new URLSearchParams(query)}`;

const NO_ANSWER = 'The server of this page does not answer.';

/** An answer with the status of an error. Its `cause` is the status, if the server itself has answered. */
class ErrorAnswer extends Error {}

/** The server has refused the token, so a retry would fail too. */
const isRefusal = (error: unknown): boolean => error instanceof ErrorAnswer && error.cause === 403;

/** Other errors come from `fetch`, or from a body that is not the server's, such as a login page. */
const errorText = (error: unknown): string => (error instanceof ErrorAnswer ? error.message : NO_ANSWER);

/** @throws ErrorAnswer with a sentence for the user, which is never the error page of a proxy */
async function read(address: string, signal: AbortSignal): Promise<Response> {
  const response = await fetch(address, { headers: HEADERS, signal });
  const { ok, status, headers } = response;
  if (ok) return response;
  if (headers.has(OWN_ERROR)) throw new ErrorAnswer(await response.text(), { cause: status });
  if (status === 401 || status === 403)
    throw new ErrorAnswer(`A proxy has refused the request (status ${status}).`);
  throw new ErrorAnswer(
    `The server of this page ${status === 504 ? 'has not answered in time' : 'cannot be reached'} (status ${status}).`,
  );
}

/**
 * Reads a stream of the server's events, which an `EventSource` cannot do with a header.
 * @param onEvent - gets no name for an ordinary event. The event `end` is the last one
 * @param onLost - is called if the stream breaks before that event
 * @returns a function that ends the stream
 */
function listen(
  address: string,
  onEvent: (data: unknown, name: string | undefined) => void,
  onLost: (error?: unknown) => void,
): () => void {
  const stop = new AbortController();
  const readEvents = async (): Promise<void> => {
    const reader = (await read(address, stop.signal)).body!.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      const events = (rest + chunk.value).split('\n\n');
      rest = events.pop()!;
      for (const event of events) {
        const [, name, data] = /^(?:event: (\w+)\n)?data: (.*)/s.exec(event)!;
        onEvent(JSON.parse(data!), name);
        if (name === 'end') return stop.abort();
      }
    }
  };
  const ended = (error?: unknown): void => {
    if (!stop.signal.aborted) onLost(error);
    stop.abort();
  };
  readEvents().then(ended, ended);
  return () => stop.abort();
}

export interface Live {
  readonly snapshot: Snapshot | undefined;
  readonly history: History;
  readonly isConnected: boolean;
  /** Whether the server has refused the token after a restart. Then the page cannot connect again. */
  readonly isRefused: boolean;
  /** Whether the server lets this page change the cluster. */
  readonly canWrite: boolean;
  /** The node that serves this page. Undefined if the command line serves it. */
  readonly server?: string | undefined;
}

const RETRY_MS = 3_000;
/** The server sends a snapshot each second. A hung tunnel or proxy closes nothing. */
const SILENCE_MS = 10_000;

/** Follows the cluster. A page in the background gets nothing, so that the nodes have no work with it. */
export function useLive(): Live {
  const [live, setLive] = useState<Live>({
    snapshot: undefined,
    history: { samples: [], events: [] },
    isConnected: false,
    isRefused: false,
    canWrite: false,
  });
  useEffect(() => {
    let close: (() => void) | undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const lost = (error?: unknown): void => {
      const isRefused = isRefusal(error);
      setLive((old) => ({ ...old, isConnected: false, isRefused }));
      close?.();
      clearTimeout(timer);
      if (!isRefused) timer = setTimeout(follow, RETRY_MS);
    };
    const awaitEvent = (): void => {
      clearTimeout(timer);
      timer = setTimeout(lost, SILENCE_MS);
    };
    const onEvent = (data: unknown, name: string | undefined): void => {
      awaitEvent();
      if (name === 'history') {
        const { canWrite, server, ...history } = data as Opening;
        setLive((old) => ({ ...old, history, canWrite, server, isConnected: true }));
      } else {
        const snapshot = data as Snapshot;
        setLive((old) => ({ ...old, snapshot, history: longer(old.history, snapshot) }));
      }
    };
    const follow = (): void => {
      close?.();
      clearTimeout(timer);
      if (document.hidden) return;
      awaitEvent();
      close = listen(addressOf('live'), onEvent, lost);
    };
    follow();
    document.addEventListener('visibilitychange', follow);
    return () => {
      close?.();
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', follow);
    };
  }, []);
  return live;
}

interface Polled<T> {
  readonly data: T | undefined;
  readonly error: string | undefined;
  /** Whether `data` is the answer to an earlier query. */
  readonly isOld: boolean;
}

interface Answer<T> {
  readonly data?: T | undefined;
  /** The address that `data` is from. */
  readonly from?: string;
  readonly failure?: { readonly from: string; readonly error: string | undefined };
}

const PAUSE_MS = 2_000;
/** The page waits at least this many times as long as the last answer took, so slow questions are rarer. */
const PAUSE_FACTOR = 10;

/** Asks again and again while the page is visible. The old answer stays until a new query has its own. */
export function usePolled<T>(path: string, query: Query = {}): Polled<T> {
  const [{ data, from, failure }, setAnswer] = useState<Answer<T>>({});
  const address = addressOf(path, query);
  useEffect(() => {
    if (source !== undefined)
      return source.watch(path, query, (data, error) =>
        setAnswer({ data: data as T | undefined, from: address, failure: { from: address, error } }),
      );
    const stop = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const ask = async (): Promise<void> => {
      const startMs = performance.now();
      let factor = PAUSE_FACTOR;
      if (!document.hidden) {
        try {
          const response = await read(address, stop.signal);
          setAnswer({ data: (await response.json()) as T, from: address });
        } catch (error) {
          if (stop.signal.aborted) return;
          // Or the error of a timeout would stay for a minute after its cause.
          factor = 1;
          setAnswer((old) => ({ ...old, failure: { from: address, error: errorText(error) } }));
        }
      }
      timer = setTimeout(ask, Math.max(PAUSE_MS, (performance.now() - startMs) * factor));
    };
    void ask();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [address]);
  return {
    data,
    error: failure?.from === address ? failure.error : undefined,
    isOld: data !== undefined && from !== address,
  };
}

/** A request for a change has ended without the server's answer. */
export class LostAnswer extends Error {
  constructor(why: string) {
    super(
      `The change may have been applied: ${why}. Check before you repeat it. This page shows the current state whenever it is connected.`,
    );
  }
}

/**
 * Asks the server for a change of the cluster. `dashboard/actions.ts` lists the actions.
 * @throws Error with a sentence for the user
 */
export async function change<T>(action: string, wish: object): Promise<T> {
  const lost = (): never => {
    throw new LostAnswer('the connection has ended before the answer');
  };
  const response = await fetch(`api/${action}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...HEADERS },
    body: JSON.stringify(wish),
  }).catch(lost);
  if (!response.ok && !response.headers.has(OWN_ERROR))
    throw new LostAnswer(`a proxy or the server has answered with the status ${response.status}`);
  const answer = (await response.json().catch(lost)) as T & { readonly error?: string };
  if (response.ok) return answer;
  throw new Error(answer.error);
}

export interface Followed {
  /** The latest is the first. */
  readonly messages: readonly TracedMessage[];
  readonly skipped: number;
  readonly isReady: boolean;
  /** Why no more messages arrive. */
  readonly end: string | undefined;
}

/** Follows the messages of a process for as long as the component is on the page. */
export function useMessages({ node, pid }: { readonly node: string; readonly pid: string }): Followed {
  const [followed, setFollowed] = useState<Followed>({
    messages: [],
    skipped: 0,
    isReady: false,
    end: undefined,
  });
  useEffect(() => {
    let close: () => void;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const end = (why: string): void => setFollowed((old) => ({ ...old, end: why }));
    const follow = (): void => {
      close = listen(
        addressOf('messages', { node, pid }),
        (data, name) => {
          if (name === 'end') return end(data as string);
          const batch = data as MessageBatch;
          setFollowed(({ messages, skipped }) => ({
            messages: [...batch.messages.toReversed(), ...messages].slice(0, SHOWN_MESSAGES),
            skipped: skipped + batch.skipped,
            isReady: true,
            end: undefined,
          }));
        },
        (error) => {
          end(errorText(error));
          if (!isRefusal(error)) timer = setTimeout(follow, RETRY_MS);
        },
      );
    };
    follow();
    return () => {
      close();
      clearTimeout(timer);
    };
  }, [node, pid]);
  return followed;
}

/** What a person wants to check: the name of a node, a host, or nothing for the machine of the server. */
export interface Question {
  readonly text: string;
}

interface Checked {
  readonly findings: readonly NodeFinding[];
  readonly isRunning: boolean;
  /** Why the checks have ended early. */
  readonly error: string;
}

/** Runs the checks once for each new question. */
export function useChecks(question: Question | undefined): Checked {
  const [checked, setChecked] = useState<Checked>({ findings: [], isRunning: false, error: '' });
  useEffect(() => {
    if (question === undefined) return;
    setChecked({ findings: [], isRunning: true, error: '' });
    const end = (error: string): void =>
      setChecked(({ findings }) => ({ findings, isRunning: false, error }));
    return listen(
      addressOf('check', { node: question.text }),
      (data, name) => {
        if (name === 'end') end(data as string);
        else setChecked((old) => ({ ...old, findings: [...old.findings, data as NodeFinding] }));
      },
      (error) => end(errorText(error)),
    );
  }, [question]);
  return checked;
}

const SETTLED_MS = 200;

/** Returns the value once it has stopped changing, so that the page does not ask after each typed letter. */
export function useSettled(value: string): string {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), SETTLED_MS);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

export function useWidth(): readonly [ref: { current: HTMLDivElement | null }, width: number] {
  const ref = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(entry?.contentRect.width ?? 0));
    observer.observe(ref.current!);
    return () => observer.disconnect();
  }, []);
  return [ref, width];
}
