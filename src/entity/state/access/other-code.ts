/**
 * *Other code* uses `self` while a handler awaits, and does not have that handler's origin. There are two
 * readings: it is the handler's own callback, which a pool or a queue runs, or it is independent, as a timer
 * or a listener is. Nothing tells which one is true, so nothing here may wait for the handler.
 *
 * The choice follows from what the code does. Once it has used the state, a feed, a task or `save()`, it has
 * *joined*, and counts as the handler. Until then, it counts as independent. A task's status and a feed's
 * position count only if the handler has changed that task or feed. If the handler commits, both readings
 * agree, unless the key is removed. If it throws, they may not, and the log names each such line.
 */
import type { AlarmTime } from '../../key/alarms.ts';
import { currentOrigin, type Origin } from '../../key/origins.ts';
import { here, type Site, warn } from '../../key/warnings.ts';
import type { Output } from '../gate.ts';
import { LONG_WAIT_MS } from '../handlers.ts';
import type { Shadow } from '../shadow.ts';
import type { HandlerCode } from './handler-code.ts';
import { type AccessOwner, durable, type Rules } from './rules.ts';
import { AFTER_FAILURE, AFTER_FAILURE_CURES, type Visits } from './visits.ts';

const BOTH_CURES =
  "If that code is independent of the handler, use self.commit(() => …) there. If it is the handler's own callback, wrap it in AsyncResource.bind() in the handler";
const UNDONE = 'while a handler ran that then failed, and that is undone with it';
const STAYS = 'while a handler ran that then failed, and that stays in effect';
const SENT = 'has sent a message or an answer';

/** For each text. A timer may cause one each millisecond. */
const MAX_WARNINGS = 20;

/** A warning that is logged if the handler fails. */
interface Pending {
  readonly site: Site;
  readonly cure: string;
  /** The count of commit points at its time, if a later one makes both readings agree. */
  readonly commits: number | undefined;
}

/** For one run of a handler. */
export class OtherCode implements Rules {
  readonly #owner: AccessOwner;
  readonly #handler: HandlerCode;
  readonly #visits: Visits;
  /** All code of one origin counts as one, and so does all code without an origin. */
  readonly #joined = new Set<Origin | undefined>();
  readonly #pending = new Map<string, Pending[]>();
  /** Set if the key is to be removed at the end of the handler. */
  #removal:
    | { readonly origin: Origin | undefined; readonly site: Site; readonly takeBacks: number }
    | undefined;
  /** The origins of other code that has removed the key as a part of the handler. */
  readonly #removers = new Set<Origin | undefined>();
  /** Whether other code has changed a feed, a table or a task since the handler's removal. */
  #hasNewData = false;
  /** The state as other code has first got it after that removal. */
  #removedState: Shadow | undefined;

  constructor(owner: AccessOwner, handler: HandlerCode, visits: Visits) {
    this.#owner = owner;
    this.#handler = handler;
    this.#visits = visits;
  }

  get #hasJoined(): boolean {
    return this.#joined.has(currentOrigin());
  }

  reads(): void {
    this.#joined.add(currentOrigin());
  }

  state(): object {
    const isAfterFailure = this.#visits.isAfterFailure;
    if (this.#meetsRemoval) this.#removedState ??= this.#visits.snapshot() ?? this.#owner.transaction.shadow;
    this.reads();
    this.#visits.watchDuringHandler((site) => {
      const what = `has changed self.state ${AFTER_FAILURE}, and the running handler takes that over`;
      // Here the rarer cause is likely enough for the log: a pool that the failed handler has opened.
      const cure = `${AFTER_FAILURE_CURES.cure}. ${AFTER_FAILURE_CURES.rarerCures}`;
      if (isAfterFailure) warn(this.#owner.life, { code: 'CHANGE_JOINS_LATER_HANDLER', what, site, cure });
      else this.#warnOnFailure(`has changed self.state ${UNDONE}`, site);
    });
    return this.#handler.state();
  }

  change(what: string, change: () => void): void {
    const meetsRemoval = this.#meetsRemoval;
    this.reads();
    this.#warnOnFailure(`${what} ${UNDONE}`);
    change();
    this.#hasNewData ||= meetsRemoval;
    // The start of a task takes a removal back.
    if (meetsRemoval && !this.#owner.transaction.isRemoving) this.#warnOfRemoval(what, true);
  }

  output(output: Output): void {
    const { life, gate, handlers } = this.#owner;
    const site = here();
    if (this.#hasJoined) {
      const what = `has sent a message that has waited ${LONG_WAIT_MS / 1_000} s for a running handler`;
      handlers.ifItLasts(
        'message',
        () => gate.held > 0 && warn(life, { code: 'MESSAGE_BLOCKED', what, site, cure: BOTH_CURES }),
      );
      this.#warnOnFailure(`${SENT} ${UNDONE}`, site);
      gate.hold(output);
    } else {
      this.#warnIfOvertaking(output.to);
      this.#warnOnFailure(`${SENT} ${STAYS}`, site);
      gate.pass(output);
    }
  }

  calls(to: unknown): void {
    const { gate } = this.#owner;
    const { held } = gate;
    if (this.#hasJoined) this.#handler.calls();
    else this.#warnIfOvertaking(to);
    if (gate.held < held) this.#warnOnFailure(`has made a call that took waiting messages along, ${STAYS}`);
  }

  #warnIfOvertaking(to: unknown): void {
    const what = 'has overtaken a message that a running handler had sent to the same receiver';
    if (this.#owner.gate.holdsMessageTo(to))
      warn(this.#owner.life, { code: 'MESSAGE_OVERTAKEN', what, site: here(), cure: BOTH_CURES });
  }

  alarm(name: string, at: AlarmTime | undefined): Promise<void> {
    const { transaction, handlers, alarmChanges } = this.#owner;
    if (this.#yieldsToRemoval('has set an alarm')) return Promise.resolve();
    // A setup that fails and a removal leave nothing in which the alarm could stay.
    const canStay = handlers.running!.kind !== 'setup' && !transaction.isRemoving && !transaction.isRemoved;
    if (canStay && !this.#hasJoined) {
      this.#warnOnFailure(`has set an alarm ${STAYS}`);
      if (alarmChanges.setAlone(name, at)) transaction.storeAlone();
      return durable(this.#owner);
    }
    this.#warnOnFailure(`has set an alarm ${UNDONE}`);
    this.#removeNowIfOwn();
    return this.#handler.alarm(name, at);
  }

  save(): Promise<void> {
    if (this.#yieldsToRemoval('has saved')) return Promise.resolve();
    this.reads();
    this.beforeCommit(here(), BOTH_CURES);
    this.#removeNowIfOwn();
    return this.#handler.save();
  }

  /** Called before a commit point that the running handler may not know of. */
  beforeCommit(site: Site, cure: string): void {
    this.#visits.close();
    const what = 'has committed the changes of a running handler that then failed, so they are not undone';
    if (this.#owner.transaction.hasChanges()) this.#add(what, { site, cure, commits: undefined });
  }

  // ---- Removal ----

  /**
   * A handler that saves or sets an alarm takes a removal back. It must not take back that of a timer, of
   * which it knows nothing. So the key is removed when the handler returns.
   */
  remove(): Promise<void> {
    const what = `has removed the key ${UNDONE}`;
    if (this.#hasJoined) {
      this.#warnOnFailure(what);
      this.#removers.add(currentOrigin());
      return this.#handler.remove();
    }
    this.reads();
    this.#removal = { origin: currentOrigin(), site: here(), takeBacks: this.#owner.transaction.takeBacks };
    this.#add(what, { site: this.#removal.site, cure: BOTH_CURES, commits: undefined });
    return Promise.resolve();
  }

  /** The code that has removed the key may take that back. */
  #removeNowIfOwn(): void {
    if (this.#removal === undefined || this.#removal.origin !== currentOrigin()) return;
    this.#removal = undefined;
    this.#removers.add(currentOrigin());
    void this.#handler.remove();
  }

  /**
   * Nor must a timer take back the removal of the handler, whose caller is told that the key is gone. But the
   * handler's own callback may, and must lose no data. So the removal stands unless there is new data.
   */
  #yieldsToRemoval(what: string): boolean {
    if (!this.#meetsRemoval) return false;
    const before = this.#removedState;
    const isKept = this.#hasNewData || (before !== undefined && this.#owner.transaction.isDirty(before));
    this.#warnOfRemoval(what, isKept);
    return !isKept;
  }

  get #meetsRemoval(): boolean {
    return this.#owner.transaction.isRemoving && !this.#removers.has(currentOrigin());
  }

  #warnOfRemoval(what: string, isKept: boolean): void {
    const outcome = isKept ? 'so the key stays' : 'and that has no effect';
    const text = `${what} while a running handler removes the key, ${outcome}`;
    warn(this.#owner.life, { code: 'REMOVAL_RACE', what: text, site: here(), cure: BOTH_CURES });
  }

  // ---- The end of the handler ----

  /** Called before its commit point. */
  returned(): void {
    const { life, transaction } = this.#owner;
    if (this.#removal === undefined || transaction.isRemoved) return;
    const { site, takeBacks } = this.#removal;
    const what = 'has removed the key, although a running handler then saved, set an alarm or started a task';
    if (transaction.takeBacks > takeBacks) warn(life, { code: 'REMOVAL_RACE', what, site, cure: BOTH_CURES });
    void this.#handler.remove();
  }

  failed(): void {
    for (const [what, all] of this.#pending)
      for (const { site, cure } of this.#open(all))
        warn(this.#owner.life, { code: 'ROLLBACK_RACE', what, site, cure });
    this.#pending.clear();
    this.#removal = undefined;
  }

  #warnOnFailure(what: string, site = here()): void {
    this.#add(what, { site, cure: BOTH_CURES, commits: this.#owner.transaction.commits });
  }

  #add(what: string, pending: Pending): void {
    this.#pending.set(what, [...this.#open(this.#pending.get(what) ?? []), pending].slice(0, MAX_WARNINGS));
  }

  #open(all: readonly Pending[]): Pending[] {
    const now = this.#owner.transaction.commits;
    return all.filter(({ commits = now }) => commits === now);
  }
}
