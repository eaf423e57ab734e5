/** Asks one node again and again. A node that does not answer delays no other node. */

import { CallTimeoutError, messageOf } from '../../../core/errors.ts';
import type { Clock } from '../../../core/platform/clock.ts';
import { delay } from '../../../core/platform/wait.ts';
import { At } from '../../../core/process/index.ts';
import { atom } from '../../../core/term/atom.ts';
import { ENTITIES } from '../../../durable/entity/host/protocol.ts';
import type { TaskCounts } from '../../../durable/entity/operations/cluster-tasks.ts';
import type { EntitiesSnapshot } from '../../../durable/entity/operations/entity-view.ts';
import type { ClusterProcess } from '../../inspect/cluster.ts';
import type { Inspector, LinkRow, LogLine, Summary } from '../../inspect/index.ts';
import type { ErlangPast } from './erlang-past.ts';
import type { PastNode } from './past.ts';
import type { SeenMoves } from './seen-moves.ts';

const PAUSE_MS = 1_000;
const FIRST_PAUSE_MS = 100;
/** While no page is open. */
const UNSEEN_PAUSE_MS = 5_000;
/**
 * Of the answers in this time, the page shows the slowest, because a blocked event loop delays only some
 * answers.
 */
const KEPT_MS = 10_000;
const LONGEST_MAILBOXES = 20;
/** The nodes of a large cluster are asked less often, so that the node with the dashboard has little work. */
const PAUSE_MS_PER_NODE = 20;
/**
 * To find the longest mailboxes, a node reads all of them. So nodes with very many processes are asked less
 * often.
 */
const PAUSE_MS_PER_PROCESS = 0.025;
const LONGEST_READING_PAUSE_MS = 4_000;
/** The question about links comes even less often, because each node measures its links to all others. */
const LINK_PAUSE_MS_PER_NODE = 100;

/** Counting tasks asks the storage. */
const TASK_PAUSE_MS = 3_000;
/** For the numbers of its entities, a node visits each key that runs. */
const ENTITY_PAUSE_MS_PER_PROCESS = 0.1;

const NO_ANSWER = 'Its OS process hangs, or its machine or the network has failed.';

interface Measured {
  readonly atMs: number;
  readonly valueMs: number;
}

interface Traffic extends LinkRow {
  /** In both directions together. Undefined at the first measurement of the link. */
  readonly bytesPerSecond: number | undefined;
}

interface NodeWatchOptions {
  readonly name: string;
  readonly inspector: Inspector;
  readonly clock: Clock;
  /** Used if the node runs Erlang. */
  readonly erlangPast: ErlangPast;
  readonly moves: SeenMoves;
  nodeCount(): number;
  /** Whether a page is open. */
  isSeen(): boolean;
}

export class NodeWatch {
  readonly name: string;
  readonly #inspector: Inspector;
  readonly #clock: Clock;
  readonly #erlangPast: ErlangPast;
  readonly #nodeCount: () => number;
  readonly #stop = new AbortController();
  #answers: readonly Measured[] = [];
  #delays: readonly Measured[] = [];
  /** When we sent the first ping that has no answer yet. */
  #askedAtMs: number | undefined;
  #linksAtMs = 0;
  #measurements = 0;
  #logMs = 0;
  #lines: readonly LogLine[] = [];
  summary: Summary | undefined;
  /** What the node measured before we asked it for the first time. Undefined on Erlang nodes. */
  past: PastNode | undefined;
  links: readonly Traffic[] = [];
  /** These three are undefined until the node was asked for them. */
  mailboxes: readonly ClusterProcess[] | undefined;
  tasks: readonly TaskCounts[] | undefined;
  entities: EntitiesSnapshot['hosted'] | undefined;
  /** Why the latest question has no answer. */
  error: string | undefined;

  constructor({ name, inspector, clock, erlangPast, moves, nodeCount, isSeen }: NodeWatchOptions) {
    this.#inspector = inspector;
    this.#erlangPast = erlangPast;
    this.#nodeCount = nodeCount;
    this.#clock = clock;
    this.name = name;
    const pauseMs = (): number => (isSeen() ? PAUSE_MS : UNSEEN_PAUSE_MS);
    // The first summary says whether the node runs Beamish, and the verdict waits for what follows.
    const isNew = (): boolean => isSeen() && this.summary === undefined && this.error === undefined;
    void this.#repeat(() => this.#ping(), pauseMs);
    void this.#repeat(
      () => this.#ask(),
      () => Math.max(pauseMs(), nodeCount() * PAUSE_MS_PER_NODE, this.#readingPauseMs),
    );
    void this.#repeat(
      async () => {
        if (isSeen() && this.summary !== undefined && !inspector.isErlang(name)) await this.#countTasks();
      },
      () => (isNew() ? FIRST_PAUSE_MS : this.tasks?.length ? TASK_PAUSE_MS : pauseMs()),
    );
    void this.#repeat(
      async () => {
        if (isSeen() && this.summary !== undefined && !inspector.isErlang(name))
          await this.#askEntities(moves);
      },
      () =>
        isNew()
          ? FIRST_PAUSE_MS
          : Math.max(
              PAUSE_MS,
              nodeCount() * PAUSE_MS_PER_NODE,
              (this.summary?.processes ?? 0) * ENTITY_PAUSE_MS_PER_PROCESS,
            ),
    );
  }

  stop(): void {
    this.#stop.abort();
  }

  /** Whether the node was asked for all that can be a problem. */
  get isChecked(): boolean {
    const hasWork = this.#inspector.isErlang(this.name) || (this.tasks && this.entities) !== undefined;
    return this.mailboxes !== undefined && hasWork;
  }

  /** The traffic of a link is the difference of two measurements. */
  get hasTraffic(): boolean {
    return this.#measurements >= 2;
  }

  /** Whether the charts can show this node. Before `hasTraffic`, its traffic is from its own record. */
  get isMeasured(): boolean {
    const { agoMs = [] } = this.past?.record ?? {};
    return this.hasTraffic || (this.#measurements === 1 && agoMs.length > 0);
  }

  get bytesPerSecond(): number | undefined {
    return this.hasTraffic
      ? this.links.reduce((sum, link) => sum + (link.bytesPerSecond ?? 0), 0)
      : this.past?.record.bytesPerSecond.at(-1);
  }

  takeLines(): readonly LogLine[] {
    const lines = this.#lines;
    this.#lines = [];
    return lines;
  }

  get answerMs(): number | undefined {
    const waitingMs = this.#askedAtMs === undefined ? 0 : this.#clock.nowMs() - this.#askedAtMs;
    const slowestMs = this.#slowest(this.#answers);
    return slowestMs === undefined && waitingMs < PAUSE_MS ? undefined : Math.max(waitingMs, slowestMs ?? 0);
  }

  get delayMs(): number | undefined {
    return this.#slowest(this.#delays);
  }

  get #readingPauseMs(): number {
    return Math.min((this.summary?.processes ?? 0) * PAUSE_MS_PER_PROCESS, LONGEST_READING_PAUSE_MS);
  }

  async #repeat(work: () => Promise<void>, pauseMs: () => number): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      await work().catch((error) => {
        this.error = error instanceof CallTimeoutError ? NO_ANSWER : messageOf(error);
        // The other nodes still report their links to this one, unless it has ended.
        this.links = [];
      });
      await delay(this.#clock, pauseMs(), signal).catch(() => {});
    }
  }

  /** Does not wait for the other questions, so that a frozen node is noticed within a second or two. */
  async #ping(): Promise<void> {
    const { node, timeoutMs } = this.#inspector;
    const startMs = this.#clock.nowMs();
    this.#askedAtMs ??= startMs;
    if ((await node.ping(this.name, { timeout: timeoutMs })) === 'pang') return;
    this.#answers = this.#add(this.#answers, this.#clock.nowMs() - startMs);
    this.#askedAtMs = undefined;
  }

  async #ask(): Promise<void> {
    const inspector = this.#inspector;
    const { name } = this;
    this.summary = await inspector.summary(name);
    if (this.#measurements === 0) {
      // An Erlang node keeps no record.
      const record = await inspector.record(name).catch(() => undefined);
      this.past = record && { name, record, atMs: this.#clock.wallMs() };
      // A question measures only one moment, so it can miss that the event loop is blocked now and then. The
      // record misses nothing.
      const delayMs = record?.delayMs.at(-1);
      if (delayMs !== undefined) this.#delays = this.#add(this.#delays, delayMs);
    }
    const rows = await inspector.mailboxes(name, LONGEST_MAILBOXES);
    this.mailboxes = rows.map((row) => ({ ...row, node: name }));
    const lines = await inspector.log(name, this.#logMs);
    this.#lines = [...this.#lines, ...(inspector.isErlang(name) ? this.#erlangPast.join(lines) : lines)];
    this.#logMs = lines.at(-1)?.atMs ?? this.#logMs;
    const pauseMs = this.#nodeCount() * LINK_PAUSE_MS_PER_NODE;
    if (!this.hasTraffic || this.#clock.nowMs() - this.#linksAtMs >= pauseMs) {
      const { delayMs, links } = await inspector.links(name);
      if (delayMs !== undefined) this.#delays = this.#add(this.#delays, delayMs);
      this.#setLinks(links);
    }
    this.error = undefined;
    const { runQueue, processes, memory: memoryBytes } = this.summary;
    if (runQueue === undefined || !this.hasTraffic) return;
    const waiting = rows.reduce((sum, { mailbox }) => sum + mailbox, 0);
    const bytesPerSecond = this.bytesPerSecond!;
    const atMs = this.#clock.nowMs();
    this.#erlangPast.add({ atMs, runQueue, waiting, bytesPerSecond, processes, memoryBytes });
  }

  async #countTasks(): Promise<void> {
    const { node, timeoutMs: timeout } = this.#inspector;
    // A failing storage must not hide the node's other numbers.
    this.tasks = await node
      .rpc<TaskCounts[]>(this.name, 'beamish', 'taskCounts', [], { timeout })
      .catch(() => []);
  }

  /** Asks the node itself, so that a silent node does not hide the problems of the others. */
  async #askEntities(moves: SeenMoves): Promise<void> {
    const { node, timeoutMs: timeout } = this.#inspector;
    const host = node.client<{ snapshot(): EntitiesSnapshot }>(new At(this.name, atom(ENTITIES)), {
      timeout,
    });
    const snapshot = await host.snapshot().catch(() => undefined);
    this.entities = snapshot?.hosted ?? {};
    moves.add(snapshot?.moves ?? []);
  }

  #setLinks(links: readonly LinkRow[]): void {
    const nowMs = this.#clock.nowMs();
    const seconds = (nowMs - this.#linksAtMs) / 1_000;
    const before = new Map(this.links.map((link) => [link.node, link]));
    this.#linksAtMs = nowMs;
    this.#measurements += 1;
    this.links = links.map((link) => {
      const old = before.get(link.node);
      // After a new connection, the counters begin again.
      return {
        ...link,
        bytesPerSecond: old && Math.max(0, Math.round((bytesOf(link) - bytesOf(old)) / seconds)),
      };
    });
  }

  #add(all: readonly Measured[], valueMs: number): readonly Measured[] {
    const atMs = this.#clock.nowMs();
    return [...all.filter((one) => atMs - one.atMs < KEPT_MS), { atMs, valueMs }];
  }

  #slowest(all: readonly Measured[]): number | undefined {
    return all.length === 0 ? undefined : Math.max(...all.map(({ valueMs }) => valueMs));
  }
}

const bytesOf = ({ sentBytes = 0, receivedBytes = 0 }: LinkRow): number => sentBytes + receivedBytes;
