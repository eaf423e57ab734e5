/** Collects all that Beamish tells the outside, and searches it for secrets. */
import { inspect } from 'node:util';
import * as api from '@opentelemetry/api';
import { InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-base';
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import { expect, onTestFinished, vi } from 'vitest';
import { EventPoint } from '../../src/core/platform/events.ts';
import { tracing } from '../../src/core/platform/node/tracing.ts';
import type { Node, NodeOptions } from '../../src/index.ts';
import { runProgram } from '../../src/tools/cli/program.ts';
import { apiUrl, expectNoSecret, follow, httpRequest } from './dashboard.ts';
import { Nodes } from './nodes.ts';

/** As short as a password that a person has chosen. */
export const MARK = 'Zq7hunterXw9';

/** Base64 has one spelling for each of the three positions in a group of bytes. */
function spellingsOf(secret: string): string[] {
  const bytes = Buffer.from(secret);
  const hex = bytes.toString('hex');
  const base64 = [0, 1, 2].map((skipped) => bytes.subarray(skipped).toString('base64url').slice(0, 12));
  const pairs = hex.match(/../g)!;
  return [secret, hex, pairs.join(' '), pairs.join('%'), bytes.join(), ...base64].map(normal);
}

/** Host names become lower case, and `inspect` wraps lists. */
const normal = (text: string): string => text.toLowerCase().replace(/,\s+/g, ',');

function textOf(value: unknown): string {
  if (typeof value === 'string') return value;
  const all = { depth: null, maxArrayLength: null, maxStringLength: null, showHidden: true };
  try {
    return `${inspect(value, all)}\n${JSON.stringify(value)}`;
  } catch {
    return inspect(value, all);
  }
}

export class Witness {
  readonly nodes: Nodes;
  readonly #secrets: string[];
  readonly #spans = new InMemorySpanExporter();
  readonly #seen: unknown[] = [];

  private constructor(nodes: Nodes, secrets: string[]) {
    this.nodes = nodes;
    this.#secrets = secrets;
  }

  /** Watches until the end of the test. */
  static async open(...secrets: string[]): Promise<Witness> {
    const witness = new Witness(await Nodes.open(), [MARK, ...secrets]);
    const { emit } = EventPoint.prototype;
    const spy = vi.spyOn(EventPoint.prototype, 'emit').mockImplementation(function (this: EventPoint, data) {
      witness.see(data());
      emit.call(this, data);
    });
    onTestFinished(() => witness.nodes.close().finally(() => spy.mockRestore()));
    return witness;
  }

  /** Adds a secret that was not known at the start. */
  hides(secret: string): void {
    this.#secrets.push(secret);
  }

  see<T>(value: T): T {
    this.#seen.push(value);
    return value;
  }

  /** Returns the result, or what was thrown. */
  async attempt(work: () => unknown): Promise<unknown> {
    return this.see(await (async () => await work())().catch((thrown) => thrown));
  }

  /** Starts a node that logs at the level debug, and records spans. */
  async start(options: object = {}): Promise<Node> {
    const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(this.#spans)] });
    const trace = Object.assign(Object.create(api.trace), { getTracer: () => provider.getTracer('beamish') });
    const env = { ...this.nodes.options().env, tracing: () => tracing(() => ({ ...api, trace })) };
    return this.see(await this.nodes.start({ log: 'debug', env, ...options } as NodeOptions));
  }

  /** Runs `beamish`, and returns its exit code. */
  command(args: readonly string[], variables: Readonly<Record<string, string>> = {}): Promise<number> {
    const print = (line: string) => void this.see(line);
    return runProgram(args, '0.0.0', {
      out: print,
      err: print,
      write: async (text) => this.see(text) === text,
      colour: false,
      terminal: undefined,
      variable: (name) => variables[name],
      onStop: () => () => {},
    });
  }

  /** Reads the probes, the metrics and the dashboard of a node with the option `admin`. */
  async browse(node: Node): Promise<void> {
    this.see(node.inspect());
    for (const path of ['/ready', '/metrics']) this.see(await httpRequest(new URL(path, node.adminUrl)));
    this.see(await follow(node, () => true));
    for (const path of ['names', 'groups', 'record', 'entities', 'methods'])
      this.see(await httpRequest(apiUrl(node, path, { node: node.name })));
    await expectNoSecret(node, node.name, this.#secrets);
  }

  /** Returns the names of the spans so far. */
  spans(): string[] {
    return this.#spans.getFinishedSpans().map(({ name }) => name);
  }

  /** Checks what was seen since the last check. @param what - names the case in a failure */
  expectNoLeak(what = ''): void {
    const spans = this.#spans
      .getFinishedSpans()
      .map((span) => [span.name, span.attributes, span.status, span.events]);
    const spellings = this.#secrets.flatMap(spellingsOf);
    const leaks = [...this.#seen.splice(0), ...this.nodes.log.splice(0), ...spans].flatMap((value) => {
      const text = normal(textOf(value));
      const at = spellings.map((spelling) => text.indexOf(spelling)).find((index) => index >= 0);
      return at === undefined ? [] : [text.slice(Math.max(0, at - 150), at + 40)];
    });
    expect.soft(leaks.length, `${what}: ${leaks[0]}`).toBe(0);
  }
}
