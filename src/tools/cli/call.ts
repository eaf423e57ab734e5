import { plainText } from '../../core/plain-text.ts';
import { callKey, callMethod, connectToHost, toText } from '../inspect/actions.ts';
import { Inspector } from '../inspect/index.ts';
import { CLIENT_FLAGS, withClient } from './client.ts';
import { type Command, NAME_NOTE } from './command.ts';
import { UsageError } from './errors.ts';
import { checkIntegers } from './integers.ts';
import { toResultLine } from './output.ts';

export const call: Command = {
  name: 'call',
  summary: 'Calls a method of a process and prints the answer.',
  synopsis: 'NODE PID|NAME|ENTITY/KEY METHOD [JSON…]',
  minArguments: 3,
  maxArguments: 258,
  flags: CLIENT_FLAGS,
  notes: [
    NAME_NOTE,
    'The arguments of the method are JSON, so a string needs quotes:',
    '  beamish call shop@127.0.0.1 stock add \'"apples"\' 3',
    'For an entity, write its name and the key. Its process starts if necessary, on any node:',
    '  beamish call shop@127.0.0.1 account/ada deposit 20',
    'A GenServer of Erlang or Elixir gets the tuple {METHOD, Arg…}. Without arguments, it gets only the atom METHOD.',
    'To send it any other request, write that in Erlang syntax instead of METHOD:',
    "  beamish call bank@127.0.0.1 accounts '{balance, ada}'",
    'Floats are rounded as by JSON.parse. An integer that would be rounded is an error.',
    'The answer is printed as JSON, or in Erlang syntax if it has atoms, tuples or other values that JSON does not know.',
    'Of a stream, each item is printed. --timeout then also limits the wait for the next item.',
  ],
  async run(input, io) {
    const [peer = '', name = '', method = '', ...rest] = input.positionals;
    const args = rest.map((text, index) => {
      try {
        return JSON.parse(text) as unknown;
      } catch {
        const advice = `if it is a string, write '${JSON.stringify(text)}'. If ${name} is an entity and ${method} its key, write ${name}/${method}`;
        throw new UsageError(`call: argument ${index + 1} of ${method} is not JSON: ${text}; ${advice}`);
      }
    });
    for (const json of rest) checkIntegers(json);
    const print = (value: unknown): void =>
      io.out(input.on('json') ? toResultLine(value) : plainText(toText(value)));
    const ask = async (inspector: Inspector): Promise<unknown> => {
      const [host, text] = await inspector.locate(peer, name);
      // The process of a key may run on another node, or may have to start first.
      const isElsewhere =
        inspector.isKey(peer, text) && (await inspector.ask(peer, 'pid', text)) === undefined;
      if (!isElsewhere) return await callMethod(inspector, host, text, method, args);
      // This temporary node is connected only to `peer`, which may host no entities.
      await connectToHost(inspector, peer, name);
      return await callKey(inspector, name, method, args);
    };
    await withClient(input, peer, async ({ node, timeoutMs }) => {
      const answer = await ask(new Inspector(node, timeoutMs));
      if (!(Symbol.asyncIterator in Object(answer))) print(answer);
      else for await (const item of answer as AsyncIterable<unknown>) print(item);
    });
  },
};
