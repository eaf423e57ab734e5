import fs from 'node:fs';
import os from 'node:os';
import { isAbsolute, relative } from 'node:path';
import { codeOf } from '../tools.mjs';

const fail = () => {
  throw new Error('broken');
};
const stay = () => setInterval(() => {}, 1_000);

export const programs = {
  'variables are strings'() {
    process.env.TEA = 5;
    const seen = [process.env.TEA, 'TEA' in process.env, { ...process.env }.TEA];
    delete process.env.TEA;
    return [...seen, process.env.TEA, process.env.PATH, process.env.AREA];
  },
  'argv names Node.js and the main module': () => [
    process.argv.length,
    process.argv[0] === process.execPath,
    process.argv[1].endsWith('main.mjs'),
  ],
  async 'chdir changes the folder'() {
    const before = process.cwd();
    fs.mkdirSync('sub');
    process.chdir('sub');
    const seen = [isAbsolute(before), relative(before, process.cwd())];
    process.chdir('..');
    return [...seen, await codeOf(() => process.chdir('missing'))];
  },
  'process is an event emitter'() {
    const seen = [];
    process.once('tea', (value) => seen.push(value));
    return [process.listenerCount('tea'), process.emit('tea', 1), process.emit('tea', 2), seen];
  },
  'the process knows itself': () => [process.kill(process.pid, 0), typeof os.hostname(), process.exitCode],
};

export const alone = {
  'exit runs its listeners and nothing else'() {
    process.on('exit', (code) => console.log('exit', code));
    process.nextTick(() => console.log('tick'));
    Promise.resolve().then(() => console.log('promise'));
    process.exit(3);
  },
  'exit skips catch and finally'() {
    try {
      process.exit(4);
    } catch {
      console.log('catch');
    } finally {
      console.log('finally');
    }
  },
  'exit uses exitCode'() {
    process.exitCode = 5;
    process.exit();
  },
  'a listener of exit can change the code'() {
    process.on('exit', () => {
      process.exitCode = 6;
    });
    process.exit(0);
  },
  'an empty event loop ends the process'() {
    process.once('beforeExit', () => console.log('beforeExit'));
    process.exitCode = 7;
    stay().unref();
  },
  'an uncaught error ends the process'() {
    process.on('exit', (code) => console.log('exit', code));
    setTimeout(fail, 1);
    setTimeout(() => console.log('later'), 1);
  },
  'an unhandled rejection ends the process'() {
    stay();
    Promise.resolve().then(fail);
  },
  'a listener gets the uncaught errors of timers, ticks and microtasks'() {
    const starts = [
      process.nextTick,
      queueMicrotask,
      setImmediate,
      setTimeout,
      (fn) => fs.stat('.', fn),
      (fn) => Promise.resolve().then(fn),
    ];
    const next = () => (starts.length === 0 ? process.exit(0) : starts.shift()(fail));
    process.on('uncaughtException', (error, origin) => {
      console.log(error.message, origin);
      setImmediate(next);
    });
    next();
  },
  'a listener gets an unhandled rejection with its promise'() {
    const rejected = Promise.reject(new Error('broken'));
    process.on('unhandledRejection', (error, promise) => {
      console.log(error.message, promise === rejected);
      setImmediate(() => process.exit(0));
    });
  },
  'an interval goes on after an error'() {
    let calls = 0;
    process.on('uncaughtException', () => console.log(calls));
    setInterval(() => (++calls < 3 ? fail() : process.exit(0)), 1);
  },
  'a signal reaches its listener'() {
    stay();
    process.on('SIGTERM', (signal) => {
      console.log(signal);
      process.exit(0);
    });
    process.kill(process.pid);
  },
  'a signal without a listener ends the process'() {
    stay();
    process.kill(process.pid, 'SIGINT');
  },
  'output keeps its order'() {
    console.log('%s has %d', 'tea', 2, { a: [1] });
    process.stdout.write('written\n');
    fs.writeSync(1, 'by descriptor\n');
    console.group('group');
    console.info('inside');
    process.exit(0);
  },
};
