import { describe, expectTypeOf, it } from 'vitest';
import { actor } from '../../../src/core/actor/actor.ts';
import type { ActorSelf } from '../../../src/core/actor/actor-self.ts';
import { type ChildSpec, child } from '../../../src/core/actor/child.ts';
import { supervisor } from '../../../src/core/actor/supervisor.ts';
import { at, type Destination, type Global, global, mfa } from '../../../src/core/process/destination.ts';
import type { Self } from '../../../src/core/process/self.ts';
import type { Client, MethodName } from '../../../src/core/process/types.ts';
import type { Pid, Ref } from '../../../src/core/term/identifiers.ts';
import type { Node } from '../../../src/index.ts';

/*
 * These tests check types: the compiler must report an error in each line after `@ts-expect-error`. The calls are never run.
 */

const Counter = actor('counter', (self, start: number) => {
  let n = start;
  return {
    get: () => n,
    add: (by: number) => {
      n += by;
      return n;
    },
    load: async (key: string) => ({ key }),
    wait: () => self.deferReply<boolean>(),
    label: 'not a method',
  };
});
const Silent = actor('silent', (self: ActorSelf) => {
  self.onMessage(() => {});
});
const Late = actor('late', async () => ({ get: () => 1 }));

// Users write `declare module 'beamish'`, which means the same file. So this line does not name destination.ts, which contains the
// interface: TypeScript does not merge declarations that name a module by two paths.
declare module '../../../src/index.ts' {
  interface GlobalNames {
    tally: typeof Counter;
  }
}

interface Server {
  add(by: number): number;
  render(view: string, options?: { readonly wide: boolean }): Promise<string>;
}

const neverNode = (_run: (node: Node, pid: Pid<typeof Counter>) => void): void => {};
const never = (_run: (self: Self, pid: Pid<typeof Counter>) => void): void => {};

describe('types of actors', () => {
  it('the public methods of a class are methods of its actor', () => {
    class Base {
      label(): string {
        return '';
      }
    }
    class Stock extends Base {
      #count = 0;
      add(by: number): number {
        this.#count += by;
        return this.#count;
      }
      private reset(): void {
        this.#count = 0;
      }
      get size(): number {
        this.reset();
        return 0;
      }
    }
    const Shop = actor('shop', (_self, _name: string) => new Stock());
    neverNode((node) => {
      const client = node.client(Shop, node.spawn(Shop, ['a']));
      expectTypeOf(client.add(1)).toEqualTypeOf<Promise<number>>();
      expectTypeOf(client.label()).toEqualTypeOf<Promise<string>>();
      expectTypeOf<keyof typeof client>().toEqualTypeOf<'add' | 'label'>();
    });
  });

  it('a child without arguments needs no array', () => {
    expectTypeOf(child(Silent)).toEqualTypeOf(child(Silent, []));
    // @ts-expect-error the argument is missing
    never(() => child(Counter));
  });

  it('calls check the method, its arguments and its result', () => {
    never((self, pid) => {
      expectTypeOf(self.call(pid, 'get')).toEqualTypeOf<Promise<number>>();
      expectTypeOf(self.call(pid, 'add', 1)).toEqualTypeOf<Promise<number>>();
      expectTypeOf(self.call(pid, 'load', 'k')).toEqualTypeOf<Promise<{ key: string }>>();
      expectTypeOf(self.call(pid, 'wait')).toEqualTypeOf<Promise<boolean>>();
      // @ts-expect-error no such method
      void self.call(pid, 'sub', 1);
      // @ts-expect-error not a method
      void self.call(pid, 'label');
      // @ts-expect-error wrong argument
      void self.call(pid, 'add', '1');
      // @ts-expect-error missing argument
      void self.call(pid, 'add');
      // @ts-expect-error too many arguments
      void self.call(pid, 'get', 1);
      // @ts-expect-error wrong result
      const text: Promise<string> = self.call(pid, 'get');
      void text;
      self.cast(pid, 'add', 1);
      // @ts-expect-error wrong argument
      self.cast(pid, 'add', '1');
      // @ts-expect-error no such method
      self.cast(pid, 'sub');
    });
    expectTypeOf<MethodName<typeof Counter>>().toEqualTypeOf<'get' | 'add' | 'load' | 'wait'>();
    expectTypeOf<MethodName<typeof Late>>().toEqualTypeOf<'get'>();
    expectTypeOf<MethodName<typeof Silent>>().toEqualTypeOf<never>();
  });

  it('clients have the methods of the actor', () => {
    never((self, pid) => {
      const client = self.client(pid);
      expectTypeOf(client).toEqualTypeOf<Client<typeof Counter>>();
      expectTypeOf(client.add(1)).toEqualTypeOf<Promise<number>>();
      expectTypeOf(self.client(Counter, 'counter', { timeout: 1 }).load('k')).toEqualTypeOf<
        Promise<{ key: string }>
      >();
      void self.client(Counter, global('tally')).get();
      // @ts-expect-error no such method
      void client.sub;
      // @ts-expect-error wrong argument
      void client.add('1');
      // @ts-expect-error another actor's pid
      void self.client(Late, pid);
    });
  });

  it('optional methods stay on a client', () => {
    interface Plugin {
      reset?(to: number): string;
      label?: string;
      none?: undefined;
    }
    const Plugged = actor('plugged', (): Plugin => ({}));
    neverNode((node) => {
      const pid = node.spawn(Plugged);
      expectTypeOf(node.client(pid).reset).toEqualTypeOf<(to: number) => Promise<string>>();
      expectTypeOf(node.call(pid, 'reset', 1)).toEqualTypeOf<Promise<string>>();
      // @ts-expect-error wrong argument
      node.cast(pid, 'reset', '1');
    });
    expectTypeOf<keyof Client<Plugin>>().toEqualTypeOf<'reset'>();
  });

  it('a global name that the user has declared has the type of its actor', () => {
    neverNode((node) => {
      expectTypeOf(node.global.whereis('tally')).toEqualTypeOf<Pid<typeof Counter> | undefined>();
      expectTypeOf(node.global.whenRegistered('tally', { timeout: 1 })).toEqualTypeOf<
        Promise<Pid<typeof Counter>>
      >();
      expectTypeOf(node.global.whereis('other')).toEqualTypeOf<Pid<unknown> | undefined>();
      expectTypeOf(node.global.whereis<typeof Late>(42)).toEqualTypeOf<Pid<typeof Late> | undefined>();
    });
  });

  it('spawn checks the arguments of the setup function', () => {
    never((self) => {
      expectTypeOf(self.spawn(Counter, [1])).toEqualTypeOf<Pid<typeof Counter>>();
      expectTypeOf(self.spawn(Silent)).toEqualTypeOf<Pid<typeof Silent>>();
      expectTypeOf(self.spawn(Late, [], { name: 'late', link: true })).toEqualTypeOf<Pid<typeof Late>>();
      expectTypeOf(self.spawn(async (inner) => inner.receive())).toEqualTypeOf<Pid<unknown>>();
      expectTypeOf(self.spawnMonitor(Counter, [1])).toEqualTypeOf<[pid: Pid<typeof Counter>, ref: Ref]>();
      expectTypeOf(self.spawnMonitor(async (inner) => inner.receive())).toEqualTypeOf<
        [pid: Pid<unknown>, ref: Ref]
      >();
      // @ts-expect-error wrong argument
      self.spawnMonitor(Counter, ['1']);
      // @ts-expect-error spawnMonitor always monitors the process
      self.spawnMonitor(Silent, [], { monitor: true });
      self.spawn((inner, count: number) => inner.exit(count), [1]);
      // @ts-expect-error wrong argument
      self.spawn(Counter, ['1']);
      // @ts-expect-error missing arguments
      self.spawn(Counter);
      // @ts-expect-error too many arguments
      self.spawn(Silent, [1]);
      // @ts-expect-error missing arguments
      self.spawn((inner: Self, count: number) => inner.exit(count));
      // @ts-expect-error unknown option
      self.spawn(Silent, [], { nam: 'late' });
    });
  });

  it('the compiler reports a wrong argument of an actor at this argument', () => {
    neverNode((node) => {
      node.spawn(Counter, [
        // @ts-expect-error wrong argument
        '1',
      ]);
      void node.spawnOn('a@b', Counter, [
        // @ts-expect-error wrong argument
        '1',
      ]);
      node.spawn(Counter, [1], {
        // @ts-expect-error unknown option
        nam: 'counter',
      });
    });
    never((self) => {
      self.spawn(Counter, [
        // @ts-expect-error wrong argument
        '1',
      ]);
      self.spawn(
        (_inner, count: number) => count,
        [
          // @ts-expect-error wrong argument
          '1',
        ],
      );
      void self.spawnMonitorOn('a@b', Counter, [
        // @ts-expect-error wrong argument
        '1',
      ]);
    });
  });

  it('a declared global name checks calls, any other name accepts all methods', () => {
    expectTypeOf(global('tally')).toEqualTypeOf<Global<typeof Counter>>();
    expectTypeOf(global('other')).toEqualTypeOf<Global<unknown>>();
    expectTypeOf(global<typeof Late>('other')).toEqualTypeOf<Global<typeof Late>>();
    never((self) => {
      expectTypeOf(self.call(global('tally'), 'get')).toEqualTypeOf<Promise<number>>();
      expectTypeOf(self.call(global('other'), 'anything', 1)).toEqualTypeOf<Promise<unknown>>();
      expectTypeOf(self.call('local', 'anything', 1, 2)).toEqualTypeOf<Promise<unknown>>();
      // @ts-expect-error no such method
      void self.call(global('tally'), 'anything');
    });
  });

  it('a node checks the same types as a process', () => {
    neverNode((node, pid) => {
      expectTypeOf(node.call(pid, 'add', 1)).toEqualTypeOf<Promise<number>>();
      const counter = node.spawn(Counter, [0]);
      expectTypeOf(node.global.register('tally', counter)).toEqualTypeOf<Promise<boolean>>();
      void node.global.reRegister('tally', counter);
      void node.global.trans('t', () => 1, { holder: counter });
      void node.groups.join('counters', [counter, node.spawn(Silent)]);
      void node.register('tally', counter);
      expectTypeOf(node.call(global('tally'), 'get')).toEqualTypeOf<Promise<number>>();
      // @ts-expect-error no such method
      void node.call(pid, 'sub', 1);
      // @ts-expect-error wrong argument
      void node.call(global('tally'), 'add', '1');
      // @ts-expect-error wrong argument
      node.cast(pid, 'add', '1');
      expectTypeOf(node.spawnOn('a@b', Counter, [1])).toEqualTypeOf<Promise<Pid<typeof Counter>>>();
      // @ts-expect-error wrong argument
      void node.spawnOn('a@b', Counter, ['1']);
      // @ts-expect-error missing argument
      void node.spawnOn('a@b', Counter);
      // @ts-expect-error only a process can link
      void node.spawnOn('a@b', Counter, [1], { link: true });
    });
    never((self) => {
      expectTypeOf(self.spawnOn('a@b', Counter, [1], { link: true, monitor: true })).toEqualTypeOf<
        Promise<Pid<typeof Counter>>
      >();
      expectTypeOf(self.spawnOn('a@b', mfa('m', 'f', [1]))).toEqualTypeOf<Promise<Pid<unknown>>>();
      expectTypeOf(self.spawnMonitorOn('a@b', Counter, [1], { link: true })).toEqualTypeOf<
        Promise<[pid: Pid<typeof Counter>, ref: Ref]>
      >();
      expectTypeOf(self.spawnMonitorOn('a@b', mfa('m', 'f'))).toEqualTypeOf<
        Promise<[pid: Pid<unknown>, ref: Ref]>
      >();
      // @ts-expect-error wrong argument
      void self.spawnMonitorOn('a@b', Counter, ['1']);
      // @ts-expect-error wrong argument
      void self.spawnOn('a@b', Counter, ['1']);
    });
  });

  it('child() checks the arguments of the setup function', () => {
    neverNode(() => {
      child(Counter, [1]);
      // @ts-expect-error wrong argument
      child(Counter, ['1']);
      // @ts-expect-error missing argument
      child(Counter, []);
    });
  });

  it('an interface describes a server that is not written in TypeScript', () => {
    const server = at<Server>('beam@host', 'server');
    never((self) => {
      expectTypeOf(self.call(server, 'add', 1)).toEqualTypeOf<Promise<number>>();
      expectTypeOf(self.call(server, 'render', 'home')).toEqualTypeOf<Promise<string>>();
      expectTypeOf(self.client(server).render('home', { wide: true })).toEqualTypeOf<Promise<string>>();
      // @ts-expect-error wrong argument
      void self.call(server, 'render', 'home', { wide: 1 });
    });
  });

  it('a pid of one actor is not a pid of another actor', () => {
    never((_self, pid) => {
      const same: Destination<typeof Counter> = pid;
      // @ts-expect-error another actor
      const other: Destination<typeof Late> = pid;
      // @ts-expect-error a pid of an actor with fewer methods is another type too
      const fewer: Pid<{ get: () => number }> = pid;
      // @ts-expect-error a pid of an unknown actor is another type too
      const unknown: Pid<unknown> = pid;
      void [same, other, fewer, unknown];
    });
  });
});

describe('the pid from startChild', () => {
  const Room = actor('room', (_self, title?: string) => ({ title: () => title }));

  it('has the type of the child', () => {
    const Top = supervisor('top', { intensity: 3 }, () => [child(Room), child(Silent)]);
    void (async (node: Node, untyped: ChildSpec) => {
      const top = node.client(node.spawn(Top));
      const pid = await top.startChild(child(Counter, [1], { mailbox: { max: 10 } }));
      expectTypeOf(pid).toEqualTypeOf<Pid<typeof Counter>>();
      expectTypeOf(await node.client(pid).add(1)).toEqualTypeOf<number>();
      // @ts-expect-error: no such method
      await node.client(pid).ad(1);
      // @ts-expect-error: no such method
      await node.call(pid, 'ad', 1);
      expectTypeOf(await top.startChild(untyped)).toEqualTypeOf<Pid>();
      // @ts-expect-error: no child spec
      await top.startChild(Counter);
    });
  });

  it('has that type with call() too', () => {
    const Top = supervisor('top', () => []);
    const Rooms = supervisor('rooms', { strategy: 'simple_one_for_one' }, () => [child(Room)]);
    const Other = actor('other', () => ({ startChild: (_spec: ChildSpec): number => 1 }));
    void (async (node: Node, untyped: ChildSpec) => {
      const top = node.spawn(Top);
      const pid = await node.call(top, 'startChild', child(Room));
      expectTypeOf(pid).toEqualTypeOf<Pid<typeof Room>>();
      // @ts-expect-error: no such method
      await node.client(pid).titel();
      // @ts-expect-error: no child spec
      await node.call(top, 'startChild', { actor: Room });
      expectTypeOf(await node.call(node.spawn(Rooms), 'startChild', [])).toEqualTypeOf<Pid<typeof Room>>();
      expectTypeOf(await node.call(top, 'startChild', untyped)).toEqualTypeOf<Pid>();
      expectTypeOf(await node.call(node.spawn(Other), 'startChild', child(Room))).toEqualTypeOf<number>();
      node.spawn(async (self) => {
        expectTypeOf(await self.call(top, 'startChild', child(Room))).toEqualTypeOf<Pid<typeof Room>>();
      });
    });
  });

  it('has the type of the one child of a simple_one_for_one', () => {
    const Rooms = supervisor('rooms', { strategy: 'simple_one_for_one' }, () => [child(Room)]);
    void (async (node: Node) => {
      const rooms = node.client(Rooms, at('b@host', 'rooms'));
      const pid = await rooms.startChild(['lobby']);
      expectTypeOf(pid).toEqualTypeOf<Pid<typeof Room>>();
      // @ts-expect-error: no such method
      await node.client(pid).titel();
      await rooms.terminateChild(pid);
    });
  });
});
