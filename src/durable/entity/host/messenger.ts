/** Carries heartbeats, reports and their answers between the machine of this host and other nodes. */

import type { ActorSelf } from '../../../core/actor/actor-self.ts';
import type { Beat } from '../placement/failure-detector.ts';
import type { HostAction } from '../placement/host-events.ts';
import type { Reply, Report } from '../placement/reports.ts';
import type { HostCore } from './core.ts';
import {
  DeltaEncoding,
  type Pulse,
  type ShortReply,
  type ShortReport,
  shortened,
  type WholeBeat,
} from './delta-encoding.ts';
import type { HostMethod } from './protocol.ts';

export class Messenger {
  readonly #core: HostCore;
  readonly #deltas: DeltaEncoding;
  /** The reports of other hosts that are not answered yet, by their numbers. */
  readonly #answers = new Map<number, (reply: Reply | undefined) => void>();
  #reports = 0;

  constructor(core: HostCore) {
    this.#core = core;
    this.#deltas = new DeltaEncoding(core.system.node);
  }

  forget(node: string): void {
    this.#deltas.forget(node);
  }

  beat(whole: Beat, to: readonly string[]): void {
    const storages = this.#core.storageCheck.news();
    for (const [at, beat] of this.#deltas.beats(storages ? { ...whole, storages } : whole, to).entries())
      if ('from' in beat) this.#core.peers.cast(to[at]!, 'beat', [beat]);
      else this.#core.peers.cast(to[at]!, 'pulse', beat);
  }

  /** Must end with exactly one reply, also after a failure, or the machine never reports again. */
  async report({ to, report, hops, id }: Extract<HostAction, { type: 'send report' }>): Promise<void> {
    const call = (method: HostMethod, sent: unknown) => this.#core.peers.call(to, method, [sent, hops]);
    const answer = id === undefined ? this.#deltas.report(to, report, call) : call('report', report);
    const reply = (await answer.catch(() => undefined)) as Reply | undefined;
    if (id === undefined) this.#core.step({ type: 'replied', reply });
    else this.answer(id, reply);
  }

  answer(id: number, reply: Reply | undefined): void {
    this.#answers.get(id)?.(reply);
    this.#answers.delete(id);
  }

  methods(self: ActorSelf) {
    return {
      beat: (beat: WholeBeat) => {
        this.#deltas.gotBeat(beat);
        if (beat.outline !== undefined) this.#hasOutline(beat.from, beat.outline);
        this.#core.storageCheck.heard(beat);
      },
      pulse: (...pulse: Pulse) => {
        const beat = this.#deltas.beatOf(pulse);
        if (beat === undefined) this.#hasOutline(pulse[0], 0);
        else this.#core.storageCheck.heard(beat);
      },
      hasOutline: (node: string, outline: number) => this.#deltas.confirmed(node, outline),
      report: (report: Report, hops: number) => {
        // Only a report that comes directly can be the base of short ones, which are never passed on.
        if (hops === 1) this.#deltas.gotReport(report);
        const reply = self.deferReply<Reply | undefined>();
        this.#reported(report, hops, reply.reply);
        return reply;
      },
      reportAgain: (short: ShortReport) => {
        const report = this.#deltas.reportOf(short);
        if (report === undefined) return false;
        const reply = self.deferReply<ShortReply | undefined>();
        this.#reported(report, 1, (answer) => reply.reply(answer && shortened(answer, report)));
        return reply;
      },
    };
  }

  #hasOutline(node: string, outline: number): void {
    this.#core.peers.cast(node, 'hasOutline', [this.#core.system.node, outline]);
  }

  #reported(report: Report, hops: number, answer: (reply: Reply | undefined) => void): void {
    // Another host may have passed the report on.
    if (this.#core.storageCheck.doubts(report.host)) {
      answer(undefined);
      return;
    }
    this.#reports += 1;
    this.#answers.set(this.#reports, answer);
    if (this.#core.machine.isCoordinator) this.#checkKinds(report);
    this.#core.step({ type: 'reported', report, hops, id: this.#reports });
  }

  /** Logs an error if two nodes run different code for the same name. */
  #checkKinds({ host, entities }: Report): void {
    const { system, hosted } = this.#core;
    for (const [name, { shards }] of Object.entries(entities)) {
      const ours = hosted.get(name)?.holdings.shards ?? shards;
      if (ours === shards) continue;
      const text = `${name} is an entity on one node and a singleton on another: compare the code of ${system.node} and ${host}`;
      system.logger.report('ENTITY_KIND_MISMATCH', text, { per: `${name} ${host}` });
    }
  }
}
