import { createHash } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { platformEnv } from '../../src/core/platform/node/index.ts';
import {
  type Atom,
  at,
  atom,
  type Env,
  type Node,
  type Pid,
  type Self,
  type Tuple,
  tuple,
} from '../../src/index.ts';
import { type Beam, describeBeam, otpRelease } from '../support/beam.ts';
import { expectSmallCallsToPass } from '../support/small-calls.ts';
import { inProcess, Lab, once } from './lab.ts';

const MB = 1024 * 1024;
const md5 = (data: Uint8Array): string => createHash('md5').update(data).digest('hex');

/** Returns bytes that are not valid UTF-8. */
function blob(length: number, seed: number): Uint8Array {
  const data = new Uint8Array(length);
  for (let i = 0, x = seed + 1; i < length; i++) {
    x = (x * 1103515245 + 12345) & 0x7fffffff;
    data[i] = x >> 16;
  }
  data[0] = 255;
  return data;
}

function watched(onBytes: (count: number) => void): Env {
  const env = platformEnv();
  return {
    ...env,
    log: { write: () => {} },
    streams: {
      listen: env.streams.listen,
      connect: async (options) => {
        const stream = await env.streams.connect(options);
        const start = stream.start.bind(stream);
        stream.start = (handlers) =>
          start({
            ...handlers,
            data: (chunk, isOwn) => {
              onBytes(chunk.length);
              handlers.data(chunk, isOwn);
            },
          });
        return stream;
      },
    },
  };
}

describeBeam('large messages', () => {
  let lab: Lab;
  let beam: Beam;
  let node: Node;

  beforeAll(async () => {
    lab = await Lab.open();
    [beam, node] = await Promise.all([lab.beam('beam'), lab.node('ours', { binaries: 'bytes' })]);
    // Answers {Pid, Key, Binary} with {Key, MD5, Size}.
    await beam.eval(`
      Sum = fun F() -> receive {From, Key, Bin} -> From ! {Key, erlang:md5(Bin), byte_size(Bin)}, F() end end,
      register(sum, spawn(Sum))`);
    await node.connect(beam.name);
  });

  afterAll(() => lab?.close());

  const smallCall = () => node.call(at(beam.name, 'server'), 'get');

  it('of 100 MB to an Erlang node do not block small calls', { tags: 'slow' }, async () => {
    const data = blob(100 * MB, 1);
    const sum = md5(data);
    await beam.eval(`register(scales, spawn(fun F() ->
      receive {From, Bin} -> From ! byte_size(Bin), From ! erlang:md5(Bin), F() end end))`);
    await expectSmallCallsToPass(smallCall, async () => {
      let came = (): void => {};
      const arrival = new Promise<void>((resolve) => {
        came = resolve;
      });
      const answer = inProcess(node, async (self) => {
        self.send(at(beam.name, 'scales'), tuple(self.pid, data));
        const size = await self.receive<number>({ timeout: 60_000 });
        came();
        return [size, await self.receive<Uint8Array>({ timeout: 60_000 })] as const;
      });
      await Promise.race([arrival, answer]);
      return async () => {
        const [size, digest] = await answer;
        expect(size).toBe(100 * MB);
        expect(Buffer.from(digest).toString('hex')).toBe(sum);
      };
    });
  });

  it('of 100 MB from an Erlang node do not block small calls', { tags: 'slow' }, async () => {
    const sum = await beam.eval(`
      Bin = binary:copy(<<255, 254, (crypto:strong_rand_bytes(1048574))/binary>>, 100),
      register(thrower, spawn(fun F() -> receive {throw_to, Pid} -> Pid ! Bin, F() end end)),
      lists:flatten([io_lib:format("~2.16.0b", [Byte]) || <<Byte>> <= erlang:md5(Bin)])`);
    await expectSmallCallsToPass(smallCall, async () => {
      const data = await inProcess(node, async (self) => {
        self.send(at(beam.name, 'thrower'), tuple(atom('throw_to'), self.pid));
        return self.receive<Uint8Array>({ timeout: 60_000 });
      });
      return () => expect(`"${md5(data)}"`).toBe(sum);
    });
  });

  it('of many processes arrive complete at an Erlang node, and those of one process arrive in order', async () => {
    const SENDERS = 8;
    const ROUNDS = 5;
    await Promise.all(
      Array.from({ length: SENDERS }, (_, i) =>
        inProcess(node, async (self: Self) => {
          const sums: string[] = [];
          for (let round = 0; round < ROUNDS; round++) {
            const data = blob(70_000 + 150_000 * i + 11 * round, i * 100 + round);
            sums.push(md5(data));
            self.send(at(beam.name, 'sum'), tuple(self.pid, round, data));
            self.send(at(beam.name, 'sum'), tuple(self.pid, atom(`small${round}`), blob(10, round)));
          }
          for (let round = 0; round < ROUNDS; round++) {
            const big = await self.receive<Tuple>({ timeout: 20_000 });
            expect([big.at(0), Buffer.from(big.at(1) as Uint8Array).toString('hex')]).toEqual([
              round,
              sums[round],
            ]);
            const small = await self.receive<Tuple>({ timeout: 20_000 });
            expect(small.at(0)).toBe(atom(`small${round}`));
          }
        }),
      ),
    );
  });

  it('of many Erlang processes arrive complete at a Beamish node, and those of one process arrive in order', async () => {
    const SENDERS = 8;
    const ROUNDS = 5;
    const received = inProcess(node, async (self) => {
      self.register('collector');
      const next = new Map<Pid, number>();
      for (let count = 0; count < SENDERS * ROUNDS; count++) {
        const [from, round, sum, data] = (
          await self.receive<Tuple<[Pid, number, Uint8Array, Uint8Array]>>({ timeout: 20_000 })
        ).elements;
        expect(round).toBe(next.get(from) ?? 0);
        next.set(from, round + 1);
        expect(Buffer.from(sum).toString('hex')).toBe(md5(data));
      }
      return next.size;
    });
    await beam.eval(`
      Bins = [{R, <<255, (crypto:strong_rand_bytes(70000 + 200000 * R))/binary>>} || R <- lists:seq(0, ${ROUNDS - 1})],
      [spawn(fun() ->
        [{collector, '${node.name}'} ! {self(), R, erlang:md5(B), B} || {R, B} <- Bins]
      end) || _ <- lists:seq(1, ${SENDERS})], ok`);
    expect(await received).toBe(SENDERS);
  });

  it('are dropped if the sending node is killed before it has sent all of their bytes', async () => {
    const victim = await lab.beam('victim');
    let bytesIn = 0;
    let halfway = (): void => {};
    const reached = new Promise<void>((resolve) => {
      halfway = resolve;
    });
    const env = watched((count) => {
      bytesIn += count;
      if (bytesIn > 5 * MB) halfway();
    });
    const other = await lab.node('other', { env });
    await other.connect(victim.name);
    let messages = 0;
    other.spawn(
      async (self: Self) => {
        for await (const _ of self) messages++;
      },
      [],
      { name: 'sink' },
    );
    const down = once(other, 'nodedown', victim.name);
    const sending = victim
      .eval(`{sink, '${other.name}'} ! binary:copy(<<255>>, ${100 * MB}), ok`)
      .catch(() => {});
    await reached;
    await victim.kill();
    await down;
    await sending;
    expect(bytesIn).toBeLessThan(100 * MB);
    expect(messages).toBe(0);
    expect(await other.ping(beam.name)).toBe('pong');
  });

  it('are dropped if the receiver disconnects before all of their bytes have arrived, and the next connection works', async () => {
    const speaker = await lab.beam('speaker');
    let bytesIn = 0;
    let halfway = (): void => {};
    const env = watched((count) => {
      bytesIn += count;
      if (bytesIn > 5 * MB) halfway();
    });
    const other = await lab.node('parting', { env });
    await other.connect(speaker.name);
    const received = inProcess(other, async (self) => {
      self.register('sink');
      return self.receive({ timeout: 60_000 });
    });
    const down = once(other, 'nodedown', speaker.name);
    halfway = () => other.disconnect(speaker.name);
    const sending = speaker.eval(`{sink, '${other.name}'} ! binary:copy(<<255>>, ${100 * MB}), ok`);
    await down;
    expect(bytesIn).toBeLessThan(100 * MB);
    expect(await sending).toBe('ok');
    expect(await speaker.eval(`net_adm:ping('${other.name}')`)).toBe('pong');
    await speaker.eval(`{sink, '${other.name}'} ! {after_it, binary:copy(<<1>>, 200000)}`);
    const first = (await received) as Tuple<[Atom, string]>;
    expect([first.at(0), first.at(1)?.length]).toEqual([atom('after_it'), 200_000]);
  });

  it('do not break the connection if the Erlang processes that send them are killed', {
    tags: 'slow',
  }, async () => {
    const COUNT = 8;
    const size = 12 * MB;
    const rest = md5(new Uint8Array(size).fill(255));
    // Since OTP 25, a killed process first sends the rest of its message. On OTP 23 the rest never arrives.
    const isComplete = otpRelease() !== 23;
    // This limit allows the incomplete messages of all killed senders, and one more message.
    const limits = { fragmentedMessages: COUNT + 1, fragmentedBytes: 128 * MB };
    const receiver = await lab.node('receiver', { limits, binaries: 'bytes' });
    await receiver.connect(beam.name);
    const downs: string[] = [];
    receiver.on('nodedown', (_, reason) => downs.push(reason));
    const got: string[] = [];
    let steady = 0;
    receiver.spawn(
      async (self: Self) => {
        for await (const message of self) {
          const [from, data] = (message as Tuple<[Atom, Uint8Array]>).elements;
          if (from === atom('steady')) steady++;
          else got.push(md5(data));
        }
      },
      [],
      { name: 'sink' },
    );
    let unfinished = 0;
    for (let round = 0; round < 3; round++) {
      // `Behind` lists the killed senders that had already sent their whole message.
      await beam.eval(`register(judge, spawn(fun() ->
        timer:sleep(50),
        Judge = self(),
        Bin = binary:copy(<<255>>, ${size}),
        Senders = [spawn_monitor(fun() -> {sink, '${receiver.name}'} ! {victim, Bin}, Judge ! {behind, self()},
          receive never -> ok end end) || _ <- lists:seq(1, ${COUNT})],
        timer:sleep(250),
        [exit(Pid, kill) || {Pid, _} <- Senders],
        Reasons = [receive {'DOWN', Ref, process, _, Reason} -> Reason end || {_, Ref} <- Senders],
        Behind = [Pid || {Pid, _} <- Senders, receive {behind, Pid} -> true after 0 -> false end],
        receive {ask, From} -> From ! {lists:usort(Reasons), length(Behind)} end end)), ok`);
      // The Beamish node reads nothing for a while, so that the senders have to wait.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
      const behind = await beam.eval(
        'judge ! {ask, self()}, receive {[killed], N} -> N after 20000 -> late end',
      );
      expect(behind).toMatch(/^\d$/);
      unfinished += COUNT - Number(behind);
      // Later messages must arrive although the messages of the killed senders may be incomplete.
      steady = 0;
      await beam.eval(`spawn(fun() -> Bin = binary:copy(<<255>>, ${size}),
        [{sink, '${receiver.name}'} ! {steady, Bin} || _ <- lists:seq(1, 7)] end), ok`);
      // The rest of a killed sender's message may come last. In the next round, it would exceed the limit.
      const isOver = () => steady === 7 && (!isComplete || got.length === (round + 1) * COUNT);
      await expect.poll(() => isOver() || downs.length > 0).toBe(true);
      expect(downs, lab.log.join('\n')).toEqual([]);
    }
    expect(unfinished).toBeGreaterThan(0);
    if (isComplete) expect(got).toHaveLength(3 * COUNT);
    expect(new Set(got).size === 0 || (new Set(got).size === 1 && got[0] === rest)).toBe(true);
    expect(await receiver.ping(beam.name)).toBe('pong');
    expect(downs).toEqual([]);
  });
});
