/**
 * The entities of the recordings. A release gets those for which it has the features.
 *
 * While a release records, steps hang and receivers fail, so that work stays open. For the reader, all succeeds.
 * Never change a body so that the recorded runs no longer fit it.
 */
import { assign, createMachine, raise } from 'xstate';
import type * as Beamish from '../../../../src/index.ts';
import type { Any } from '../../entity/state/lab.ts';

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
/** The reader starts an hour after the writer. So what waits for `OVERDUE_MS` is due, and `DAY_MS` is not. */
const OVERDUE_MS = 30 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

export const numbers = (length: number, from = 0): number[] => Array.from({ length }, (_, at) => from + at);

export const KEYS = ['plain', 'Ünï/çø😀', 'a b"\\', 'K'.repeat(300)];
/** Too large for the head of a key. */
export const LARGE = 'x'.repeat(3_000);
/** More events than a feed keeps by default. */
export const LONG = 1_100;
/** More steps than the head of a key holds. */
export const STEPS = 40;

export const richValue = ({ atom, tuple }: typeof Beamish) => ({
  date: new Date(5),
  map: new Map([[1, 'é😀']]),
  set: new Set(['a']),
  big: 2n ** 70n,
  bytes: new Uint8Array([1, 2]),
  zero: '\0',
  nan: Number.NaN,
  tuple: tuple(atom('ok'), 1),
});

/** States that are stored without an envelope, and one that looks like an envelope. */
export const bareValues = (beamish: typeof Beamish, format: number): unknown[] => [
  ...[0, false, '', [1], richValue(beamish)],
  ...(format >= 3 ? [null, { 'beamish.envelope': 9 }] : []),
];

/**
 * A receipt has a hash of the encoded arguments of its call. Releases have encoded a value in another way if the
 * call also had a `bigint`, so each value comes alone, and with one.
 */
export function argumentLists(beamish: typeof Beamish): Record<string, unknown[]> {
  const values = {
    ...richValue(beamish),
    numbers: [0, -1, 200, -200, 70_000, 2 ** 40, -(2 ** 40), 1.5, Number.POSITIVE_INFINITY],
    'negative zero': -0,
    bigints: [5n, 500n, 50_000n, -(2n ** 64n)],
    strings: ['', 'é', 'é'.repeat(20), 'x'.repeat(31), 'x'.repeat(32), 'é'.repeat(200), 'x'.repeat(300)],
    nothing: [null, undefined],
    object: { b: true, a: { list: numbers(20) } },
    buffer: Buffer.from('abc'),
    floats: new Float32Array([1.5]),
    error: Object.assign(new TypeError('wrong'), { stack: 'TypeError: wrong', code: 'WRONG' }),
  };
  return Object.fromEntries(
    Object.entries(values).flatMap(([name, value]) => [
      [name, [value]],
      [`${name} and a bigint`, [value, 1n]],
    ]),
  );
}

/** The last two names cannot be fields of a stored object. */
export const alarmNames = (format: number): string[] => [
  ...numbers(20).map((at) => `alarm ${at}`),
  ...(format >= 2 ? ['__proto__', '\ud800'] : []),
];

export interface Setting {
  /** Of the release that records, or has recorded. */
  readonly format: number;
  readonly storage: Beamish.Storage;
  readonly isRecording: boolean;
  /** Hears of each attempt of a step, and of what else happens outside of a state. `what` is `ENTITY/KEY NAME`. */
  readonly effect: (what: string, idempotencyKey?: string) => void;
  /** What the work of a crash loop does while it is recorded. */
  readonly crash?: () => unknown;
  /** Ends the step of `worker/unused 0` while it is recorded. */
  readonly unusedEnds?: Promise<void>;
}

const never = new Promise<never>(() => {});

export function appOf(beamish: typeof Beamish, setting: Setting): Record<string, Any> {
  return {
    ...savedEntities(beamish, setting),
    Chart: chartOf(beamish, setting),
    ...(setting.format >= 3 && stateEntities(beamish, setting)),
    ...(setting.format >= 6 && { ...composing(beamish, setting), ...limited(beamish, setting) }),
    ...(setting.format >= 6 && crashing(beamish, setting)),
  };
}

/** The entities with `onSave`. */
function savedEntities({ entity, singleton }: Any, { format, storage, isRecording, effect }: Setting) {
  const holder = (self: Any, saved: unknown) => {
    let value = saved;
    self.onSave(() => value);
    return {
      async set(next: unknown) {
        value = next;
        await self.save();
      },
      get: () => [value],
      remove: () => self.remove(),
    };
  };
  const setup = (self: Any, _key: string, saved: unknown) => holder(self, saved);
  const versions = isRecording
    ? { version: 2, upgrade: (state: unknown) => state }
    : { version: 3, upgrade: (state: unknown, from: number) => ({ state, from }) };

  const Timer = entity(
    'timer',
    (self: Any, key: string, saved = { rings: 0 }) => {
      self.onSave(() => saved);
      self.onAlarm(async (name: string) => {
        if (isRecording) {
          // The name now has two times: the one that rings, and the next.
          await self.alarm(new Date(Date.now() + OVERDUE_MS), name);
          await self.save();
          effect(`timer/${key} ${name}`);
          await never;
        }
        effect(`timer/${key} ${name}`);
        saved.rings += 1;
        await self.save();
      });
      return {
        async set(names: string[], inMs = OVERDUE_MS) {
          await Promise.all(names.map((name) => self.alarm(new Date(Date.now() + inMs), name)));
          await self.save();
        },
        rings: () => saved.rings,
      };
    },
    { storage },
  );

  const savedLog = (self: Any, _key: string, saved: unknown) => {
    const feed = self.feed(saved, isRecording ? { keep: 5_000 } : {});
    self.onSave(() => feed.state());
    return {
      async push(events: number[]) {
        for (const event of events) feed.push(event);
        await self.save();
      },
      events: () => feed.state().events,
    };
  };

  return {
    Value: entity('value', setup, { storage }),
    Versioned: entity('versioned', setup, { storage, ...versions }),
    Single: singleton('single', holder, { storage }),
    Timer,
    ...(format >= 2 && { SavedLog: entity('saved-log', savedLog, { storage }) }),
  };
}

/** When it is recorded, `early` has fired. A snapshot before format 3 has no record of that. */
function chartOf({ entity, statechart }: Any, { storage, effect }: Setting) {
  const note = (name: string): Any => [
    () => effect(`chart/1 ${name}`),
    assign({ notes: ({ context }: Any) => [...context.notes, name] }),
  ];
  const child = createMachine({
    id: 'child',
    initial: 'busy',
    states: { busy: { after: { [OVERDUE_MS + MINUTE_MS]: 'ended' } }, ended: { type: 'final' } },
  });
  const machine = createMachine(
    {
      id: 'chart',
      context: { notes: [] },
      initial: 'new',
      states: {
        new: { on: { open: 'open' } },
        open: {
          entry: raise({ type: 'raised' }, { delay: OVERDUE_MS + 2 * MINUTE_MS }),
          invoke: { id: 'child', src: 'child', onDone: { actions: note('child') } },
          after: {
            1: { actions: note('early') },
            [OVERDUE_MS]: { actions: note('overdue') },
            [DAY_MS]: 'expired',
          },
          on: { raised: { actions: note('raised') } },
        },
        expired: { entry: note('expired') },
      },
    },
    { actors: { child } },
  );
  return entity('chart', statechart('chart', machine), { storage });
}

/** Returns a step that reports its attempts, and then does `whileRecording` if a release records. */
const stepsOf =
  ({ isRecording, effect }: Setting, address: string, { step }: Any) =>
  (name: string, whileRecording?: () => unknown, options = {}) =>
    step(
      name,
      ({ idempotencyKey }: Any) => {
        effect(`${address} ${name}`, idempotencyKey);
        return isRecording && whileRecording ? whileRecording() : name;
      },
      options,
    );

const hang = () => never;
const fail = () => Promise.reject(new Error('down'));
const isOpen = (state: Any): boolean => state.isOpen;

/** The entities with `state`, as far as format 3 has their features. */
function stateEntities({ entity, ReplyError }: Any, setting: Setting) {
  const { format, isRecording, effect } = setting;
  const index = format >= 6 || !isRecording ? ['status', ['status', 'rank']] : ['status'];
  const state = { status: 'new', rank: 0, value: null, coupon: 'default', calls: 0 };
  const Order = entity('order', { state, index }, (self: Any, key: string) => {
    const feed = self.feed('changes');
    self.onAlarm((name: string) => effect(`order/${key} ${name}`));
    return {
      async place(rank: number, value: unknown) {
        Object.assign(self.state, { status: 'open', rank, value });
        const { position } = feed;
        for (const event of numbers(5)) feed.push(event);
        await self.alarm(new Date(Date.now() + OVERDUE_MS), 'once');
        // That is 12:00 UTC.
        await self.alarm({ cron: '0 21 * * *', timeZone: 'Asia/Tokyo' }, 'daily');
        return { calls: ++self.state.calls, position };
      },
      dropCoupon: () => delete self.state.coupon,
      remove() {
        void self.remove();
        return isRecording ? 'recorded' : 'repeated';
      },
      get: () => self.state,
      since: (position: string) => feed.since(position),
    };
  });

  // The reader leaves `keep` and `paged` out. The large state makes PostgreSQL store the end of `full` in a row.
  const Log = entity('log', { state: { text: LARGE } }, (self: Any, key: string) => {
    const options = { long: { keep: 5_000 }, paged: { keep: 5_000, paged: true } }[key];
    const feed = self.feed('events', isRecording ? options : {});
    return {
      push(events: number[]) {
        for (const event of events) feed.push(event);
      },
      events: async () =>
        feed.read ? (await feed.read({ limit: 5_000 })).map(({ event }: Any) => event) : feed.state().events,
    };
  });

  const bodies: Record<string, (step: Any, context: Any, ...args: unknown[]) => Promise<unknown>> = {
    async until(step, { step: plain, until }, value, large) {
      const result = await plain('value', () => (isRecording ? value : 'repeated'));
      const refuse = () => Promise.reject(new ReplyError('no', { code: 'NO' }));
      const code = await step('refused', refuse).catch((error: Any) => error.code);
      for (const _ of numbers(STEPS)) await step('many');
      await until('open', isOpen);
      return [value, large, result, code, await step('last')];
    },
    sleep: (step, { sleep }) => step('first').then(() => sleep('nap', OVERDUE_MS).then(() => step('last'))),
    tomorrow: (step, { until }) =>
      step('first')
        .then(() => until('never', () => false, { timeout: DAY_MS }))
        .then(() => step('last')),
    running: (step) => step('first').then(() => step('pay', hang).then(() => step('last'))),
    parallel: (step) => Promise.all([step('ada', hang), step('bob'), step('cyd', hang)]),
    retrying: (step) => step('pay', fail, { backoff: OVERDUE_MS, maxBackoff: OVERDUE_MS }),
    stuck: (step) => step('pay', fail, { retries: 0 }),
    done: (step) => step('pay'),
  };
  const Job = entity('job', { state: { isOpen: false, results: [] } }, (self: Any, key: string) => {
    const task = self.task('main', async (context: Any, ...args: unknown[]) => {
      const result = await bodies[key]!(stepsOf(setting, `job/${key}`, context), context, ...args);
      context.update('end', ({ results }: Any) => void results.push(result));
    });
    return {
      start: (...args: unknown[]) => task.start(...args),
      open: () => (self.state.isOpen = true),
      look: () => [task.status, self.state.results],
      runs: async () => (await task.runs()).map(({ status }: Any) => status),
    };
  });
  const Till = entity('till', { state: { calls: 0 } }, (self: Any) => ({ take: () => ++self.state.calls }));
  return { Order, Log, Job, Till };
}

/** Tables, the outbox, calls, queued runs, contexts and scopes. */
function composing({ entity, ReplyError }: Any, setting: Setting) {
  const { isRecording, effect } = setting;
  const receiver = (name: string) =>
    entity(name, { state: { got: [] } }, (self: Any, key: string) => ({
      add(value: unknown) {
        if (isRecording && value === 'refused') throw new ReplyError('closed');
        if (isRecording && value !== 'accepted') throw new Error('down');
        effect(`${name}/${key} add`);
        return self.state.got.push(value === 'context' ? self.context.user : value);
      },
      got: () => self.state.got,
    }));
  // No writer hosts `Inbox`, so the sends from SQL wait.
  const [Bank, Inbox] = [receiver('bank'), receiver('inbox')];

  const Shop = entity('shop', { state: { isOpen: false, ran: [] } }, (self: Any, key: string) => {
    const work = self.task(
      'work',
      async (context: Any, value: number) => {
        const { call, scope, until, update } = context;
        const step = stepsOf(setting, `shop/${key}`, context);
        if (key === 'parent')
          return [
            await call('pay', Bank('paid')).add('accepted'),
            await call('child', Shop('child')).work(value),
          ];
        if (key === 'scoped') await scope('all', () => step('pay', hang).then(() => until('open', isOpen)));
        else await until('open', isOpen);
        const { user } = self.context;
        update('note', ({ ran }: Any) => void ran.push(user ?? value));
        return -value;
      },
      { overlap: 'queue', context: true },
    );
    const rows = self.table('rows');
    return {
      setRows(keys: number[]) {
        for (const key of keys) rows.set(key, { key });
      },
      deleteRow: (key: number) => void rows.delete(key),
      rows: () => rows.list({ limit: 5_000 }),
      send(values: unknown[], removes = false) {
        for (const value of values) self.outbox(Bank(key)).add(value);
        if (removes) void self.remove();
      },
      start: (value: number) => work.start(value),
      work: (value: number) => work.run(value),
      open: () => (self.state.isOpen = true),
      look: () => [work.status, self.state.ran],
    };
  });
  return { Bank, Inbox, Shop };
}

/**
 * The name of a key is that of its limiter's key, and a number. A limiter takes the permit of a killed holder
 * back after 30 seconds. So that no test waits for that, the reader's limiters have one more permit.
 */
function limited({ entity, limiter }: Any, setting: Setting) {
  const concurrency = setting.isRecording ? 1 : 2;
  const [Quota, FarQuota] = ['quota', 'far-quota'].map((name) => limiter(name, { concurrency }));
  const Rate = limiter('rate', { rate: { count: 1, per: DAY_MS } });
  const workerOf = (name: string) =>
    entity(name, { state: { isOpen: false } }, (self: Any, key: string) => {
      const [group] = key.split(' ');
      const limiter = { lost: FarQuota, rate: Rate }[group!] ?? Quota;
      const task = self.task(
        'main',
        (context: Any) => {
          const step = stepsOf(setting, `${name}/${key}`, context);
          if (key === 'slot 0') return step('work', hang);
          const work = { 'rate 0': () => {}, 'unused 0': () => setting.unusedEnds }[key] ?? hang;
          return step('work', work, { limiter: limiter(group) });
        },
        group === 'slot' ? { perNode: 1 } : {},
      );
      return { start: () => task.start(), status: () => task.status };
    });
  return { Quota, FarQuota, Rate, Worker: workerOf('worker'), FarWorker: workerOf('far-worker') };
}

/** The step of the key `step`, and the alarm of the key `alarm`, end their OS process. */
function crashing({ entity }: Any, setting: Setting) {
  const entityOf = (name: string) =>
    entity(name, { state: {} }, (self: Any, key: string) => {
      const task = self.task('main', (context: Any) =>
        stepsOf(setting, `${name}/${key}`, context)('work', setting.crash),
      );
      self.onAlarm(async () => {
        setting.effect(`${name}/${key} work`);
        await setting.crash?.();
      });
      return {
        start: () => (key === 'step' ? task.start() : self.alarm(new Date(Date.now() + 100), 'work')),
        status: () => task.status,
      };
    });
  return { Poison: entityOf('poison'), Suspect: entityOf('suspect') };
}
