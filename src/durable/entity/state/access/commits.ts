/**
 * `self.commit()`: runs a synchronous function as a handler. While another handler runs, it waits for its
 * turn, however long. It needs no mailbox, so it also runs during a move.
 *
 * The running handler may await a commit of its own code, and `onStop` often awaits other work. Waiting would
 * never end there. So such a commit runs *inline*: it makes a commit point of that handler, and is a part of
 * it.
 */
import { isPromise } from '../../../../core/platform/listeners.ts';
import { queueMicrotask } from '../../../../core/platform/microtasks.ts';
import { currentScope } from '../../../../core/platform/scope.ts';
import { copyOf } from '../../../../core/term/copy.ts';
import { Due } from '../../key/own-messages.ts';
import { here, type Site, warn } from '../../key/warnings.ts';
import { LONG_WAIT_MS } from '../handlers.ts';
import type { StepScope } from '../scopes.ts';
import type { AccessOwner } from './owner.ts';

const DEADLOCK =
  'If that handler awaits this code, this is a deadlock: wrap the code in AsyncResource.bind() in the handler, or let the handler answer with self.deferReply()';
const OWN_COMMIT =
  'If that is meant, let the handler call self.save() first. If this self.commit() is independent of the handler, as in a listener, wrap that listener in AsyncResource.bind() in the setup';

/** One call of `self.commit()`. */
class Commit {
  readonly promise: Promise<unknown>;
  readonly #owner: AccessOwner;
  readonly #change: () => unknown;
  readonly #step: StepScope | undefined;
  readonly #scope = currentScope();
  #resolve!: (result: unknown) => void;
  #reject!: (error: unknown) => void;

  constructor(owner: AccessOwner, change: () => unknown, step: StepScope | undefined) {
    this.#owner = owner;
    this.#change = change;
    this.#step = step;
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  runAsHandler(): void {
    const handler = {
      returned: (result: unknown) => this.#returned(result),
      thrown: this.#reject,
      step: this.#step,
    };
    this.#start(() => this.#owner.handlers.run(() => this.#work(), handler));
  }

  runInline(): void {
    const { handlers, transaction } = this.#owner;
    this.#start(() => {
      try {
        handlers.commitSoFar();
      } catch (error) {
        // The handler goes on, and needs its changes.
        return transaction.isRemoving ? this.refuse(error as Error) : this.#failInline(error);
      }
      try {
        this.#returned(handlers.inside(() => this.#work()));
      } catch (error) {
        transaction.undo();
        this.#failInline(error);
      }
    });
  }

  #failInline(error: unknown): void {
    const resumeError = this.#owner.handlers.running?.resumeError;
    if (resumeError === undefined) this.#reject(error);
    else this.refuse(resumeError);
  }

  /** The end of a key, a process or an attempt is no fault of the code that has not awaited this. */
  refuse(error: Error): void {
    this.promise.catch(() => {});
    this.#reject(error);
  }

  #start(run: () => unknown): void {
    if (this.#step?.givenUp === undefined) this.#scope.run(run);
    else this.refuse(this.#step.givenUp);
  }

  #work(): unknown {
    const result = this.#change();
    if (!isPromise(result)) return copyOf(result);
    result.then(undefined, () => {});
    throw new TypeError(
      'the function of self.commit() must be synchronous. Await first, and then commit the result',
    );
  }

  #returned(result: unknown): void {
    const owner = this.#owner;
    owner.transaction.commit(owner.handlers.running!.begun);
    owner.gate.pass({ send: () => this.#resolve(result), drop: () => this.refuse(owner.lostError()) });
  }
}

export class Commits {
  readonly #owner: AccessOwner;
  readonly #waiting = new Set<Commit>();
  /** Each commit that is served ends a handler, which would serve the next one on a deeper stack. */
  #isServing = false;

  /** An inline commit that has stored earlier changes of the running handler. */
  #inlineSite: Site | undefined;

  constructor(owner: AccessOwner) {
    this.#owner = owner;
  }

  /** Resolves with the result when its changes are durable. @param step - the step or the stream that asks */
  add<T>(change: () => T, step: StepScope | undefined): Promise<T> {
    const { life, handlers } = this.#owner;
    const { running, origin } = handlers;
    const commit = new Commit(this.#owner, change, step);
    this.#waiting.add(commit);
    if (running === undefined) this.#serve();
    else if (origin!.isCurrent || running.kind === 'onStop') {
      const site = here();
      queueMicrotask(() => {
        // If the handler has ended without an `await`, the commit has come after it.
        if (handlers.running !== running || !this.#waiting.delete(commit)) return;
        if (this.#owner.transaction.hasChanges()) this.#inlineSite = site;
        commit.runInline();
      });
    } else {
      const site = here();
      const what = `has waited ${LONG_WAIT_MS / 1_000} s for a running handler, to commit, save or set an alarm`;
      handlers.ifItLasts('commit', () => warn(life, { code: 'COMMIT_BLOCKED', what, site, cure: DEADLOCK }));
    }
    return commit.promise as Promise<T>;
  }

  /** The handler may not know of a commit that a listener has made in its name. */
  handlerFailed(): void {
    const what = 'has committed the changes of a running handler that then failed, so they are not undone';
    const site = this.#inlineSite;
    if (site !== undefined) warn(this.#owner.life, { code: 'ROLLBACK_RACE', what, site, cure: OWN_COMMIT });
  }

  handlerEnded(): void {
    this.#inlineSite = undefined;
    this.#serve();
  }

  /** Runs the commits that wait, unless a handler runs. */
  #serve(): void {
    if (this.#isServing) return;
    const { process, system } = this.#owner.life;
    this.#isServing = true;
    try {
      this.#serveAll();
      this.#isServing = false;
    } catch (error) {
      // The function has called `self.exit()`. `onStop` begins in `fail`, and may commit.
      this.#isServing = false;
      system.fail(process, error);
    }
  }

  #serveAll(): void {
    const { life, gate, transaction, handlers } = this.#owner;
    for (const commit of this.#waiting) {
      if (handlers.running !== undefined) return;
      const isOver = handlers.phase === 'closed' || transaction.isRemoved || gate.phase === 'failed';
      // The process takes its next message when it has a lease again.
      if (!isOver && !life.beginsHandler()) {
        life.process.post(new Due(() => this.#serve()));
        return;
      }
      this.#waiting.delete(commit);
      if (isOver) commit.refuse(this.#owner.lostError());
      else commit.runAsHandler();
    }
  }
}
