/**
 * Notices work that will probably never end by itself, and that nothing else reports. The log names it, and
 * the metric `beamish_entity_old_work` counts it.
 *
 * - **A hung attempt** has run for over an hour, and has no `timeout`.
 * - **Unhosted work** is an overdue run, send or alarm of an entity that no node hosts, as after a deploy
 *   that has dropped or renamed the entity. The search for alarms meets such keys anyway. Only then does a
 *   check read them, because the storage also calls stuck tasks and expired receipts overdue.
 */
import { atMost } from '../../../core/platform/wait.ts';
import { livingHosts } from '../../storage/backends/hosts/index.ts';
import { abilitiesOf } from '../../storage/contract/abilities.ts';
import { entityOf, type Reader } from '../../storage/contract/reader.ts';
import { dueMsOf, type Envelope, open } from '../../storage/formats/envelope.ts';
import type { Storage } from '../../storage/index.ts';
import type { RunningStep } from '../key/steps.ts';
import type { HostCore } from './core.ts';

const HUNG_MS = 3_600_000;
/** Longer than a deploy in which an entity has no host. `waits.ts` also uses it, for permits and slots. */
export const OVERDUE_MS = 600_000;
const CHECK_MS = 600_000;
/** If a check must read many keys, it pauses for this many times as long as it has taken. */
const REST_FACTOR = 20;
/** How long a node that stops waits for a check, whose reads have no time limit. */
const PATIENCE_MS = 5_000;

interface OldWorkCount {
  readonly entity: string;
  readonly kind: 'hung' | 'unhosted';
  readonly count: number;
}

/** By entity: how many keys have overdue work, and one of them. */
type Findings = Map<string, { readonly count: number; readonly key: string }>;

/** While a step runs, its key is always due. So a key that was written lately has a host somewhere. */
function isOverdue(envelope: Envelope | undefined, beforeMs: number): boolean {
  const { isAbsent, tasks, savedMs = 0 } = envelope?.lists ?? {};
  if (envelope === undefined || (isAbsent && tasks === undefined)) return false;
  return (dueMsOf(envelope) ?? Infinity) <= beforeMs && savedMs <= beforeMs;
}

export class OldWork {
  readonly #core: HostCore;
  /** When each hung attempt was last logged. */
  readonly #loggedMs = new WeakMap<RunningStep, number>();
  /** The storages in which an entity without a host may have work. */
  readonly #suspected = new Map<Storage, Findings>();
  #nextCheckMs = Number.NEGATIVE_INFINITY;
  #checking: Promise<void> | undefined;

  constructor(core: HostCore) {
    this.#core = core;
  }

  counts(): OldWorkCount[] {
    const { hosted, system } = this.#core;
    const counts: OldWorkCount[] = [];
    for (const [entity, { hasState, steps }] of hosted) {
      const count = [...hungAmong(steps.running, system.clock.nowMs())].length;
      if (hasState) counts.push({ entity, kind: 'hung', count });
    }
    const unhosted = new Map<string, number>();
    for (const [entity, { count }] of [...this.#suspected.values()].flatMap((findings) => [...findings]))
      if (!this.#hasHost(entity)) unhosted.set(entity, count + (unhosted.get(entity) ?? 0));
    for (const [entity, count] of unhosted) counts.push({ entity, kind: 'unhosted', count });
    return counts;
  }

  tick(nowMs: number): void {
    for (const { steps } of this.#core.hosted.values())
      for (const step of hungAmong(steps.running, nowMs))
        if (nowMs >= this.#nextLineMs(step)) this.#logHung(step, nowMs);
    this.#checkIfDue();
  }

  /** For a simulation: how long `tick` has no attempt to log. */
  idleMs(): number {
    let firstMs = Number.POSITIVE_INFINITY;
    for (const { steps } of this.#core.hosted.values())
      for (const step of steps.running)
        if (!step.hasTimeout) firstMs = Math.min(firstMs, this.#nextLineMs(step));
    return firstMs - this.#core.system.clock.nowMs();
  }

  /** Waits for a check that still uses a storage. Call this when the node is stopping. */
  async close(): Promise<void> {
    if (this.#checking) await atMost(this.#core.system.clock, PATIENCE_MS, this.#checking);
  }

  // ---- Hung attempts ----

  #nextLineMs(step: RunningStep): number {
    return (this.#loggedMs.get(step) ?? step.sinceMs) + HUNG_MS;
  }

  #logHung(running: RunningStep, nowMs: number): void {
    const { task, step, sinceMs } = running;
    const key = running.key.life.fullKey;
    this.#loggedMs.set(running, nowMs);
    const line = `the step "${step}" of the task "${task}" of ${key} has been running for ${Math.floor((nowMs - sinceMs) / 60_000)} minutes, and may hang. Give the step a timeout, and pass its signal to your I/O`;
    this.#core.system.logger.report('STEP_HANGS', line, { key, task, step });
  }

  // ---- Unhosted work ----

  /** The search for alarms calls this for each due key of an entity that does not use the storage here. */
  met(storage: Storage, entity: string): void {
    if (this.#suspected.has(storage) || this.#hasHost(entity)) return;
    this.#suspected.set(storage, new Map());
    this.#checkIfDue();
  }

  #hasHost(entity: string): boolean {
    return this.#core.hosted.has(entity) || this.#core.routes.hasOwners(entity);
  }

  #checkIfDue(): void {
    const { system, machine } = this.#core;
    const startMs = system.clock.nowMs();
    if (this.#suspected.size === 0 || this.#checking || startMs < this.#nextCheckMs || !machine.hasJoined)
      return;
    // The search for alarms reports a storage that fails, and the next check tries again.
    const checks = Array.from(this.#suspected.keys(), (storage) => this.#check(storage));
    this.#checking = Promise.allSettled(checks).then(() => {
      const endMs = system.clock.nowMs();
      this.#nextCheckMs = endMs + Math.max(CHECK_MS, REST_FACTOR * (endMs - startMs));
      this.#checking = undefined;
    });
  }

  async #check(storage: Storage): Promise<void> {
    // With a custom backend, only the host of a key can read it without harm.
    const reader = abilitiesOf(storage).inspection?.reader();
    if (reader === undefined) return;
    const findings = await this.#find(storage, reader).finally(() => reader.close?.());
    if (findings.size === 0) this.#suspected.delete(storage);
    else this.#suspected.set(storage, findings);
    for (const [entity, { count, key }] of findings) {
      const keys = count === 1 ? `${key} has` : `${key} and ${count - 1} more keys have`;
      const line = `${keys} an overdue run, send or alarm, but no connected node hosts ${entity}. Add ${entity} to the option entities of a node until that work has ended`;
      this.#core.system.logger.report('WORK_WITHOUT_HOST', line, { key });
    }
  }

  /** Reads the overdue keys in the shards of this host. The other hosts of the storage read the rest. */
  async #find(storage: Storage, reader: Reader): Promise<Findings> {
    const { system, hosted } = this.#core;
    const users = [...hosted.values()].filter(({ definition }) => definition.options.storage === storage);
    const ours = new Set(users.flatMap(({ holdings }) => [...holdings.owned]));
    const { onDisk } = abilitiesOf(storage);
    // Another program may host its own entities on this storage, without a connection to this node.
    const others = onDisk === undefined ? (users[0]?.leases?.listed ?? []) : await livingHosts(onDisk.path);
    const listed = new Set(others.flatMap(({ entities }) => entities));
    const findings: Findings = new Map();
    const beforeMs = system.clock.wallMs() - OVERDUE_MS;
    for (const shard of (await storage.dueShards?.(beforeMs)) ?? ours)
      for (const key of ours.has(shard) && !system.stopping ? await storage.due(shard, beforeMs) : []) {
        const entity = entityOf(key);
        if (listed.has(entity) || this.#hasHost(entity) || system.stopping) continue;
        // A damaged key must not hide the others.
        const head = await reader.head(key).catch(() => undefined);
        if (isOverdue(open(head?.value), beforeMs))
          findings.set(entity, { key, count: 1 + (findings.get(entity)?.count ?? 0) });
      }
    return findings;
  }
}

/** @param running - the oldest first */
function* hungAmong(running: Iterable<RunningStep>, nowMs: number): Generator<RunningStep> {
  for (const step of running) {
    if (nowMs - step.sinceMs < HUNG_MS) return;
    if (!step.hasTimeout) yield step;
  }
}
