/**
 * One of the programs of the plan `data`. It hosts an entity for each storage. Each line on stdin is a `Request`, which the program carries
 * out, and answers with a line on stdout, an `Answer`. Arguments: its name, the address of the database (or nothing), and the names of the
 * other programs. Before these stands `state` or `onSave`: how the entities with a storage keep their numbers.
 */
import { createInterface } from 'node:readline';
import {
  copies,
  type EntityOptions,
  type EntitySelf,
  entity,
  entityAt,
  files,
  hosts,
  ReplyError,
  type Storage,
  sqlite,
  startNode,
} from 'beamish';
import { Pool } from 'pg';
import { postgres } from '../../../examples/postgres/storage.ts';
import { rowsOf } from '../rows.ts';
import { DISKS, isRefused, RANG, STALL_MS, STALLED, type StorageName } from './plan.ts';

export interface Request {
  readonly id: number;
  readonly storage: StorageName;
  readonly key: string;
  readonly method: 'read' | 'add' | 'remind' | 'remove';
  readonly add: number | undefined;
}

export interface Answer {
  readonly id: number;
  readonly numbers?: readonly number[];
  readonly error?: string;
}

const IDLE_MS = 20_000;
const CALL_LIMIT_MS = 10_000;
const DRAIN_MS = 30_000;
const TICK_MS = 250;
const LATEST_ALARM_S = 30;
const KEEP = 20;

const [kind, name = '', database = '', ...others] = process.argv.slice(2);

/** Keeps a list of numbers. If a save fails, the process crashes, and the next one loads the last saved list. */
const savedNumbers = (storageName: StorageName, options: EntityOptions) =>
  entity(
    storageName,
    (self: EntitySelf<number[]>, key: string, saved: number[] = []) => {
      let all = saved;
      self.onSave(() => all);
      self.onAlarm((name, { attempt }) => {
        all = [...all, -Number(name)];
        if (attempt <= Number(name) % 3) throw new Error('the handler fails on purpose');
        console.log(`${RANG}${storageName}/${key}`);
      });
      return {
        read: () => all,
        remind: async (number: number) => {
          all = [...all, number];
          await self.alarm({ in: 1_000 * (number % LATEST_ALARM_S) }, String(number));
          return all;
        },
        remove: () => self.remove().then((): number[] => []),
        add: async (number: number) => {
          if (isRefused(number)) throw new ReplyError('refused');
          all = [...all, number];
          await self.save();
          return all;
        },
      };
    },
    options,
  );
type Numbers = ReturnType<typeof savedNumbers>;

/** Does the same with `state`. Its feed and its rows get each number too, to show whether each write was atomic. */
const committedNumbers = (storageName: StorageName, options: EntityOptions) =>
  entity(storageName, { ...options, state: { all: [] as number[] } }, (self, key) => {
    const feed = self.feed<number>('numbers', { keep: KEEP });
    const [events, last] = [feed.state().events.join(), self.state.all.slice(-KEEP).join()];
    // `merge` unites the states, but not the feeds.
    if (events !== last && options.merge === undefined) {
      console.error(`${storageName}/${key} has the events ${events}, and the numbers ${last}`);
      process.exit(1);
    }
    const rows = options.merge === undefined ? rowsOf(self, () => self.state.all) : undefined;
    const add = (number: number): number[] => {
      feed.push(number);
      self.state.all.push(number);
      rows?.added(number);
      return self.state.all;
    };
    self.onAlarm((name, { attempt }) => {
      add(-Number(name));
      if (attempt <= Number(name) % 3) throw new Error('the handler fails on purpose');
      console.log(`${RANG}${storageName}/${key}`);
    });
    return {
      read: async () => {
        const problem = await rows?.problem();
        if (problem === undefined) return self.state.all;
        console.error(`${storageName}/${key}: ${problem}`);
        process.exit(1);
      },
      remind: (number: number) => {
        void self.alarm({ in: 1_000 * (number % LATEST_ALARM_S) }, String(number));
        return add(number);
      },
      remove: () => self.remove().then((): number[] => []),
      add: (number: number) => {
        const all = add(number);
        if (isRefused(number)) throw new ReplyError('refused');
        return all;
      },
    };
  });
const numbers = kind === 'state' ? committedNumbers : savedNumbers;

const stored = (storageName: StorageName, storage: Storage) =>
  numbers(storageName, { storage, idleTimeout: IDLE_MS });
const merge = (mine: number[], theirs: number[]): number[] => [...new Set([...mine, ...theirs])];
const mergeStates = (mine: { all: number[] }, theirs: { all: number[] }) => ({
  all: merge(mine.all, theirs.all),
});

const entities = [
  stored('files', files(DISKS.files)),
  numbers('copies', {
    storage: copies(2),
    merge: kind === 'state' ? mergeStates : merge,
    idleTimeout: IDLE_MS,
  }),
  savedNumbers('none', { merge }),
  stored('sqlite', sqlite(`${DISKS.sqlite}/states.db`)),
];
if (database !== '') {
  const pool = new Pool({
    connectionString: `postgres://postgres@${database}/postgres`,
    connectionTimeoutMillis: 3_000,
  });
  entities.push(stored('postgres', postgres(pool)));
}

const node = await startNode({
  name,
  cookie: 'chaos',
  discovery: hosts(others, { interval: 1_000 }),
  entities,
  log: 'info',
  stopOnSignals: { drain: DRAIN_MS },
});

async function answer({ id, storage, key, method, add }: Request): Promise<Answer> {
  try {
    const retry = kind === 'state' && storage !== 'none' && id % 3 !== 0;
    const client = node.client(entityAt<Numbers>(storage, key), { timeout: CALL_LIMIT_MS, retry });
    return { id, numbers: await client[method](add!) };
  } catch (error) {
    return { id, error: String(error) };
  }
}

// On a busy machine, a program can stand still as if it was suspended.
let tickMs = performance.now();
setInterval(() => {
  const lateMs = performance.now() - tickMs - TICK_MS;
  tickMs += lateMs + TICK_MS;
  if (lateMs > STALL_MS) console.log(`${STALLED}${Math.round(lateMs)}`);
}, TICK_MS);

// When the program that has started this one ends, stdin is closed, and this program ends too.
createInterface({ input: process.stdin })
  .on('line', async (line) => console.log(JSON.stringify(await answer(JSON.parse(line)))))
  .on('close', () => process.exit(0));
console.log('ready');
