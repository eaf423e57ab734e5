/** The calls of one browser: it checks each, and makes it. */

import { hash } from 'node:crypto';
import { CallTimeoutError, ReplyError } from '../../core/errors.ts';
import { type CallContext, inContext } from '../../core/platform/call-context.ts';
import type { TraceContext } from '../../core/platform/tracing.ts';
import {
  type AnyDestination,
  AWAIT_RUN,
  awaitArgs,
  type Caller,
  type Deadline,
  deadlineAfter,
  describeDestination,
  describeThrown,
  EntityAddress,
  isHandle,
  isHookError,
  Once,
  PASSES_RUNS,
  ticketIn,
} from '../../core/process/index.ts';
import type { Tuple } from '../../core/term/tuple.ts';
import { type Failure, type Marks, toJson } from '../browser/protocol.ts';
import { inTime } from './admission.ts';
import { FailedCheck, NO_METHOD, NO_STATE, OVERLOAD, Refusal, tooFast, tooManyCalls } from './failures.ts';
import { type CallMessage, read } from './messages.ts';
import { fullKeyOf } from './options.ts';
import type { Page } from './page.ts';
import { Runs } from './runs.ts';
import { parse } from './schemas.ts';
import { Turns } from './turns.ts';

/** The calls of a page that has left still run, so that its last click is not lost. */
const LEFT_MS = 5_000;
/** A cancelled call frees its place at once, but its check runs on. A user may have so many of those. */
const SPARE_CHECKS = 200;
const MARKS: readonly string[] = [
  'leftMs',
  'round',
  'ageMs',
  'lingers',
  'isResume',
] satisfies (keyof Marks)[];

/** What the checks and the method get. The schemas replace the arguments. */
interface Request {
  readonly actor: string;
  readonly key: string;
  readonly method: string;
  args: readonly unknown[];
}

const requestOf = ([, , actor, key, method, args]: CallMessage): Request => ({ actor, key, method, args });

/** Bytes count by their own hash, which is much faster than their text. Receipts store the result. */
function hashOfRequest({ method, args }: Request): string {
  const parts: Uint8Array[] = [];
  const json = toJson([method, args], parts);
  const text = JSON.stringify([json, parts.map((part) => hash('sha256', part))]);
  return hash('sha256', text, 'base64').slice(0, 16);
}

/** Any arithmetic makes NaN of these. */
const isNoValue = (value: unknown): boolean => value === undefined || Number.isNaN(value);

interface AskOptions {
  readonly signal: AbortSignal;
  readonly timeout?: number;
  readonly deadline?: Deadline | undefined;
  readonly once?: Once | undefined;
  readonly isResume?: boolean;
  readonly trace?: TraceContext | undefined;
}

export class Calls {
  /** The calls that wait for their answers, or whose answers have not left. */
  readonly waiting = new Map<number, AbortController>();
  readonly runs: Runs;
  readonly #page: Page;
  /** Not `system.outside`, whose calls a node refuses while it drains. */
  readonly #caller: Caller;
  readonly #turns = new Turns();
  /** The calls that streams are repeating. */
  readonly #repeats = new Map<number, AbortController>();
  /** The rest of this round is refused too, so that a browser's backlog keeps its order. */
  #refused: { readonly round: number; readonly excess: Failure } | undefined;

  constructor(page: Page) {
    this.#page = page;
    this.runs = new Runs(page);
    this.#caller = { pid: page.options.system.outside.pid, pendingCalls: undefined };
  }

  /** @param text - returns the message as it was sent, because the method may change its arguments */
  async call(message: CallMessage, text: () => string): Promise<void> {
    const [, id, actor, key, method] = message;
    const page = this.#page;
    const { usage, settings } = page.options;
    const round = message[9]?.round;
    const refused = this.#refused?.round === round ? this.#refused : undefined;
    const excess = refused?.excess ?? this.#excess(`${actor}.${method}`);
    if (excess !== undefined) {
      if (round !== undefined) this.#refused = { round, excess };
      page.send(['error', id, excess]);
      return;
    }
    const controller = new AbortController();
    this.waiting.set(id, controller);
    usage.calls += 1;
    try {
      await this.#run(message, text, controller.signal);
    } catch (error) {
      if (!controller.signal.aborted)
        page.fail(id, `${actor}.${method}`, fullKeyOf(settings, actor, key), error);
    }
    this.waiting.delete(id);
    usage.calls -= 1;
    page.ended();
  }

  /** Counts a call, or returns which limit it exceeds. */
  #excess(what: string): Failure | undefined {
    const { usage, settings, system } = this.#page.options;
    const { callsPerUser, callsPerSecond } = settings.limits;
    if (usage.calls >= callsPerUser || usage.checks >= callsPerUser + SPARE_CHECKS)
      return tooManyCalls(what, callsPerUser);
    if (callsPerSecond === undefined) return undefined;
    const waitMs = usage.takeCall(callsPerSecond, system.clock.nowMs());
    return waitMs === 0 ? undefined : tooFast(what, callsPerSecond, waitMs);
  }

  async #run(message: CallMessage, text: () => string, signal: AbortSignal): Promise<void> {
    const [, id, actor, key, method, , , , given] = message;
    const request = requestOf(message);
    const page = this.#page;
    const { system, settings, usage, userId, context, log } = page.options;
    const served = settings.actors.get(actor);
    if (served === undefined) throw new Refusal('unknown', 'the server lists no such actor');
    const to = served.addressOf(key);
    if (to === undefined) throw new Refusal('unknown', key === '' ? 'it needs a key' : 'it has no keys');
    if (!served.methods.has(method)) throw new Refusal('unknown', NO_METHOD);
    if (given !== undefined && !(to instanceof EntityAddress)) throw new Refusal('OptionsError', NO_STATE);
    // The browser has the timeout of this call, so no error on the server would tell of the mistake.
    if (to instanceof EntityAddress && system.router?.lacksHost(to)) {
      const text = `a browser's call of ${actor} waits: ${system.router.whyWaiting(to)}`;
      log.write({
        code: 'BROWSER_CALL_WITHOUT_HOST',
        topic: `calls of ${actor} without a host`,
        text,
        key: describeDestination(to),
      });
    }
    // With keys of its own, a user can neither read the answers of others, nor use up their keys.
    const once = given && Once.of(`page ${JSON.stringify([userId])}`, ...given, system.clock.nowMs());
    // With the key of another call, a page could get an answer that middleware hides from that call.
    if (once) once.callHash = hashOfRequest(request);
    // The entity keeps the receipt of such a call longer, so the first attempt has an age too.
    const ageMs = message[9]?.ageMs ?? (once?.isExplicit ? 0 : undefined);
    if (once && ageMs !== undefined) once.sinceMs = system.clock.wallMs() - ageMs;
    // Without an age, this is the first attempt, so no earlier one has left a short-lived receipt.
    if (once) once.lingers = message[9]?.ageMs === undefined || message[9].lingers === true;
    const deadline = deadlineAfter(message[9]?.leftMs, system.clock.nowMs());
    const isResume = message[9]?.isResume === true;
    const target = describeDestination(to);
    const resumed = this.runs.resumedBy(message, once);
    // A mark that the server does not know may say that the method must not run.
    if (resumed === undefined && Object.keys(message[9] ?? {}).some((mark) => !MARKS.includes(mark)))
      throw new Refusal('ConnectionError', 'this client speaks another protocol. Reload the page');
    const check = this.#check(request)?.finally(() => {
      usage.checks -= 1;
    });
    if (check !== undefined) usage.checks += 1;
    const ask = async (): Promise<unknown> => {
      const options = { signal, timeout: Number.POSITIVE_INFINITY, trace: system.tracing?.active() };
      const value = await this.#turns.take(target, check, signal, () =>
        resumed === undefined
          ? this.#ask(request, to, context, { ...options, once, deadline, isResume })
          : this.#ask({ method: AWAIT_RUN, args: awaitArgs(resumed, request) }, to, context, options),
      );
      return ticketIn(value) === undefined
        ? value
        : await this.runs.wait(message, request.args, once, value as Tuple, signal);
    };
    const value = await (system.tracing?.browserCall({ node: system.node, actor, method }, ask) ?? ask());
    const { args } = request;
    if (served.methods.get(method) === undefined && (args.some(isNoValue) || Number.isNaN(value))) {
      const text = `a browser's call of ${actor}.${method} has run with undefined or NaN, and no schema checks its arguments. In serve(), write actors.${actor} as { actor, methods: { ${method}: [a schema for each argument] } }`;
      log.write({
        code: 'BROWSER_ARGUMENTS_UNCHECKED',
        topic: `unchecked arguments of ${actor}`,
        subject: method,
        text,
        key: fullKeyOf(settings, actor, key),
      });
    }
    if (isHandle(value)) {
      const sent = text();
      const ask = (): Promise<unknown> => this.#repeat(read(sent) as CallMessage, to);
      page.open(message, sent, value, { target, method, args, context, ask });
    }
    // The call counts until its answer has left, so a page that does not read cannot make more.
    else await new Promise<void>((resolve) => page.send(['result', id, value], () => resolve()));
  }

  /** A stream that resumes repeats its call. That passes the checks again, and counts for no limit. */
  async #repeat(message: CallMessage, to: AnyDestination): Promise<unknown> {
    const [, id] = message;
    const controller = new AbortController();
    this.#repeats.set(id, controller);
    try {
      const request = requestOf(message);
      await this.#check(request);
      const options = { signal: controller.signal, isResume: true };
      return await this.#ask(request, to, this.#page.options.context, options);
    } finally {
      if (this.#repeats.get(id) === controller) this.#repeats.delete(id);
    }
  }

  /**
   * Parses the arguments, and then asks `allow`. Returns undefined if both have agreed at once.
   * @throws Refusal, ReplyError, FailedCheck
   */
  #check(request: Request): Promise<void> | undefined {
    const schemas = this.#page.options.settings.actors.get(request.actor)!.methods.get(request.method);
    if (schemas === undefined) return this.#allow(request);
    const parsed = (args: unknown): Promise<void> | undefined => {
      request.args = args as unknown[];
      return this.#allow(request);
    };
    const failed = (error: unknown): never => this.#checkFailed('a schema', request, error);
    let args: unknown;
    try {
      args = parse(schemas, request.args);
    } catch (error) {
      failed(error);
    }
    return Array.isArray(args) ? parsed(args) : inTime(args).then(parsed, failed);
  }

  #allow(request: Request): Promise<void> | undefined {
    const { settings, user } = this.#page.options;
    const judge = (answer: unknown): undefined => {
      if (answer !== true) throw new Refusal('forbidden', 'the server does not allow it');
    };
    const failed = (error: unknown): never => this.#checkFailed('allow', request, error);
    let answer: unknown;
    try {
      answer = settings.allow(user, request.actor, request.key, request.method, request.args);
    } catch (error) {
      failed(error);
    }
    return typeof answer === 'object' ? inTime(answer).then(judge, failed) : judge(answer);
  }

  #checkFailed(check: string, { actor, key, method }: Request, error: unknown): never {
    if (error instanceof Refusal || (error instanceof ReplyError && !isHookError(error))) throw error;
    const what = `${actor}.${method}`;
    const text = `${check} failed in a browser's call of ${what}: ${describeThrown(error)}`;
    this.#page.options.log.write({
      code: 'BROWSER_CALL_FAILED',
      topic: `failures of ${check} for ${actor}`,
      subject: what,
      text,
      key: fullKeyOf(this.#page.options.settings, actor, key),
      thrown: error,
    });
    throw new FailedCheck(what);
  }

  /** A call may begin when the one before it ends, and so it carries its `trace`. */
  async #ask(
    { method, args }: Pick<Request, 'method' | 'args'>,
    to: AnyDestination,
    context: CallContext | undefined,
    { trace, ...options }: AskOptions,
  ): Promise<unknown> {
    const { system } = this.#page.options;
    options.signal.throwIfAborted();
    const ask = (): Promise<unknown> =>
      inContext(context, () =>
        system.ask(this.#caller, to, method, args, { ...options, ...PASSES_RUNS, audience: 'browser' }),
      );
    try {
      return await (trace === undefined ? ask() : system.tracing!.within(trace, ask));
    } catch (error) {
      // A call with a deadline has no timeout on this node, so this error is a refusal.
      const isRefused = options.deadline && error instanceof CallTimeoutError && !error.mayHaveRun;
      throw isRefused ? new Refusal('CallTimeoutError', OVERLOAD) : error;
    }
  }

  streamEnded(id: number): void {
    this.#repeats.get(id)?.abort();
  }

  /** Cancels all calls. The last comes first, or it would begin when the one before it leaves the line. */
  cancel(): void {
    for (const controller of [...this.waiting.values(), ...this.#repeats.values()].reverse())
      controller.abort();
  }

  closed(): void {
    // Not the node's clock: its timers would keep the program running after `node.stop()`.
    if (this.waiting.size > 0)
      setTimeout(() => this.cancel(), this.#page.options.system.stopping ? 0 : LEFT_MS).unref();
  }
}
