import { randomBytes } from 'node:crypto';
import { onTestFinished } from 'vitest';
import type { LogRecord } from '../../src/core/platform/index.ts';
import { platformEnv } from '../../src/core/platform/node/index.ts';
import { type Node, type NodeOptions, startNode } from '../../src/index.ts';
import { forEachTest } from './each-test.ts';
import { keepOutput } from './output.ts';
import { freePort } from './ports.ts';

/** The nodes of one test. They have their own port mapper and unique names. */
export class Nodes {
  readonly cookie = 'cookie-of-the-tests';
  readonly log: LogRecord[] = [];
  readonly #hearLog = new Set<() => void>();
  readonly epmdPort: number;
  readonly #nodes: Node[] = [];
  readonly #others: (() => unknown)[] = [];

  private constructor(epmdPort: number) {
    this.epmdPort = epmdPort;
  }

  static async open(): Promise<Nodes> {
    return new Nodes(await freePort());
  }

  name(alive: string): string {
    return `${alive}-${randomBytes(4).toString('hex')}@127.0.0.1`;
  }

  /** Use it as `env.log.write` for nodes that get their own `env`. */
  readonly write = (record: LogRecord): void => {
    this.log.push(record);
    keepOutput(`${record.level} ${record.node} ${record.area}: ${record.message}\n`);
    for (const hear of this.#hearLog) hear();
  };

  /** Resolves with the first line that matches, even if the line was written before the call. */
  logged(pattern: RegExp, code?: string): Promise<string> {
    return new Promise((resolve) => {
      const hear = (): void => {
        const line = this.log.find(
          (one) => pattern.test(one.message) && (code === undefined || one.code === code),
        );
        if (line === undefined) return;
        this.#hearLog.delete(hear);
        resolve(line.message);
      };
      this.#hearLog.add(hear);
      hear();
    });
  }

  options(options: NodeOptions = {}): NodeOptions {
    const env = { ...platformEnv(), log: { write: this.write } };
    return { name: this.name('a'), cookie: this.cookie, epmd: { port: this.epmdPort }, env, ...options };
  }

  async start(options: NodeOptions = {}): Promise<Node> {
    const node = await startNode(this.options(options));
    this.#nodes.push(node);
    return node;
  }

  /** Starts a node whose name begins with `alive`. */
  named(alive: string, options: NodeOptions = {}): Promise<Node> {
    return this.start({ name: this.name(alive), ...options });
  }

  /** The two nodes are not connected. The first node has the smaller name. */
  async pair(options: NodeOptions = {}): Promise<[Node, Node]> {
    return [await this.named('a', options), await this.named('b', options)];
  }

  /** Calls `close` at the end of the test, before the nodes stop. */
  atEnd(close: () => unknown): void {
    this.#others.push(close);
  }

  async close(): Promise<void> {
    for (const close of this.#others.splice(0)) await close();
    // The nodes stop in reverse order, because the first node runs the port mapper.
    for (const node of this.#nodes.splice(0).reverse()) await node.stop({ drain: 0 });
  }
}

/** Gives each test its own `Nodes`. Call it at the top of a file or in `describe`. */
export const useNodes = (): Nodes => forEachTest(Nodes.open, (nodes) => nodes.close());

/** Returns `Nodes` that stop when the running test ends. */
export async function openNodes(): Promise<Nodes> {
  const nodes = await Nodes.open();
  onTestFinished(() => nodes.close());
  return nodes;
}

/** Resolves with the reason of a `nodedown`, or with the name of the peer for a `nodeup`. */
export function once(node: Node, event: 'nodeup' | 'nodedown', peer: string): Promise<string> {
  return new Promise((resolve) => {
    const heard = (name: string, detail: unknown) => {
      if (name !== peer) return;
      end();
      resolve(typeof detail === 'string' ? detail : name);
    };
    const end = event === 'nodeup' ? node.on('nodeup', heard) : node.on('nodedown', heard);
  });
}

export function history(node: Node): string[] {
  const events: string[] = [];
  node.on('nodeup', (name) => events.push(`up ${name}`));
  node.on('nodedown', (name, reason) => events.push(`down ${name} ${reason}`));
  return events;
}

export function collector(node: Node, name: string) {
  const got: unknown[] = [];
  let wake: (() => void) | undefined;
  const pid = node.spawn(
    async (self) => {
      for await (const message of self) {
        got.push(message);
        wake?.();
      }
    },
    [],
    { name },
  );
  const take = async (count: number): Promise<unknown[]> => {
    while (got.length < count)
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    return got.splice(0, count);
  };
  return { pid, got, take };
}
