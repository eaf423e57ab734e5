/**
 * One member of the cluster: a Node.js process with a node, which runs an actor and hosts orders.
 *
 * `cluster.ts` starts three of these processes and sends them instructions. It is not part of the cluster.
 */
import { setTimeout } from 'node:timers/promises';
import { global, gossip, hosts, local, type Node, startNode } from 'beamish';
import { ACTORS, Scout, Talker } from './actors.ts';
import {
  CALLER,
  GROUP,
  HOST,
  HOSTS,
  type Instruction,
  MEMBER_NAMES,
  type MemberEvent,
  type MemberName,
  nodeName,
  type StartInstruction,
} from './events.ts';
import { orderWith } from './order.ts';
import { providerAt } from './provider.ts';

const CALL_INTERVAL_MS = 1_500;
/** A failover takes about two seconds. The rest is for a busy machine. */
const ORDER_TIMEOUT_MS = 90_000;
const SHARDS = 1_024;
const WORDS = ['apple', 'bread', 'cheese', 'dates', 'eggs', 'figs', 'grapes', 'honey'];

let node: Node;
let Order: ReturnType<typeof orderWith>;
let timer: NodeJS.Timeout | undefined;

async function start(instruction: StartInstruction): Promise<void> {
  const { name, cookie, strategy, gossipPort, epmdPort, providerPort, folder } = instruction;
  Order = orderWith(providerAt(providerPort, name));
  node = await startNode({
    name: nodeName(name),
    cookie,
    epmd: { port: epmdPort },
    // This example uses its own ports on the loopback interface, so that its nodes do not join other
    // clusters.
    discovery:
      strategy === 'gossip'
        ? gossip({ port: gossipPort, multicastAddr: GROUP, multicastIf: HOST })
        : hosts(MEMBER_NAMES.map(nodeName)),
    // Other nodes may spawn these actors here.
    actors: [Scout],
    entities: name === CALLER ? [] : [Order],
    storage: local(folder),
  });
  node.on('nodeup', (peer) => report({ type: 'nodeup', node: name, peer }));
  node.on('nodedown', (peer, reason) =>
    report({ type: 'nodedown', node: name, peer, reason: String(reason) }),
  );
  for (const peer of node.nodes()) report({ type: 'nodeup', node: name, peer });
  const greeted = (text: string) => report({ type: 'greeted', node: name, text });
  // The commands for Erlang and Elixir use the local name, and the members use the global one.
  await node.global.register(ACTORS[name], node.spawn(Talker, [name, greeted], { name: ACTORS[name] }));
  report({ type: 'up', node: name });
  callOthers(name);
  if (name !== CALLER) void reportBalance(name);
}

const order = () => node.client(Order('order-1'), { retry: true, timeout: ORDER_TIMEOUT_MS });

async function placeOrder(from: MemberName): Promise<void> {
  const result = order()
    .place('teapot', 42)
    .then(({ receipt, parcel }) => `${receipt}, ${parcel}`);
  result.then(
    (reply) => report({ type: 'result', node: from, ok: true, reply }),
    (error) => failed(from, error),
  );
  // Callers see only what is stored, so this status proves that the charge is committed.
  for await (const status of order().status()) if (status === 'paid') break;
  report({ type: 'paid', node: from });
}

async function say(to: MemberName, text: string): Promise<string> {
  // A node learns the names of another node shortly after they have connected.
  if (node.nodes().includes(nodeName(to))) await node.global.whenRegistered(ACTORS[to], { timeout: 30_000 });
  // No timeout: the call fails anyway when the other process ends or the connection is lost.
  return await node.client(Talker, global(ACTORS[to]), { timeout: Infinity }).say(text);
}

async function spawnScout(on: MemberName): Promise<string> {
  const pid = await node.spawnOn(nodeName(on), Scout);
  return await node.client(Scout, pid, { timeout: Infinity }).where();
}

function outcomeOf(reply: Promise<string>): Promise<{ ok: boolean; reply: string }> {
  return reply.then(
    (reply) => ({ ok: true, reply }),
    (error: unknown) => ({ ok: false, reply: error instanceof Error ? error.message : String(error) }),
  );
}

/** An app need not wait for this. The demo does, so that only the kill moves the order to another node. */
async function reportBalance(name: MemberName): Promise<void> {
  while (node.inspect().entities.hosted.order?.shards !== SHARDS / HOSTS.length)
    await setTimeout(100, undefined, { ref: false });
  report({ type: 'balanced', node: name });
}

async function call(from: MemberName, to: MemberName, text: string, id?: number): Promise<void> {
  const startMs = performance.now();
  const result = await outcomeOf(say(to, text));
  const tookMs = performance.now() - startMs;
  report({ type: 'called', node: from, to, text, ...result, tookMs, ...(id === undefined ? {} : { id }) });
}

/** Calls the connected members in turn, again and again. */
function callOthers(from: MemberName): void {
  let count = 0;
  timer = setInterval(() => {
    const connected = MEMBER_NAMES.filter((name) => node.nodes('connected').includes(nodeName(name)));
    const to = connected[count % connected.length];
    count += 1;
    if (to !== undefined) void call(from, to, WORDS[count % WORDS.length]!);
  }, CALL_INTERVAL_MS);
}

async function stop(): Promise<void> {
  clearInterval(timer);
  await node?.stop();
  // Now the IPC channel is the only thing that keeps this process running.
  if (process.connected) process.disconnect?.();
}

function failed(from: MemberName, error: unknown): void {
  report({ type: 'result', node: from, ok: false, reply: String(error) });
}

function report(event: MemberEvent): void {
  if (process.connected) process.send?.(event);
}

let name: MemberName;
let started: Promise<void> = Promise.resolve();
process.on('message', (instruction: Instruction) => {
  if (instruction.type === 'start') {
    name = instruction.name;
    started = start(instruction);
  } else if (instruction.type === 'call') {
    void started.then(() => call(name, instruction.to, instruction.text, instruction.id));
  } else if (instruction.type === 'spawn') {
    void started
      .then(() => outcomeOf(spawnScout(instruction.on)))
      .then((outcome) => report({ type: 'spawned', node: name, ...outcome }));
  } else if (instruction.type === 'place order') {
    void started.then(() => placeOrder(name)).catch((error) => failed(name, error));
  } else if (instruction.type === 'pack order') {
    void started.then(() => order().pack()).catch((error) => failed(name, error));
  } else {
    void started.then(stop);
  }
});
// When the parent process has ended, this member stops too.
process.on('disconnect', () => void started.then(stop));
// Ctrl-C also reaches the members, but the parent tells them when to stop.
process.on('SIGINT', () => {});
