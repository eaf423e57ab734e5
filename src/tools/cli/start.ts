import {
  atom,
  type ExitError,
  type GossipOptions,
  gossip,
  hosts,
  type Node,
  type NodeOptions,
  startNode,
} from '../../index.ts';
import { fullName } from '../doctor/index.ts';
import { NODE_FLAGS, PORT_RANGE, tlsOf } from './client.ts';
import type { Command, Flag, Input, Io } from './command.ts';
import { describeEvent, type NodeEvent, startOnCores } from './cores.ts';
import { UsageError } from './errors.ts';
import { type LoadedModule, loadModule } from './load.ts';

export const GOSSIP_FLAGS = {
  'gossip-port': {
    type: 'string',
    value: 'P',
    help: 'UDP port of the gossip (default: 45892, as in libcluster)',
  },
  secret: {
    type: 'string',
    value: 'S',
    help: 'encrypt the gossip with this secret (default: not encrypted)',
  },
  'multicast-addr': {
    type: 'string',
    multiple: true,
    value: 'A',
    help: 'multicast group of the gossip; may be repeated (default: 230.1.1.251 and 233.252.1.32, as in libcluster)',
  },
  'multicast-if': { type: 'string', value: 'I', help: 'address of the network interface for the gossip' },
  'no-gossip': { type: 'boolean', help: 'do not look for other nodes by gossip' },
} as const satisfies Record<string, Flag>;

export const start: Command = {
  name: 'start',
  summary: 'Starts a node, which runs until Ctrl+C or SIGTERM.',
  synopsis: '',
  minArguments: 0,
  maxArguments: 0,
  flags: {
    name: {
      type: 'string',
      value: 'N',
      help: 'name of the node: name@host, or only name (default: a random name)',
    },
    ...NODE_FLAGS,
    load: {
      type: 'string',
      multiple: true,
      value: 'FILE',
      help: 'JavaScript module to load; may be repeated',
    },
    ...GOSSIP_FLAGS,
    peer: {
      type: 'string',
      multiple: true,
      value: 'NODE',
      help: 'name of a node to connect to, with or without gossip; may be repeated',
    },
    cores: {
      type: 'boolean',
      help: 'start one node for each core: NAME, NAME-2, NAME-3 and so on. They connect to each other',
    },
    hidden: { type: 'boolean', help: 'start a hidden node, which other nodes do not list in nodes()' },
    json: { type: 'boolean', help: 'print events as JSON, one per line; the first one is {"event":"up",…}' },
  },
  notes: [
    'If the name has no host, the host is the variable BEAMISH_HOST, else the variable POD_IP, else an address of this machine.',
    'With --load, you give the node your own code. Other nodes can spawn the actors that FILE exports, and this node hosts the entities that FILE exports.',
    'If FILE exports a function as default, the node calls it after the start: export default (node) => { … }',
    'The OS process exits with its node, also if FILE still has timers or connections.',
  ],
  async run(input, io) {
    if (input.on('cores')) {
      await startOnCores(start, input, io);
      return;
    }
    const files = input.texts('load');
    const options = await nodeOptions(input);
    const modules: LoadedModule[] = [];
    for (const file of files) modules.push(await loadModule(file));
    const actors = distinct(modules.flatMap((module) => module.actors));
    const entities = distinct(modules.flatMap((module) => module.entities));

    // We listen for signals before the node starts, so that a signal during the start also stops the node
    // cleanly.
    let release = (): void => {};
    const stopped = new Promise<void>((resolve) => {
      release = io.onStop(resolve);
    });
    try {
      const node = await startNode({ ...options, actors, entities });
      try {
        printEvents(node, input.on('json'), io);
        const ended = Promise.race([stopped, stoppedFromOutside(node)]);
        const setUp = async (): Promise<void> => {
          for (const module of modules) await module.setup?.(node);
          await ended;
        };
        // A function of the user may work until the program ends.
        await Promise.race([ended, setUp()]);
      } finally {
        await node.stop();
      }
      printEvent({ event: 'stopped', name: node.name }, input.on('json'), io);
    } finally {
      release();
    }
  },
};

/**
 * Resolves when `beamish stop` or `beamish drain` stops the node, and rejects if the node stops itself.
 * `joined` waits here for more nodes than can exist, so it always rejects, but only when the node stops.
 */
async function stoppedFromOutside(node: Node): Promise<void> {
  try {
    await node.joined({ nodes: Number.MAX_SAFE_INTEGER, timeout: Number.POSITIVE_INFINITY });
  } catch (error) {
    if ((error as ExitError).reason !== atom('shutdown')) throw error;
  }
}

async function nodeOptions(input: Input): Promise<NodeOptions> {
  const name = input.text('name');
  const cookie = input.text('cookie');
  const port = input.integer('epmd-port', PORT_RANGE);
  const peers = input.texts('peer');
  const topologies = {
    ...(input.on('no-gossip') ? {} : { gossip: gossip(gossipOptions(input)) }),
    ...(peers.length === 0 ? {} : { peers: hosts(peers) }),
  };
  const discovery = Object.keys(topologies).length === 0 ? undefined : topologies;
  return {
    log: 'info',
    ...(name === undefined ? {} : { name: await fullName(name, discovery, true) }),
    ...(cookie === undefined ? {} : { cookie }),
    ...tlsOf(input),
    ...(input.on('hidden') ? { hidden: true } : {}),
    ...(port === undefined ? {} : { epmd: { port } }),
    ...(discovery === undefined ? {} : { discovery }),
  };
}

export function gossipOptions(input: Input): GossipOptions {
  const port = input.integer('gossip-port', PORT_RANGE);
  const secret = input.text('secret');
  const multicastAddr = input.texts('multicast-addr');
  const multicastIf = input.text('multicast-if');
  return {
    ...(port === undefined ? {} : { port }),
    ...(secret === undefined ? {} : { secret }),
    ...(multicastAddr.length === 0 ? {} : { multicastAddr }),
    ...(multicastIf === undefined ? {} : { multicastIf }),
  };
}

/** Removes duplicates, because several modules may export the same actor. */
function distinct<T extends { readonly name: string }>(exported: readonly T[]): readonly T[] {
  const byName = new Map<string, T>();
  for (const one of exported) {
    const known = byName.get(one.name);
    if (known !== undefined && known !== one) {
      throw new UsageError(
        `the loaded modules have two different actors or entities named ${JSON.stringify(one.name)}`,
      );
    }
    byName.set(one.name, one);
  }
  return [...byName.values()];
}

function printEvent(event: NodeEvent, json: boolean, io: Io): void {
  io.out(json ? JSON.stringify(event) : describeEvent(event));
}

function printEvents(node: Node, json: boolean, io: Io): void {
  const { name, port } = node;
  printEvent({ event: 'up', name, ...(port !== undefined && { port }) }, json, io);
  node.on('nodeup', (peer) => printEvent({ event: 'nodeup', name: peer }, json, io));
  node.on('nodedown', (peer, reason) =>
    printEvent({ event: 'nodedown', name: peer, reason: String(reason) }, json, io),
  );
}
