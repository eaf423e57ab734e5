import { gossip } from '../../core/discovery/index.ts';
import { messageOf } from '../../core/errors.ts';
import { hostOf } from '../../core/node-name.ts';
import { type Node, runtimeOf } from '../../node.ts';
import type { NodeOptions } from '../../options.ts';
import { startNode } from '../../start-node.ts';
import type { NodeCondition } from '../../tools/admin/dashboard/recorded-run.ts';
import { type Guest, within } from './functions/index.ts';
import { disksOf } from './machine.ts';
import type { SimNetwork } from './network.ts';
import type { ClockSkew } from './process.ts';
import { type SimEnv, simEnv } from './sim-env.ts';

/** Options of a simulated node: those of `startNode`, without `name` and `env`, which the simulation sets. */
export type SimNodeOptions = Omit<NodeOptions, 'name' | 'env'>;

const MAX_LOSS_LINES = 20;

type MemberState = Exclude<NodeCondition, 'paused'>;

/**
 * A node name of a simulated cluster, with the node that has this name now. A restart replaces the node, but
 * not this object.
 */
export class Member {
  readonly name: string;
  options: SimNodeOptions = {};
  node: Node | undefined;
  state: MemberState = 'down';
  /** Kept across restarts, because the clock belongs to the machine. */
  clockSkew: ClockSkew = {};
  protected readonly network: SimNetwork;
  readonly #encodeLocal: boolean;
  env: SimEnv | undefined;
  /** The context of the node's code. A program has its own. */
  #guest: Guest | undefined;
  #died: (error: Error) => void = () => {};

  constructor(name: string, network: SimNetwork, encodeLocal: boolean) {
    this.name = name;
    this.network = network;
    this.#encodeLocal = encodeLocal;
  }

  get isAlive(): boolean {
    return this.env?.isAlive ?? false;
  }

  get isPaused(): boolean {
    return this.isAlive && this.env!.isPaused;
  }

  get condition(): NodeCondition {
    return this.isPaused ? 'paused' : this.state;
  }

  async launch(): Promise<void> {
    const { name } = this;
    const { timeline } = this.network;
    const env = this.makeEnv();
    env.skew(this.clockSkew);
    env.guest.disk.settings = disksOf(this.network);
    this.env = env;
    this.node = undefined;
    this.#setState('starting');
    timeline.record(name, 'start');
    const died = new Promise<never>((_, reject) => {
      this.#died = reject;
    });
    try {
      await Promise.race([this.boot(env), died]);
    } catch (error) {
      timeline.record(name, 'start_failed', messageOf(error));
      env.kill(false);
      // The node may have been started again in the meantime.
      if (this.env === env) this.#setState('down');
      throw error;
    }
    this.#setState('up');
  }

  protected makeEnv(): SimEnv {
    const env: SimEnv = simEnv(this.network, this.name, { around: (fn) => within(guest, fn) });
    const guest = this.network.hasVirtualFunctions ? env.guest : { ...env.guest, isUnsimulated: true };
    this.#guest = guest;
    return env;
  }

  /** Code of a node must not reach the real functions, also while time stands still. */
  #replaceFunctions(): void {
    const { clock } = this.network;
    if (!clock.isMoving) clock.watch?.moving()();
  }

  #asNode<T>(fn: () => T): T {
    this.#replaceFunctions();
    return within(this.#guest!, fn);
  }

  /** Starts the code of this member. */
  protected async boot(env: SimEnv): Promise<void> {
    const defaults = { cookie: 'simulation', discovery: gossip(), encodeLocal: this.#encodeLocal };
    const options = { ...defaults, ...this.options, name: this.name, env };
    // Its processes keep the context of this call.
    this.nodeStarted(env, await this.#asNode(() => startNode(options)));
  }

  protected nodeStarted(env: SimEnv, node: Node): void {
    if (!env.isAlive) return;
    env.guest.hasNode = true;
    this.network.timeline.record(this.name, 'up', `creation ${node.creation}`);
    this.network.story.follow(this.name, runtimeOf(node).processes, env);
    node.on('nodeup', (peer, { creation }) => this.#record(env, 'nodeup', peer, `creation ${creation}`));
    node.on('nodedown', (peer, reason) => this.#record(env, 'nodedown', peer, reason));
    // The node may have connected to other nodes before these listeners were added.
    for (const peer of node.inspect().connections)
      this.#record(env, 'nodeup', peer.name, `creation ${peer.creation}`);
    this.node = node;
    this.network.changed();
  }

  #record(env: SimEnv, event: 'nodeup' | 'nodedown', peer: string, detail: string): void {
    if (!env.isAlive) return;
    this.network.changed();
    const text = event === 'nodeup' ? `${peer}, ${detail}` : `${peer}: ${detail}`;
    this.network.timeline.record(this.name, event, text, peer);
  }

  #setState(state: MemberState): void {
    this.state = state;
    this.network.changed();
  }

  async stop(drainMs: number): Promise<void> {
    const { name } = this;
    const env = this.env;
    this.network.timeline.record(name, 'stop', drainMs > 0 ? 'with a drain' : '');
    const stopped = this.end(drainMs);
    this.node = undefined;
    this.#setState('stopping');
    const died = new Promise<void>((resolve) => {
      this.#died = () => resolve();
    });
    await Promise.race([stopped, died]);
    if (this.env !== env || this.state !== 'stopping') return;
    env!.kill(false);
    this.#setState('down');
    this.network.timeline.record(name, 'stopped');
  }

  /** Lets the code of this member stop. */
  protected end(drain: number): Promise<void> {
    return this.#asNode(() => this.node!.stop({ drain }));
  }

  /** With `silently`, the machine of the node does not close the connections. */
  crash(silently: boolean, why = silently ? 'silently' : ''): void {
    this.network.timeline.record(this.name, 'crash', why);
    this.node = undefined;
    this.#replaceFunctions();
    this.env?.kill(silently);
    this.#setState('crashed');
    this.#died(new Error(`${this.name} crashed before it was up`));
  }

  /** After a crash: the disk of the machine loses some of the writes that were not synced. */
  loseUnsynced(): void {
    const { name, network } = this;
    const { folder, processes } = network.machine(hostOf(name));
    if (!folder.isDirty) return;
    // A machine on which something runs has power.
    const other = processes.find(({ isAlive, isNode }) => isAlive && isNode);
    const random = network.random.fork(`disk ${name} ${processes.length}`);
    const lines = other
      ? [`nothing lost, because ${other.name} still runs on the machine`]
      : folder.losePower(network.clock.nowMs(), this.env!.clock.wallMs(), random);
    if (lines.length > MAX_LOSS_LINES) lines.push(`and ${lines.splice(MAX_LOSS_LINES).length} more losses`);
    for (const line of lines) network.timeline.record(name, 'disk', line);
  }

  pause(): void {
    this.env!.pause();
    this.network.changed();
  }

  resume(): void {
    this.env!.resume();
    this.network.changed();
  }

  skew(skew: ClockSkew): void {
    this.clockSkew = skew;
    this.env?.skew(skew);
  }
}
