import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';
import LongFirst from './spec/support/long-first.ts';
import { requiresAll } from './spec/support/needs.ts';
import ListSkipped from './spec/support/skipped.ts';

export default defineConfig({
  // As in tsconfig.json: the examples import the package by its name.
  resolve: {
    alias: [
      { find: /^beamish$/, replacement: `${import.meta.dirname}/src/index.ts` },
      { find: /^beamish\/(testing|web|browser)$/, replacement: `${import.meta.dirname}/src/$1/index.ts` },
    ],
  },
  test: {
    include: ['spec/**/*.spec.ts'],
    globalSetup: ['spec/support/compiled.ts'],
    env: {
      // Some tests start programs such as `dnsmasq`. Debian does not put their folder into the PATH of ordinary users.
      PATH: `${process.env.PATH}:/usr/sbin:/sbin`,
      // Port mappers of tests are not open to other machines, also beside Erlang nodes. `within()` removes this variable.
      ERL_EPMD_ADDRESS: '127.0.0.1',
    },
    // With one process for each file, a third of the time would go into loading modules. `.ci/run` does so all the same, because tests
    // cannot disturb each other then.
    isolate: requiresAll,
    sequence: { sequencer: LongFirst },
    setupFiles: ['spec/support/property-seed.ts'],
    reporters: ['default', new ListSkipped()],
    // Many tests mostly wait, so one worker more than the machine has cores keeps all cores busy.
    maxWorkers: availableParallelism() + 1,
    // Timeouts only end tests that hang. They are long, because tests are slow on a busy machine.
    testTimeout: 300_000,
    hookTimeout: 300_000,
    expect: { poll: { interval: 20, timeout: 60_000 } },
  },
});
