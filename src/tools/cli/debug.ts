import { Atom, at, Tuple } from '../../index.ts';
import { CLIENT_FLAGS, withClient } from './client.ts';
import type { Command } from './command.ts';
import { UsageError } from './errors.ts';

export const debug: Command = {
  name: 'debug',
  summary: 'Turns the debug log of a running Beamish node on or off.',
  synopsis: 'NODE AREA on|off',
  minArguments: 3,
  maxArguments: 3,
  flags: CLIENT_FLAGS,
  notes: [
    'AREA is a part of the node, such as discovery or handshake. If the node does not know AREA, the error lists all areas.',
    'The debug log appears where that node prints its log, not here.',
  ],
  async run(input, io) {
    const [peer = '', area = '', to = ''] = input.positionals;
    if (to !== 'on' && to !== 'off')
      throw new UsageError(`debug: expected on or off after the area, got ${JSON.stringify(to)}`);
    const answer = await withClient(input, peer, ({ node, timeoutMs }) =>
      node.client(at(peer, 'beamish'), { timeout: timeoutMs }).debug!(area, to === 'on'),
    );
    if (!(answer instanceof Atom))
      throw new Error(answer instanceof Tuple ? String(answer.at(1)) : String(answer));
    io.out(
      input.on('json')
        ? JSON.stringify({ node: peer, area, on: to === 'on' })
        : `${peer}: debug ${area} ${to}`,
    );
  },
};
