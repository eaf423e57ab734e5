/** Tests calls between nodes on real connections. `spec/core/process/calls.spec.ts` tests the rules of calls without a network. */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { internPid } from '../../../src/core/term/identifiers.ts';
import { Capability } from '../../../src/core/wire/handshake/messages.ts';
import {
  actor,
  at,
  atom,
  type Deferred,
  decodeTerm,
  globalName,
  type Node,
  type Pid,
  Ref,
  type Self,
  type Tuple,
  tuple,
} from '../../../src/index.ts';
import { once, useNodes } from '../../support/nodes.ts';
import { frame, RawPeer } from '../../support/raw-peer.ts';

const nodes = useNodes();

const Server = actor('server', (self) => {
  let waiting: Deferred<string> | undefined;
  return {
    add: (n: number) => n + 1,
    length: (bytes: Uint8Array) => bytes.length,
    bytes: (length: number) => new Uint8Array(length),
    never: () => new Promise<string>(() => {}),
    later: () => {
      waiting = self.deferReply<string>();
      return waiting;
    },
    finish: () => waiting?.reply('at last'),
    crash: async (reason: string) => {
      await new Promise(setImmediate);
      self.exit(atom(reason));
    },
    unsendable: () => () => 1,
  };
});

describe('a call between two nodes', () => {
  let here: Node;
  let there: Node;
  let server: Pid<typeof Server>;
  beforeEach(async () => {
    [here, there] = await nodes.pair({ exports: { erlang: true } });
    server = there.spawn(Server, [], { name: 'server' });
    await here.connect(there.name);
  });

  async function noMonitors(): Promise<void> {
    const args = [server, atom('monitored_by')];
    const watchers = async () => {
      const info = await there.rpc<Tuple>(there.name, 'erlang', 'process_info', args);
      return info.at(1) as Pid[];
    };
    await vi.waitUntil(async () => (await watchers()).every(({ node }) => node !== here.name));
  }

  it('returns its result, whatever its size, and leaves no monitor', async () => {
    const client = here.client(server);
    const MIB = 1024 * 1024;
    expect(await Promise.all([1, 2, 3].map((n) => client.add(n)))).toEqual([2, 3, 4]);
    expect(await client.length(new Uint8Array(3 * MIB))).toBe(3 * MIB);
    expect((await client.bytes(2 * MIB)).length).toBe(2 * MIB);
    const answer = client.later();
    await client.finish();
    expect(await answer).toBe('at last');
    await noMonitors();
  });

  it('fails with the exit reason of the called process, even if the call still waits in the mailbox', async () => {
    const client = here.client(at<typeof Server>(there.name, 'server'));
    const calls = [client.crash('boom'), client.add(1), client.add(2)];
    for (const call of calls) call.catch(() => undefined);
    for (const call of calls) await expect(call).rejects.toMatchObject({ reason: atom('boom') });
    await expect(client.add(1)).rejects.toMatchObject({ reason: atom('noproc') });
    await expect(here.call(server, 'add', 1)).rejects.toMatchObject({ reason: atom('noproc') });
  });

  it('fails when the connection is lost', async () => {
    const call = here.call(server, 'later');
    const failed = expect(call).rejects.toMatchObject({ reason: atom('noconnection') });
    expect(await here.call(server, 'add', 1)).toBe(2);
    there.disconnect(here.name);
    await failed;
  });

  it('leaves no monitor after it was aborted or timed out', async () => {
    const controller = new AbortController();
    const aborted = here.client(server, { signal: controller.signal }).later();
    controller.abort(new Error('enough'));
    await expect(aborted).rejects.toThrow('enough');
    await expect(here.client(server, { timeout: 1 }).never()).rejects.toThrow('within 1 ms');
    await noMonitors();
  });

  it('fails if its result cannot be encoded, and later calls succeed', async () => {
    await expect(here.call(server, 'unsendable')).rejects.toThrow('cannot');
    expect(await here.call(server, 'add', 1)).toBe(2);
    await noMonitors();
  });

  it('can go to a global name, and the receiver can pass the call on to another process', async () => {
    const relay = there.spawn(async (self: Self) => {
      for await (const message of self) self.send(server, message);
    }, []);
    await there.global.register('the relay', relay);
    await here.global.sync();
    const answers = new Promise((resolve, reject) => {
      here.spawn(async (self: Self) => {
        self.call(globalName<typeof Server>('the relay'), 'add', 1).then(resolve, reject);
        await self.receive();
      }, []);
    });
    expect(await answers).toBe(2);
  });
});

describe('a peer', () => {
  const PEER = 'peer@127.0.0.1';
  const theirs = internPid(PEER, 9, 0, 77);
  const ref = new Ref(PEER, 77, [1, 0, 0xca11]);

  /** Returns a node, a peer that is connected to it, and a function that reads the next control tuple that the peer gets. */
  async function connect(capabilities: number): Promise<[Node, RawPeer, () => Promise<unknown[]>]> {
    const node = await nodes.start({ registry: false });
    const up = once(node, 'nodeup', PEER);
    const options = { name: PEER, to: node.name, cookie: nodes.cookie, capabilities };
    const peer = await RawPeer.call(node.port!, options);
    nodes.atEnd(() => peer.close());
    await up;
    const control = async (): Promise<unknown[]> => {
      for (;;) {
        const got = await peer.frame(4);
        if (got === undefined) throw new Error('the node has closed the connection');
        // An empty frame is a tick, which only keeps the connection alive.
        if (got.length > 0) return [...(decodeTerm(got.subarray(1)) as Tuple)];
      }
    };
    return [node, peer, control];
  }

  it('that supports the control messages for calls gets one frame for each call, and sends one frame back', async () => {
    const [node, peer, control] = await connect(Capability.CALLS);
    for (const value of ['first', 'second']) {
      const call = node.call(theirs, 'get');
      const [operation, , to, tag] = await control();
      expect([operation, to]).toEqual([200, theirs]);
      peer.write(frame(tuple(201, tag), value));
      expect(await call).toBe(value);
    }
  });

  it('of an earlier version gets a monitor, a message and a demonitor for each call', async () => {
    const [node, peer, control] = await connect(0);
    const call = node.call(theirs, 'get');
    const [monitor, from, , tag] = await control();
    const [send] = await control();
    peer.write(frame(tuple(22, theirs, from), tuple(tag, 'value')));
    expect(await call).toBe('value');
    const [demonitor] = await control();
    expect([monitor, send, demonitor]).toEqual([19, 22, 20]);
  });

  it('gets the result of its call, or the reason if the process crashes or does not exist', async () => {
    const [node, peer, control] = await connect(Capability.CALLS);
    node.spawn(Server, [], { name: 'server' });
    const call = (name: string, request: unknown) =>
      peer.write(frame(tuple(200, theirs, atom(name), ref), request));
    call('server', tuple(atom('add'), 1));
    expect(await control()).toEqual([201, ref]);
    call('server', tuple(atom('crash'), 'boom'));
    expect(await control()).toEqual([28, atom('server'), theirs, ref]);
    call('nobody', atom('get'));
    expect(await control()).toEqual([28, atom('nobody'), theirs, ref]);
  });
});
