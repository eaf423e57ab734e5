/**
 * The program that the Elixir package starts: it runs the functions of the user's modules. Elixir sends calls
 * through a pipe, and gets the results through another pipe. `npm run build` makes one file of it.
 *
 * This program is not a node, so it needs no node name, port mapper or cookie. It can call only the Elixir
 * functions that the option `:allow` lists. A call takes less time than one between nodes, because the
 * calling Elixir process writes to the pipe itself.
 *
 * The arguments are the file descriptors of the two pipes, by default those of stdin and stdout.
 */
import { messageOf } from '../../core/errors.ts';
import { heap } from '../../core/platform/node/heap.ts';
import { atom } from '../../core/term/atom.ts';
import { TermDecoder } from '../../core/term/index.ts';
import { type Tuple, tuple } from '../../core/term/tuple.ts';
import { Calls, type CallTerm } from './calls.ts';
import { describeError } from './errors.ts';
import { HOST, type Host } from './host.ts';
import { watchOutput } from './lifeline.ts';
import { Modules } from './modules.ts';
import { captureOutput, type Level } from './output.ts';
import { Pipe } from './pipe.ts';
import { From, To } from './protocol.ts';
import { type AnswerTerm, Requests } from './requests.ts';

const [input = 0, output = 1] = process.argv.slice(2).map(Number);
const lock = new Int32Array(new SharedArrayBuffer(4));
const pipe = new Pipe(input, output, lock);
watchOutput(output, lock);

const log = (level: Level, text: string): void =>
  pipe.send(To.LOG, undefined, tuple(atom(level), text.toWellFormed()));
captureOutput(log);
process.on('unhandledRejection', (error) => log('error', `unhandled rejection: ${textOf(error)}`));
process.on('uncaughtException', (error) => {
  log('error', `uncaught exception, after which this process takes no new calls: ${textOf(error)}`);
  pipe.send(To.FAILED);
});

function textOf(error: unknown): string {
  const [name, message, stack] = describeError(error).elements;
  return [`${name}: ${message}`, ...stack.map((line) => `    ${line}`)].join('\n');
}

const decoder = new TermDecoder();
/** Skips the first byte of the term, which is the version of the format. */
const read = (buffer: Buffer, start: number, end: number): unknown => decoder.decode(buffer, start + 1, end);

/**
 * Reads the term after the one that was read last. It contains values of the user, which may be nested too
 * deeply, or too many for the heap.
 */
function readNext(what: string, buffer: Buffer, end: number): unknown {
  decoder.beginGuard(heap);
  try {
    return read(buffer, decoder.position, end);
  } catch (error) {
    throw new Error(`JavaScript cannot read ${what}: ${messageOf(error)}`);
  } finally {
    decoder.endGuard();
  }
}

const requests = new Requests(pipe);
const host: Host = {
  signal: () => calls.current()?.signal,
  request: (module, fn, args) => requests.request(module, fn, args, calls.current()?.caller),
};
Object.assign(globalThis, { [HOST]: host });

let modules: Modules;
let calls: Calls;

/** @param files - loaded before the first call, so that it is as fast as later calls */
async function start([dir, files]: readonly [string, readonly string[]]): Promise<void> {
  modules = new Modules(dir, pipe);
  calls = new Calls(pipe, modules, (error) => log('error', textOf(error)));
  for (const file of files) await load(file);
  pipe.send(To.READY, undefined, process.pid);
}

/**
 * Ignores errors. A file that fails now fails again when one of its functions is called, and the caller gets
 * the error.
 */
async function load(file: string): Promise<void> {
  await modules.load(file).catch(() => undefined);
}

pipe.read(
  (kind, ref, buffer, from, to) => {
    if (kind === From.CALL)
      calls.call(
        ref,
        read(buffer, from, to) as CallTerm,
        () => readNext('the arguments', buffer, to) as unknown[],
      );
    else if (kind === From.CANCEL) calls.cancel(ref);
    else if (kind === From.MORE) calls.more(ref, read(buffer, from, to) as number);
    else if (kind === From.ANSWER)
      requests.answer(read(buffer, from, to) as AnswerTerm, () =>
        readNext('the result of the Elixir function', buffer, to),
      );
    else if (kind === From.PING) {
      pipe.send(To.PONG, undefined, read(buffer, from, to));
      calls.reportLong();
    } else if (kind === From.LOAD) void load(read(buffer, from, to) as string);
    else if (kind === From.CONFIG) void start((read(buffer, from, to) as Tuple<[string, string[]]>).elements);
  },
  () => process.exit(0),
);
