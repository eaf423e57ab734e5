import { ifSet } from '../../core/settings.ts';
import { identify } from '../doctor/identify.ts';
import { registeredNodes } from '../doctor/index.ts';
import { CLIENT_FLAGS, PORT_RANGE, timeoutOf, withNode } from './client.ts';
import type { Command } from './command.ts';
import { columns } from './output.ts';

const DEFAULT_EPMD_PORT = 4369;

export const epmd: Command = {
  name: 'epmd',
  summary: 'Lists the nodes that run on a machine, with their ports.',
  synopsis: '',
  minArguments: 0,
  maxArguments: 0,
  flags: {
    host: { type: 'string', value: 'H', help: 'name or address of the machine (default: 127.0.0.1)' },
    full: { type: 'boolean', help: 'connect to each node, and print only its full name' },
    ...CLIENT_FLAGS,
  },
  async run(input, io) {
    const fromEnv = Number(ifSet(io.variable('ERL_EPMD_PORT')));
    const port =
      input.integer('epmd-port', PORT_RANGE) ?? (Number.isInteger(fromEnv) ? fromEnv : DEFAULT_EPMD_PORT);
    const host = input.text('host') ?? '127.0.0.1';
    const known = await registeredNodes({ host, port, timeoutMs: timeoutOf(input) });
    if (input.on('full')) {
      const found = await withNode(input, `any@${host}`, (node) =>
        Promise.all(known.map((one) => identify(node, host, one))),
      );
      const full = found.map(({ name }) => name);
      if (input.on('json')) io.out(JSON.stringify(full));
      else for (const name of full) io.out(name);
    } else if (input.on('json')) io.out(JSON.stringify(known));
    else for (const line of columns(known.map(({ name, port }) => [name, String(port)]))) io.out(line);
  },
};
