/** A host in a rolling upgrade, as an OS process. It imports its release by path, and drains at SIGTERM. */
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { postgres } from '../../../../src/durable/storage/backends/postgres/index.ts';
import type * as Beamish from '../../../../src/index.ts';

export type Age = 'old' | 'new';
export type Release = typeof Beamish & { postgres: typeof postgres };
export type Place =
  readonly ['postgres', url: string] | readonly ['local', folder: string] | readonly ['copies'];

export interface Plan {
  readonly age: Age;
  /** Together, these modules have the exports of a `Release`. */
  readonly libraries: readonly string[];
  readonly place: Place;
  readonly options: Beamish.NodeOptions;
  /** The name of a node that stays. */
  readonly caller: string;
  /** The file that gets a line for each attempt of a step. */
  readonly effects: string;
}

export interface Effect {
  readonly age: Age;
  readonly key: string;
  readonly step: string;
  readonly idempotencyKey: string;
}

const { age, libraries, place, options, caller, effects }: Plan = JSON.parse(process.argv[2]!);
const beamish: Release = Object.assign({}, ...(await Promise.all(libraries.map((path) => import(path)))));

const Counter = beamish.entity('counter', { state: { count: 0 } }, (self) => ({
  add: () => [++self.state.count, age],
}));

const Account = beamish.entity(
  'account',
  { state: { count: 0, rounds: 0, isClosed: false } },
  (self, key) => {
    const report = (step: string, idempotencyKey: string): void =>
      appendFileSync(effects, `${JSON.stringify({ age, key, step, idempotencyKey } satisfies Effect)}\n`);

    // A step runs nearly all the time, so each move meets one.
    const rounds = self.task('rounds', async ({ step, update }) => {
      for (let round = 0, isLast = false; !isLast; round += 1) {
        await step('pay', ({ idempotencyKey }) => {
          report(`pay ${round}`, idempotencyKey);
          return sleep(250);
        });
        isLast = update('count', (state) => {
          state.rounds += 1;
          return state.isClosed;
        });
      }
    });
    const retries = self.task(
      'retries',
      ({ step }) =>
        step('retry', ({ idempotencyKey }) => {
          report('retry', idempotencyKey);
          if (!self.state.isClosed) throw new Error('later');
        }),
      { retries: Number.POSITIVE_INFINITY, backoff: 500, maxBackoff: 500 },
    );
    return {
      add: () => [++self.state.count, age],
      open: () => [rounds.start(), retries.start()],
      close: () => (self.state.isClosed = true),
      look: () => ({ rounds: self.state.rounds, statuses: [rounds.status, retries.status] }),
    };
  },
);

// The time limits are long, because the machine may be busy.
const db =
  place[0] === 'postgres' ? beamish.postgres(place[1], { lease: 10_000, timeout: 30_000 }) : undefined;
const node = await beamish.startNode({
  ...options,
  entities: [Counter, Account],
  storage: db ?? (place[0] === 'local' ? beamish.local(place[1]) : beamish.copies(2)),
  discovery: db?.discovery() ?? beamish.hosts([caller]),
  entityWeight: 1,
  stopOnSignals: { drain: 40_000 },
});
await node.joined({ timeout: 60_000 });
// A host that owns a tenth of the shards is well into its share.
const shards = () => Object.values(node.inspect().entities.hosted).map((entity) => entity.shards);
while (Math.min(...shards()) < 100) await sleep(50);
console.log('serves');
