/**
 * What an operating system gives to a program: variables, a folder, output, signals, an exit code. Nodes
 * without a program get the real ones.
 */
import os from 'node:os';
import { resolve } from 'node:path';
import { currentGuest, type GuestProcess } from './guest.ts';
import { put, type Replacement, type Simulated } from './replace.ts';

const ownProcess = (): GuestProcess | undefined => currentGuest()?.process;

const forProgram =
  (fn: (program: GuestProcess, args: readonly unknown[], self: unknown) => unknown): Simulated =>
  ({ guest, args, self, real }) =>
    guest.process === undefined ? real() : fn(guest.process, args, self);

const EVENTS = [
  ...['on', 'once', 'off', 'addListener', 'removeListener', 'removeAllListeners', 'prependListener'],
  ...['listeners', 'listenerCount'],
] as const;

/** The exit code of a program that SIGABRT has ended. */
const ABORTED = 134;

const ONCE = ['DeprecationWarning', 'ExperimentalWarning'];

const write = forProgram(({ output }, [text, ...rest]) => {
  output(typeof text === 'string' ? text : Buffer.from(text as Uint8Array).toString());
  const done = rest.at(-1);
  if (typeof done === 'function') process.nextTick(done as () => void);
  return true;
});

export const PROGRAMS: readonly Replacement[] = [
  { object: process, name: 'cwd', simulated: forProgram(({ folder }) => folder) },
  {
    object: process,
    name: 'chdir',
    simulated: forProgram((program, [folder]) => {
      program.folder = resolve(program.folder, String(folder));
    }),
  },
  { object: process, name: 'exit', simulated: forProgram(({ exit }, [code]) => exit(Number(code ?? 0))) },
  { object: process, name: 'abort', simulated: forProgram(({ exit }) => exit(ABORTED)) },
  {
    object: process,
    name: 'kill',
    simulated: forProgram(({ kill }, [pid, signal]) =>
      kill(Number(pid), (signal as string | number | undefined) ?? 'SIGTERM'),
    ),
  },
  {
    object: process,
    name: 'emitWarning',
    simulated: forProgram(({ output }, [warning, options]) => {
      const { name = 'Warning' } = warning as Partial<Error>;
      const type = typeof options === 'string' ? options : ((options as { type?: string })?.type ?? name);
      // Node.js gives these warnings only once, so they would make the first run of a test different from the
      // others.
      if (!ONCE.includes(type)) output(`${type}: ${warning instanceof Error ? warning.message : warning}`);
    }),
  },
  { object: process.stdout, name: 'write', simulated: write },
  { object: process.stderr, name: 'write', simulated: write },
  ...EVENTS.map(
    (name): Replacement => ({
      object: process,
      name,
      simulated: forProgram((program, args) => {
        const result = Reflect.apply(program.events[name], program.events, args);
        return result === program.events ? process : result;
      }),
    }),
  ),
  { object: os, name: 'hostname', simulated: ({ guest }) => guest.env.host.hostname() },
  { object: os, name: 'homedir', simulated: forProgram(({ folder }) => folder) },
  { object: os, name: 'tmpdir', simulated: forProgram(({ folder }) => folder) },
];

/** `process.env`, `process.pid` and `process.argv`. */
export function replaceProperties(): (() => void)[] {
  const { env, pid, argv } = process;
  const variables = (): Record<string, string | undefined> => ownProcess()?.variables ?? env;
  const proxy = new Proxy(env, {
    get: (_, name) => Reflect.get(variables(), name),
    has: (_, name) => Reflect.has(variables(), name),
    ownKeys: () => Reflect.ownKeys(variables()),
    getOwnPropertyDescriptor(_, name) {
      const property = Reflect.getOwnPropertyDescriptor(variables(), name);
      return property && { ...property, configurable: true };
    },
    set: (_, name, value) => Reflect.set(variables(), name, String(value)),
    deleteProperty: (_, name) => Reflect.deleteProperty(variables(), name),
  });
  return [
    put(process, 'env', proxy),
    ...Object.entries({
      pid: () => ownProcess()?.pid ?? pid,
      argv: () => ownProcess()?.argv ?? argv,
    }).map(([name, get]) => {
      const own = Object.getOwnPropertyDescriptor(process, name)!;
      Object.defineProperty(process, name, { get, configurable: true, enumerable: true });
      return () => void Object.defineProperty(process, name, own);
    }),
  ];
}
