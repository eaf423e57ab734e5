/** Entities under load and without any. Most rows count in a simulation, so they do not depend on the machine. */
import { postgresFolder } from '../../spec/support/needs.ts';
import type { Fleet } from '../fleet.ts';
import type { Goal, Need, Row } from '../row.ts';

const ALARMS = 100_000;

const NEEDS: Readonly<Record<string, readonly Need[]>> = {
  sqlite: ['sqlite'],
  postgres: ['postgres', 'linux'],
};

interface Args {
  /** The storage. */
  readonly kind?: string;
  readonly [name: string]: unknown;
}

/** Returns a function that makes a row for one field of the result of an operation, which runs once. */
export const measured =
  (operation: string, args: Args, program = 'entity-load') =>
  (name: string, field: string, unit: string, ...goals: readonly Goal[]): Row => ({
    name,
    unit,
    needs: ['beamish', ...(NEEDS[args.kind ?? ''] ?? [])],
    once: true,
    goals,
    async measure(fleet: Fleet) {
      const result = await fleet.once(`${operation} ${JSON.stringify(args)}`, async () => {
        const worker = fleet.worker(program);
        return await worker
          .ask<Readonly<Record<string, number>>>(operation, { ...args, bin: postgresFolder() })
          .finally(() => worker.end());
      });
      return result[field]!;
    },
  });

const overloadRows = [2, 10].flatMap((times) => {
  const row = measured('overload', { times });
  const name = `overload, ${times} times the capacity of a key`;
  return [
    row(`${name}, answers`, 'answered', '% of the capacity', { atLeast: 90 }),
    row(`${name}, failed calls that have run`, 'ran', '%', { atMost: 1 }),
  ];
});

const alarmRows = ['memory', 'sqlite', 'postgres'].flatMap((kind) => {
  const row = measured('alarms', { kind, count: ALARMS });
  const name = `100,000 alarms due at once, ${kind}()`;
  return [
    row(`${name}, until the last one`, 'ms', 'ms'),
    row(`${name}, failed or rung twice`, 'wrong', 'alarms', { atMost: 0 }),
    row(`${name}, longest wait of a call to another key`, 'waitCpuMs', 'ms of CPU', { atMost: 100 }),
  ];
});

const ONE_TYPE = 'idle node, statements with one entity';

const onPostgres = (operation: string) => measured(operation, { kind: 'postgres' }, 'postgres');
const ONE_ON_POSTGRES = 'idle node, postgres(), statements with one entity';

const postgresRows = [
  onPostgres('unchanged')(
    'unchanged keys, postgres(), writes for reads, idle stops and moves',
    'saves',
    'writes',
    { atMost: 0 },
  ),
  onPostgres('unchanged')('unchanged keys, postgres(), fencing tokens', 'rows', 'rows per start'),
  onPostgres('idle')(ONE_ON_POSTGRES, 'one', 'a second'),
  onPostgres('idle')(
    'idle node, postgres(), statements with 50 entities',
    'fifty',
    'a second',
    { against: ONE_ON_POSTGRES, atMost: 1.2 },
    { atMost: 1.2 },
  ),
];

export const entityLoadRows: readonly Row[] = [
  ...overloadRows,
  ...alarmRows,
  measured('unchanged', {})('unchanged keys, writes for reads, idle stops and moves', 'writes', 'writes', {
    atMost: 0,
  }),
  measured('unchanged', { hasState: true })(
    'unchanged keys with state, writes for reads, idle stops and moves',
    'writes',
    'writes',
    { atMost: 0 },
  ),
  measured('idle', { nodes: 1, types: 1, seconds: 600 })(ONE_TYPE, 'statements', 'a minute'),
  measured('idle', { nodes: 1, types: 50, seconds: 600 })(
    'idle node, statements with 50 entities',
    'statements',
    'a minute',
    { against: ONE_TYPE, atMost: 1.2 },
    { atMost: 72 },
  ),
  ...postgresRows,
  measured('idle', { nodes: 50, types: 1, seconds: 10 })('idle nodes, traffic among 50', 'kilobytes', 'KB/s'),
];
