/**
 * Code that is certainly no part of a handler: a step or a stream of this key, and any code between handlers.
 * It sees the committed state. Each of its changes becomes a handler of its own, and is logged unless the
 * code has asked for that.
 */
import { messageOf } from '../../../errors.ts';
import type { AlarmTime } from '../../key/alarms.ts';
import { here, type Site, warn } from '../../key/warnings.ts';
import type { Output } from '../gate.ts';
import type { StepScope } from '../scopes.ts';
import type { Commits } from './commits.ts';
import type { HandlerCode } from './handler-code.ts';
import type { AccessOwner, Rules } from './rules.ts';
import { AFTER_FAILURE, AFTER_FAILURE_CURES, type Visits } from './visits.ts';

const STEP_CURES =
  "Use self.commit(() => …) there. If it is the handler's own callback in a pool that a step has opened, wrap it in AsyncResource.bind() in the handler";

export interface IndependentParts {
  readonly owner: AccessOwner;
  readonly handler: HandlerCode;
  readonly visits: Visits;
  readonly commits: Commits;
}

/** For one use of `self`. */
export class IndependentCode implements Rules {
  readonly #parts: IndependentParts;
  readonly #step: StepScope | undefined;

  constructor(parts: IndependentParts, step: StepScope | undefined) {
    this.#parts = parts;
    this.#step = step;
  }

  state(): object {
    const { owner, visits } = this.#parts;
    const { phase } = owner.handlers;
    if (phase === 'awaiting' && this.#step !== undefined) return this.#stateDuringHandler(this.#step);
    if (phase === 'idle') visits.watchBetweenHandlers();
    return owner.transaction.value;
  }

  /**
   * While the handler has changed nothing, a step gets the live objects, which its `self.commit()` may
   * change.
   */
  #stateDuringHandler(step: StepScope): object {
    const { owner, visits } = this.#parts;
    const { life, transaction } = owner;
    const fault = (what: string, site: Site): string =>
      warn(life, { code: 'CHANGE_IN_STEP_OR_STREAM', what, site, cure: STEP_CURES, isFault: true });
    if (!transaction.isDirty()) {
      visits.watchDuringHandler((site) => fault('has changed self.state outside of a handler', site));
      return transaction.value;
    }
    const site = here();
    const what =
      'has changed a copy of self.state, which a step or a generator gets while a handler runs. A step is then repeated';
    return step.copyOf(transaction.shadow, () => new TypeError(fault(what, site)));
  }

  change(what: string, change: () => void): void {
    const { owner, visits } = this.#parts;
    if (owner.handlers.phase === 'closed') return;
    const isKept = !visits.isAfterFailure;
    const site = here();
    visits.report(what, site, isKept);
    if (!isKept) return;
    const checked = (): void => {
      try {
        change();
      } catch (error) {
        const cure = 'Make it in self.commit(() => …), which rejects';
        warn(owner.life, {
          code: 'CHANGE_OUTSIDE_HANDLER_LOST',
          what: `${what}, and has lost that change: ${messageOf(error)}`,
          site,
          cure,
        });
        throw error;
      }
    };
    this.#commit(checked).catch(() => {});
  }

  output(output: Output): void {
    const { owner, visits } = this.#parts;
    if (owner.handlers.phase === 'closed') return;
    // The items of a stream must not overtake its messages.
    if (this.#step === undefined && visits.hold(output)) return;
    this.#warnIfAfterFailure('has sent a message or an answer');
    owner.gate.pass(output);
  }

  calls(): void {
    this.#parts.visits.passHeld();
  }

  alarm(name: string, at: AlarmTime | undefined): Promise<void> {
    this.#warnIfAfterFailure('has set an alarm');
    return this.#commit(() => void this.#parts.handler.alarm(name, at));
  }

  remove(): Promise<void> {
    this.#warnIfAfterFailure('has removed the key');
    return this.#commit(() => void this.#parts.handler.remove());
  }

  /** As in a handler, what is saved stays, whatever has failed. */
  save(): Promise<void> {
    this.#parts.visits.close('saving');
    return this.#commit(() => {});
  }

  #commit(change: () => void): Promise<void> {
    return this.#parts.commits.add(change, this.#step);
  }

  #warnIfAfterFailure(what: string): void {
    const { owner, visits } = this.#parts;
    if (visits.isAfterFailure)
      warn(owner.life, {
        code: 'EFFECT_AFTER_ROLLBACK',
        what: `${what} ${AFTER_FAILURE}, and that stays in effect`,
        site: here(),
        ...AFTER_FAILURE_CURES,
      });
  }
}
