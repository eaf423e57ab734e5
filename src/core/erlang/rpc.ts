import { show, wrongOption } from '../checks.ts';
import { CallTimeoutError, ExitError } from '../errors.ts';
import { within } from '../platform/wait.ts';
import {
  type CallOptions,
  checkArgs,
  checkWaiting,
  DEFAULT_CALL_TIMEOUT_MS,
  Down,
  describeReason,
  exitError,
  Mfa,
  NOCONNECTION,
  type Process,
  type ProcessSystem,
  type RemoteSpawner,
  UNDEF,
  unreachableError,
} from '../process/index.ts';
import { atom } from '../term/atom.ts';
import { copyArgs } from '../term/copy.ts';
import { inspectTerm } from '../term/print.ts';
import { Tuple } from '../term/tuple.ts';
import { ERPC, EXECUTE_CALL, exitReason, invoke, type Outcome, readErpcReason, TOOLS } from './erpc.ts';
import type { Exports } from './exports.ts';

interface Target {
  readonly node: string;
  readonly mfa: Mfa;
  /** For error messages: `math:add/2 on depot@127.0.0.1`. */
  readonly text: string;
}

/**
 * Calls functions on other nodes (`node.rpc`), as Erlang's `erpc:call` does: it starts a process on the other
 * node that runs `erpc:execute_call(Ref, Module, Function, Args)`, and monitors it. The exit reason of that
 * process is the answer.
 *
 * Each call also has a process on this node. A timeout ends only this process: the function on the other node
 * goes on.
 */
export class Rpc {
  readonly #processes: ProcessSystem;
  readonly #spawner: RemoteSpawner;
  readonly #exports: Exports;

  constructor(processes: ProcessSystem, spawner: RemoteSpawner, exports: Exports) {
    this.#processes = processes;
    this.#spawner = spawner;
    this.#exports = exports;
  }

  async call(
    node: string,
    module: string,
    fn: string,
    args: readonly unknown[],
    options: CallOptions,
  ): Promise<unknown> {
    checkWaiting(options);
    const target = makeTarget(node, module, fn, args);
    const { clock } = this.#processes;
    const { timeout: timeoutMs = DEFAULT_CALL_TIMEOUT_MS } = options;
    const late = () =>
      new CallTimeoutError(`no answer from ${target.text} within ${timeoutMs} ms`, timeoutMs);
    const work = (signal: AbortSignal) =>
      node === this.#processes.node ? this.#here(target) : this.#there(target, signal);
    const outcome = await within([options.signal], work, { clock, timeoutMs, late }).catch(
      (error: unknown): never => {
        throw !options.signal?.aborted && isUnreachable(error)
          ? unreachableError(`${target.text} cannot be called`, target.text, error.cause)
          : error;
      },
    );
    if (outcome.kind === 'return') return outcome.value;
    throw failure(target, outcome, this.#processes.lossCauses.get(node));
  }

  async multicall(
    nodes: readonly string[],
    module: string,
    fn: string,
    args: readonly unknown[],
    options: CallOptions,
  ): Promise<PromiseSettledResult<unknown>[]> {
    if (!Array.isArray(nodes)) throw wrongOption('nodes', 'an array of node names', show(nodes));
    checkWaiting(options);
    return await Promise.allSettled(nodes.map((node) => this.call(node, module, fn, args, options)));
  }

  #here({ mfa }: Target): Promise<Outcome> {
    // `copyArgs` returns the same array if that has no objects.
    const args = [...copyArgs(mfa.args)];
    return new Promise((resolve) => {
      const rpc = async (self: Parameters<typeof invoke>[1]): Promise<void> => {
        resolve(await invoke(this.#exports, self, mfa.module, mfa.function, args));
      };
      const process = this.#processes.start(rpc, []);
      // An open dashboard must not delay a drain.
      process.supervised = mfa.module === TOOLS;
      this.#processes.whenEnded(process, (reason) => resolve({ kind: 'signal', reason }));
    });
  }

  #there(target: Target, signal: AbortSignal): Promise<Outcome> {
    const { node, mfa } = target;
    const processes = this.#processes;
    return new Promise((resolve, reject) => {
      const ref = processes.makeRef();
      const rpc = async (): Promise<void> => {
        try {
          await spawned;
          const down = (await process.receive((message) => message instanceof Down, { signal })) as Down;
          resolve(readErpcReason(ref, down.reason));
        } catch (error) {
          reject(error);
        }
      };
      const process: Process = processes.start(rpc, []);
      const call = new Mfa(ERPC, EXECUTE_CALL, [ref, mfa.module, mfa.function, mfa.args]);
      const ties = { parent: process, link: false, monitor: true };
      // The process runs later, when the caller may have changed the arguments.
      const spawned = this.#spawner.spawnOn(node, call, [], { signal, endsOnlyWait: true, ties });
      // The process may end before it has run.
      spawned.catch(reject);
      processes.whenEnded(process, (reason) => resolve({ kind: 'signal', reason }));
    });
  }
}

function makeTarget(node: string, module: string, fn: string, args: readonly unknown[]): Target {
  for (const [option, value] of Object.entries({ node, module, function: fn }))
    if (typeof value !== 'string' || value === '')
      throw wrongOption(option, 'a non-empty string', show(value));
  checkArgs(args);
  const mfa = new Mfa(atom(module), atom(fn), args);
  return {
    node,
    mfa,
    text: `${inspectTerm(mfa.module)}:${inspectTerm(mfa.function)}/${args.length} on ${node}`,
  };
}

function isUnreachable(error: unknown): error is ExitError {
  return error instanceof ExitError && error.reason === NOCONNECTION;
}

/** Whether a stack trace starts at the called function itself, and not at a function that it has called. */
function isOf({ module, function: fn, args }: Mfa, stack: unknown): boolean {
  const top = Array.isArray(stack) ? stack[0] : undefined;
  if (!(top instanceof Tuple)) return false;
  const { 0: where, 1: called, 2: given } = top.elements;
  const arity = Array.isArray(given) ? given.length : given;
  return where === module && called === fn && arity === args.length;
}

/** In Erlang, the Elixir module `Shop` is `Elixir.Shop`. Erlang's modules usually begin in lower case. */
function elixirAdvice(module: string): string {
  return /^(?!Elixir\.)[A-Z]/.test(module) ? `. If it is an Elixir module, call "Elixir.${module}"` : '';
}

function failure(target: Target, outcome: Exclude<Outcome, { kind: 'return' }>, lossCause = ''): ExitError {
  const reason = exitReason(outcome);
  const { text } = target;
  const message = (): string => {
    switch (outcome.kind) {
      case 'error':
        if (outcome.reason === UNDEF && isOf(target.mfa, outcome.stack))
          return `${text} does not exist or is not exported (undef)${elixirAdvice(target.mfa.module.name)}`;
        return `${text} failed: ${describeReason(reason)}`;
      case 'throw':
        return `${text} threw ${describeReason(outcome.value)}`;
      case 'exit':
        return `${text} exited with ${describeReason(outcome.reason)}`;
      case 'signal':
        return outcome.reason === NOCONNECTION
          ? `the connection was lost while ${text} ran (noconnection)${lossCause}`
          : `${text} was stopped: ${describeReason(outcome.reason)}`;
    }
  };
  return exitError(reason, text, message());
}
