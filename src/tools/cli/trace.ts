import { inspectTerm } from '../../index.ts';
import { Inspector } from '../inspect/index.ts';
import { type Traced, traceMessages } from '../inspect/trace.ts';
import { CLIENT_FLAGS, withClient } from './client.ts';
import { type Command, type Input, type Io, NAME_NOTE } from './command.ts';
import { printable, style } from './output.ts';

const COUNT_RANGE = { min: 1, max: 2 ** 31 - 1 } as const;

export const trace: Command = {
  name: 'trace',
  summary: 'Prints the messages of one process as it handles them, until Ctrl+C.',
  synopsis: 'NODE PID|NAME|ENTITY/KEY',
  minArguments: 2,
  maxArguments: 2,
  flags: {
    count: { type: 'string', short: 'c', value: 'N', help: 'end after this many messages' },
    ...CLIENT_FLAGS,
    json: { type: 'boolean', help: 'print each message as one line of JSON' },
  },
  notes: [
    NAME_NOTE,
    'For an actor, you see the messages that it receives, and its replies.',
    'For an Erlang process, you see all messages that it receives and sends.',
    'A process is slower while it is traced.',
  ],
  async run(input, io) {
    const [peer = '', process = ''] = input.positionals;
    const count = input.integer('count', COUNT_RANGE) ?? Number.POSITIVE_INFINITY;
    let release = (): void => {};
    const stopped = new Promise<void>((resolve) => {
      release = io.onStop(resolve);
    });
    try {
      await withClient(input, peer, async ({ node, timeoutMs }) => {
        let seen = 0;
        const { promise: counted, resolve: finish } = Promise.withResolvers<void>();
        const inspector = new Inspector(node, timeoutMs);
        const [host, text] = await inspector.locate(peer, process);
        const traced = await traceMessages(inspector, host, text, (message) => {
          if (seen === count) return;
          seen += 1;
          io.out(lineOf(input, io, message));
          if (seen === count) finish();
        });
        const ended = traced.ended.then(() => io.err(`beamish: ${process} has ended`));
        await Promise.race([stopped, counted, ended]);
      });
    } finally {
      release();
    }
  },
};

function lineOf(input: Input, io: Io, { kind, term, other }: Traced): string {
  const at = new Date().toISOString();
  const text = inspectTerm(term);
  const who = other === undefined ? undefined : inspectTerm(other);
  if (input.on('json')) return JSON.stringify({ at, kind, term: text, other: who });
  const end = who === undefined ? '' : style(io, 'dim', `  ${kind === 'call' ? 'from' : 'to'} ${who}`);
  return `${style(io, 'dim', at.slice(11, 23))}  ${kind.padEnd(7)}  ${printable(text)}${end}`;
}
