import { AbsentNodes } from '../doctor/absent.ts';
import {
  type ClusterNode,
  type ClusterProcesses,
  clusterOf,
  processesOf,
  type Query,
} from '../inspect/cluster.ts';
import type { Inspector } from '../inspect/index.ts';

const PING_MS = 100;
/** Of this many answers, the slowest is shown, because a blocked event loop delays only some answers. */
const KEPT_ANSWERS = 30;

export interface NodeRow {
  readonly name: string;
  /** Whether the node is connected to the other nodes. */
  readonly isMember: boolean;
  readonly processes: number | undefined;
  /** In bytes. */
  readonly memory: number | undefined;
  /** The slowest of the latest answers. Undefined before the first answer, and while the node is silent. */
  readonly slowestMs: number | undefined;
  readonly problem: string | undefined;
}

export interface Snapshot {
  readonly nodes: readonly NodeRow[];
  readonly processes: ClusterProcesses;
}

export class TopWatch {
  readonly #inspector: Inspector;
  readonly #peer: string;
  readonly #answersMs = new Map<string, number[]>();
  readonly #absent: AbsentNodes;
  readonly #stop = new AbortController();

  constructor(inspector: Inspector, peer: string) {
    this.#inspector = inspector;
    this.#peer = peer;
    this.#absent = new AbsentNodes(inspector.node);
  }

  stop(): void {
    this.#stop.abort();
  }

  async collect(query: Query, oneNode: boolean): Promise<Snapshot> {
    const inspector = this.#inspector;
    const cluster = await clusterOf(inspector, this.#peer);
    const nodes = oneNode ? cluster.slice(0, 1) : cluster;
    for (const { name } of nodes) this.#measure(name);
    const answering = nodes.filter(({ summary }) => summary !== undefined).map(({ name }) => name);
    const processes = await processesOf(inspector, answering, query);
    const absent = oneNode ? [] : await this.#absent.find(cluster);
    const rows = absent.map(({ name, problem }) => ({
      name,
      problem,
      isMember: false,
      processes: undefined,
      memory: undefined,
      slowestMs: undefined,
    }));
    return { nodes: [...nodes.map((node) => this.#row(node)), ...rows], processes };
  }

  async measured(nodes: readonly string[]): Promise<void> {
    const isDone = () => nodes.every((name) => (this.#answersMs.get(name)?.length ?? 0) >= KEPT_ANSWERS / 3);
    while (!isDone()) await pause(PING_MS);
  }

  #row({ name, summary, error }: ClusterNode): NodeRow {
    const answers = this.#answersMs.get(name) ?? [];
    return {
      name,
      isMember: true,
      processes: summary?.processes,
      memory: summary?.memory,
      slowestMs: answers.length === 0 || error !== undefined ? undefined : Math.max(...answers),
      problem: error,
    };
  }

  #measure(name: string): void {
    if (this.#answersMs.has(name)) return;
    const answers: number[] = [];
    this.#answersMs.set(name, answers);
    const { node, timeoutMs } = this.#inspector;
    const loop = async (): Promise<void> => {
      while (!this.#stop.signal.aborted) {
        const startMs = performance.now();
        const answer = await node.ping(name, { timeout: timeoutMs });
        if (answer === 'pong') answers.push(performance.now() - startMs);
        if (answers.length > KEPT_ANSWERS) answers.shift();
        await pause(PING_MS);
      }
    };
    void loop().catch(() => {});
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
