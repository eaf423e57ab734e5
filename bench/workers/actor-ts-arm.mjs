/**
 * Beamish in the benchmark of actor-ts. That benchmark decides how often each workload runs, warms it up and
 * measures it. Each `run` returns how many operations were really completed.
 */
import { actor, startNode } from '../../dist/index.js';

const Counter = actor('counter', () => {
  let count = 0;
  return {
    increment() {
      count += 1;
    },
    take() {
      const taken = count;
      count = 0;
      return taken;
    },
  };
});

const Echo = actor('echo', () => ({ echo: (text) => `echo:${text}` }));

const Pong = actor('pong', (self) => ({ ping: (from) => void self.cast(from, 'pong') }));

const Ping = actor('ping', (self, partner) => {
  let wanted;
  let exchanges;
  let answer;
  return {
    volley(count) {
      wanted = count;
      exchanges = 0;
      answer = self.deferReply();
      self.cast(partner, 'ping', self.pid);
    },
    pong() {
      exchanges += 1;
      if (exchanges < wanted) self.cast(partner, 'ping', self.pid);
      else answer.reply(exchanges);
    },
  };
});

/** As in the workload of actor-ts, the actor itself reports its start and its end. */
const Probe = actor('probe', (self, started, stopped) => {
  self.onStop(stopped);
  started();
});

/** Returns a function, and a promise that resolves when that function has been called `count` times. */
function latch(count) {
  let left = count;
  let open;
  const opened = new Promise((resolve) => {
    open = resolve;
  });
  return [() => void (--left === 0 && open()), opened];
}

/** The arguments are the exports of `arm.ts` and `workload.ts` in the folder of actor-ts. */
export async function runOurs(runArm, WORKLOAD) {
  const node = await startNode({ cookie: 'bench', listen: false });
  const counter = node.spawn(Counter);
  const echo = node.spawn(Echo);
  const ping = node.spawn(Ping, [node.spawn(Pong)]);
  const scenarios = {
    async spawn(count) {
      const [started, allStarted] = latch(count);
      const [stopped, allStopped] = latch(count);
      const pids = [];
      for (let i = 0; i < count; i++) pids.push(node.spawn(Probe, [started, stopped]));
      await allStarted;
      for (const pid of pids) node.exit(pid, 'shutdown');
      await allStopped;
      return count;
    },
    'tell-throughput'(count) {
      for (let i = 0; i < count; i++) node.cast(counter, 'increment');
      return node.call(counter, 'take');
    },
    'ask-round-trip': async () => ((await node.call(echo, 'echo', 'hi')) === 'echo:hi' ? 1 : 0),
    'ping-pong': (count) => node.call(ping, 'volley', count),
  };
  await runArm({
    framework: { name: 'Beamish' },
    cases: WORKLOAD.map((workload) => ({
      workload,
      run: () => scenarios[workload.scenario](workload.opsPerIteration),
    })),
    shutdown: () => node.stop(),
  });
}
