/** One node of a cluster with global names: a Beamish node in this process, or an Erlang node beside it. */
import { subscribe } from 'node:diagnostics_channel';
import { setTimeout as sleep } from 'node:timers/promises';
import { beamish, onLoopback } from './beamish.mjs';
import { startEpmd, startErlang } from './erlang.mjs';
import { callFor, callTimes, check, elapsedMs, scaled } from './load.mjs';
import { serve } from './serve.mjs';
import { freePorts, HOST } from './servers.mjs';

/** The default of both systems. */
const TICK_SECONDS = 60;
const IDLE_MS = 60_000;
/** The nodes have finished their greetings after this time. */
const SETTLE_MS = 3_000;

const nameOf = (index) => `n${index}@${HOST}`;
const namesBelow = (index) => Array.from({ length: index }, (_, at) => nameOf(at));

async function until(isDone) {
  while (!isDone()) await sleep(2);
}

/** The node starts with `connect` or `join`, which look for the nodes with a smaller index. */
function beamishNode(index, ports) {
  const Idle = beamish.actor('idle', () => ({}));
  const sockets = [];
  for (const channel of ['net.client.socket', 'net.server.socket'])
    subscribe(channel, ({ socket }) => sockets.push(socket));
  let node;
  let registered = 0;

  const register = () => node.global.register(`${node.name}-${registered++}`, node.spawn(Idle, []));
  const startNode = async () => {
    const peers = namesBelow(index).map((name, at) => ({ name, port: ports[at] }));
    node = await beamish.startNode({
      ...onLoopback(`n${index}`, ports[index]),
      netTickTime: 1_000 * scaled(TICK_SECONDS),
      ...(index > 0 && { discovery: beamish.hosts(peers) }),
    });
  };
  const members = async (count) => {
    await until(() => node.global.members().length >= count);
    await node.global.sync();
  };

  return {
    connect: () => startNode().then(() => members(index)),
    members,
    fill: (count) => callTimes(count, register),
    /** Counts the registrations that end in time, which the last one does not. */
    registerFor: async (ms) => (await callFor(ms, register, 1)) - 1,
    sentBytes: () => sockets.reduce((sum, socket) => sum + socket.bytesWritten, 0),
    async join() {
      await startNode();
      await until(() => node.global.members().length >= index);
      await register();
      return node.global.registered().length;
    },
    async registerAndLock() {
      await register();
      await node.global.trans('job', () => {});
    },
  };
}

/** The first node also starts the port mapper. */
async function erlangNode(index, [epmdPort]) {
  if (index === 0) startEpmd(epmdPort);
  const args = [nameOf(index), `${scaled(TICK_SECONDS)}`];
  const flags = '+sbwt none +sbwtdcpu none +sbwtdio none';
  const run = await startErlang('names.escript', args, { epmdPort, flags });
  await run('{members, 0}');
  const peers = `[${namesBelow(index).map((name) => `'${name}'`)}]`;

  return {
    connect: () => run(`{connect, ${peers}}`),
    members: (count) => run(`{members, ${count}}`),
    fill: (count) => run(`{fill, ${count}}`),
    registerFor: (ms) => run(`{register_for, ${scaled(ms)}}`),
    sentBytes: () => run('sent_bytes'),
    join: (names) => run(`{join, ${peers}, ${names}}`),
    registerAndLock: () => run('register_and_lock'),
  };
}

let node;

serve({
  ports: ({ count }) => freePorts(count),

  async prepare({ kind, index, ports }) {
    node = await { beamish: beamishNode, erlang: erlangNode }[kind](index, ports);
  },

  connect: () => node.connect(),
  members: ({ count }) => node.members(count),
  fill: ({ names }) => node.fill(scaled(names)),
  registrationRate: async ({ ms }) => (1_000 * (await node.registerFor(ms))) / scaled(ms),
  registerAndLock: async () => ({ seconds: (await elapsedMs(node.registerAndLock)) / 1_000 }),

  async join({ names }) {
    await sleep(scaled(SETTLE_MS));
    const join = async () => check('names', await node.join(scaled(names)), scaled(names) + 1);
    return { ms: await elapsedMs(join) };
  },

  async idle({ peers }) {
    await sleep(scaled(SETTLE_MS));
    const before = await node.sentBytes();
    await sleep(scaled(IDLE_MS));
    return { bytes: ((await node.sentBytes()) - before) / peers };
  },
});
