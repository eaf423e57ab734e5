/**
 * The process `user`, which writes the output of Erlang processes to the standard output of this program. It
 * speaks Erlang's I/O protocol: to print, a process sends `{io_request, From, ReplyAs, Request}` to its group
 * leader, and waits for `{io_reply, ReplyAs, Reply}`.
 *
 * `user` is the group leader of all processes here that have no other group leader, and of the processes that
 * we spawn on other nodes. It also sends the output of local processes to group leaders on other nodes. It
 * refuses to read input.
 */

import { actor } from '../actor/actor.ts';
import type { ActorSelf } from '../actor/actor-self.ts';
import { ExitError } from '../errors.ts';
import type { Host } from '../platform/index.ts';
import {
  asService,
  describePid,
  describeReason,
  IO_REPLY,
  IO_REQUEST,
  NOPROC,
  type Output,
} from '../process/index.ts';
import { Atom, atom } from '../term/atom.ts';
import { bytes } from '../term/binary.ts';
import { Pid, Ref } from '../term/identifiers.ts';
import { equalTerms } from '../term/order.ts';
import { inspectTerm } from '../term/print.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { charData, FormatError, ioFormat } from './io-lib.ts';

const PUT_CHARS = atom('put_chars');
const UNICODE = atom('unicode');
const OK = atom('ok');
const ERROR = atom('error');
const ENOTSUP = tuple(ERROR, atom('enotsup'));
const REQUEST = tuple(ERROR, atom('request'));

interface Pending {
  readonly leader: Pid;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

export class UserOutput implements Output {
  readonly #host: Host;
  /** By the key of our monitor's reference. This reference is also the `ReplyAs` of the request. */
  readonly #pending = new Map<string, Pending>();
  #self: ActorSelf | undefined;

  constructor(host: Host) {
    this.#host = host;
  }

  async write(leader: Pid, text: string): Promise<void> {
    const self = this.#self;
    if (leader === self?.pid) {
      await this.#host.output(text);
      return;
    }
    if (self === undefined) throw gone(leader, NOPROC);
    const ref = self.monitor(leader);
    await new Promise<void>((resolve, reject) => {
      this.#pending.set(ref.key, { leader, resolve, reject });
      try {
        self.send(leader, tuple(IO_REQUEST, self.pid, ref, tuple(PUT_CHARS, UNICODE, text)));
      } catch (error) {
        // The text is too long for a frame.
        this.#pending.delete(ref.key);
        self.demonitor(ref);
        reject(error);
      }
    });
  }

  readonly actor = asService(actor('user', (self) => this.#setup(self)));

  #setup(self: ActorSelf): void {
    this.#self = self;
    self.signal.addEventListener('abort', () => {
      if (this.#self === self) this.#self = undefined;
      for (const key of [...this.#pending.keys()]) this.#failed(key, NOPROC);
    });
    self.onMessage(isIo, (message) => {
      const [what, first, second, third] = message.elements;
      if (what === IO_REPLY) {
        if (first instanceof Ref) this.#replied(self, first, second);
      } else if (first instanceof Pid) {
        const writes: unknown[] = [];
        const answer = answerIoRequest(third, (text) => writes.push(this.#host.output(text)));
        // The caller waits for the reply, so it cannot print faster than our output is read.
        Promise.all(writes)
          .then(() => {
            if (!self.signal.aborted) self.send(first, tuple(IO_REPLY, second, answer));
          })
          // A local process can ask for a reply to another node, with a `ReplyAs` that cannot be encoded.
          // Then we send no reply.
          .catch(ignore);
      }
    });
    self.onDown((down) => this.#failed(down.ref.key, down.reason));
  }

  #replied(self: ActorSelf, ref: Ref, reply: unknown): void {
    const pending = this.#pending.get(ref.key);
    if (pending === undefined) return;
    this.#pending.delete(ref.key);
    self.demonitor(ref, { flush: true });
    if (reply === OK) pending.resolve();
    else {
      const reason = reply instanceof Tuple && reply.elements[0] === ERROR ? reply.elements[1] : reply;
      const leader = describePid(pending.leader);
      pending.reject(
        new ExitError(
          reason,
          leader,
          `${leader}, the process that prints the output, refuses it: ${describeReason(reason)}`,
        ),
      );
    }
  }

  #failed(key: string, reason: unknown): void {
    const pending = this.#pending.get(key);
    this.#pending.delete(key);
    pending?.reject(gone(pending.leader, reason));
  }
}

function gone(leader: Pid, reason: unknown): ExitError {
  const pid = describePid(leader);
  return new ExitError(
    reason,
    pid,
    `${pid}, the process that prints the output, does not run: ${describeReason(reason)}`,
  );
}

function isIo(message: unknown): message is Tuple {
  if (!(message instanceof Tuple)) return false;
  const [what] = message.elements;
  return (what === IO_REQUEST && message.length === 4) || (what === IO_REPLY && message.length === 3);
}

/** @returns the reply: `ok`, options, or `{error, Reason}` */
export function answerIoRequest(request: unknown, write: (text: string) => void): unknown {
  if (request === atom('getopts')) return [tuple(atom('binary'), false), tuple(atom('encoding'), UNICODE)];
  if (!(request instanceof Tuple)) return REQUEST;
  const { elements } = request;
  const [what] = elements;
  switch (what instanceof Atom ? what.name : '') {
    case 'put_chars':
      return putChars(elements.slice(1), write);
    case 'requests':
      if (!Array.isArray(elements[1])) return REQUEST;
      return answerAll(elements[1], write);
    case 'get_line':
    case 'get_chars':
    case 'get_until':
    case 'get_password':
    case 'get_geometry':
      return ENOTSUP;
    case 'setopts':
      return changesNothing(elements[1]) ? OK : ENOTSUP;
    default:
      return REQUEST;
  }
}

/** Whether `setopts` sets only values that are in effect, as when a program sets the encoding to Unicode. */
function changesNothing(options: unknown): boolean {
  const known = [
    tuple(atom('encoding'), UNICODE),
    tuple(atom('encoding'), atom('utf8')),
    tuple(atom('binary'), false),
  ];
  return (
    Array.isArray(options) &&
    options.every((option) => option === atom('list') || known.some((one) => equalTerms(one, option)))
  );
}

function answerAll(requests: readonly unknown[], write: (text: string) => void): unknown {
  let reply: unknown = OK;
  for (const request of requests) {
    reply = answerIoRequest(request, write);
    if (reply instanceof Tuple && reply.elements[0] === ERROR) break;
  }
  return reply;
}

/** Handles `put_chars`: `[Encoding, Chars]` or `[Encoding, M, F, Args]`. Old releases send no encoding. */
function putChars(parts: readonly unknown[], write: (text: string) => void): unknown {
  const hasEncoding = parts.length === 2 || parts.length === 4;
  const isLatin1 = !hasEncoding || parts[0] === atom('latin1');
  const rest = hasEncoding ? parts.slice(1) : parts;
  const [first, fn, args] = rest;
  try {
    if (rest.length === 1) write(isLatin1 ? latin1(first) : charData(first));
    else if (rest.length === 3) write(applied(first, fn, args));
    else return REQUEST;
    return OK;
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    return tuple(ERROR, rest.length === 3 ? fn : PUT_CHARS);
  }
}

/**
 * A process may send the name and arguments of a function of `io_lib` instead of a text. Returns the text
 * that this function makes.
 */
function applied(module: unknown, fn: unknown, args: unknown): string {
  const name = module === atom('io_lib') && fn instanceof Atom && Array.isArray(args) ? fn.name : '';
  const [first, second] = name === '' ? [] : (args as readonly unknown[]);
  if (name === 'format' || name === 'fwrite') return ioFormat(first, second);
  if (name === 'nl') return '\n';
  if (name === 'write') return ioFormat('~w', [first]);
  if (name === 'print') return ioFormat('~p', [first]);
  throw new FormatError(`${inspectTerm(module)}:${inspectTerm(fn)} is not supported`);
}

/**
 * Decodes Latin-1. Bytes that are also valid UTF-8 have arrived as a string, so the string becomes bytes
 * again first.
 */
function latin1(value: unknown): string {
  if (Array.isArray(value)) return value.map(latin1).join('');
  if (typeof value === 'string' || value instanceof Uint8Array)
    return Buffer.from(bytes(value)).toString('latin1');
  return charData([value]);
}

function ignore(): void {}
