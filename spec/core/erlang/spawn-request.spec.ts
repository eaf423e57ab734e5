import { describe, expect, it } from 'vitest';
import {
  actor,
  atom,
  Down,
  EncodeError,
  Exit,
  ExitError,
  mfa,
  NameTakenError,
  NotSpawnableError,
  OptionsError,
  type Pid,
  type Self,
} from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';

const nodes = useNodes();

const Counter = actor('counter', (_self, start: number) => {
  let n = start;
  return { get: () => n, add: (by: number) => (n += by) };
});
const Parented = actor('parented', (self) => {
  self.trapExit = true;
  return {};
});
const Named = actor('named', (self) => {
  const name = ['nil', 'one', 'two'].find((each) => self.whereis(each) === self.pid);
  return { atStart: () => name };
});
const Brief = actor('brief', (self) => self.exit('brief'));
const actors = [Counter, Parented, Brief];

function within<T>(node: { spawn(body: (self: Self) => unknown): Pid }, body: (self: Self) => Promise<T>) {
  return new Promise<T>((resolve, reject) => {
    node.spawn((self) => body(self).then(resolve, reject));
  });
}

describe('spawnOn', () => {
  it('spawnOn starts an actor that the other node lists in its option actors', async () => {
    const [a, b] = await nodes.pair({ actors });
    const pid = await a.spawnOn(b.name, Counter, [40]);
    expect(pid.node).toBe(b.name);
    expect(await a.call(pid, 'add', 2)).toBe(42);
    const own = await a.spawnOn(a.name, Counter, [1]);
    expect(own.node).toBe(a.name);
  });

  it.each(['text', 'bytes'] as const)(
    'spawnOn gives a process its name before the process runs, and refuses a name that is taken (binaries: %s)',
    async (binaries) => {
      const [a, b] = await nodes.pair({ actors: [...actors, Named], binaries });
      for (const where of [a.name, b.name]) {
        expect(await a.call(await a.spawnOn(where, Named, [], { name: 'nil' }), 'atStart')).toBe('nil');
        const again = a.spawnOn(where, Named, [], { name: 'nil' });
        await expect(again).rejects.toMatchObject({ code: 'NameTakenError', taken: 'nil' });
        const names = await within(a, async (self) => {
          const one = await self.spawnOn(where, Named, [], { name: 'one', link: true });
          const [two] = await self.spawnMonitorOn(where, Named, [], { name: 'two' });
          await expect(self.spawnOn(where, Named, [], { name: 'two' })).rejects.toThrow(NameTakenError);
          return [await self.call(one, 'atStart'), await self.call(two, 'atStart')];
        });
        expect(names).toEqual(['one', 'two']);
      }
    },
  );

  it('a node refuses to spawn an actor that its option actors does not list', async () => {
    const [a, b] = await nodes.pair({ actors: [] });
    const refused = a.spawnOn(b.name, Counter, [1]);
    await expect(refused).rejects.toThrow(NotSpawnableError);
    await expect(refused).rejects.toThrow(/counter:start\/1 \(undef\): .*`actors`/);
    // No new process may remain. The poll is needed because a node has a few more processes while it exchanges global names.
    await expect.poll(() => b.inspect().processes - a.inspect().processes).toBe(0);
  });

  it('spawnOn rejects if the arguments cannot be encoded, and later calls of spawnOn work', async () => {
    const Any = actor('counter', (_self, _value: unknown) => ({}));
    const [a, b] = await nodes.pair({ actors });
    await expect(a.spawnOn(b.name, Any, [() => {}])).rejects.toThrow(EncodeError);
    await expect(a.spawnOn(b.name, Any, [1])).resolves.toMatchObject({ node: b.name });
  });

  it('spawnOn rejects with the reason of its signal when the signal is aborted', async () => {
    const [a, b] = await nodes.pair({ actors });
    await a.connect(b.name);
    const abort = new AbortController();
    const spawning = a.spawnOn(b.name, Counter, [1], { signal: abort.signal });
    abort.abort(new OptionsError('test', 'no longer wanted'));
    await expect(spawning).rejects.toThrow('no longer wanted');
  });

  it("a linked process and its parent get each other's exit signals", async () => {
    const [a, b] = await nodes.pair({ actors });
    const exit = await within(a, async (self) => {
      self.trapExit = true;
      const pid = await self.spawnOn(b.name, Counter, [1], { link: true });
      b.exit(pid, 'enough');
      return { pid, exit: await self.receive((message) => message instanceof Exit) };
    });
    expect(exit.exit).toMatchObject({ pid: exit.pid, reason: 'enough' });
    let child: Pid | undefined;
    await within(a, async (self) => {
      child = (await self.spawnOn(b.name, Counter, [1], { link: true })) as Pid;
      // The exit signal ends the linked child too.
      queueMicrotask(() => a.exit(self.pid, atom('gone')));
    });
    const down = await within(b, (self) => {
      self.monitor(child!);
      return self.receive();
    });
    expect(down).toBeInstanceOf(Down);
  });

  it('a linked child that traps exits ends when its parent ends', async () => {
    const [a, b] = await nodes.pair({ actors });
    let resolvePid!: (pid: Pid) => void;
    const child = new Promise<Pid>((resolve) => {
      resolvePid = resolve;
    });
    const parent = a.spawn(async (self) => {
      resolvePid((await self.spawnOn(b.name, Parented, [], { link: true })) as Pid);
      await self.receive();
    });
    const pid = await child;
    const down = within(b, (self) => {
      self.monitor(pid);
      return self.receive<Down>();
    });
    a.exit(parent, atom('gone'));
    expect(await down).toMatchObject({ reason: atom('gone') });
  });

  it('spawnMonitorOn returns the reference of the monitor', async () => {
    const [a, b] = await nodes.pair({ actors });
    const [received, quiet] = await within(a, async (self) => {
      const [pid, ref] = await self.spawnMonitorOn(b.name, Counter, [1]);
      const [other, otherRef] = await self.spawnMonitorOn(b.name, Counter, [1]);
      expect(self.demonitor(otherRef)).toBe(true);
      for (const each of [other, pid]) b.exit(each, 'enough');
      const down = await self.receive<Down>();
      expect([down.pid, down.ref.key, down.reason]).toEqual([pid, ref.key, 'enough']);
      const [own, ownRef] = await self.spawnMonitorOn(a.name, Counter, [1]);
      a.exit(own, 'mine');
      const last = await self.receive<Down>();
      return [
        [last.pid === own, last.ref === ownRef, last.reason],
        await self.receive({ timeout: 0 }).catch(() => 'quiet'),
      ];
    });
    expect(received).toEqual([true, true, 'mine']);
    expect(quiet).toBe('quiet');
  });

  it('with the option monitor, the parent gets a Down message when its child ends', async () => {
    const [a, b] = await nodes.pair({ actors });
    const down = await within(a, async (self) => {
      const pid = await self.spawnOn(b.name, Counter, [1], { monitor: true });
      b.exit(pid, 'enough');
      return { pid, down: await self.receive<Down>() };
    });
    expect(down.down).toBeInstanceOf(Down);
    expect(down.down).toMatchObject({ pid: down.pid, reason: 'enough' });
  });

  it('the parent gets the exit signal and the Down message even if its child ends at once', async () => {
    const [a, b] = await nodes.pair({ actors });
    const received = await within(a, async (self) => {
      self.trapExit = true;
      await self.spawnOn(b.name, Brief, [], { link: true, monitor: true });
      return [await self.receive<Exit | Down>(), await self.receive<Exit | Down>()];
    });
    expect(received.map((message) => message.constructor)).toEqual(expect.arrayContaining([Exit, Down]));
    expect(received.map(({ reason }) => reason)).toEqual(['brief', 'brief']);
  });

  it('a spawn of an unknown function starts a process that ends with the reason undef, as in OTP', async () => {
    const [a, b] = await nodes.pair({ actors });
    const down = await within(a, async (self) => {
      await self.spawnOn(b.name, mfa('nowhere', 'to_be_found', [1]), [], { monitor: true });
      return self.receive<Down>();
    });
    expect(down.reason).toMatchObject({ elements: [atom('undef'), expect.anything()] });
  });

  it('self.spawnOn rejects after the process of self has ended', async () => {
    const [a, b] = await nodes.pair({ actors });
    let late!: Self;
    await within(a, async (self) => {
      late = self;
    });
    await expect(late.spawnOn(b.name, Counter, [1])).rejects.toThrow(ExitError);
  });
});
