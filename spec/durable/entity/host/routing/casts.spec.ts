/** Casts while their host drains. */
import { expect, it } from 'vitest';
import { entity, memory } from '../../../../../src/index.ts';
import { names, simulate } from '../../../../properties/common.ts';
import { startHosts } from '../../../../support/simulated.ts';
import { slowExcept } from '../../../../support/slow.ts';

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
  add: () => ++self.state.count,
  count: () => self.state.count,
}));
const KEYS = Array.from({ length: 12 }, (_, at) => Counter(`k${at}`));

slowExcept(it, 0).each([19, 21])(
  'a draining host passes on the casts that wait for a new owner (seed %i)',
  async (seed) => {
    using cluster = simulate(seed, { latencyMs: [1, 20], record: false });
    const hosts = names(3);
    const entities = [Counter.with({ storage: memory() })];
    await startHosts(cluster, hosts, { entities });
    await cluster.advance(3_000);
    const caster = cluster.node(hosts[2]!);
    let [sent, isStopped] = [0, false];
    void cluster
      .node(hosts[seed % 2]!)
      .stop({ drain: 30_000 })
      .then(() => (isStopped = true));
    for (; !isStopped; sent += 1) {
      for (const key of KEYS) caster.cast(key, 'add');
      await cluster.advance(5);
    }
    await cluster.advance(3_000);
    const counts = await cluster.run(Promise.all(KEYS.map((key) => caster.call(key, 'count'))));
    expect(counts).toEqual(KEYS.map(() => sent));
  },
);

it('a call stays behind the cast of its sender while their key waits for a restart', async () => {
  using cluster = simulate(1, { record: false });
  const [dropping, opening] = [gate(), gate()];
  const inner = memory();
  const open = async (key: string) => {
    if (key.startsWith('note/other')) await opening.passed;
    return await inner.open(key);
  };
  const Note = entity('note', { state: { text: '' } }, (self) => ({
    get: () => self.state.text,
    set: (text: string) => (self.state.text = text),
    drop: () => dropping.passed.then(() => self.remove()),
  }));
  const host = await cluster.start('a@one.sim', { entities: [Note], storage: { ...inner, open } });
  const other = await cluster.start('b@two.sim');
  await cluster.advance(3_000);
  await cluster.run(other.client(Note('1')).set('first'));
  const local = [host.client(Note('1')).drop()];
  await cluster.advance(20);
  local.push(host.client(Note('1')).get() as never);
  other.cast(Note('1'), 'set', 'second');
  const read = other.client(Note('1')).get();
  await cluster.advance(100);
  for (let at = 0; at < 200; at += 1) host.cast(Note(`other ${at}`), 'set', '');
  for (const one of [dropping, opening]) {
    await cluster.advance(100);
    one.open();
  }
  expect((await cluster.run(Promise.all([read, ...local])))[0]).toBe('second');
});

it('a cast stays behind the repeated call of its sender while their key waits for a restart', async () => {
  using cluster = simulate(1, { record: false });
  const [saving, opening] = [gate(), gate()];
  const inner = memory();
  let fails = false;
  const open = async (key) => {
    if (key.startsWith('note/other')) await opening.passed;
    return await inner.open(key);
  };
  const save = async (key, ...rest) => {
    if (!fails || key !== 'note/1') return await inner.save(key, ...rest);
    fails = false;
    await saving.passed;
    throw new Error('the disk is full');
  };
  const Note = entity('note', { state: { lines: [] } }, (self) => ({
    get: () => self.state.lines,
    add: async (line) => {
      self.state.lines.push(line);
      await self.save();
    },
  }));
  const host = await cluster.start('a@one.sim', { entities: [Note], storage: { ...inner, open, save } });
  await cluster.run(host.client(Note('1')).get());
  fails = true;
  const called = host.client(Note('1'), { retry: true, timeout: 30_000 }).add('call');
  await cluster.advance(20);
  host.cast(Note('1'), 'add', 'cast');
  for (let at = 0; at < 200; at += 1) host.cast(Note(`other ${at}`), 'get');
  for (const one of [saving, opening]) {
    await cluster.advance(100);
    one.open();
  }
  await cluster.run(called);
  expect(await cluster.run(host.client(Note('1')).get())).toEqual(['call', 'cast']);
});

function gate() {
  let open = () => {};
  const passed = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { passed, open };
}
