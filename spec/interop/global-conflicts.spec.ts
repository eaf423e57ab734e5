import { afterAll, beforeAll, expect, it } from 'vitest';
import { atom, type Node, type Pid, type Self, tuple } from '../../src/index.ts';
import { type Beam, describeBeam, otpRelease } from '../support/beam.ts';
import { Lab } from './lab.ts';

describeBeam('a global name', () => {
  let lab: Lab;
  beforeAll(async () => {
    lab = await Lab.open();
  });
  afterAll(() => lab.close());

  let count = 0;
  /** Starts two nodes, which are not connected. `ours` says whether the Beamish node has the smaller or the greater name. */
  async function pair(ours: 'smaller' | 'greater'): Promise<[Node, Beam]> {
    count += 1;
    return await Promise.all([lab.node(`${ours === 'smaller' ? 'a' : 'z'}${count}`), lab.beam(`m${count}`)]);
  }

  const idle = (node: Node, messages: unknown[] = []): Pid =>
    node.spawn(async (self: Self) => {
      for await (const message of self) messages.push(message);
    });

  /** Erlang code that starts a process with the local name `holder`, and registers the global name x for it. */
  const register = (resolver = '') =>
    `P = spawn(fun() -> receive stop -> ok end end), register(holder, P), yes = global:register_name(x, P${resolver})`;
  /** Erlang code that returns the types of the messages in the mailbox of `holder`. */
  const messagesThere =
    '{messages, Heard} = process_info(whereis(holder), messages), [element(1, M) || M <- Heard]';

  for (const ours of ['smaller', 'greater'] as const) {
    const weWin = ours === 'smaller';

    const smaller = weWin ? 'Beamish' : 'Erlang';

    it(`that two nodes have registered with random_exit stays on the node with the smaller name (the ${smaller} node)`, async () => {
      const [node, beam] = await pair(ours);
      const pid = idle(node);
      await node.global.register(atom('x'), pid);
      await beam.eval(register());
      const conflicts: unknown[] = [];
      node.global.on('conflict', ({ name, winner }) => conflicts.push([name, winner?.node]));
      await node.connect(beam.name);
      await Promise.all([node.global.sync(), beam.eval('global:sync()')]);
      const kept = weWin ? node.name : beam.name;
      expect(node.global.whereis(atom('x'))?.node).toBe(kept);
      expect(await beam.eval('global:sync(), node(global:whereis_name(x))')).toBe(`'${kept}'`);
      await expect.poll(() => node.isAlive(pid)).toBe(weWin);
      await expect.poll(() => beam.eval('whereis(holder) =/= undefined')).toBe(String(!weWin));
      expect(conflicts).toEqual([[atom('x'), kept]]);
    });

    it(`that two nodes have registered with notify_all is freed (the Beamish node has the ${ours} name)`, async () => {
      const [node, beam] = await pair(ours);
      const messages: unknown[] = [];
      await node.global.register(atom('x'), idle(node, messages), { resolve: 'notify_all' });
      await beam.eval(register(', fun global:notify_all_name/3'));
      await node.connect(beam.name);
      await node.global.sync();
      expect(node.global.whereis(atom('x'))).toBeUndefined();
      expect(await beam.eval('global:sync(), global:whereis_name(x)')).toBe('undefined');
      await expect.poll(() => messages.length).toBe(1);
      expect(messages[0]).toMatchObject(tuple(atom('global_name_conflict'), atom('x'), expect.anything()));
      await expect.poll(() => beam.eval(messagesThere)).toBe('[global_name_conflict]');
    });
  }

  it('goes to the process that a JavaScript function chooses, if an Erlang node lets the Beamish node decide', async () => {
    const [node, beam] = await pair('greater');
    const ours = idle(node);
    const asked: unknown[] = [];
    await node.connect(beam.name);
    await node.global.sync();
    await node.global.register(atom('y'), ours, {
      resolve: (name, one, other) => {
        asked.push([name, one.node, other.node]);
        return one;
      },
    });
    // The Erlang node has a smaller name than the new node, so it has to resolve the conflict. It asks the node that runs `ours`.
    const late = await lab.node('zz_late');
    const theirs = idle(late);
    await late.global.register(atom('y'), theirs);
    await late.connect(beam.name);
    await late.global.sync();
    await expect.poll(() => node.global.whereis(atom('y'))).toBe(theirs);
    expect(asked).toEqual([[atom('y'), late.name, node.name]]);
    expect(await beam.eval('node(global:whereis_name(y))')).toBe(`'${late.name}'`);
    expect(node.isAlive(ours)).toBe(true);
  });

  it('goes to the process that an Erlang function chooses, if the Beamish node lets the Erlang node decide', async () => {
    const [node, beam] = await pair('smaller');
    const late = await lab.node(`b${count}_late`);
    await node.connect(beam.name);
    await node.global.sync();
    // Here the Beamish node has to resolve the conflict. It asks the node that runs `holder`.
    await beam.eval(register(', fun global:random_notify_name/3'));
    const theirs = idle(late);
    await late.global.register(atom('x'), theirs);
    await late.connect(node.name);
    await late.global.sync();
    const kept = late.name < beam.name ? late.name : beam.name;
    for (const one of [node, late]) await expect.poll(() => one.global.whereis(atom('x'))?.node).toBe(kept);
    await expect.poll(() => beam.eval('node(global:whereis_name(x))')).toBe(`'${kept}'`);
    await expect.poll(() => beam.eval(messagesThere)).toBe('[global_name_conflict]');
    expect(late.isAlive(theirs)).toBe(true);
  });

  it('can be registered although the name server of one Erlang node does not answer', {
    tags: 'slow',
  }, async () => {
    count += 1;
    const options = { netTickTime: 1_600 };
    const flags = ['-kernel', 'net_ticktime', '2'];
    const [a, b, beam, other] = await Promise.all([
      lab.node(`a${count}_mute`, options),
      lab.node(`b${count}_mute`, options),
      lab.beam(`m${count}_mute`, { flags }),
      lab.beam(`n${count}_mute`, { flags }),
    ]);
    await a.connect(beam.name);
    await a.connect(other.name);
    await a.connect(b.name);
    for (const node of [a, b])
      await expect.poll(() => node.global.members().length, { timeout: 15_000 }).toBe(3);
    // The Beamish node ignores all five messages. Only four count as malformed: the cast `stop` counts as an unknown method.
    await beam.eval(`[gen_server:cast({global_name_server, '${a.name}'}, M) || M <- [stop, {exchange, 1}, {in_sync, x, y}]],
      [{global_name_server, '${a.name}'} ! M || M <- [stop, {lost_connection, 1, 2, 3, 4}]]`);
    await expect.poll(() => a.inspect().counters['global.ignored.malformed']).toBe(4);
    // The Erlang node does not answer in time, so `setLock` succeeds without it. When the node handles the request later, it must not keep
    // the lock.
    await beam.eval('sys:suspend(global_name_server)');
    const lock = tuple(atom('late'), 'us');
    expect(await a.global.setLock(lock, { nodes: [a.name, beam.name], retries: 0 })).toBe(true);
    await beam.eval('sys:resume(global_name_server)');
    await expect.poll(() => beam.eval('global:set_lock({late, them}, [node()], 0)')).toBe('true');
    await a.global.delLock(lock, { nodes: [a.name] });
    // The Erlang node stays connected, but its name server answers no call.
    await beam.eval('sys:suspend(global_name_server)');
    expect(await Promise.all([a.global.register('one', idle(a)), b.global.register('two', idle(b))])).toEqual(
      [true, true],
    );
    // Both Beamish nodes have disconnected from the silent node. So `other` disconnects from it too, and can register a name.
    // With OTP 23, `other` stays connected to the silent node, and would wait forever.
    const names = otpRelease() === 23 ? 2 : 3;
    if (names === 3)
      expect(
        await other.eval('global:register_name(three, spawn(fun() -> receive stop -> ok end end))'),
      ).toBe('yes');
    const givenUp = [a, b].map((node) => node.inspect().counters['global.given_up'] ?? 0);
    expect(Math.max(...givenUp)).toBeGreaterThan(0);
    for (const node of [a, b]) {
      expect(node.global.members()).not.toContain(beam.name);
      await expect.poll(() => node.global.registered().length).toBe(names);
    }
    await expect.poll(() => other.eval('length(global:registered_names())')).toBe(String(names));
  });

  it('belongs to one process again after a cluster was split and has joined again', async () => {
    count += 1;
    const [a, d, b, c] = await Promise.all([
      lab.node(`a${count}_split`),
      lab.node(`d${count}_split`),
      lab.beam(`b${count}_split`),
      lab.beam(`c${count}_split`),
    ]);
    const whole = async (): Promise<void> => {
      await expect.poll(() => a.global.members().length, { timeout: 15_000 }).toBe(3);
      await expect.poll(() => d.global.members().length, { timeout: 15_000 }).toBe(3);
      for (const beam of [b, c])
        await expect.poll(() => beam.eval('length(nodes())'), { timeout: 15_000 }).toBe('3');
      await Promise.all([a.global.sync(), d.global.sync(), b.eval('global:sync()'), c.eval('global:sync()')]);
    };
    const join = async (): Promise<void> => {
      await a.connect(b.name);
      await d.connect(c.name);
      await a.connect(d.name);
      await whole();
    };
    await join();
    for (let round = 0; round < 3; round++) {
      // The other nodes hear that these connections are lost, and disconnect from each other too.
      for (const name of [c.name, d.name]) a.disconnect(name);
      await expect.poll(() => a.global.members().includes(d.name), { timeout: 15_000 }).toBe(false);
      await expect.poll(() => d.global.members().includes(a.name), { timeout: 15_000 }).toBe(false);
      const name = `split ${round}`;
      await Promise.all([
        a.global.register(name, idle(a), { ifTaken: 'false' }),
        d.global.register(name, idle(d), { ifTaken: 'false' }),
      ]);
      await join();
      await expect.poll(() => d.global.whereis(name) === a.global.whereis(name)).toBe(true);
      const holder = a.global.whereis(name);
      expect(holder).toBeDefined();
      for (const beam of [b, c])
        await expect
          .poll(() => beam.eval(`node(global:whereis_name(<<"${name}">>))`))
          .toBe(`'${holder!.node}'`);
    }
  });
});
