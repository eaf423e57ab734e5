import { performance } from 'node:perf_hooks';
import { CLIENT_FLAGS, withClient } from './client.ts';
import type { Command } from './command.ts';

export const ping: Command = {
  name: 'ping',
  summary: 'Checks that a node can be reached, and measures how fast it answers.',
  synopsis: 'NODE',
  minArguments: 1,
  maxArguments: 1,
  flags: CLIENT_FLAGS,
  async run(input, io) {
    const [peer = ''] = input.positionals;
    const roundTripMs = await withClient(input, peer, async ({ node }) => {
      const startMs = performance.now();
      if ((await node.ping(peer)) !== 'pong') throw new Error(`${peer} has closed the connection`);
      return performance.now() - startMs;
    });
    io.out(
      input.on('json')
        ? JSON.stringify({ node: peer, answer: 'pong', roundTripMs: Number(roundTripMs.toFixed(3)) })
        : `pong from ${peer} in ${roundTripMs.toFixed(2)} ms`,
    );
  },
};
