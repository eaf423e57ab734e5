/** The code of the running handler. All that it does belongs to its next commit point. */
import type { AlarmTime } from '../../key/alarms.ts';
import type { Output } from '../gate.ts';
import { type AccessOwner, durable, type Rules } from './rules.ts';

export class HandlerCode implements Rules {
  readonly #owner: AccessOwner;

  constructor(owner: AccessOwner) {
    this.#owner = owner;
  }

  state(): object {
    return this.#owner.transaction.value;
  }

  change(_what: string, change: () => void): void {
    change();
  }

  output(output: Output): void {
    this.#owner.gate.hold(output);
  }

  /** A call does not wait for the commit point, which may need its answer. It overtakes no message. */
  calls(): void {
    this.#owner.gate.passMessages();
  }

  alarm(name: string, at: AlarmTime | undefined): Promise<void> {
    const { transaction, handlers, alarmChanges } = this.#owner;
    this.#checkNotRemoved();
    if (at !== undefined) transaction.takeBackRemoval();
    alarmChanges.set(name, at, handlers.running!.kind === 'setup');
    return Promise.resolve();
  }

  remove(): Promise<void> {
    const { transaction, handlers } = this.#owner;
    this.#checkNotRemoved();
    // The next setup would do the same, without end.
    if (handlers.running!.kind !== 'setup' || transaction.existence !== 'new') transaction.remove();
    return Promise.resolve();
  }

  save(): Promise<void> {
    try {
      this.#checkNotRemoved();
      this.#owner.handlers.commitSoFar();
    } catch (error) {
      return Promise.reject(error);
    }
    return durable(this.#owner);
  }

  /** Only `self.commit()` can commit a removal in the middle of a handler, whose caller must learn of it. */
  #checkNotRemoved(): void {
    const { life, transaction, handlers } = this.#owner;
    if (transaction.isRemoved && handlers.running!.kind !== 'onStop')
      throw new Error(
        `${life.fullKey} was removed in self.commit(), so this handler cannot store anything more`,
      );
  }
}
