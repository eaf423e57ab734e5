import { atom, type ExitError, type Node, type Pid, Tuple } from '../../../src/index.ts';
import type { Predicate, SeededRandom, SimCluster } from '../../../src/testing/index.ts';
import { idOf } from '../common.ts';

/**
 * Processes on all nodes compete for these names. A process that loses the name `deadly` in a conflict is killed. For
 * the other names, it gets a message.
 */
const NAMES = ['first', 'second', 'deadly'] as const;
const GROUP = 'everybody';
const CONFLICT = atom('global_name_conflict');
const KILLED = atom('killed');
const NORMAL = atom('normal');
const RETRY_MS = 3_000;
/** A process that has a name ends after this time at the latest. */
const KEEP_MS = 60_000;
const REGISTER_TIMEOUT_MS = 30_000;

interface Contender {
  readonly node: Node;
  /** The node of this process, as `idOf` returns it. */
  readonly id: string;
  readonly name: string;
  readonly pid: Pid;
  /** Whether the process has the name, as far as it knows. */
  holds: boolean;
  /** Whether a registration is running, or has failed so that its result is unknown. */
  isUnsure: boolean;
  /** Whether the node has reported that this process lost the name in a conflict. */
  hasLost: boolean;
  /** Messages about lost conflicts since its last registration. */
  notices: number;
  /**
   * What has happened since its last registration.
   *
   * - `none`: no other process has had the name at the same time.
   * - `begun`: another process has had it too.
   * - `interrupted`: after that, a connection was lost or fell silent while this process still had the name.
   */
  conflict: 'none' | 'begun' | 'interrupted';
  isAlive: boolean;
  readonly end: () => void;
}

/**
 * Checks global names and groups. On every node, a process for each name registers the name when it is free, and ends later. Then the
 * next process takes its place. All processes join one group. When separated parts of a cluster connect, a process that loses its
 * name must be notified exactly once, or be killed.
 *
 * As in Erlang, the resolver notifies the loser before its node learns the decision. If a connection is lost in between, the loser
 * keeps the name, and the next join notifies it again.
 */
export class NameWorkload {
  readonly #contenders: Contender[] = [];
  readonly #random: SeededRandom;
  #wrong: string | undefined;
  #isOver = false;
  #seenEvents = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  start(node: Node): void {
    // The message to the process that has lost its name may come from another node, and get lost. So also record what this node reports.
    node.global.on('conflict', ({ name, pids, winner }) => {
      const loser = this.#contenders.find(({ pid }) => pids.includes(pid) && pid !== winner);
      if (loser !== undefined && loser.pid.node === node.name && loser.name === name) loser.hasLost = true;
    });
    node.global.on('registered', (name) => {
      const rivals = this.#registered().filter((one) => one.name === name);
      if (rivals.length > 1) for (const one of rivals) if (one.conflict === 'none') one.conflict = 'begun';
    });
    node.on('nodedown', () => this.#interrupt());
    for (const name of NAMES) this.#contend(node, name);
  }

  /** The processes that have their name on their own node. */
  #registered(): Contender[] {
    return this.#contenders.filter(
      ({ node, name, pid, isAlive }) => isAlive && node.global.whereis(name) === pid,
    );
  }

  #interrupt(): void {
    for (const one of this.#registered()) if (one.conflict === 'begun') one.conflict = 'interrupted';
  }

  readonly atMostOnce: Predicate = ({ timeline: { events } }) => {
    // Names treat a silent node as lost, although its connection lasts. Only the log tells of that.
    if (events.slice(this.#seenEvents).some(({ detail }) => detail.includes('registry: no answer from')))
      this.#interrupt();
    this.#seenEvents = events.length;
    return this.#wrong ?? true;
  };

  /**
   * From now on, processes register no names, and keep those that they have. Only one process with a name ends, so that `check` sees
   * whether its name is removed.
   */
  finish(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    const holders = this.#contenders.filter(({ holds, isAlive }) => holds && isAlive);
    holders[this.#random.between(0, holders.length - 1)]?.end();
  }

  /** Checks that each process has the name that it believes to have, and that the group has all living processes. */
  check(cluster: SimCluster): void {
    const nodes = new Map(cluster.nodes().map((node) => [idOf(node), node]));
    const living = this.#contenders.filter(({ id, isAlive }) => isAlive && nodes.has(id));
    for (const { id, name, pid, holds, isUnsure, hasLost, notices, conflict } of living) {
      if (isUnsure || (hasLost && notices === 0)) continue;
      const has = nodes.get(id)!.global.whereis(name) === pid;
      if (has && notices > 0 && conflict === 'interrupted') continue;
      if (has !== holds)
        throw new Error(
          `a process on ${id} ${holds ? 'has lost' : 'still has'} the name "${name}", and was notified of a loss ${notices} times`,
        );
    }
    const expected = living.map(({ pid }) => String(pid)).sort();
    for (const node of nodes.values()) {
      const members = node.groups.members(GROUP).map(String).sort();
      if (members.join() !== expected.join())
        throw new Error(`${node.name} sees the group members ${members}, expected ${expected}`);
    }
  }

  #contend(node: Node, name: (typeof NAMES)[number]): void {
    const resolve = name === 'deadly' ? 'random_exit' : 'random_notify';
    node.spawn(async (self) => {
      const contender: Contender = {
        node,
        id: idOf(node),
        name,
        pid: self.pid,
        holds: false,
        isUnsure: false,
        hasLost: false,
        notices: 0,
        conflict: 'none',
        isAlive: true,
        end: () => node.send(self.pid, 'end'),
      };
      this.#contenders.push(contender);
      self.signal.addEventListener('abort', () => {
        contender.isAlive = false;
        const { reason } = self.signal.reason as ExitError;
        if (reason === KILLED) this.#killed(contender);
        if (reason === KILLED || reason === NORMAL) this.#contend(node, name);
      });
      await node.groups.join(GROUP, self.pid);
      self.sendAfter(this.#random.between(0, RETRY_MS), 'register');
      for await (const message of self) {
        if (message === 'register') {
          if (await this.#register(node, contender, resolve))
            self.sendAfter(this.#random.between(0, KEEP_MS), 'enough');
          self.sendAfter(this.#random.between(RETRY_MS / 2, RETRY_MS), 'register');
        } else if (message === 'end' || (message === 'enough' && !this.#isOver)) break;
        else if (message !== 'enough') this.#notified(contender, message);
      }
    });
  }

  async #register(
    node: Node,
    contender: Contender,
    resolve: 'random_exit' | 'random_notify',
  ): Promise<boolean> {
    const { name, pid } = contender;
    if (this.#isOver || contender.holds || node.global.whereis(name) !== undefined) return false;
    contender.isUnsure = true;
    contender.hasLost = false;
    contender.notices = 0;
    contender.conflict = 'none';
    try {
      const options = { resolve, ifTaken: 'false', timeout: REGISTER_TIMEOUT_MS } as const;
      contender.holds = await node.global.register(name, pid, options);
      contender.isUnsure = false;
      return contender.holds;
    } catch {
      // After a timeout, or when the node stops, the result stays unknown.
      return false;
    }
  }

  #notified(contender: Contender, message: unknown): void {
    const { id, name } = contender;
    if (!(message instanceof Tuple) || message.at(0) !== CONFLICT || message.at(1) !== name) {
      this.#wrong ??= `a process on ${id} received an unexpected message: ${String(message)}`;
      return;
    }
    contender.notices += 1;
    if (contender.notices > 1 && contender.conflict === 'interrupted') return;
    if (contender.notices > 1)
      this.#wrong ??= `a process on ${id} was notified ${contender.notices} times that it lost the name "${name}"`;
    if (!contender.holds && !contender.isUnsure)
      this.#wrong ??= `a process on ${id} was notified that it lost the name "${name}", which it did not have`;
    contender.holds = false;
  }

  #killed({ id, name, holds, isUnsure }: Contender): void {
    if (name !== 'deadly') this.#wrong ??= `a process on ${id} was killed because it lost the name "${name}"`;
    if (!holds && !isUnsure)
      this.#wrong ??= `a process on ${id} was killed because it lost the name "${name}", which it did not have`;
  }
}
