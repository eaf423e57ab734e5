/**
 * One of the programs of the plan `data`. It hosts an entity for each storage. Each line on stdin is a `Request`, which the program carries
 * out, and answers with a line on stdout, an `Answer`. Arguments: its name, the address of the database (or nothing), and the names of the
 * other programs.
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

const [name = '', database = '', ...others] = process.argv.slice(2);

/** Keeps a list of numbers. If a save fails, the process crashes, and the next one loads the last saved list. */
const numbers = (storageName: StorageName, options: EntityOptions<number[]>) =>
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
type Numbers = ReturnType<typeof numbers>;

const stored = (storageName: StorageName, storage: Storage) =>
  numbers(storageName, { storage, idleTimeout: IDLE_MS });
const merge = (mine: number[], theirs: number[]): number[] => [...new Set([...mine, ...theirs])];

const entities = [
  stored('files', files(DISKS.files)),
  numbers('copies', { storage: copies(2), merge, idleTimeout: IDLE_MS }),
  numbers('none', { merge }),
];
if (process.getBuiltinModule('node:sqlite') !== undefined)
  entities.push(stored('sqlite', sqlite(`${DISKS.sqlite}/states.db`)));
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
    const client = node.client(entityAt<Numbers>(storage, key), { timeout: CALL_LIMIT_MS });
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
