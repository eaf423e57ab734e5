// biome-ignore-all lint/suspicious/noExplicitAny: the machines and saved states of three versions of XState
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import * as latest from 'xstate';
import * as oldest from 'xstate-5.1';
import * as older from 'xstate-5.19';
import { entity, memory, type Node, type Storage, statechart } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { naming } from '../../support/messages.ts';
import { runs, variants } from '../../support/seeds.ts';

const SECOND = 1_000;
/** How many seconds a new node waits for other hosts before it runs keys. */
const START = 2;
const A = 'a@a.sim';

let cluster: SimCluster;
let storage: Storage;
let node: Node | undefined;
let Order: any;
let startMs: number;
/** Each entry is a name and the second of the test. */
let seen: string[];

function reset(): void {
  cluster = new SimCluster({ seed: 5 });
  storage = memory();
  node = undefined;
  startMs = cluster.clock.nowMs() + START * SECOND;
  seen = [];
}
beforeEach(reset);
afterEach(() => cluster.dispose());

const elapsedMs = () => cluster.clock.nowMs() - startMs;
const until = (second: number) => cluster.advance(second * SECOND - elapsedMs());
const note = (name: string) => () => void seen.push(`${name} ${Math.round(elapsedMs() / SECOND)}`);
const snapshot = (key = '7'): Promise<any> => cluster.run(node!.call(Order(key), 'snapshot'));
const send = (type: string, key = '7') => cluster.run(node!.call(Order(key), 'send', { type }));
const stored = async (): Promise<any> => (await storage.open('order/7')).state;

/** Replaces the node. The old one crashes, so it saves nothing more. */
async function deploy(logic: any, options: object = {}): Promise<void> {
  if (node !== undefined) cluster.crash(A, { silently: false });
  Order = entity('order', statechart('order', logic), { storage, idleTimeout: 3 * SECOND, ...options });
  node = await cluster.start(A, { entities: [Order] });
}

/** Saves as the releases do that have no `snapshot.after`. */
function withoutRecords(): Storage {
  const strip = ({ after, ...own }: any): any => ({
    ...own,
    children: Object.fromEntries(
      Object.entries<any>(own.children ?? {}).map(([id, one]) => [
        id,
        { ...one, snapshot: strip(one.snapshot) },
      ]),
    ),
  });
  const old = (state: any) => ({ ...state, snapshot: strip(state.snapshot) });
  return {
    ...storage,
    save: (key, value: any, ...rest) =>
      storage.save(key, value.snapshot ? old(value) : { ...value, state: old(value.state) }, ...rest),
  };
}

const upgradeTo = (change: (snapshot: any) => object) => ({
  version: 2,
  upgrade: ({ snapshot, delays }: any) => ({ snapshot: { ...snapshot, ...change(snapshot) }, delays }),
});

describe.each(
  variants<[string, any]>(
    [
      ['the latest XState', latest],
      ['XState 5.19', older],
      ['XState 5.1', oldest],
    ],
    3,
  ),
)('with %s', (_, { createMachine, assign, raise, sendTo, fromCallback, fromObservable, fromPromise }) => {
  const remind = { actions: note('remind') };
  const refused = { guard: () => Boolean(note('guard')()), target: 'end' };
  const end = { entry: note('end') };
  const inSeconds = (after: object) =>
    Object.fromEntries(Object.entries(after).map(([key, to]) => [+key * SECOND || key, to]));
  const waiting = (after: object, { name = 'open', state = {}, ...config }: any = {}) => ({
    id: 'order',
    context: { seconds: 25 },
    initial: name,
    states: { [name]: { after: inSeconds(after), ...state }, end },
    ...config,
  });
  const delays = {
    short: 30 * SECOND,
    long: 50 * SECOND,
    'with.dot': 30 * SECOND,
    computed: ({ context }: any) => context.seconds * SECOND,
  };
  const machine = (config: object, more: object = {}) => createMachine(config, { delays, ...more });
  const order = (after: object, config?: object) => machine(waiting(after, config));
  const invoking = (src: unknown, config: object = {}, actors: object = {}) =>
    machine(waiting({}, { state: { invoke: { src, onDone: 'end' } }, ...config }), { actors });
  const finishing = (seconds: number, name = 'open') =>
    machine({
      initial: name,
      states: { [name]: { after: inSeconds({ [seconds]: 'done' }) }, done: { type: 'final' } },
    });
  const regions = (states: object, id = 'order') => machine({ id, type: 'parallel', states });
  const nested = (after: object, id: string) =>
    machine({ id, initial: 'outer', states: { outer: waiting(after, { id: undefined }) } });
  const rooted = (seconds: number, id: string) =>
    machine({ ...waiting({}), id, after: inSeconds({ [seconds]: '.end' }) });
  const spawning = (child: unknown) =>
    machine({ entry: assign({ kid: ({ spawn }: any) => spawn('child') }) }, { actors: { child } });
  const region = (after: object) => waiting(after, { id: undefined });

  const atRoot = (after: object, inner: object = {}) => order(inner, { after: inSeconds(after) });
  const refusedAtRoot = { ...refused, target: '.end' };
  const idle = fromCallback(() => {});
  const invokingAll = (...invoke: object[]) =>
    machine(waiting({}, { state: { invoke } }), { actors: { kid: finishing(30) } });

  /** The deploy is in second 20. The last list differs if the old release has written no `snapshot.after`. */
  type Change = [string, unknown, unknown, string[], (string[] | undefined)?, object?];
  const timerChanges: Change[] = [
    ['a guarded after is added', order({}), order({ 30: refused }), ['guard 50']],
    ['an after is added to the root', order({}), atRoot({ 30: '.end' }), ['end 50']],
    [
      'an after that leads to the initial state is added',
      order({}),
      atRoot({ 30: { ...remind, target: '.open' } }),
      ['remind 50'],
    ],
    ['a timeout moves to the root', order({ 30: 'end' }), atRoot({ 50: '.end' }), ['end 50']],
    [
      'a guarded timeout moves to the root',
      order({ 30: refused }),
      atRoot({ 30: refusedAtRoot }),
      ['guard 30'],
    ],
    ['an action moves to the root', order({ 30: remind }), atRoot({ 50: remind }), ['remind 50']],
    [
      'a timeout moves to the root, and a reminder stays',
      order({ 25: remind, 30: 'end' }),
      atRoot({ 30: '.end' }, { 25: remind }),
      ['remind 25', 'end 50'],
    ],
    [
      'a timeout takes the number of a reminder that has fired',
      order({ 10: remind, 50: 'end' }),
      order({ 5: remind, 10: 'end' }),
      ['remind 10', 'end 20'],
    ],
    [
      'a guard that has refused is removed',
      order({ 10: refused }),
      order({ 10: 'end' }),
      ['guard 10', 'end 20'],
      ['guard 10', 'end 30'],
    ],
    [
      'a reminder of the root becomes a timeout',
      atRoot({ 10: remind }),
      atRoot({ 10: '.end' }),
      ['remind 10', 'end 20'],
      ['remind 10', 'end 30'],
    ],
    [
      'a guarded timeout replaces a reminder that has fired',
      order({ 10: remind }),
      order({ 15: refused }),
      ['remind 10', 'guard 20'],
      ['remind 10', 'guard 35'],
    ],
    [
      'a number replaces an endless delay',
      machine(waiting({ never: 'end' }), { delays: { never: Number.POSITIVE_INFINITY } }),
      order({ 30: 'end' }),
      ['end 30'],
      ['end 50'],
    ],
    ['a number shrinks', order({ 50: 'end' }), order({ 30: 'end' }), ['end 30']],
    ['a number shrinks into the past', order({ 50: 'end' }), order({ 10: 'end' }), ['end 20']],
    ['a guarded number shrinks into the past', order({ 50: refused }), order({ 10: refused }), ['guard 20']],
    ['an after is added', order({}), order({ 30: 'end' }), ['end 50']],
    ['an after that stays in its state is added', order({}), order({ 30: remind }), ['remind 50'], []],
    [
      'a second after is added',
      order({ 50: 'end' }),
      order({ 30: remind, 50: 'end' }),
      ['remind 30', 'end 50'],
    ],
    ['an after is removed', order({ 30: 'end' }), order({}, { on: { '*': remind } }), []],
    [
      'one of two changes',
      order({ 30: remind, 50: 'end' }),
      order({ 40: remind, 50: 'end' }),
      ['remind 40', 'end 50'],
    ],
    [
      'one of two has fired',
      order({ 10: remind, 30: refused }),
      order({ 10: remind, 50: refused }),
      ['remind 10', 'guard 50'],
    ],
    [
      'one that has fired changes',
      order({ 10: remind, 50: 'end' }),
      order({ 15: remind, 50: 'end' }),
      ['remind 10', 'end 50'],
    ],
    [
      'one that has fired moves into the future',
      order({ 10: refused }),
      order({ 50: refused }),
      ['guard 10', 'guard 50'],
      ['guard 10', 'guard 70'],
    ],
    [
      'nothing changes after a guard has refused',
      order({ 10: refused }),
      order({ 10: refused }),
      ['guard 10'],
      ['guard 10', 'guard 30'],
    ],
    ['a number becomes a name', order({ 30: 'end' }), order({ long: 'end' }), ['end 50']],
    ['a name becomes a number', order({ short: 'end' }), order({ 50: 'end' }), ['end 50'], ['end 30']],
    ['a delay is renamed', order({ 'with.dot': 'end' }), order({ short: 'end' }), ['end 30']],
    [
      'a name gets another value',
      order({ short: 'end' }),
      machine(waiting({ short: 'end' }), { delays: { short: SECOND } }),
      ['end 30'],
    ],
    ['a number becomes a function', order({ 30: 'end' }), order({ computed: 'end' }), ['end 30']],
    ['a function becomes a number', order({ computed: 'end' }), order({ 50: 'end' }), ['end 50'], ['end 25']],
    ['a function is added', order({}), order({ computed: 'end' }), ['end 45']],
  ];
  /** These depend on how XState names events and restores snapshots, so they run with each version. */
  const idChanges: Change[] = [
    ['a number grows', order({ 30: 'end' }), order({ 50: 'end' }), ['end 50']],
    [
      'an after of the root has reached its target',
      atRoot({ 10: '.end' }),
      atRoot({ 10: '.end' }),
      ['end 10'],
    ],
    [
      'an inline callback is put before an inline machine',
      invoking(finishing(30)),
      invokingAll({ src: idle }, { src: finishing(30), onDone: 'end' }),
      ['end 30'],
    ],
    [
      'the id of the machine changes',
      order({ 10: remind, 30: 'end' }),
      order({ 10: remind, 30: 'end' }, { id: 'shop' }),
      ['remind 10', 'end 30'],
    ],
    [
      'the id of a state changes',
      order({ 30: 'end' }, { state: { id: 'a' } }),
      order({ 30: 'end' }, { state: { id: 'b' } }),
      ['end 30'],
    ],
    ['a nested number and the id change', nested({ 30: 'end' }, 'a'), nested({ 50: 'end' }, 'b'), ['end 50']],
    ['the number and the id of the root change', rooted(30, 'a'), rooted(50, 'b'), ['end 50']],
    [
      'one of two regions changes',
      regions({ a: region({ 30: 'end' }), b: region({ 30: remind }) }),
      regions({ a: region({ 50: 'end' }), b: region({ 30: remind }) }, 'shop'),
      ['remind 30', 'end 50'],
    ],
    [
      'a region is added',
      regions({ a: region({ 30: 'end' }) }),
      regions({ b: region({ 30: remind }), a: region({ 30: 'end' }) }),
      ['end 30', 'remind 50'],
    ],
    ['a state gets inner states', order({}), order({}, { state: region({ 30: remind }) }), ['remind 50']],
    ['an invoked machine changes', invoking(finishing(30)), invoking(finishing(50)), ['end 50']],
    [
      'the id of a machine with an inline child changes',
      invoking(finishing(30)),
      invoking(finishing(30), { id: 'shop' }),
      ['end 30'],
    ],
    [
      'the id of a machine with a named child changes',
      invoking('kid', {}, { kid: finishing(30) }),
      invoking('kid', { id: 'shop' }, { kid: finishing(30) }),
      ['end 30'],
    ],
    [
      'the logic of an invoke with an id gets another name',
      invokingAll({ id: 'a', src: 'kid', onDone: 'end' }),
      machine(waiting({}, { state: { invoke: { id: 'a', src: 'child', onDone: 'end' } } }), {
        actors: { child: finishing(30) },
      }),
      ['end 30'],
    ],
    [
      'the inline logic of an invoke with an id gets a name',
      invokingAll({ id: 'a', src: finishing(30), onDone: 'end' }),
      invokingAll({ id: 'a', src: 'kid', onDone: 'end' }),
      ['end 30'],
    ],
    [
      'a grandchild changes',
      spawning(invoking(finishing(30))),
      spawning(invoking(finishing(50))),
      ['end 50'],
    ],
    [
      'upgrade renames a state',
      order({ 30: refused }),
      order({ 30: refused }, { name: 'unpaid' }),
      ['guard 30'],
      undefined,
      upgradeTo(() => ({ value: 'unpaid' })),
    ],
    [
      'upgrade leads to other timers',
      order({ 30: 'end' }),
      order({ 15: remind, 40: 'end' }, { name: 'review' }),
      ['remind 35', 'end 60'],
      undefined,
      upgradeTo(() => ({ value: 'review' })),
    ],
    [
      'upgrade renames a state that invokes',
      invoking(finishing(30)),
      invoking(finishing(30), { name: 'unpaid' }),
      ['end 30'],
      undefined,
      upgradeTo(() => ({ value: 'unpaid' })),
    ],
  ];

  const isLatest = createMachine === latest.createMachine;
  const changes = isLatest ? [...timerChanges, ...idChanges] : idChanges;
  const releases = isLatest ? ['this', 'an earlier'] : ['this'];
  describe.each(releases)('a key of %s release has the right timers, also through crashes, if', (release) => {
    const isOld = release !== 'this';
    for (const [title, before, after, expected, expectedOld = expected, options] of changes)
      it(title, async () => {
        await deploy(before, isOld ? { storage: withoutRecords() } : {});
        await snapshot();
        for (const second of [20, 23, 65]) {
          await until(second - START);
          await deploy(after, options);
          await snapshot();
        }
        await until(75);
        expect(seen).toEqual(isOld ? expectedOld : expected);
      });
  });

  /** Runs the key `7` with a machine, so that the next one takes over in second 20. */
  async function saveWith(logic: unknown, ...events: string[]): Promise<void> {
    await deploy(logic);
    await snapshot();
    for (const type of events) await send(type);
    await until(20 - START);
  }

  if (isLatest)
    it('a key that nobody calls gets its new timer when the old one ends', async () => {
      await saveWith(order({ 30: 'end' }));
      await deploy(order({ 50: 'end' }));
      await until(65);
      expect(seen).toEqual(['end 50']);
    });

  if (isLatest)
    it('a repaired timer is saved before the first answer', async () => {
      await saveWith(order({}));
      await deploy(order({ 30: 'end' }));
      await snapshot();
      await deploy(order({ 30: 'end' }));
      await until(65);
      expect(seen).toEqual(['end 50']);
    });

  it('a delay that fires without changing the state does not fire again after a crash', async () => {
    const logic = order({ 10: refused });
    await deploy(logic, { idleTimeout: Number.POSITIVE_INFINITY });
    await snapshot();
    await until(20 - START);
    await deploy(logic);
    await snapshot();
    expect(seen).toEqual(['guard 10']);
  });

  it('delayed events keep their deadlines when an after changes', async () => {
    const entry = [
      raise({ type: 'ping' }, { delay: 25 * SECOND }),
      sendTo(({ self }: any) => self, { type: 'ping' }, { delay: 35 * SECOND }),
    ];
    await saveWith(order({ 30: 'end' }, { entry, on: { ping: remind } }));
    await deploy(order({ 50: 'end' }, { entry, on: { ping: remind }, id: 'shop' }));
    await until(65);
    expect(seen).toEqual(['remind 25', 'remind 35', 'end 50']);
  });

  it('a state that a restored child enters again at once has only its new timer', async () => {
    const again = fromCallback(
      ({ sendBack }: any) => void (elapsedMs() > SECOND && sendBack({ type: 'again' })),
    );
    const state = { on: { again: { target: 'open', reenter: true } } };
    const logic = order({ 30: 'end' }, { state, invoke: { src: again } });
    await saveWith(logic);
    await deploy(logic);
    await until(65);
    expect(seen).toEqual(['end 50']);
  });

  const pausing = (id: string, second = 'second', history = 'last') =>
    machine({
      id,
      initial: 'on',
      states: {
        on: {
          initial: 'first',
          on: { pause: 'off' },
          states: {
            first: { on: { next: second } },
            [second]: { after: inSeconds({ 30: remind }) },
            [history]: { type: 'history' },
          },
        },
        off: { on: { resume: `on.${history}` } },
      },
    });

  it('a history survives a new id of the machine', async () => {
    await saveWith(pausing('order'), 'next', 'pause');
    await deploy(pausing('shop'));
    await send('resume');
    await until(65);
    expect(seen).toEqual(['remind 50']);
  });

  it('a history survives a new id that contains a dot', async () => {
    await saveWith(pausing('order.v1'), 'next', 'pause');
    await deploy(pausing('order.v2'));
    await send('resume');
    expect((await snapshot()).value).toEqual({ on: 'second' });
  });

  it('saved and new keys are told to remove the dot from the id of a machine with an inline invoke', async () => {
    await saveWith(invoking(finishing(30)));
    await deploy(invoking(finishing(30), { id: 'order.v2' }));
    for (const key of ['7', '8']) await expect(snapshot(key)).rejects.toThrow(/'order.v2'.*Remove the dot/);
    await deploy(invoking(finishing(30), { id: 'order-v2' }));
    await snapshot();
    await until(65);
    expect(seen).toEqual(['end 30']);
  });

  it('a history survives a new name of its history state', async () => {
    await saveWith(pausing('order'), 'next', 'pause');
    await deploy(pausing('order', 'second', 'previous'));
    await send('resume');
    expect((await snapshot()).value).toEqual({ on: 'second' });
  });

  it('a key goes on if its history state or its invoke is removed', async () => {
    const states = { on: { initial: 'second', states: { second: {} } }, off: {} };
    await saveWith(pausing('order'), 'next', 'pause');
    await deploy(machine({ id: 'order', initial: 'on', states }));
    expect((await snapshot()).value).toBe('off');
    for (const src of ['kid', finishing(30)]) {
      const key = typeof src;
      await deploy(invokingAll({ src }));
      await snapshot(key);
      await deploy(order({}));
      expect((await snapshot(key)).value).toBe('open');
    }
  });

  it('the log names an invoke that a deploy has added', async () => {
    await saveWith(order({}));
    await deploy(invokingAll({ id: 'b', src: 'kid' }));
    await snapshot();
    expect(cluster.timeline.toString()).toMatch(
      naming('order/7', 'invoke "b"', 'state "open"', 'STATECHART_INVOKE_NOT_RUNNING'),
    );
    // Only an event can start a machine.
    expect(cluster.timeline.toString()).not.toContain('`upgrade`');
    await deploy(
      machine(waiting({}, { state: { invoke: { id: 'c', src: 'pay' } } }), { actors: { pay: idle } }),
    );
    await snapshot();
    expect(cluster.timeline.toString()).toMatch(naming('`upgrade`', 'key "c"', 'src "pay"'));
  });

  it('an invoke starts with its input if upgrade adds the child that the log names', async () => {
    const src = fromPromise(async ({ input }: any) => note(`paid ${input}`)());
    const invoke = { id: 'b', src: 'pay', input: ({ context }: any) => context.seconds, onDone: 'end' };
    await saveWith(order({}));
    await deploy(
      machine(waiting({}, { state: { invoke } }), { actors: { pay: src } }),
      upgradeTo(() => ({ children: { b: { src: 'pay' } } })),
    );
    await snapshot();
    await until(25);
    expect(seen).toEqual(['paid 25 20', 'end 20']);
  });

  it.each([{}, { snapshot: { status: 'active' } }])(
    'an invoke gets the snapshots of a child that upgrade has added: %o',
    async (child) => {
      const onSnapshot = { guard: ({ event }: any) => event.snapshot.context === 'ready', target: 'end' };
      const ticks = fromObservable(() => ({
        subscribe(observer: any) {
          observer.next('ready');
          return { unsubscribe() {} };
        },
      }));
      await saveWith(order({}));
      await deploy(
        machine(waiting({}, { state: { invoke: { id: 'b', src: 'ticks', onSnapshot } } }), {
          actors: { ticks },
        }),
        upgradeTo(() => ({ children: { b: { src: 'ticks', ...child } } })),
      );
      await snapshot();
      await until(25);
      expect(seen).toEqual(['end 20']);
    },
  );

  it.each([
    ['is a machine', { src: 'kid' }],
    ['needs the event', { src: idle, input: ({ event }: any) => event?.cents }],
  ])('a child without a snapshot is refused if its invoke %s', async (_, invoke) => {
    await saveWith(order({}));
    const src = invoke.src === 'kid' ? 'kid' : 'xstate.invoke.0.order.open';
    await deploy(
      invokingAll({ id: 'b', ...invoke }),
      upgradeTo(() => ({ children: { b: { src } } })),
    );
    await expect(snapshot()).rejects.toThrow('the child actor "b" has no snapshot');
  });

  it('the log does not name an invoke that has finished', async () => {
    const logic = invokingAll({ src: finishing(10) }, { src: fromPromise(async () => 1) });
    await saveWith(logic);
    await deploy(logic);
    await snapshot();
    expect(cluster.timeline.toString()).not.toContain('does not run');
  });

  const never = fromPromise(() => new Promise(() => {}));
  const child = '0.order.open';
  const withDelay = (added: unknown) => machine(waiting({ added: 'end' }), { delays: { added } });

  it.each<[string, unknown, unknown, string, (snapshot: any) => object, unknown, string[]?]>(
    [
      [
        'a top-level state is gone',
        order({ 30: 'end' }),
        order({}, { name: 'unpaid' }),
        'no state "open"',
        () => ({ value: 'unpaid' }),
        'unpaid',
      ],
      [
        'a state with the name of a built-in is gone',
        order({}, { name: 'valueOf' }),
        order({}),
        'no state "valueOf"',
        () => ({ value: 'open' }),
        'open',
      ],
      [
        'inner states are gone',
        order({}, { state: region({}) }),
        order({}),
        'no state "open.open"',
        () => ({ value: 'open' }),
        'open',
      ],
      [
        'a region is gone',
        regions({ a: {}, b: {} }),
        regions({ a: {} }),
        'no state "b"',
        () => ({ value: { a: {} } }),
        { a: {} },
      ],
      [
        'regions are not parallel any more',
        regions({ open: {}, end: {} }),
        order({}),
        '"open" and "end" are not parallel',
        () => ({ value: 'open' }),
        'open',
      ],
      [
        'a remembered state is gone',
        pausing('order'),
        pausing('order', 'other'),
        'no state "order.on.second", which the history state "on.last"',
        () => ({ historyValue: {} }),
        'off',
        ['next', 'pause'],
      ],
      [
        'a state of a child is gone',
        invoking(finishing(30)),
        invoking(finishing(30, 'busy')),
        naming(`actor "${child}"`, 'no state "open"'),
        ({ children: { [child]: old } }: any) => ({
          children: { [child]: { ...old, snapshot: { ...old.snapshot, value: 'busy' } } },
        }),
        'end',
      ],
      [
        'a state that invokes an inline promise is gone',
        invoking(never, { state: { id: 'a', invoke: { src: never } } }),
        invoking(never),
        `give it the key "${child}" and the src "xstate.invoke.${child}"`,
        ({ children }: any) => ({
          children: { [child]: { ...children['0.a'], src: `xstate.invoke.${child}` } },
        }),
        'open',
      ],
      [
        'an invoke has another id',
        invokingAll({ id: 'a', src: 'kid', onDone: 'end' }),
        invokingAll({ id: 'b', src: 'kid', onDone: 'end' }),
        naming('actor "a"', 'the key "b" and the src "kid"'),
        ({ children }: any) => ({ children: { b: children.a } }),
        'open',
      ],
      [
        'an invoke without an id has other logic',
        invoking(never),
        invoking('pay', {}, { pay: never }),
        `the key "${child}" and the src "pay"`,
        ({ children }: any) => ({ children: { [child]: { ...children[child], src: 'pay' } } }),
        'open',
      ],
      [
        'an invoke keeps its id, and has other logic',
        invokingAll({ id: 'a', src: never, input: { cents: 5 } }),
        machine(waiting({}, { state: { invoke: { id: 'a', src: 'refund' } } }), {
          actors: { refund: never },
        }),
        naming('actor "a"', 'with { src: "refund" }'),
        () => ({ children: { a: { src: 'refund' } } }),
        'open',
      ],
      [
        'the state around a history has another name',
        pausing('order'),
        machine({
          id: 'order',
          initial: 'off',
          states: { off: {}, up: { initial: 'second', states: { second: {}, last: { type: 'history' } } } },
        }),
        naming('history state "order.on.last"', '"order.up.last"'),
        () => ({ historyValue: { 'order.up.last': [{ id: 'order.up.second' }] } }),
        'off',
        ['next', 'pause'],
      ],
      [
        'a new delay throws',
        order({}),
        withDelay(({ context }: any) => context.terms.ms),
        'the delay "added" of the state "open" failed',
        () => ({ context: { terms: { ms: SECOND } } }),
        'open',
      ],
      [
        'a new delay returns no number',
        order({}),
        withDelay(({ context }: any) => context.ms),
        'the delay "added" of the state "open" returned undefined',
        () => ({ context: { ms: SECOND } }),
        'open',
      ],
    ].map((row) => (row.length === 7 ? row : [...row, []]) as never),
  )(
    'a key fails with advice that works, and keeps its state, if %s',
    async (_, before, after, text, change, value, events) => {
      await saveWith(before, ...events!);
      cluster.crash(A, { silently: false });
      node = undefined;
      const saved = structuredClone(await stored());
      await deploy(after);
      const error = String(await snapshot().catch((error) => error));
      for (const part of ['order/7 cannot be restored', text, '`version`', '`upgrade`'])
        expect(error).toMatch(part);
      await until(40 - START);
      if (!String(text).includes('delay')) expect((await snapshot('8')).status).toBe('active');
      await cluster.stopAll();
      node = undefined;
      expect(await stored()).toEqual(saved);
      await deploy(after, upgradeTo(change));
      expect((await snapshot()).value).toEqual(value);
    },
  );

  if (isLatest)
    it('a timer that has ended while its state was missing fires after the upgrade, without a call', async () => {
      await saveWith(order({ 30: 'end' }));
      const renamed = order({ 30: 'end' }, { name: 'unpaid' });
      await deploy(renamed);
      await until(40 - START);
      await deploy(
        renamed,
        upgradeTo(() => ({ value: 'unpaid' })),
      );
      await until(65);
      expect(seen).toEqual(['end 40']);
    });

  if (isLatest)
    it('an upgrade that returns only the snapshot is told what to return', async () => {
      await saveWith(order({}));
      await deploy(order({}), { version: 2, upgrade: (saved: any) => saved.snapshot });
      await expect(snapshot()).rejects.toThrow('expected { snapshot, delays }');
    });
});

describe('with random tables of after', () => {
  const delays = { short: 8 * SECOND, long: 35 * SECOND, computed: () => 12 * SECOND };
  const table = fc.dictionary(
    fc.constantFrom('5000', '10000', '40000', ...Object.keys(delays)),
    fc.constantFrom('plain', 'guarded', 'targetless'),
    { maxKeys: 3 },
  );
  const chart = (after: Record<string, string>): any => {
    const transitions = Object.entries(after).map(([delay, kind]) => {
      const fired = () => void seen.push(delay);
      if (kind === 'guarded') return [delay, { guard: () => Boolean(fired()), target: 'end' }];
      return [delay, { actions: fired, ...(kind === 'plain' && { target: 'end' }) }];
    });
    return latest.createMachine(
      { initial: 'open', states: { open: { after: Object.fromEntries(transitions) }, end: {} } },
      { delays },
    );
  };

  /** Returns what has fired since the deploy, and the last state. */
  async function run(before: any, after: any, isOld: boolean) {
    cluster.dispose();
    reset();
    await deploy(chart(before), isOld ? { storage: withoutRecords() } : {});
    await snapshot();
    await until(20 - START);
    const count = seen.length;
    for (const second of [70, 120]) {
      await deploy(chart(after));
      await snapshot();
      await until(second);
    }
    return { fired: seen.slice(count), value: (await snapshot()).value };
  }

  it('a plain timeout always leaves its state, and nothing fires twice after the deploy', async () => {
    await fc.assert(
      fc.property(table, table, fc.boolean(), async (before, after, isOld) => {
        const { fired, value } = await run(before, after, isOld);
        if (Object.values(after).includes('plain')) expect(value).toBe('end');
        expect(fired).toEqual([...new Set(fired)]);
      }),
      { numRuns: runs(60), examples: [[{ 5000: 'targetless' }, { 5000: 'plain' }, false]] },
    );
  });

  it('nothing fires twice in a machine that has not changed', async () => {
    await fc.assert(
      fc.property(table, async (after) => {
        await run(after, after, false);
        expect(seen).toEqual([...new Set(seen)]);
      }),
      { numRuns: runs(20) },
    );
  });
});
