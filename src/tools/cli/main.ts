#!/usr/bin/env node
/**
 * The `beamish` program. It uses the public API of the package, like any other program. This file connects
 * the program to the operating system: arguments, output, signals and exit code. `program.ts` does the rest.
 */
import { createRequire } from 'node:module';
import { emitKeypressEvents } from 'node:readline';
import { PACKAGE_FOLDER } from '../../core/own-files.ts';
import { plainText } from '../../core/plain-text.ts';
import { stopSignals } from '../../core/platform/node/stop-signals.ts';
import type { Io, Key, Terminal } from './command.ts';
import { terminalLine } from './output.ts';
import { runProgram } from './program.ts';

const { version } = createRequire(PACKAGE_FOLDER)('./package.json') as { version: string };

/** How long a loaded module may go on when the node has stopped. */
const EXIT_MS = 1_000;

stopSignals.endOnSignals();

const onOutputError = new Set<() => void>();
// If the program that reads our output has ended (`beamish start | head -1`), we stop without an error. For
// any other error, such as a full disk, the exit code is 1.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') {
    io.err(`beamish: cannot write the output: ${error.code}`);
    process.exitCode = 1;
  }
  for (const stop of onOutputError) stop();
});
// Without stderr there is no place to report an error.
process.stderr.on('error', () => {});

const terminal: Terminal = {
  get columns() {
    return process.stdout.columns;
  },
  get rows() {
    return process.stdout.rows;
  },
  write: (text) => process.stdout.write(text),
  listen(pressed, resized) {
    const { stdin, stdout } = process;
    const onKey = (_typed: string | undefined, key: Key): void => pressed(key);
    emitKeypressEvents(stdin);
    stdin.setRawMode(true);
    stdin.on('keypress', onKey);
    stdin.resume();
    stdout.on('resize', resized);
    return () => {
      stdout.off('resize', resized);
      stdin.off('keypress', onKey);
      stdin.setRawMode(false);
      stdin.pause();
    };
  },
};

const io: Io = {
  out: (line) => process.stdout.write(`${terminalLine(io, line)}\n`),
  write: (text) =>
    new Promise((resolve) => process.stdout.write(plainText(text), (error) => resolve(!error))),
  err: (line) => process.stderr.write(`${plainText(line)}\n`),
  variable: (name) => process.env[name],
  // By convention, any value of NO_COLOR turns colours off, except an empty value.
  colour: process.stdout.isTTY === true && !process.env.NO_COLOR && process.env.TERM !== 'dumb',
  terminal: process.stdin.isTTY === true && process.stdout.isTTY === true ? terminal : undefined,
  onStop(stop) {
    const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
    const onSignal = (): void => {
      // Without our listeners, a second signal ends the program at once.
      for (const signal of signals) process.off(signal, onSignal);
      stop();
    };
    for (const signal of signals) process.on(signal, onSignal);
    // The program that has started this one with `beamish start --cores` stops, or was killed.
    process.on('disconnect', stop);
    onOutputError.add(stop);
    return () => {
      for (const signal of signals) process.off(signal, onSignal);
      process.off('disconnect', stop);
      onOutputError.delete(stop);
    };
  },
};

const code = await runProgram(process.argv.slice(2), version, io);
process.exitCode ||= code;
// Timers and connections of a loaded module would keep this program running without its node.
setTimeout(async () => {
  // A slow reader of a pipe must get all of the output.
  for (const output of [process.stdout, process.stderr])
    if (output.writableLength > 0) await new Promise((written) => output.write('', written));
  process.exit();
}, EXIT_MS).unref();
