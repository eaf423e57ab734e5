/**
 * Carries the states of one entity between hosts. A state is sent again until the other host has confirmed
 * it, because a lost connection loses what was under way. A host that awaits a state asks for it when it is
 * late.
 */

import { messageOf } from '../../../../core/errors.ts';
import { queueMicrotask } from '../../../../core/platform/microtasks.ts';
import { delay } from '../../../../core/platform/wait.ts';
import { canSendKey, isUnsendable, type ProcessSystem } from '../../../../core/process/index.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import { type Envelope, ONLY_IF_STORED } from '../../../storage/formats/envelope.ts';
import { type StateCodec, whyUnsendable } from '../../../storage/formats/state-codec.ts';
import type { Definition } from '../../key/definition.ts';
import type { KeyEvent, Sending } from '../../key/key-machine.ts';
import type { Keys } from '../../key/keys.ts';
import { survivor } from '../../key/survivor.ts';
import { LEASE_MS } from '../../placement/failure-detector.ts';
import type { Peers } from '../peers.ts';
import type { SendQueue } from './send-queue.ts';
import { listed } from './unsendable.ts';

const REPEAT_MS = 200;

export interface HandoffLinks {
  readonly system: ProcessSystem;
  readonly codec: StateCodec;
  readonly sendQueue: SendQueue;
  readonly peers: Peers;
  /** A drain waits until all states are confirmed, or given up. */
  readonly departure: { checkLeft(): void };
}

interface Entity {
  readonly definition: Definition;
  readonly keys: Keys;
  step(key: string, event: KeyEvent): void;
}

interface SentState {
  readonly key: string;
  readonly state: Envelope | undefined;
  /** When it was first lost. */
  readonly lostMs?: number;
}

export class StateHandoff {
  readonly #entity: Entity;
  readonly #links: HandoffLinks;
  /** For each host: the states that were sent in this turn. */
  readonly #unconfirmed = new Map<string, SentState[]>();
  #isAsking = false;

  constructor(entity: Entity, links: HandoffLinks) {
    this.#entity = entity;
    this.#links = links;
  }

  // ---- The old host ----

  /** Each state must end with the event `sent` (`#confirm`), because its key and a drain wait for that. */
  send(to: string, key: string, states: readonly Envelope[]): void {
    const { name, options } = this.#entity.definition;
    const { logger } = this.#links.system;
    const about = { key: fullKey(name, key) };
    const report = (text: string): void => void logger.report('MERGE_FAILED', text, about);
    let [state] = states;
    try {
      state = survivor(states, { ...about, options, report });
    } catch (error) {
      const line = `one of the two states of ${about.key} is lost: ${messageOf(error)}`;
      logger.report('MERGE_FAILED', line, about);
    }
    this.#post(to, { key, state });
  }

  #post(to: string, sent: SentState): void {
    this.#links.sendQueue.add(to, () => {
      if (!this.#unconfirmed.has(to)) {
        this.#unconfirmed.set(to, []);
        queueMicrotask(() => void this.#confirm(to));
      }
      this.#unconfirmed.get(to)!.push(sent);
      return this.#write(to, sent);
    });
  }

  /** Returns false if the next state should wait. */
  #write(to: string, { key, state, lostMs }: SentState): boolean {
    const { system, codec, peers } = this.#links;
    const { name } = this.#entity.definition;
    const send = (envelope: Envelope | undefined, onlyIfStored: boolean, isRepeated: boolean): boolean =>
      peers.cast(to, 'state', [system.node, name, key, envelope, onlyIfStored, isRepeated]);
    const onlyIfStored = state === ONLY_IF_STORED;
    try {
      return send(onlyIfStored ? undefined : state, onlyIfStored, lostMs !== undefined);
    } catch (error) {
      if (!isUnsendable(error)) throw error;
      if (state !== undefined && !onlyIfStored) {
        const why = whyUnsendable(codec, () => state.state) ?? error.message;
        system.logger.report(
          'STATE_LOST_NOT_SERIALIZABLE',
          `the state of ${fullKey(name, key)} is lost, because it cannot be sent to ${to}: ${why}`,
          { key: fullKey(name, key) },
        );
      }
      // The other node waits for a state.
      return !canSendKey(system, key) || send(undefined, false, false);
    }
  }

  /** Any answer of the other host shows that the earlier messages of the connection have arrived. */
  async #confirm(to: string): Promise<void> {
    const { system, departure } = this.#links;
    const states = this.#unconfirmed.get(to)!;
    this.#unconfirmed.delete(to);
    const hasArrived = await this.#willSend(to, [], Number.POSITIVE_INFINITY).then(
      () => true,
      () => false,
    );
    if (!hasArrived && !system.stopping) await delay(system.clock, REPEAT_MS);
    const nowMs = system.clock.nowMs();
    const lost: string[] = [];
    for (const { key, state, lostMs = nowMs } of states) {
      // The key may have come back meanwhile.
      const isWanted =
        !hasArrived && !system.stopping && this.#entity.keys.machines.get(key)?.phase === 'sending';
      if (isWanted && nowMs - lostMs < LEASE_MS) this.#post(to, { key, state, lostMs });
      else {
        if (isWanted && state?.state !== undefined) lost.push(key);
        this.#entity.step(key, { type: 'sent', to });
      }
    }
    this.reportLost(to, lost);
    departure.checkLeft();
  }

  // ---- The new owner ----

  arrived(from: string, key: string, state: Envelope | undefined, isRepeated: boolean): void {
    const { definition, keys } = this.#entity;
    const { name } = definition;
    const isExpected = keys.machines.get(key)?.expects(from) === true;
    this.#entity.step(key, { type: 'arrived', from, state });
    if (!isExpected && !isRepeated && state?.state !== undefined && keys.traits.storage === 'none')
      this.#links.system.logger.report(
        'STATE_DROPPED_AFTER_PARTITION',
        `${fullKey(name, key)} ran on two nodes while they were not connected, and one state is dropped. To keep both, give ${name} the option merge`,
        { key: fullKey(name, key) },
      );
  }

  /** Called once a second, with the time of the clock `upkeep`. Must not reject. */
  async askForLate(nowMs: number): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    await Promise.all(Array.from(this.#entity.keys.late(nowMs), ([from, keys]) => this.#ask(from, keys)));
    this.#isAsking = false;
  }

  async #ask(from: string, keys: readonly string[]): Promise<void> {
    const answers = await this.#willSend(from, keys).catch(() => []);
    const expects = (key: string): boolean => this.#entity.keys.machines.get(key)?.expects(from) === true;
    const awaited = keys.filter(expects);
    for (const [at, key] of keys.entries())
      this.#entity.step(key, { type: 'answered', from, answer: answers[at] ?? 'no answer' });
    const givenUp = awaited.filter((key) => !expects(key));
    if (answers.length === 0) this.reportLost(from, givenUp);
  }

  /** Asks another host whether it will send the states of these keys. */
  async #willSend(host: string, keys: readonly string[], timeout?: number): Promise<readonly Sending[]> {
    const { system, peers } = this.#links;
    const args = [system.node, this.#entity.definition.name, keys];
    return (await peers.call(host, 'willSend', args, timeout)) as readonly Sending[];
  }

  reportLost(node: string, keys: readonly string[]): void {
    if (keys.length === 0 || this.#entity.keys.traits.storage !== 'none') return;
    const { name } = this.#entity.definition;
    const names = listed(keys.map((key) => fullKey(name, key)));
    const line = `the state of ${names} is lost: the connection to ${node} broke while it moved. To keep it, give ${name} a storage`;
    this.#links.system.logger.report('STATE_LOST_IN_MOVE', line);
  }
}
