/** The actor that the tests of pools run. */
import { setTimeout } from 'node:timers/promises';
import { parentPort } from 'node:worker_threads';
import { actor, type Down, global, NodeDown, NodeUp, type Pid, ReplyError, transfer } from 'beamish';

const Child = actor('child', () => ({ greet: (name: string) => `Hello ${name}` }));

export default actor('worker', (self, start: number = 0) => {
  if (start < 0) throw new RangeError('start is negative');
  let count = start;
  const pixels = new Uint8Array([1, 2]);
  const seen: unknown[] = [];
  self.onDown((down: Down) => seen.push({ down: down.reason }));
  self.onMessage((message) => seen.push(message));
  return {
    add: (by: number) => (count += by),
    pid: () => self.pid,
    echo: (value: unknown) => value,
    seen: () => seen,
    nodesSeen: () =>
      seen.flatMap((event) =>
        event instanceof NodeUp
          ? [`up ${event.node}`]
          : event instanceof NodeDown
            ? [`down ${event.node}`]
            : [],
      ),
    fail: (text: string) => {
      throw new RangeError(text);
    },
    refuse: () => {
      throw Object.assign(new ReplyError('no', { code: 'NO', data: { left: 1 } }), { name: 'Refused' });
    },
    spin: () => {
      for (;;);
    },
    /** Blocks its thread until the test changes the first number in the shared memory and calls `Atomics.notify`. */
    hold: (memory: Int32Array) => Atomics.wait(memory, 0, 0),
    wait: (ms: number) => setTimeout(ms, ms),
    exit: (code: number) => process.exit(code),
    fill: () => {
      const lists: number[][] = [];
      for (;;) lists.push(new Array(100_000).fill(lists.length));
    },
    invert: (bytes: Uint8Array) => transfer(bytes.map((byte) => 255 - byte)),
    makeImage: () => ({ pixels: transfer(pixels) }),
    keptBytes: () => pixels.length,
    failLater: (text: string) => {
      setImmediate(() => {
        throw new Error(text);
      });
    },
    post: (message: unknown) => parentPort?.postMessage(message),
    osPid: () => process.pid,
    call: (to: Pid | string, method: string, ...args: unknown[]) => self.client(to)[method]?.(...args),
    send: (to: Pid, message: unknown) => self.send(to, message),
    monitor: (to: Pid) => void self.monitor(to),
    link: (to: Pid) => self.link(to),
    trap: () => {
      self.trapExit = true;
      self.onExit((exit) => seen.push({ exit: exit.reason }));
    },
    monitorNodes: () => self.monitorNodes(),
    name: (name: string) => self.register(name),
    join: (group: string) => self.groups.join(group, self.pid),
    callGlobal: (name: string, method: string) => self.call(global(name) as never, method as never),
    spawn: () => self.spawn(Child, [], { name: 'child' }),
    /** Starts a process that ignores exit signals, with a name that another process of the node may have. */
    spawnNamed: (name: string) =>
      self.spawn(
        async (child) => {
          child.trapExit = true;
          await child.receive(() => false);
        },
        [],
        { name },
      ),
  };
});
