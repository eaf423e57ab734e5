import type { ActorSelf } from '../../../core/actor/actor-self.ts';
import { ActorBehaviour, type Setup } from '../../../core/actor/behaviour.ts';
import { FencedError, type ReplyError } from '../../../core/errors.ts';
import type { Deferred, Process } from '../../../core/process/index.ts';
import { methodError } from '../../../core/process/reasons.ts';
import type { Definition } from '../key/definition.ts';
import { EntitySelf, type SelfOwner } from '../key/self.ts';

/** Runs the setup function of an entity without `state`. */
export class EntityActor extends ActorBehaviour {
  readonly #entity: SelfOwner;

  constructor(process: Process, { program, options }: Definition, args: unknown[], entity: SelfOwner) {
    super(process, program as unknown as Setup, args, options.onThrow ?? 'exit');
    this.#entity = entity;
  }

  /** A process that another one has replaced does not go on. */
  protected override replyFor(error: unknown, message: string): ReplyError | undefined {
    return error instanceof FencedError ? undefined : methodError(message, error);
  }

  override deferReply(): Deferred {
    if (this.caller !== undefined) this.#entity.life.defers(this.caller);
    return super.deferReply();
  }

  protected override makeSelf(process: Process): ActorSelf {
    return new EntitySelf(process, this, this.#entity);
  }
}
