/**
 * The door of one entity for other nodes. On each host, this process has the name of the entity. Other nodes
 * call it with `{Key, Request}`, or with `Request` if the entity is a singleton. Casts and plain messages
 * have the same form. It gives each message to the router, and returns the answer to the caller. It never
 * waits, so the router gets the messages in the order of their arrival.
 *
 * `Request` may be wrapped twice: in the options of Elixir (`elixir-options.ts`), and inside these in an
 * idempotency key (`Once`). `src/elixir/lib/beamish/entity/call.ex` builds these forms, and reads the reasons
 * of refusals.
 */
import { argsOf } from '../../../../core/actor/behaviour.ts';
import {
  BeamishError,
  CallTimeoutError,
  ExitError,
  messageOf,
  ofCall,
  ReplyError,
} from '../../../../core/errors.ts';
import type { CallContext } from '../../../../core/platform/call-context.ts';
import {
  type AnyActor,
  At,
  asService,
  type Behaviour,
  type Caller,
  Cast,
  EntityAddress,
  GEN_CALL,
  GEN_CAST,
  isUnsendable,
  methodOf,
  movedReason,
  NOCONNECTION,
  Once,
  OVERLOADED,
  PASSES_RUNS,
  PendingCall,
  type Process,
  type ProcessSystem,
  RELAYS,
  tooManyArguments,
  unsendableReason,
  whenCancelled,
} from '../../../../core/process/index.ts';
import { messageToJson, requestToJson } from '../../../../core/process/json-messages.ts';
import { isOfCall, isOfResume } from '../../../../core/process/refs.ts';
import { atom } from '../../../../core/term/atom.ts';
import { Pid } from '../../../../core/term/identifiers.ts';
import { Tuple, tuple } from '../../../../core/term/tuple.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import type { Definition } from '../../key/definition.ts';
import { contextInOptions, hasOptions, wantsCodes, withoutOptions } from './elixir-options.ts';
import { ENTITY_MESSAGE, type Router, SENDS_AGAIN } from './router.ts';

const CANCELLED = atom('cancelled');
const NODEDOWN = atom('nodedown');
const BADARG = atom('badarg');
/** `Beamish.Entity` adds it to `{Pid, Tag}`. */
const AWAITS_RUNS = atom('awaits_runs');
/** Follows `AWAITS_RUNS` if the call only resumes a stream. */
const RESUME = atom('resume');
const BAD_REQUEST = 'expected {Key, Request}, with a key that is a string';

class CallForwarder implements Behaviour {
  readonly hasTerminate = false;
  readonly #definition: Definition;
  readonly #router: Router;
  readonly #process: Process;
  readonly #system: ProcessSystem;
  /** Calls that have come during a plain `stop()`. If they were refused at once, they would come again. */
  readonly #late: (readonly [Pid, unknown])[] = [];

  constructor(definition: Definition, router: Router, process: Process, system: ProcessSystem) {
    this.#definition = definition;
    this.#router = router;
    this.#process = process;
    this.#system = system;
  }

  init(): void {}
  terminate(): void {}

  ended(): void {
    for (const [caller, tag] of this.#late)
      this.#system.answers.refuseUnbegun(this.#process, caller, tag, movedReason(undefined));
  }

  handle(message: unknown): void {
    const { answers } = this.#system;
    const [what, first, content] = message instanceof Tuple ? message.elements : [];
    if (message instanceof PendingCall) this.#callHere(message);
    else if (message instanceof Cast) this.#cast(message.toTerm(), message.context);
    else if (what === GEN_CALL && first instanceof Tuple && first.elements[0] instanceof Pid)
      this.#call(message as Tuple, first, content);
    else if (what === GEN_CAST) this.#cast(first, answers.contextOf(message as Tuple));
    else if (what === ENTITY_MESSAGE) {
      const [, key, sent, hops] = (message as Tuple).elements;
      if (typeof key !== 'string' || typeof hops !== 'number') return;
      if (sent instanceof Tuple) answers.setContext(sent, answers.contextOf(message as Tuple));
      this.#router.send(new EntityAddress(this.#definition.name, key), sent, hops);
    } else if (what === SENDS_AGAIN && typeof first === 'string')
      this.#router.sendsAgain(first, new EntityAddress(this.#definition.name, String(content)));
    else {
      const wanted = this.#read(message);
      if (wanted !== undefined) this.#router.send(wanted.to, wanted.request);
    }
  }

  #call(message: Tuple, from: Tuple, content: unknown): void {
    const [caller, tag, ability, purpose] = from.elements as readonly [Pid, ...unknown[]];
    const process = this.#process;
    const { answers, calls } = this.#system;
    // If another node owns the key, a Beamish node sends its call again, to that node. Erlang and Elixir
    // nodes cannot do this, so this node passes their calls on.
    const isBeamish = isOfCall(tag);
    if (this.#system.refusesKeys) {
      // Other callers hear of the stop from their monitors.
      if (isBeamish) this.#late.push([caller, tag]);
      return;
    }
    // This node waits for a run in the place of a caller that cannot.
    let options = isBeamish || ability === AWAITS_RUNS ? PASSES_RUNS : RELAYS;
    if (isBeamish ? isOfResume(tag) : purpose === RESUME) options = { ...options, isResume: true };
    const audience = answers.audienceOf(caller, tag);
    let relayed: PendingCall | undefined;
    this.#relay(
      isBeamish ? this.#router.relayOf(caller.node) : process,
      content,
      {
        trace: answers.traceOf(message),
        context: answers.contextOf(message),
        deadline: answers.deadlineOf(caller, tag),
        options: audience === undefined ? options : { ...options, audience },
      },
      (cancel, call) => {
        relayed = call;
        whenCancelled(this.#system, caller, tag, cancel);
        // A call that is not cancelled still runs, but nobody waits for it.
        answers.whenGone(caller, tag, () => calls.pending.reject(call, CANCELLED));
      },
    ).then(
      (value) => this.#answer(caller, tag, () => answers.answerTerm(process, caller, tag, value)),
      (error) => {
        if (error === CANCELLED) return;
        this.#answer(caller, tag, () => {
          if (error instanceof ReplyError && wantsCodes(this.#read(content)?.request))
            answers.answerCodedError(process, caller, tag, error);
          else if (error instanceof ReplyError) answers.answerTermError(process, caller, tag, error);
          else if (!isBeamish && relayed?.target instanceof At && isUnreachable(error))
            // Erlang would turn `noconnection` into a `nodedown` of this node.
            answers.refuseTerm(process, caller, tag, tuple(NODEDOWN, atom(relayed.target.node)));
          else if (error instanceof BeamishError && !error.mayHaveRun)
            answers.refuseUnbegun(process, caller, tag, reasonIn(error));
          else answers.refuseTerm(process, caller, tag, reasonIn(error));
        });
      },
    );
  }

  #callHere(call: PendingCall): void {
    const { calls } = this.#system;
    if (call.isCancelled) return;
    call.mayHaveRun = true;
    const onCancel = (cancel: () => void): void => {
      call.onCancel = cancel;
    };
    const { trace, context, deadline } = call;
    const carried = { trace, context, deadline, options: PASSES_RUNS };
    this.#relay(this.#process, call.toTerm(), carried, onCancel).then(
      (value) => calls.resolve(call, value),
      (error) => calls.pending.reject(call, error),
    );
  }

  /** @param onCancel - gets the function to call if the caller cancels, and the call that is passed on */
  #relay(
    caller: Caller,
    content: unknown,
    { trace, context, deadline, options }: Pick<PendingCall, 'trace' | 'context' | 'deadline' | 'options'>,
    onCancel: (cancel: () => void, call: PendingCall) => void,
  ): Promise<unknown> {
    const wanted = this.#read(content);
    if (wanted === undefined) return this.#refuse(content, BAD_REQUEST);
    try {
      context ??= contextInOptions(wanted.request);
    } catch (error) {
      return this.#refuse(messageOf(error), messageOf(error));
    }
    const [once, request] = Once.unwrap(withoutOptions(wanted.request), this.#system.clock.nowMs());
    const call = new PendingCall(caller, wanted.to, undefined, [], request, undefined);
    // The answer is encoded a moment after the method has returned, when the next one may have run.
    call.isClusterWide = true;
    call.once = once;
    call.trace = trace;
    call.context = context;
    call.options = options;
    call.relayed = deadline;
    const { pending } = this.#system.calls;
    pending.add(call, Number.POSITIVE_INFINITY, undefined);
    onCancel(() => pending.cancel(call, CANCELLED), call);
    this.#router.dispatch(call, wanted.to);
    return call.promise;
  }

  #refuse(what: unknown, why: string): Promise<never> {
    return Promise.reject(ofCall(new ExitError(tuple(BADARG, what), this.#definition.name, why), false));
  }

  #answer(caller: Pid, tag: unknown, send: () => void): void {
    const { answers, logger } = this.#system;
    try {
      send();
    } catch (error) {
      if (!isUnsendable(error)) throw error;
      const line = `${this.#definition.name} returned an answer that cannot be encoded: ${messageOf(error)}`;
      logger.report('MESSAGE_NOT_SERIALIZABLE', line, { per: `forwarded reply ${this.#definition.name}` });
      answers.refuseTerm(this.#process, caller, tag, unsendableReason(error));
    }
  }

  #cast(content: unknown, context: CallContext | undefined): void {
    const wanted = this.#read(content);
    const request = withoutOptions(wanted?.request);
    const method = methodOf(request);
    const excess = tooManyArguments(request);
    if (excess !== undefined) this.#warnOfDrop('arguments', wanted!.to, excess);
    if (wanted === undefined || method === undefined) return;
    try {
      context ??= contextInOptions(wanted.request);
    } catch (error) {
      this.#warnOfDrop('context', wanted.to, messageOf(error));
      return;
    }
    this.#router.send(wanted.to, new Cast(method, argsOf(request), context));
  }

  #warnOfDrop(cause: string, to: EntityAddress, why: string): void {
    const { name } = this.#definition;
    const line = `${name} has dropped a cast, because ${why}`;
    this.#system.logger.report('MESSAGE_DROPPED', line, { key: fullKey(to.entity, to.key), per: cause });
  }

  /** Returns undefined if `content` has no key, or a key that is no text. */
  #read(content: unknown): { readonly to: EntityAddress; readonly request: unknown } | undefined {
    const { name, isSingleton } = this.#definition;
    if (isSingleton) return { to: new EntityAddress(name, ''), request: content };
    if (!(content instanceof Tuple) || content.length !== 2) return undefined;
    const [given, request] = content.elements;
    const key = textOf(given);
    return key !== undefined && key !== '' ? { to: new EntityAddress(name, key), request } : undefined;
  }
}

/** If a method of another node has failed with this reason, the error has no cause. */
const isUnreachable = (error: unknown): boolean =>
  error instanceof ExitError && error.reason === NOCONNECTION && error.cause !== undefined;

/** A call that passes on another one has no timeout, so its `CallTimeoutError` is a refusal. */
function reasonIn(error: unknown): unknown {
  if (error instanceof CallTimeoutError) return OVERLOADED;
  return error instanceof ExitError ? error.reason : error;
}

/** An Elixir string arrives as a string, an Erlang string as a list of code points. */
function textOf(key: unknown): string | undefined {
  if (!Array.isArray(key)) return typeof key === 'string' ? key : undefined;
  const isText = key.every((code) => Number.isInteger(code) && code >= 0 && code <= 0x10ffff);
  return isText ? key.map((code) => String.fromCodePoint(code)).join('') : undefined;
}

/** Converts the request, and leaves its options as they are. */
function optionsToJson(request: unknown): unknown {
  if (!hasOptions(request)) return onceToJson(request);
  return tuple(...request.elements.slice(0, -1), onceToJson(withoutOptions(request)));
}

/** Converts the request, and leaves its idempotency key as it is. */
function onceToJson(request: unknown): unknown {
  const [once, inner] = Once.unwrap(request, 0);
  return once === undefined ? requestToJson(request) : once.wrap(requestToJson(inner));
}

function keyedToJson(message: unknown): unknown {
  const convert = (content: unknown): unknown =>
    content instanceof Tuple && content.length === 2
      ? tuple(content.at(0), optionsToJson(content.at(1)))
      : content;
  return messageToJson(message, convert, requestToJson);
}

export function forwarderOf(definition: Definition, router: Router, system: ProcessSystem): AnyActor {
  const behave = (process: Process): CallForwarder => new CallForwarder(definition, router, process, system);
  const { name, isSingleton, usesJson } = definition;
  const fromBeam = isSingleton ? (message: unknown) => messageToJson(message, optionsToJson) : keyedToJson;
  return asService({ name, behave, ...(usesJson && { fromBeam }) } as unknown as AnyActor);
}
