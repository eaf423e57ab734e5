/**
 * Asks running nodes about their processes, names and groups. A Beamish node has a function for each
 * question. Erlang and Elixir nodes run the code in `erlang.ts`, which returns the same objects.
 */
import type { ChartState } from '../../core/actor/statechart-states.ts';
import type { Departure } from '../../core/cluster/index.ts';
import type { MissingReason } from '../../core/discovery/discovery.ts';
import { ExitError, messageOf } from '../../core/errors.ts';
import type { RecentLine } from '../../core/platform/logger.ts';
import type { PoolNumbers } from '../../core/pool/index.ts';
import type { MeasuredMethods } from '../../core/process/index.ts';
import type { Pid } from '../../core/term/identifiers.ts';
import { Tuple } from '../../core/term/tuple.ts';
import type { Wait } from '../../durable/entity/operations/host.ts';
import type { Node } from '../../node.ts';
import { Evaluator, QUESTIONS } from './erlang.ts';
import { withoutBrackets } from './pid-text.ts';

export type { ChartEvent, ChartState } from '../../core/actor/statechart-states.ts';
export {
  type CallNumbers,
  type KeyNumbers,
  type MeasuredMethods,
  type MethodNumbers,
  sumMethods,
  topKeys,
} from '../../core/process/index.ts';

const KEEP_LOG_MS = 30_000;

export interface ProcessRow {
  /** As the Erlang shell shows it, without the angle brackets: `0.12.0`. */
  readonly pid: string;
  readonly name: string | undefined;
  /** Further names of the process. */
  readonly aliases?: readonly string[] | undefined;
  /** The actor, or the function that runs. */
  readonly actor: string;
  readonly status: string;
  readonly mailbox: number;
  /** In bytes. */
  readonly memory: number;
  /** Undefined on Erlang nodes, which do not count restarts. */
  readonly restarts: number | undefined;
  readonly parent: string | undefined;
}

interface ProcessPage {
  /** Includes the processes that are not on this page. */
  readonly total: number;
  readonly rows: readonly ProcessRow[];
}

export interface ProcessDetails extends ProcessRow {
  readonly trapExit: boolean;
  readonly links: readonly string[];
  readonly monitors: readonly string[];
  readonly monitoredBy: readonly string[];
  /**
   * The message that the process handles now. On Erlang nodes, the function that it runs, such as
   * `timer:sleep/1`. Undefined if it waits for a message.
   */
  readonly handling?: string | undefined;
  /** The mailbox's oldest messages. On Beamish nodes, these texts and the state are in JavaScript syntax. */
  readonly messages: readonly string[];
  /** The answer of Erlang's `sys:get_state`. Undefined if the process has no such state. */
  readonly state: string | undefined;
  /**
   * If the process runs an XState machine: its outermost state, which contains all others, and its context.
   */
  readonly machine?: { readonly states: ChartState; readonly context: string } | undefined;
  /** The names of the actor's methods. Undefined if the process runs a function, and on Erlang nodes. */
  readonly methods?: readonly string[] | undefined;
  /**
   * Whether the process belongs to the user's program. Otherwise the node itself needs it, and its messages
   * may contain secrets.
   */
  readonly isOfProgram: boolean;
  /** Whether it is the process of an entity. Absent on Erlang nodes. */
  readonly isKey?: boolean;
  /** Only on Erlang nodes: whether Elixir runs there. */
  readonly isElixir?: boolean;
}

/** Whether a call has failed because the node does not have the function. */
export function isUndefined(error: unknown): boolean {
  if (!(error instanceof ExitError)) return false;
  const { reason } = error;
  return String(reason instanceof Tuple ? reason.at(0) : reason) === 'undef';
}

export interface Summary {
  readonly nodes: readonly string[];
  readonly hidden: readonly string[];
  /** Nodes that discovery has found, but that are not connected. */
  readonly missing: readonly MissingReason[];
  /** The nodes whose connection to this one has ended. Absent on Erlang nodes. */
  readonly left?: readonly Departure[];
  readonly processes: number;
  /** In bytes. */
  readonly memory: number;
  /** Only on Erlang nodes: how many processes could run now, but wait for a free scheduler. */
  readonly runQueue?: number;
  readonly uptimeMs?: number;
  /** What the node runs: `Beamish 0.4.0` and `Node.js 26.15.1`, or `Elixir 1.18.4` and `OTP 28`. */
  readonly software?: readonly string[];
  readonly pools: readonly PoolRow[];
  /** Absent on Erlang nodes. */
  readonly waits?: readonly Wait[];
  /** Set while the storage backend of the node fails or stalls. */
  readonly storageProblem?: string;
}

export interface PoolRow extends PoolNumbers {
  /** No other pool of the same node has or had this number. */
  readonly id: number;
}

/** The last ten minutes of a node. Each list has one number for every five seconds, the oldest first. */
export interface NodeRecord {
  /** When the other numbers were measured, in milliseconds before the answer. */
  readonly agoMs: readonly number[];
  /** The longest time for which code has blocked the event loop. */
  readonly delayMs: readonly number[];
  /** Messages in all mailboxes. */
  readonly waiting: readonly number[];
  /** To and from all other nodes. */
  readonly bytesPerSecond: readonly number[];
  readonly processes: readonly number[];
  readonly memoryBytes: readonly number[];
  /** Connected nodes, without hidden nodes. */
  readonly peers: readonly number[];
}

export interface LinkRow {
  readonly node: string;
  /** Undefined if the node does not tell. */
  readonly encrypted?: boolean | undefined;
  /** Undefined if the other node has not answered in time. */
  readonly roundTripMs: number | undefined;
  /**
   * Counted since the connection was made. On Erlang nodes, the three numbers of bytes are undefined for
   * connections with TLS.
   */
  readonly sentBytes: number | undefined;
  readonly receivedBytes: number | undefined;
  readonly unsentBytes: number | undefined;
}

export interface Links {
  /**
   * The longest delay of a timer during the measurement. Undefined on Erlang nodes, where no process can
   * delay the others.
   */
  readonly delayMs: number | undefined;
  readonly links: readonly LinkRow[];
}

export interface LogLine extends RecentLine {
  readonly level: 'info' | 'warn' | 'error';
}

export interface Place {
  readonly pid: string;
  readonly node: string;
}

export interface NameRow extends Place {
  readonly name: string;
  readonly scope: 'global' | 'local';
}

export interface GroupRow {
  readonly scope: string;
  readonly group: string;
  readonly members: readonly Place[];
}

export class Inspector {
  readonly node: Node;
  readonly timeoutMs: number;
  readonly #erlangNodes = new Set<string>();
  readonly #elixirNodes = new Set<string>();
  readonly #evaluator: Evaluator;

  constructor(node: Node, timeoutMs: number) {
    this.node = node;
    this.timeoutMs = timeoutMs;
    this.#evaluator = new Evaluator(node, timeoutMs);
  }

  async ask<T>(peer: string, question: keyof typeof QUESTIONS, ...args: readonly unknown[]): Promise<T> {
    if (!this.#erlangNodes.has(peer)) {
      try {
        return await this.node.rpc<T>(peer, 'beamish', question, args, { timeout: this.timeoutMs });
      } catch (error) {
        if (!isUndefined(error)) throw error;
      }
    }
    try {
      const answer = (await this.#evaluator.run(peer, QUESTIONS[question], args)) as T;
      this.#erlangNodes.add(peer);
      return answer;
    } catch (error) {
      if (!isUndefined(error)) throw error;
      // A Beamish node now has the name of the former Erlang node.
      if (this.#erlangNodes.delete(peer)) return await this.ask(peer, question, ...args);
      const text = `${peer} runs a version of Beamish that does not answer this question. Update it`;
      throw new Error(text, { cause: error });
    }
  }

  isErlang(peer: string): boolean {
    return this.#erlangNodes.has(peer);
  }

  /** Whether `text` has the form ENTITY/KEY, and `peer` is not known to be an Erlang node. */
  isKey(peer: string, text: string): boolean {
    return /^[^/]+\/./s.test(text) && !this.isErlang(peer);
  }

  /** Whether Elixir runs on the node. This is known after the first answer of `summary` or `process`. */
  isElixir(peer: string): boolean {
    return this.#elixirNodes.has(peer);
  }

  async summary(peer: string): Promise<Summary> {
    const summary = await this.ask<Summary>(peer, 'summary');
    if (this.isErlang(peer) && summary.software?.[0]?.startsWith('Elixir')) this.#elixirNodes.add(peer);
    return summary;
  }

  /** Measures for half a second. */
  links(peer: string): Promise<Links> {
    return this.ask(peer, 'links');
  }

  /** Returns undefined on Erlang nodes. */
  record(peer: string): Promise<NodeRecord | undefined> {
    return this.ask(peer, 'record');
  }

  /**
   * Returns how often methods were called, and how long they took. A node measures this only while somebody
   * asks at least once a minute. Returns undefined on Erlang nodes.
   */
  methods(peer: string): Promise<MeasuredMethods | undefined> {
    return this.ask(peer, 'methods');
  }

  /**
   * An Erlang node begins to keep its log lines with the first call, and stops half a minute after the last
   * one.
   * @param afterMs - in milliseconds since 1970. Only later log lines are returned
   */
  async log(peer: string, afterMs: number): Promise<readonly LogLine[]> {
    const lines = await this.ask<readonly LogLine[] | undefined>(peer, 'log', afterMs);
    if (lines === undefined) await this.ask(peer, 'keepLog', KEEP_LOG_MS);
    return lines ?? [];
  }

  /** Returns the processes with the longest mailboxes. */
  async mailboxes(peer: string, limit: number): Promise<readonly ProcessRow[]> {
    if (this.isErlang(peer)) {
      // Those that belong to Erlang itself are left out later.
      const waiting = await this.ask<readonly Pid[]>(peer, 'waiting', 2 * limit);
      return waiting.length === 0 ? [] : await this.ask(peer, 'rows', waiting, limit);
    }
    const { rows } = await this.processes(peer, false, 'mailbox', limit);
    return rows.filter(({ mailbox }) => mailbox > 0);
  }

  /**
   * @param all - whether to list also processes that belong to the node itself and have fewer than 10
   *   messages
   * @param search - Beamish nodes return only processes whose name, actor or pid contains this text, in small
   *   letters
   */
  processes(peer: string, all: boolean, sort: string, limit: number, search = ''): Promise<ProcessPage> {
    return this.ask(peer, 'processes', all, sort, limit, search);
  }

  /**
   * If `text` is a global name, and not a process of `peer`, connects to the node of that name's process, and
   * returns its place. Otherwise returns the arguments. On a Beamish node, `room/42` is always a key.
   */
  async locate(peer: string, text: string): Promise<readonly [node: string, text: string]> {
    if ((await this.ask(peer, 'pid', withoutBrackets(text))) !== undefined) return [peer, text];
    if (this.isKey(peer, text)) return [peer, text];
    const names = await this.ask<NameRow[]>(peer, 'names', false);
    const found = names.find(({ scope, name }) => scope === 'global' && name === text);
    if (found === undefined) return [peer, text];
    await this.node.connect(found.node, { signal: AbortSignal.timeout(this.timeoutMs) });
    return [found.node, found.pid];
  }

  /** @param text - a name, or a pid such as `0.12.0` @throws Error if there is no such process */
  async process(peer: string, text: string): Promise<ProcessDetails> {
    const found = await this.ask<ProcessDetails | undefined>(peer, 'process', withoutBrackets(text));
    if (found?.isElixir === true) this.#elixirNodes.add(peer);
    else this.#elixirNodes.delete(peer);
    return exists(found, peer, text);
  }

  /**
   * @param peer - an Erlang node, which parses the text
   * @param text - a value in Erlang syntax, such as `{get, apples}`. If `isElixir(peer)`, in Elixir syntax:
   *   `{:get, :apples}`
   */
  async erlangTerm(peer: string, text: string): Promise<unknown> {
    if (this.isElixir(peer)) {
      const read = await this.ask<Tuple | undefined>(peer, 'elixirTerm', text);
      if (read !== undefined) return read.at(1);
      throw new Error(`cannot read ${text} as a value in Elixir syntax, such as {:get, "apples"}`);
    }
    try {
      return await this.#evaluator.term(peer, text);
    } catch (cause) {
      throw new Error(
        `cannot read ${text} as a value in Erlang syntax, such as {get, <<"apples">>}: ${messageOf(cause)}`,
        { cause },
      );
    }
  }

  async pid(peer: string, text: string): Promise<Parameters<Node['exit']>[0]> {
    return exists(
      await this.ask<Parameters<Node['exit']>[0]>(peer, 'pid', withoutBrackets(text)),
      peer,
      text,
    );
  }
}

function exists<T>(found: T | undefined, peer: string, text: string): T {
  if (found !== undefined) return found;
  throw new Error(`${peer} has no process ${text}. To list its processes, run: beamish ps ${peer} --all`);
}
