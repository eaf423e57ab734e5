import { type Channel, channel } from 'node:diagnostics_channel';

/**
 * One kind of event. Code that emits many of them stores this object, because it would be slower to find it
 * by name each time.
 */
export class EventPoint {
  readonly #telemetry: Telemetry;
  readonly #channel: Channel;
  count = 0;

  constructor(telemetry: Telemetry, name: string) {
    this.#telemetry = telemetry;
    this.#channel = channel(`beamish:${name}`);
  }

  /** @param data - called only if there are subscribers */
  emit(data: () => Record<string, unknown>): void {
    this.count += 1;
    if (this.#channel.hasSubscribers) this.#channel.publish({ node: this.#telemetry.node, ...data() });
  }
}

/**
 * The counters and events of a node. A counter is a number with a name (`gossip.ignored.malformed`). An event
 * is a counter that is also published: on the channel `beamish:<name>` of `node:diagnostics_channel`, as
 * `{ node, ...data }`.
 */
export class Telemetry {
  /** Changes once, if the node gets its name from another node. */
  node: string;
  readonly #counters = new Map<string, number>();
  readonly #names = new Map<string, Map<string, string>>();
  readonly #events = new Map<string, EventPoint>();

  constructor(node: string) {
    this.node = node;
  }

  /**
   * Code that runs for each message should count in a variable of its own, and add the sum here less often.
   */
  count(name: string, by = 1): void {
    this.#counters.set(name, (this.#counters.get(name) ?? 0) + by);
  }

  /** Counts `prefix.subject`. To join the two for each count would take ten times as long as the count. */
  countOf(prefix: string, subject: string): void {
    const names = this.#names.getOrInsertComputed(prefix, () => new Map());
    this.count(names.getOrInsertComputed(subject, () => `${prefix}.${subject}`));
  }

  counter(name: string): number {
    return (this.#counters.get(name) ?? 0) + (this.#events.get(name)?.count ?? 0);
  }

  counters(): Readonly<Record<string, number>> {
    const names = new Set(this.#counters.keys());
    for (const [name, { count }] of this.#events) if (count > 0) names.add(name);
    return Object.fromEntries([...names].map((name) => [name, this.counter(name)]));
  }

  event(name: string): EventPoint {
    let point = this.#events.get(name);
    if (point === undefined) {
      point = new EventPoint(this, name);
      this.#events.set(name, point);
    }
    return point;
  }

  emit(name: string, data: () => Record<string, unknown>): void {
    this.event(name).emit(data);
  }
}
