/**
 * What an operating system gives to a program: variables, a folder, output, signals, an exit code. Nodes
 * without a program get the real ones.
 */
import { opendirSync } from 'node:fs';
import os from 'node:os';
import { resolve } from 'node:path';
import { inspect } from 'node:util';
import { currentGuest, type GuestProcess, outside } from './guest.ts';
import type { Replacement, Simulated } from './replace.ts';

const ownProcess = (): GuestProcess | undefined => currentGuest()?.process;

const forProgram =
  (fn: (program: GuestProcess, args: readonly unknown[], self: unknown) => unknown): Simulated =>
  ({ guest, args, self, real }) =>
    guest.process === undefined ? real() : fn(guest.process, args, self);

const folderOfMachine: Simulated = ({ guest, real }) =>
  guest.process === undefined ? real() : guest.disk.path;

const EVENTS = [
  ...['on', 'once', 'off', 'addListener', 'removeListener', 'removeAllListeners', 'prependListener'],
  ...['prependOnceListener', 'listeners', 'rawListeners', 'listenerCount', 'eventNames', 'setMaxListeners'],
] as const;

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
      const path = resolve(program.folder, folder as string);
      // This throws as `chdir` does, unless the path is a folder.
      outside(() => opendirSync(path).closeSync());
      program.folder = path;
    }),
  },
  {
    object: process,
    name: 'exit',
    simulated: forProgram((program, [code]) =>
      program.exit(code === undefined || code === null ? undefined : Number(code)),
    ),
  },
  { object: process, name: 'abort', simulated: forProgram((program) => program.die('SIGABRT')) },
  {
    object: process,
    name: 'kill',
    simulated: forProgram((program, [pid, signal]) =>
      program.kill(Number(pid), (signal as string | number | undefined) ?? 'SIGTERM'),
    ),
  },
  {
    object: process,
    name: 'emitWarning',
    simulated: forProgram(({ output, events }, [given, second, third]) => {
      const options = (
        typeof second === 'string' ? { type: second, code: third } : (second ?? {})
      ) as NodeJS.EmitWarningOptions;
      const { type: name = 'Warning', code, detail } = options;
      const warning =
        given instanceof Error
          ? given
          : Object.assign(new Error(String(given)), { name }, code && { code }, detail && { detail });
      process.nextTick(() => events.emit('warning', warning));
      // Node.js gives these warnings only once, so a test's first run would differ from the others.
      if (!ONCE.includes(warning.name)) output(`${warning.name}: ${warning.message}`);
    }),
  },
  {
    object: process,
    name: 'setUncaughtExceptionCaptureCallback',
    simulated: forProgram((program, [capture]) => {
      program.capture = capture as GuestProcess['capture'];
    }),
  },
  {
    object: process,
    name: 'hasUncaughtExceptionCaptureCallback',
    simulated: forProgram(({ capture }) => capture !== null),
  },
  // It refuses a proxy.
  {
    object: globalThis,
    name: 'structuredClone',
    simulated: ({ args, real }) => real(args[0] === process.env ? [{ ...process.env }] : args),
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
  { object: os, name: 'homedir', simulated: folderOfMachine },
  { object: os, name: 'tmpdir', simulated: folderOfMachine },
];

/** The properties of which each program has its own value. */
export function replaceProperties(): (() => void)[] {
  return [
    ...['env', 'argv', 'execArgv', 'pid', 'ppid', 'stdin', 'stdout', 'stderr', 'send'].map((name) =>
      byProgram(process, name),
    ),
    byProgram(globalThis, 'console'),
  ];
}

function byProgram(object: object, name: string): () => void {
  const before = Object.getOwnPropertyDescriptor(object, name);
  if (before?.configurable === false) return () => {};
  let assigned: { readonly value: unknown } | undefined;
  const own = (): Record<string, unknown> | undefined => {
    const properties = ownProcess()?.properties;
    return properties !== undefined && name in properties ? properties : undefined;
  };
  const current = (): unknown =>
    (own() ?? { [name]: assigned ? assigned.value : (before?.get?.call(object) ?? before?.value) })[name];
  // `import { env } from 'node:process'` reads the property only once, for all programs.
  const view = (name === 'env' || name === 'argv') && viewOf(current as () => object, name === 'env');
  const get = view ? () => view : current;
  const set = (value: unknown): void => {
    if (value === view) return;
    const properties = own();
    if (properties === undefined) assigned = { value };
    else properties[name] = value;
  };
  Object.defineProperty(object, name, {
    get,
    set,
    configurable: true,
    enumerable: before?.enumerable ?? false,
  });
  return () => {
    if (Object.getOwnPropertyDescriptor(object, name)?.get !== get) return;
    if (before === undefined) Reflect.deleteProperty(object, name);
    else Object.defineProperty(object, name, before);
    if (assigned !== undefined) Reflect.set(object, name, assigned.value);
  };
}

/** Returns an object that passes each use on to the object of the caller. */
function viewOf(current: () => object, isEnv: boolean): object {
  const target = Object.defineProperty(isEnv ? {} : [], inspect.custom, {
    value: current,
    configurable: true,
  });
  const store = (name: PropertyKey, value: unknown): boolean => {
    if (isEnv && name === 'TZ') ownProcess()?.globals?.setTimeZone(String(value));
    return Reflect.set(current(), name, isEnv ? String(value) : value);
  };
  return new Proxy(target, {
    get: (_, name) => Reflect.get(current(), name),
    has: (_, name) => Reflect.has(current(), name),
    ownKeys: () => Reflect.ownKeys(current()),
    getOwnPropertyDescriptor: (_, name) => Reflect.getOwnPropertyDescriptor(current(), name),
    set: (_, name, value) => store(name, value),
    defineProperty: (_, name, { value }) => store(name, value),
    deleteProperty: (_, name) => Reflect.deleteProperty(current(), name),
  });
}
