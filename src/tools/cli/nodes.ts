import { at, atom, ExitError, type Node, tuple } from '../../index.ts';
import { CLIENT_FLAGS, withClient } from './client.ts';
import type { Command } from './command.ts';
import { givenOrLocal } from './identify.ts';

export const nodes: Command = {
  name: 'nodes',
  summary: 'Lists the nodes that a node is connected to, also hidden ones.',
  synopsis: '[NODE]',
  minArguments: 0,
  maxArguments: 1,
  flags: CLIENT_FLAGS,
  async run(input, io) {
    const peer = await givenOrLocal(input, io);
    const names = await withClient(input, peer, async ({ node, timeoutMs }) =>
      (await connectedTo(node, peer, timeoutMs)).filter((name) => name !== node.name).sort(),
    );
    if (input.on('json')) io.out(JSON.stringify(names));
    else for (const name of names) io.out(name);
  },
};

/**
 * Beamish nodes have a process with the name `beamish`, which answers the question. Erlang nodes have no such
 * process. There we ask the process `rex`, the server of `rpc`, which OTP 23 to 29 all have.
 */
async function connectedTo(node: Node, peer: string, timeoutMs: number): Promise<string[]> {
  const options = { timeout: timeoutMs };
  try {
    return names(peer, await node.request(at(peer, 'beamish'), atom('nodes'), options));
  } catch (error) {
    if (!(error instanceof ExitError) || error.reason !== atom('noproc')) throw error;
  }
  // The request must name a group leader. The function writes nothing, so the leader only has to exist.
  const groupLeader = node.spawn(async (self) => {
    await self.receive();
  });
  const request = tuple(atom('call'), atom('erlang'), atom('nodes'), [atom('connected')], groupLeader);
  return names(peer, await node.request(at(peer, 'rex'), request, options));
}

function names(peer: string, answer: unknown): string[] {
  if (!Array.isArray(answer)) throw new Error(`${peer} did not answer with a list of nodes`);
  return answer.map(String);
}
