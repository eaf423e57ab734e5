/**
 * A program with a node of another release of Beamish. Arguments: the bundled file of that release, node options as JSON, and for a host of
 * entities, the port of gossip and the folder of states. It prints `up` when the node has started.
 */
import { counters } from './counters.ts';

const [file = '', options = '', gossipPort, folder = ''] = process.argv.slice(2);
const release = (await import(file)) as typeof import('../../../src/index.ts');
const { actor, at, global, gossip, startNode } = release;

const node = await startNode({
  ...JSON.parse(options),
  ...(gossipPort !== undefined && {
    discovery: gossip({ port: Number(gossipPort), multicastIf: '127.0.0.1' }),
    entities: Object.values(counters(release, folder)),
  }),
});

const Worker = actor('worker', (self) => ({
  add: (a: number, b: number) => a + b,
  echo: (value: unknown) => value,
  call: (to: string, name: string, method: string, ...args: unknown[]) =>
    self.call(at(to, name), method, ...args).catch((error) => `${error.name}: ${error.message}`),
  callGlobal: (name: string, method: string, ...args: unknown[]) => self.call(global(name), method, ...args),
  register: (name: string) => node.global.register(name, self.pid),
  join: (group: string) => node.groups.join(group, self.pid),
  members: (group: string) => node.groups.members(group),
}));
const Fragile = actor('fragile', () => ({
  fail: () => {
    throw new RangeError('broken');
  },
}));

node.spawn(Worker, [], { name: 'worker' });
node.spawn(Fragile, [], { name: 'fragile' });
process.once('SIGTERM', () => node.stop({ drain: 60_000 }));
if (gossipPort !== undefined) await node.joined({ timeout: 60_000 });
console.log('up');
