/** The parts of `fs.readFile` and `fs.writeFile` that go past the functions which `binding.ts` replaces. */
import fs from 'node:fs';
import { currentGuest, type Guest } from '../guest.ts';
import { put, type Replacement, replace, type Simulated } from '../replace.ts';
import { binding, type Job, later } from './native.ts';
import { real } from './real.ts';

/** What `fs.readFile` keeps between its steps. */
interface Reading {
  readonly fd: number;
  readonly isUserFd: boolean;
  readonly encoding?: BufferEncoding;
  readonly options?: object;
  readonly signal?: AbortSignal;
  callback(error: unknown, content?: unknown): void;
  read(): void;
  close(error: unknown, content?: unknown): void;
}

/** The last two steps of `fs.readFile` call copies of the native functions, so we do these steps. */
export function takeOverReading(guest: Guest, context: unknown): void {
  if (typeof context !== 'object' || context === null || !('isUserFd' in context)) return;
  const reading = context as Reading;
  reading.close = (error, content) => {
    if (!reading.isUserFd) real.closeSync(reading.fd);
    later(guest, () => (error ? reading.callback(error) : reading.callback(null, content)));
  };
  reading.read = () => {
    const { fd, options, encoding, signal } = reading;
    try {
      if (signal?.aborted) {
        const aborted = new Error('The operation was aborted', { cause: signal.reason });
        throw Object.assign(aborted, { name: 'AbortError', code: 'ABORT_ERR' });
      }
      reading.close(null, real.readFileSync(fd, options ?? { encoding }));
    } catch (error) {
      reading.close(error);
    }
  };
}

/**
 * Node.js 26 reads and writes a whole file in one native job, which does not show its arguments. So we note
 * them on their way there.
 */
export function replaceJobs(): (() => void)[] {
  const { ReadFileJob, WriteFileJob } = binding;
  if (ReadFileJob === undefined || WriteFileJob === undefined) return [];
  let noted: (() => unknown[]) | undefined;
  const reading = (path: unknown, flag: unknown) => () => [
    real.readFileSync(path as string, { flag: flag as string }),
    -1,
  ];
  const writing = (path: unknown, data: unknown, options: unknown) => () => {
    real.writeFileSync(path as string, data as string, options as fs.WriteFileOptions);
    return [];
  };
  const noting =
    (workOf: (args: readonly unknown[]) => typeof noted): Simulated =>
    (call) => {
      noted = workOf(call.args);
      try {
        return call.real();
      } finally {
        noted = undefined;
      }
    };
  const constructing = (name: string, Class: new () => Job, workOf: (args: unknown[]) => typeof noted) =>
    put(
      binding,
      name,
      new Proxy(Class, {
        construct(target, args) {
          if (currentGuest() !== undefined) noted = workOf(args);
          return Reflect.construct(target, args);
        },
      }),
    );
  const run: Simulated = ({ guest, self, real: runNative }) => {
    const job = self as Job;
    const work = noted;
    noted = undefined;
    if (work === undefined && guest.process === undefined) return runNative();
    if (work === undefined)
      guest.refuse(
        'a copy of fs.readFile or fs.writeFile',
        'it was taken before the simulation. Load its module in the program, or use node:fs/promises',
      );
    let result: unknown[];
    try {
      result = [null, ...work!()];
    } catch (error) {
      result = [error];
    }
    return later(guest, () => job.ondone(...result));
  };
  const optionsIn = (value: unknown) => (typeof value === 'function' ? undefined : value);
  const functions: Replacement[] = [
    { object: ReadFileJob.prototype, name: 'run', simulated: run },
    { object: WriteFileJob.prototype, name: 'run', simulated: run },
    {
      object: fs,
      name: 'readFile',
      simulated: noting(([path, options]) => reading(path, (options as { flag?: string })?.flag)),
    },
    {
      object: fs,
      name: 'writeFile',
      simulated: noting(([path, data, options]) => writing(path, data, optionsIn(options))),
    },
  ];
  return [
    ...functions.map(replace),
    constructing('ReadFileJob', ReadFileJob, ([path, flag]) => reading(path, flag)),
    constructing('WriteFileJob', WriteFileJob, ([path, flag, mode, data]) =>
      writing(path, data, { flag, mode }),
    ),
  ];
}
