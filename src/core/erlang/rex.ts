import { actor } from '../actor/actor.ts';
import type { ActorSelf } from '../actor/actor-self.ts';
import {
  asService,
  IO_REPLY,
  IO_REQUEST,
  isUnsendable,
  type ProcessSystem,
  type Self,
  unsendableReason,
} from '../process/index.ts';
import { Atom, atom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import { encodeTerm } from '../term/index.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { exitReason, invoke, type Outcome, reportFailedCast, rexResult } from './erpc.ts';
import type { ExportedFunctions } from './exports.ts';
import { answerIoRequest } from './user.ts';

const REX = atom('rex');
const CALL = atom('call');
const SEND = atom('send');
const SEND_STDOUT = atom('send_stdout_to_caller');
const SBCAST = atom('sbcast');
const FEATURES_REQUEST = atom('features_request');
const FEATURES_REPLY = atom('features_reply');
const NONEXISTING_NAME = atom('nonexisting_name');

/**
 * Defines the process `rex`. Old releases of Erlang's module `rpc` call it, and so do `rpc:block_call`,
 * `rpc:sbcast`, `erl_call -a`, Jinterface's `sendRPC` and `ei_rpc`. It answers like Erlang's own `rex`. In
 * the table, `M`, `F` and `A` are a module, a function and its arguments, and `GroupLeader` is the process
 * that prints the output of the call:
 *
 * | request | answer |
 * |---|---|
 * | gen_server call `{call, M, F, A, GroupLeader}` | the result, or `{badrpc, {'EXIT', Reason}}` |
 * | gen_server call `{block_call, M, F, A, GroupLeader}` | the same; other requests wait meanwhile |
 * | gen_server cast `{cast, M, F, A, GroupLeader}` | none |
 * | message `{Pid, {call, M, F, A, GroupLeader}}` | `{rex, Result}` |
 * | message `{Pid, {call, M, F, A, send_stdout_to_caller}}` | the output as `{rex_stdout, Binary}`, then `{rex, Result}` |
 * | message `{Pid, {sbcast, Name, Msg}}` | `{rex, Node, Node}`, or `{rex, Node, {nonexisting_name, Name}}` |
 * | message `{Pid, {send, Name, Msg}}` | none, or `{rex, Node, {nonexisting_name, Name}}`; `Name` gets `{Pid, Msg}` |
 * | message `{Pid, features_request}` | `{features_reply, Node, [erpc]}` |
 *
 * Unlike Erlang's `rex`, it has no request that stops it.
 */
export const rex = asService(actor('rex', setupRex));

function setupRex(self: ActorSelf, exports: ExportedFunctions, processes: ProcessSystem) {
  const here = atom(self.node);

  const run = ([module, fn, args, leader]: readonly unknown[], ended: (outcome: Outcome) => void): void => {
    let settled = false;
    const once = (outcome: Outcome): void => {
      if (!settled) ended(outcome);
      settled = true;
    };
    const rpc = async (caller: Self) => once(await invoke(exports, caller, module, fn, args));
    const process = processes.start(rpc, []);
    // If the caller names no process for the output, the output is printed on this node.
    if (leader instanceof Pid) process.extra.groupLeader = leader;
    processes.whenEnded(process, (reason) => once({ kind: 'signal', reason }));
  };

  const handleMessage = (from: Pid, request: unknown): void => {
    if (request === FEATURES_REQUEST) {
      processes.send(from, tuple(FEATURES_REPLY, here, [atom('erpc')]));
      return;
    }
    if (!(request instanceof Tuple)) return;
    const [what, a, b, c, leader] = request.elements;
    if (what === CALL && request.length === 5) {
      // With `send_stdout_to_caller`, the caller (a program in C) also gets the output. One process sends the
      // output and the result, so they arrive in order.
      const forwarder = leader === SEND_STDOUT ? processes.spawn(stdoutToCaller, [from]) : undefined;
      run([a, b, c, forwarder ?? leader], (outcome) =>
        processes.send(forwarder ?? from, tuple(REX, sendable(outcome))),
      );
    } else if ((what === SBCAST || what === SEND) && request.length === 3) {
      const name = a instanceof Atom ? self.whereis(a.name) : a instanceof Pid ? a : undefined;
      if (name === undefined) processes.send(from, tuple(REX, here, tuple(NONEXISTING_NAME, a)));
      else if (what === SEND) processes.send(name, tuple(from, b));
      else {
        processes.send(name, b);
        processes.send(from, tuple(REX, here, here));
      }
    }
  };
  const hasSender = (message: unknown): message is Tuple =>
    message instanceof Tuple && message.length === 2 && message.elements[0] instanceof Pid;
  self.onMessage(hasSender, ({ elements }) => handleMessage(elements[0] as Pid, elements[1]));

  return {
    call: (...call: readonly unknown[]) => {
      const deferred = self.deferReply();
      run(call, (outcome) => deferred.reply(sendable(outcome)));
      return deferred;
    },
    block_call: async (...call: readonly unknown[]) =>
      sendable(await new Promise<Outcome>((resolve) => run(call, resolve))),
    cast: (...call: readonly unknown[]) =>
      run(call, (outcome) => {
        if (outcome.kind !== 'return')
          reportFailedCast(processes, tuple(...call.slice(0, 3)), exitReason(outcome));
      }),
  };
}

/** Sends what a call prints to a caller in C as `{rex_stdout, Binary}`, and at last the call's result. */
async function stdoutToCaller(self: Self, caller: Pid): Promise<void> {
  for await (const message of self) {
    if (!(message instanceof Tuple)) continue;
    const [what, from, replyAs, request] = message.elements;
    if (what === REX) {
      self.send(caller, message);
      return;
    }
    if (what !== IO_REQUEST || !(from instanceof Pid)) continue;
    const reply = answerIoRequest(request, (text) => self.send(caller, tuple(atom('rex_stdout'), text)));
    self.send(from, tuple(IO_REPLY, replyAs, reply));
  }
}

/** Returns the result, or a `badrpc` if it cannot be encoded, so that `rex` does not crash on sending it. */
function sendable(outcome: Outcome): unknown {
  const result = rexResult(outcome);
  try {
    encodeTerm(result);
    return result;
  } catch (error) {
    if (!isUnsendable(error)) throw error;
    return rexResult({ kind: 'exit', reason: unsendableReason(error) });
  }
}
