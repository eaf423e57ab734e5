import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { platformEnv } from '../../src/core/platform/node/index.ts';
import { at, atom, Pid, startNode } from '../../src/index.ts';
import { type Beam, describeBeam, startBeam } from '../support/beam.ts';
import { naming } from '../support/messages.ts';
import { registerOld } from '../support/old-registration.ts';
import { freePort } from '../support/ports.ts';
import { inProcess, Lab, once } from './lab.ts';

describeBeam('connections with an Erlang node', () => {
  let lab: Lab;
  let beam: Beam;

  beforeAll(async () => {
    lab = await Lab.open();
    beam = await lab.beam('middle');
  });

  afterAll(() => lab?.close());

  describe('two nodes that connect to each other at the same time', () => {
    // The connection from the node with the greater name stays. `alpha` is smaller than the name of the Erlang node, `omega` is greater.
    it.each(['alpha', 'omega'])(
      'have one connection and lose no message in each of 150 attempts, if the Beamish node has the name %s',
      // This time limit only ends a test that hangs.
      { tags: 'slow', timeout: 600_000 },
      async (alive) => {
        const node = await lab.node(alive);
        await beam.eval(`
        register(sink_${alive}, spawn(fun F() ->
          receive {take, From} -> receive N when is_integer(N) -> From ! {got, N} end, F() end end))`);
        const got = await inProcess(node, async (self) => {
          self.register('sink');
          const received = new Set<unknown>();
          for (let round = 0; round < 150; round++) {
            // The pause differs from round to round, so that each node is sometimes the first to connect.
            const theirs = beam.eval(`{sink, '${node.name}'} ! ${round}, ok`);
            for (let turn = 0; turn < round % 10; turn++) await new Promise((next) => setImmediate(next));
            self.send(at(beam.name, `sink_${alive}`), round);
            const ours = node.connect(beam.name);
            await Promise.all([theirs, ours]);
            while (!received.has(round)) received.add(await self.receive());
            expect(node.inspect().connections).toHaveLength(1);
            const down = once(node, 'nodedown', beam.name);
            expect(await beam.eval(`sink_${alive} ! {take, self()}, receive {got, N} -> N end`)).toBe(
              String(round),
            );
            expect(await beam.eval(`length([N || N <- nodes(connected), N =:= '${node.name}'])`)).toBe('1');
            if (round % 2 === 0) node.disconnect(beam.name);
            else await beam.eval(`erlang:disconnect_node('${node.name}')`);
            await down;
            await beam.eval(
              `(fun F() -> case lists:member('${node.name}', nodes(connected)) of true -> timer:sleep(1), F(); false -> ok end end)()`,
            );
          }
          return [...received];
        });
        expect(got).toEqual(Array.from({ length: 150 }, (_, round) => round));
        expect(await beam.eval(`process_info(whereis(sink_${alive}), message_queue_len)`)).toBe(
          '{message_queue_len,0}',
        );
        await node.stop();
      },
    );
  });

  describe('dynamic node names', () => {
    it('a Beamish node gives a name to `erl -name undefined`', async () => {
      const node = await lab.node('giver');
      const nameless = await startBeam({
        name: 'undefined@127.0.0.1',
        cookie: lab.cookie,
        epmdPort: lab.epmdPort,
      });
      try {
        expect(await nameless.eval(`net_kernel:connect_node('${node.name}')`)).toBe('true');
        const name = (await nameless.eval('node()')).replace(/'/g, '');
        expect(name).toMatch(/^[0-9A-Z]+@127\.0\.0\.1$/);
        expect(node.nodes('hidden')).toEqual([name]);
        const creation = Number(await nameless.eval('erts_internal:get_creation()'));
        expect(node.inspect().connections).toMatchObject([{ name, creation }]);
        expect(await nameless.eval(`net_adm:ping('${node.name}')`)).toBe('pong');
        expect(await node.ping(name)).toBe('pong');
        const down = once(node, 'nodedown', name);
        await nameless.kill();
        await down;
      } finally {
        await nameless.kill();
      }
    });

    it('a Beamish node gets its name from an Erlang node, and loses it when the connection closes', async () => {
      const node = await startNode({
        namedBy: beam.name,
        env: { ...platformEnv(), log: { write: ({ message }) => lab.log.push(message) } },
        cookie: lab.cookie,
        epmd: { mode: 'external', port: lab.epmdPort },
      });
      try {
        expect(node.name).toMatch(/^[0-9A-Z]+@127\.0\.0\.1$/);
        // An Erlang node lists its peer only after it has sent the last message of the handshake.
        await expect.poll(() => beam.eval(`lists:member('${node.name}', nodes(hidden))`)).toBe('true');
        expect(await beam.eval(`net_adm:ping('${node.name}')`)).toBe('pong');
        const seen = await inProcess(node, (self) => self.request(at(beam.name, 'server'), atom('who')));
        expect(seen).toMatchObject({ node: node.name, creation: node.creation });
        const down = once(node, 'nodedown', beam.name);
        await beam.eval(`erlang:disconnect_node('${node.name}')`);
        await down;
        await expect(node.connect(beam.name)).rejects.toThrow(/has lost its name/);
      } finally {
        await node.stop();
      }
    });
  });

  describe('lists of allowed nodes', () => {
    it('a Beamish node gets an error if an Erlang node does not allow it', async () => {
      const strict = await lab.beam('strict');
      await strict.eval(`net_kernel:allow(['friend@127.0.0.1'])`);
      const [friend, other] = await Promise.all([lab.node('friend'), lab.node('other')]);
      await expect(other.connect(strict.name)).rejects.toThrow(/the peer does not accept the name/);
      expect(await friend.ping(strict.name)).toBe('pong');
    });

    it('an Erlang node cannot connect if the Beamish node does not allow it', async () => {
      const node = await lab.node('choosy', { allow: ['friend@127.0.0.1'] });
      expect(await beam.eval(`net_adm:ping('${node.name}')`)).toBe('pang');
      expect(lab.log.join('\n')).toMatch(
        naming('middle@127.0.0.1', 'name or the certificate', 'not allowed'),
      );
      await expect(node.connect(beam.name)).rejects.toThrow(/option allow/);
    });
  });

  it('nodes with a fixed port connect without a port mapper', async () => {
    const [nobody, port] = [await freePort(), await freePort()];
    const alone = await startBeam({
      name: 'alone@127.0.0.1',
      cookie: lab.cookie,
      epmdPort: nobody,
      flags: ['-erl_epmd_port', String(port)],
    });
    const host = '127.0.0.9';
    const node = await startNode({
      name: `ours@${host}`,
      cookie: lab.cookie,
      listen: { host, port },
      epmd: { mode: 'off', port: nobody, nodePort: port },
    });
    try {
      expect(await node.ping(alone.name)).toBe('pong');
      const down = once(node, 'nodedown', alone.name);
      node.disconnect(alone.name);
      await down;
      await alone.lost(node.name);
      expect(await alone.eval(`net_adm:ping('${node.name}')`)).toBe('pong');
    } finally {
      await node.stop();
      await alone.kill();
    }
  });

  it('nodes connect over IPv6 in both directions', async () => {
    const port = await freePort();
    const node = await startNode({
      name: 'ours@::1',
      cookie: lab.cookie,
      epmd: { mode: 'embedded', port },
      env: { ...platformEnv(), log: { write: ({ message }) => lab.log.push(message) } },
    });
    const six = await startBeam({
      name: 'six@::1',
      cookie: lab.cookie,
      epmdPort: port,
      listen: '{0,0,0,0,0,0,0,1}',
      flags: ['-proto_dist', 'inet6_tcp'],
    });
    try {
      expect(await node.ping(six.name)).toBe('pong');
      const down = once(node, 'nodedown', six.name);
      await six.eval(`erlang:disconnect_node('${node.name}')`);
      await down;
      expect(await six.eval(`net_adm:ping('${node.name}')`)).toBe('pong');
      expect(node.inspect().connections).toMatchObject([{ name: six.name, outgoing: false }]);
    } finally {
      await six.kill();
      await node.stop();
    }
  });

  it('a node that the port mapper lists with the old protocol version can still be reached', async () => {
    const port = await freePort();
    const old = await lab.node('vintage', {
      listen: { host: '127.0.0.1', port },
      epmd: { mode: 'off', port: lab.epmdPort },
    });
    const giveBack = await registerOld(lab.epmdPort, 'vintage', port);
    expect(await beam.eval(`net_adm:ping('${old.name}')`)).toBe('pong');
    const creation = Number(await beam.eval('erts_internal:get_creation()'));
    expect(old.inspect().connections).toMatchObject([{ name: beam.name, creation, outgoing: false }]);
    giveBack();
  });

  it('nodes() on an Erlang node lists a visible Beamish node, but no hidden node', async () => {
    const [seen, hidden] = await Promise.all([
      lab.node('seen', { hidden: false }),
      lab.node('unseen', { hidden: true }),
    ]);
    await Promise.all([seen.connect(beam.name), hidden.connect(beam.name)]);
    const listed = (name: string) =>
      beam.eval(`{lists:member('${name}', nodes()), lists:member('${name}', nodes(hidden))}`);
    expect(await listed(seen.name)).toBe('{true,false}');
    expect(await listed(hidden.name)).toBe('{false,true}');
    expect([seen.nodes(), hidden.nodes('hidden')]).toEqual([[beam.name], [beam.name]]);
    await Promise.all([seen.stop(), hidden.stop()]);
  });

  it('a node with a short name cannot connect to a node with a long name', async () => {
    const short = await startNode({
      name: 'short@localhost',
      listen: { host: '127.0.0.1' },
      cookie: lab.cookie,
      epmd: { mode: 'external', port: lab.epmdPort },
    });
    try {
      await expect(short.connect(beam.name)).rejects.toThrow(
        /middle@127.0.0.1 has a long name and this node/,
      );
      expect(await beam.eval(`net_adm:ping('${short.name}')`)).toBe('pang');
    } finally {
      await short.stop();
    }
  });

  describe('restarted nodes', () => {
    it('after a Beamish node has restarted, messages from Erlang to its old pids do not arrive', async () => {
      const first = await lab.node('restarted');
      const old = first.spawn(async (self) => void (await self.receive()));
      await beam.eval(
        'register(keeper, spawn(fun() -> receive P -> receive {give, To} -> To ! P end end end))',
      );
      await first.connect(beam.name);
      first.send(at(beam.name, 'keeper'), old);
      await first.stop();
      const second = await lab.node('restarted');
      const got: unknown[] = [];
      const fresh = second.spawn(async (self) => {
        for await (const message of self) got.push(message);
      });
      expect([fresh.id, fresh.serial]).toEqual([old.id, old.serial]);
      await second.connect(beam.name);
      const outcome = await beam.eval(`
        keeper ! {give, self()}, Old = receive P when is_pid(P) -> P end,
        process_flag(trap_exit, true),
        Old ! hello, exit(Old, kill), Old ! again,
        Ref = monitor(process, Old), link(Old),
        D = receive {'DOWN', Ref, process, Old, R} -> R end,
        L = receive {'EXIT', Old, R2} -> R2 end,
        {D, L}`);
      expect(outcome).toBe('{noproc,noproc}');
      expect(await beam.eval(`net_adm:ping('${second.name}')`)).toBe('pong');
      expect(second.isAlive(fresh)).toBe(true);
      expect(got).toEqual([]);
    });

    it('after an Erlang node has restarted, calls and links to its old pids fail with noproc', async () => {
      const node = await lab.node('watcher');
      const first = await lab.beam('killed');
      await node.connect(first.name);
      const old = await inProcess(node, async (self) => {
        self.register('sink');
        await first.eval(`{sink, '${node.name}'} ! whereis(server), ok`);
        return self.receive((message): message is Pid => message instanceof Pid);
      });
      const down = once(node, 'nodedown', first.name);
      await first.kill();
      await down;
      const second = await lab.beam('killed');
      await node.connect(second.name);
      await expect(node.request(old, atom('who'))).rejects.toMatchObject({ reason: atom('noproc') });
      const exit = await inProcess(node, async (self) => {
        self.trapExit = true;
        self.link(old);
        return self.receive();
      });
      expect(exit).toMatchObject({ pid: old, reason: atom('noproc') });
    });
  });
});
