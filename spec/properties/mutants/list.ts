/**
 * Bugs that the properties must find. `mutants.deep.spec.ts` puts each bug into the source code by replacing a
 * text.
 *
 * If you change a line that is quoted here, change the entry too: `find` must occur exactly once in `file`.
 */
import type { PROPERTIES } from '../properties.ts';

export interface Mutant {
  readonly bug: string;
  /** Path below `src`. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
  readonly caughtBy: keyof typeof PROPERTIES;
  /** @default 12 */
  readonly seeds?: number;
  /** A seed that has found the bug before. It is tried first, to save time. */
  readonly likelySeed?: number;
}

export const MUTANTS: readonly Mutant[] = [
  {
    bug: 'a pid from before a restart reaches a process of the restarted node',
    file: 'process/system.ts',
    find: 'if (pid.node !== this.node || pid.creation !== this.creation) return undefined;',
    replace: 'if (pid.node !== this.node) return undefined;',
    caughtBy: 'actorGuaranteesHold',
    likelySeed: 5,
  },
  {
    bug: 'no backoff between two attempts to connect',
    file: 'discovery/connect-queue.ts',
    find: 'entry.retryAtMs = nowMs + pauseMs;',
    replace: 'entry.retryAtMs = nowMs + 1;',
    caughtBy: 'foreignNodesStayOut',
  },
  {
    bug: 'a node is never tried again after four failed attempts to connect',
    file: 'discovery/connect-queue.ts',
    find: 'entry.retryAtMs = nowMs + pauseMs;',
    replace: 'entry.retryAtMs = entry.failures > 3 ? Number.MAX_SAFE_INTEGER : nowMs + pauseMs;',
    caughtBy: 'portMapperOutagesEnd',
  },
  {
    bug: 'a crashed node is tried without end, although discovery no longer finds it',
    file: 'discovery/connect-queue.ts',
    find: "(phase === 'new' || phase === 'failed') && found > 0",
    replace: "phase === 'new' || phase === 'failed'",
    caughtBy: 'crashedNodesAreRemoved',
    seeds: 35,
    likelySeed: 30,
  },
  {
    bug: 'a silent peer is never disconnected',
    file: 'wire/control/ticker.ts',
    find: "if (!heard && this.#lastHeard === check) return 'net_tick_timeout';",
    replace: '',
    caughtBy: 'crashedNodesAreRemoved',
  },
  {
    bug: 'a peer is disconnected after the first silent check',
    file: 'wire/control/ticker.ts',
    find: 'if (!heard && this.#lastHeard === check)',
    replace: 'if (!heard)',
    caughtBy: 'pausedNodesStayConnected',
  },
  {
    bug: 'no ticks are sent on an idle connection',
    file: 'wire/control/ticker.ts',
    find: "return silent || (this.#hidden && !heard) ? 'tick' : 'nothing';",
    replace: "return 'nothing';",
    caughtBy: 'pausedNodesStayConnected',
  },
  {
    bug: 'any digest is accepted as proof of the cookie',
    file: 'wire/handshake/digest.ts',
    find: 'return a.length === b.length && timingSafeEqual(a, b);',
    replace: 'return a.length === b.length;',
    caughtBy: 'foreignNodesStayOut',
  },
  {
    bug: 'plain heartbeats are accepted although a secret is set',
    file: 'wire/gossip/encrypted.ts',
    find: "if (hasPrelude(datagram)) return { ignored: 'unencrypted' };",
    replace: 'if (hasPrelude(datagram)) return decodeHeartbeat(datagram);',
    caughtBy: 'foreignNodesStayOut',
  },
  {
    bug: 'replayed sealed datagrams are accepted',
    file: 'wire/gossip/freshness.ts',
    find: "if (bit === 0 || creation !== sender.creation || (sender.accepted & bit) !== 0) return 'replayed';",
    replace: '',
    caughtBy: 'replayedGossipChangesNothing',
  },
  {
    bug: 'one message in fifty is lost',
    file: 'cluster/inbound.ts',
    find: 'else this.#processes.messages.deliver(to, message, from);',
    replace: 'else if (this.received % 50 !== 0) this.#processes.messages.deliver(to, message, from);',
    caughtBy: 'actorGuaranteesHold',
  },
  {
    bug: 'one message in fifty is delivered twice',
    file: 'cluster/inbound.ts',
    find: 'else this.#processes.messages.deliver(to, message, from);',
    replace:
      'else { this.#processes.messages.deliver(to, message, from); if (this.received % 50 === 0) this.#processes.messages.deliver(to, message, from); }',
    caughtBy: 'actorGuaranteesHold',
  },
  {
    bug: 'one message in fifty is delivered after the next one',
    file: 'cluster/inbound.ts',
    find: 'else this.#processes.messages.deliver(to, message, from);',
    replace:
      'else { const late = (this as unknown as { late?: () => void }).late; if (this.received % 50 === 0) { (this as unknown as { late: () => void }).late = () => this.#processes.messages.deliver(to, message, from); return; } this.#processes.messages.deliver(to, message, from); if (late) { (this as unknown as { late?: () => void }).late = undefined; late(); } }',
    caughtBy: 'actorGuaranteesHold',
  },
  {
    bug: 'monitors send no DOWN message when a connection is lost',
    file: 'process/signals.ts',
    find: 'for (const monitor of peer.monitors) this.#sendDown(monitor, monitor.watcher as Process, NOCONNECTION);',
    replace: '',
    caughtBy: 'actorGuaranteesHold',
  },
  {
    bug: 'monitors send two DOWN messages when a process ends',
    file: 'process/signals.ts',
    find: 'if (watcher.state !== DEAD) watcher.post(new Down(ref, address, reason));',
    replace:
      'for (let twice = 0; twice < 2; twice++) if (watcher.state !== DEAD) watcher.post(new Down(ref, address, reason));',
    caughtBy: 'actorGuaranteesHold',
  },
  {
    bug: 'a caller on another node gets no error when the called process ends',
    file: 'process/answers.ts',
    find: 'this.#setDeadline(this.#system.signals.monitorFrom(from, target, ref), time);',
    replace: '',
    caughtBy: 'actorGuaranteesHold',
  },
  {
    bug: 'monitors that processes of a lost node have started are not removed',
    file: 'process/signals.ts',
    find: 'for (const monitor of peer.watchers.values()) monitor.target!.removeWatcher(monitor);',
    replace: '',
    caughtBy: 'actorGuaranteesHold',
    seeds: 30,
    likelySeed: 5,
  },
  {
    bug: 'a transient child is not restarted after it was killed',
    file: 'actor/supervision.ts',
    find: "(restart === 'transient' && !isCleanExit(reason))",
    replace: 'false',
    caughtBy: 'actorGuaranteesHold',
  },
  {
    bug: 'a connection that was replaced stays open',
    file: 'cluster/peer-machine.ts',
    find: 'close(used, reason), ',
    replace: '',
    caughtBy: 'membershipConverges',
    seeds: 30,
    likelySeed: 31,
  },
  {
    bug: 'heartbeats are sent ten times as often',
    file: 'discovery/gossip-machine.ts',
    find: 'export const MAX_HEARTBEAT_PAUSE_MS = 5_000;',
    replace: 'export const MAX_HEARTBEAT_PAUSE_MS = 500;',
    caughtBy: 'costsAreBounded',
    seeds: 1,
  },
  {
    bug: 'received datagrams are kept in memory',
    file: 'discovery/gossip.ts',
    find: '  #receive(datagram: Uint8Array, from: RemoteInfo): void {',
    replace: `  readonly #told: Uint8Array[] = [];
  #receive(datagram: Uint8Array, from: RemoteInfo): void {
    this.#told.push(Uint8Array.from(datagram));`,
    caughtBy: 'costsAreBounded',
    seeds: 1,
  },
  {
    bug: 'when two nodes connect to each other at once, both give up their own attempt',
    file: 'cluster/peer-machine.ts',
    find: "if (this.isGreater) return 'nok';",
    replace: '',
    caughtBy: 'simultaneousDialsConnect',
  },
  {
    bug: 'when two nodes connect to each other at once, both refuse the attempt of the other',
    file: 'cluster/peer-machine.ts',
    find: "if (this.isGreater) return 'nok';",
    replace: "return 'nok';",
    caughtBy: 'simultaneousDialsConnect',
  },
  {
    bug: 'a temporary child is restarted when the other children are restarted',
    file: 'actor/supervision.ts',
    find: "if (other.spec.restart === 'temporary' && other.hasRun) {",
    replace: 'if (false) {',
    caughtBy: 'actorGuaranteesHold',
  },
  {
    bug: 'after a partition, each side keeps its own process for a name',
    file: 'names/global/joins.ts',
    find: 'if (entry !== undefined && entry.pid !== pid)',
    replace: 'if (false)',
    caughtBy: 'namesAndGroupsAgree',
  },
  {
    bug: 'after a partition, both sides decide which process loses a name',
    file: 'names/global/joins.ts',
    find: 'const isOurs = compareTerms(atom(members.self), atom(join.node)) < 0;',
    replace: 'const isOurs = true;',
    caughtBy: 'namesAndGroupsAgree',
  },
  {
    bug: 'the name of a process stays registered after it has ended',
    file: 'names/global/names.ts',
    find: 'for (const { name } of [...this.#table.of(pid)]) this.delete(name);',
    replace: '',
    caughtBy: 'namesAndGroupsAgree',
  },
  {
    bug: 'processes of a lost node stay in their groups',
    file: 'names/groups/scope-machine.ts',
    find: 'for (const [group, members] of [...peer.groups]) this.#remoteLeave(peer, group, members.toArray());',
    replace: '',
    caughtBy: 'namesAndGroupsAgree',
    likelySeed: 4,
  },
  {
    bug: 'other nodes do not learn that a member of a group has ended',
    file: 'names/groups/scope-machine.ts',
    find: 'this.#sendChange((self) => [leaveMessage(self, [pid], terms)]);',
    replace: '',
    caughtBy: 'namesAndGroupsAgree',
  },
  {
    bug: 'the process that holds a lock on names does not end with the lock',
    file: 'names/global/locks.ts',
    find: "actions.add({ type: 'end_holder', pid: this.holder });",
    replace: '',
    caughtBy: 'locksAreFreed',
    seeds: 30,
    likelySeed: 25,
  },
  {
    bug: 'the process that holds a user’s lock on another node does not end if that node does not answer',
    file: 'names/global/user-locks.ts',
    find: `ended.
        this.#processes.end(holder, NORMAL, undefined);`,
    replace: '',
    caughtBy: 'locksAreFreed',
  },
  {
    bug: 'a storage lets an old process save, because it does not compare tokens',
    file: 'entity/storage/index.ts',
    find: 'if (entry === undefined || entry.token !== token) throw new FencedError(key);',
    replace: 'if (entry === undefined) throw new FencedError(key);',
    caughtBy: 'splitEntitiesMerge',
    seeds: 12,
  },
  {
    bug: 'some shards are forgotten when their host is lost',
    file: 'entity/placement/coordinator.ts',
    find: 'if (owner !== name) continue;',
    replace: 'if (owner !== name || shard % 4 === 3) continue;',
    caughtBy: 'lostKeysReturn',
    seeds: 12,
  },
  {
    bug: 'an entity answers before its state is saved',
    file: 'entity/key/saved-state.ts',
    find: '      await this.#write(envelope);\n      if (this.#leaving',
    replace:
      "      void this.#write(envelope).catch(() => this.life.leave('fenced'));\n      if (this.#leaving",
    caughtBy: 'crashedEntitiesKeepTheirSaves',
    seeds: 12,
  },
  {
    bug: 'the lease of a host begins with the answer, not with the request',
    file: 'entity/placement/host-machine.ts',
    find: 'if (isInTime) this.apply(reply, report, atMs, around.nowMs);',
    replace: 'if (reply !== undefined) this.apply(reply, report, around.nowMs, around.nowMs);',
    caughtBy: 'frozenEntitiesWait',
    seeds: 60,
    likelySeed: 6,
  },
  {
    bug: 'a process of an entity handles calls after the lease of its host has ended',
    file: 'entity/key/behaviour.ts',
    find: 'if (nowMs >= this.#owner.leaseMs)',
    replace: 'if (nowMs < 0)',
    caughtBy: 'frozenEntitiesWait',
    seeds: 12,
  },
  {
    bug: 'a host that no longer answers keeps its shards (groups of keys)',
    file: 'entity/placement/coordinator.ts',
    find: 'if (nowMs - atMs > LOST_MS) this.free(name);',
    replace: 'if (nowMs - atMs > 9 * LOST_MS) this.free(name);',
    caughtBy: 'lostKeysReturn',
    seeds: 30,
  },
  {
    bug: 'the state of the other part is dropped after a split',
    file: 'entity/key/envelope.ts',
    find: 'if (mine === undefined || theirs === undefined) return mine ?? theirs;',
    replace: 'if (mine !== undefined) return mine;\n  if (theirs === undefined) return theirs;',
    caughtBy: 'splitEntitiesMerge',
    seeds: 12,
  },
  {
    bug: 'calls to the new host of a key overtake earlier calls to the former host',
    file: 'entity/routing/router.ts',
    find: 'if (inFlight.size > 0) return;',
    replace: '',
    caughtBy: 'plannedMovesFailNoCall',
    seeds: 30,
  },
  {
    bug: 'a connection through which nothing arrives any more is not replaced',
    file: 'entity/placement/host-machine.ts',
    find: "for (const node of this.hearing.quiet(nowMs)) this.do({ type: 'renew connection', node });",
    replace: '',
    caughtBy: 'splitEntitiesMerge',
    likelySeed: 10,
  },
  {
    bug: 'nodes do not answer the first heartbeat of a new node',
    file: 'discovery/discovery.ts',
    find: 'if (isNew) strategy.announce();',
    replace: '',
    caughtBy: 'restartsKeepStates',
  },
];
