import { describe, expect, it } from 'vitest';
import { actor } from '../../../src/core/actor/actor.ts';
import { at } from '../../../src/core/process/destination.ts';
import type { Self } from '../../../src/core/process/self.ts';
import type { ProcessSystem } from '../../../src/core/process/system.ts';
import { type Down, Exit } from '../../../src/core/process/system-messages.ts';
import { atom } from '../../../src/core/term/atom.ts';
import { internPid, Pid, publishPid } from '../../../src/core/term/identifiers.ts';
import { tuple } from '../../../src/core/term/tuple.ts';
import { Director, type Stage as DirectorStage, normal } from './director.ts';
import { keeper } from './puppet.ts';
import { rules } from './rules.ts';
import { settled, World } from './world.ts';

const NOCONNECTION = atom('noconnection');

/** A process that runs the function in each `Order` that it receives, and records all other messages. */
class Puppet {
  readonly heard: unknown[] = [];
  reason: unknown = undefined;
  readonly pid: Pid;
  readonly #system: ProcessSystem;

  constructor(system: ProcessSystem, name?: string) {
    this.#system = system;
    this.pid = system.spawn(
      async (self: Self) => {
        for await (const message of self) {
          if (message instanceof Order) await message.run(self);
          else this.heard.push(message);
        }
      },
      [],
      name === undefined ? {} : { name },
    );
    void system.ended(this.pid).then((reason) => {
      this.reason = reason;
    });
  }

  async does(run: (self: Self) => unknown): Promise<void> {
    this.#system.send(this.pid, new Order(run));
    await settled();
  }

  get alive(): boolean {
    return this.#system.isAlive(this.pid);
  }
}

class Order {
  readonly run: (self: Self) => unknown;
  constructor(run: (self: Self) => unknown) {
    this.run = run;
  }
}

interface Stage {
  world: World;
  a: Puppet;
  b: Puppet;
  here: ProcessSystem;
  there: ProcessSystem;
}

/** Rules for JavaScript errors, which Erlang does not have. */
const ownRules: Record<string, (stage: Stage) => Promise<void>> = {
  'an error ends a process, with its name, message and stack as the reason': async ({ a, b }) => {
    await a.does((self) => self.monitor(b.pid));
    await b.does(() => {
      throw new RangeError('too far');
    });
    const { reason } = a.heard[0] as Down;
    expect(reason).toEqual(
      tuple(tuple(atom('js_error'), 'RangeError', 'too far'), expect.arrayContaining([expect.any(String)])),
    );
  },
  'a thrown term ends a process, with the reason {nocatch, Term}': async ({ b }) => {
    await b.does(() => {
      throw atom('oops');
    });
    expect(b.reason).toEqual(tuple(atom('nocatch'), atom('oops')));
  },
};

describe.each([
  ['within a node', 'a@one', 'a@one'],
  ['between nodes', 'a@one', 'b@two'],
])('signals %s', (_title, hereNode, thereNode) => {
  const possible = rules.filter((rule) => hereNode !== thereNode || rule.apart !== true);

  it.each(possible)('$title', async (rule) => {
    const world = new World();
    for (const node of new Set([hereNode, thereNode])) {
      world.start(node).spawn(
        keeper(() => {}),
        [],
        { name: 'keeper' },
      );
    }
    const stage: DirectorStage = {
      here: at(hereNode, 'keeper'),
      there: at(thereNode, 'keeper'),
      hereNode,
      thereNode,
      disconnect: () => world.reconnect(hereNode, thereNode),
    };
    const outcome = await new Promise<string[]>((resolve, reject) => {
      world.start('director@three').spawn(async (self: Self) => {
        await new Director(self, stage).play(rule).then(resolve, reject);
      }, []);
    });
    expect(normal(outcome, rule.outcome)).toEqual(normal(rule.outcome, rule.outcome));
  });

  it.each(Object.entries(ownRules))('%s', async (_rule, run) => {
    const world = new World();
    const here = world.start(hereNode);
    const there = thereNode === hereNode ? here : world.start(thereNode);
    await run({ world, here, there, a: new Puppet(here), b: new Puppet(there) });
    await settled();
  });
});

describe('signals between nodes', () => {
  function pair(): { world: World; one: ProcessSystem; two: ProcessSystem; a: Puppet; b: Puppet } {
    const world = new World();
    const one = world.start('a@one');
    const two = world.start('b@two');
    return { world, one, two, a: new Puppet(one), b: new Puppet(two) };
  }

  it('end links, monitors and calls once with noconnection when the connection is lost', async () => {
    const { world, one, a, b } = pair();
    const outcome: unknown[] = [];
    await a.does((self) => {
      self.trapExit = true;
      self.link(b.pid);
      self.monitor(b.pid);
      self.monitor(at('b@two', 'nobody-yet'));
    });
    a.heard.length = 0;
    await b.does((self) => self.link(a.pid));
    one.askTerm(b.pid, 'never').catch((error) => outcome.push(error.reason));
    await settled();
    world.disconnect('a@one', 'b@two');
    world.disconnect('a@one', 'b@two');
    await settled();
    expect(outcome).toEqual([NOCONNECTION]);
    expect(a.heard.map((m) => (m as Down | Exit).reason)).toEqual([NOCONNECTION, NOCONNECTION]);
    expect(b.reason).toBe(NOCONNECTION);
  });

  it('are two messages for a call with monitor: false, which still fails when the connection is lost', async () => {
    const { world, one, two } = pair();
    const counter = two.spawn(
      actor('counter', () => ({ get: () => 0 })),
      [],
    );
    world.trace.length = 0;
    expect(await one.askTerm(counter, atom('get'), { monitor: false })).toBe(0);
    expect(world.trace).toEqual(['a@one SEND b@two', 'b@two SEND a@one']);
    const silent = new Puppet(two);
    const lost = one.askTerm(silent.pid, 'never', { monitor: false, timeout: Number.POSITIVE_INFINITY });
    const outcome = expect(lost).rejects.toMatchObject({ reason: NOCONNECTION });
    await settled();
    world.trace.length = 0;
    world.disconnect('a@one', 'b@two');
    await outcome;
    expect(world.trace).toEqual([]);
  });

  it('report noconnection for a link and a monitor to a node that cannot be reached', async () => {
    const { world, a, b } = pair();
    world.direction('a@one', 'b@two').cut = true;
    await a.does((self) => {
      self.trapExit = true;
      self.link(b.pid);
      self.monitor(b.pid);
      self.monitor(at('b@two', 'server'));
    });
    expect(a.heard.map((m) => (m as Down | Exit).reason)).toEqual([NOCONNECTION, NOCONNECTION, NOCONNECTION]);
  });

  it('do not end a process that has removed a link before the exit signal arrives', async () => {
    const { world, a, b } = pair();
    await a.does((self) => self.link(b.pid));
    world.direction('b@two', 'a@one').held = true;
    await b.does((self) => self.exit('boom'));
    await a.does((self) => self.unlink(b.pid));
    world.direction('b@two', 'a@one').release();
    await settled();
    expect(a.alive).toBe(true);
  });

  it('do not use a removed link, even if the other node has not yet acknowledged the unlink', async () => {
    const { world, one, two, a, b } = pair();
    await a.does((self) => self.link(b.pid));
    world.direction('a@one', 'b@two').held = true;
    await a.does((self) => self.unlink(b.pid));
    world.disconnect('a@one', 'b@two');
    await settled();
    expect([one.isAlive(a.pid), two.isAlive(b.pid)]).toEqual([true, false]);

    const later = pair();
    await later.a.does((self) => self.link(later.b.pid));
    later.world.direction('a@one', 'b@two').held = true;
    await later.a.does((self) => self.unlink(later.b.pid));
    await later.a.does((self) => self.exit('boom'));
    expect(later.world.trace.filter((line) => line.includes(' EXIT '))).toEqual([]);
  });

  it('remove a link even if the other node sends a link request at the same moment as this node sends the unlink', async () => {
    const { world, one, two, a, b } = pair();
    await a.does((self) => self.link(b.pid));
    world.direction('b@two', 'a@one').held = true;
    world.direction('a@one', 'b@two').held = true;
    two.signals.linkFrom(a.pid, b.pid);
    one.signals.linkFrom(b.pid, a.pid);
    await a.does((self) => self.unlink(b.pid));
    one.signals.linkFrom(b.pid, a.pid);
    world.direction('a@one', 'b@two').release();
    world.direction('b@two', 'a@one').release();
    await settled();
    expect(one.info(a.pid)?.links).toEqual([]);
    expect(two.info(b.pid)?.links).toEqual([]);
  });

  it('acknowledge every unlink, even without a link and for a process that has ended', async () => {
    const { world, one, a, b } = pair();
    one.signals.unlinkFrom(7n, b.pid, a.pid);
    await a.does((self) => self.exit('normal'));
    one.signals.unlinkFrom(8n, b.pid, a.pid);
    expect(world.trace.filter((line) => line.includes('UNLINK_ID_ACK'))).toHaveLength(2);
  });

  it('make one monitor for several requests with the same reference', async () => {
    const { one, two, a, b } = pair();
    const ref = two.makeRef();
    for (let i = 0; i < 3; i++) one.signals.monitorFrom(b.pid, a.pid, ref);
    expect(one.info(a.pid)?.monitoredBy).toEqual([b.pid]);
    one.nodeDown('b@two', 'lost');
    expect(one.info(a.pid)?.monitoredBy).toEqual([]);
  });

  it('ignore pids from before the restart of their node', async () => {
    const { one, two, a, b } = pair();
    const world = new World();
    const later = world.start('a@one', { creation: 8 });
    const c = new Puppet(later);
    expect(c.pid.id).toBe(a.pid.id);
    later.messages.deliver(a.pid, 'hello');
    await settled();
    later.signals.exit2From(b.pid, a.pid, atom('kill'));
    await settled();
    expect([one.count, later.count, c.alive]).toEqual([1, 1, true]);
    expect(c.heard).toEqual([]);
    // In this test, the node from before the restart still runs, and the pid object belongs to its process.
    expect(a.heard).toEqual([]);
    expect(two.isAlive(b.pid) && one.isAlive(a.pid)).toBe(true);
  });

  it('find a live process by its own pid object, and by another pid object with the same numbers', async () => {
    const { one, a } = pair();
    const { pid } = a;
    const made = new Pid(pid.node, pid.id, pid.serial, pid.creation);
    one.send(pid, 'by its own');
    one.send(made, 'by another');
    await settled();
    expect(a.heard).toEqual(['by its own', 'by another']);
    expect(JSON.stringify(pid)).toBe(JSON.stringify(made));
    one.exit(pid, 'kill');
    expect([one.isAlive(pid), one.isAlive(made), pid.process]).toEqual([false, false, undefined]);
  });

  it('use the pid object of a live process for all received pids with the same numbers', () => {
    const world = new World();
    const [one, two] = [world.start('known@one'), world.start('known@two')];
    for (const { pid } of [new Puppet(one), new Puppet(two)])
      expect(internPid(pid.node, pid.id, pid.serial, pid.creation)).toBe(pid);
    const c = new Puppet(one).pid;
    const wrong: [id: number, serial: number, creation: number][] = [
      [c.id, c.serial, c.creation + 1],
      [c.id + 1, c.serial, c.creation],
    ];
    for (const parts of wrong) expect(one.isAlive(internPid(c.node, ...parts))).toBe(false);
    one.exit(c, 'kill');
    expect(internPid(c.node, c.id, c.serial, c.creation)).not.toBe(c);
    expect([one.count, two.count]).toEqual([1, 1]);
  });

  it('do not confuse a pid with another pid whose id has more than 15 bits', () => {
    const system = new World().start('many@one');
    let pid: Pid | undefined;
    while (pid?.serial !== 1) pid = system.spawn(() => {}, []);
    const other = internPid(pid.node, pid.id + 0x8000, 0, pid.creation);
    expect([other === pid, other.id, internPid(pid.node, pid.id, 1, pid.creation) === pid]).toEqual([
      false,
      pid.id + 0x8000,
      true,
    ]);
  });

  describe.each([
    ['a proxy around a pid', (pid: Pid): Pid => new Proxy(pid, {})],
    ['an object made from a pid', (pid: Pid): Pid => Object.create(pid) as Pid],
  ])('accept %s', (_title, wrap) => {
    it('instead of the pid itself, on this node and on another node', async () => {
      const { one, two, a, b } = pair();
      const c = new Puppet(one);
      expect([one.isAlive(wrap(c.pid)), one.info(wrap(c.pid))?.links]).toEqual([true, []]);
      // Earlier tests had nodes and pids with the same names and numbers. This call replaces their pid objects.
      publishPid(b.pid);
      one.register('c', wrap(c.pid));
      expect(one.whereis('c')).toBe(c.pid);
      for (const { pid } of [b, c]) {
        await a.does((self) => self.send(wrap(pid), 'hello'));
        await a.does((self) => self.link(wrap(pid)));
        await a.does((self) => self.unlink(pid));
        await a.does((self) => self.link(pid));
        await a.does((self) => self.unlink(wrap(pid)));
        await a.does((self) => self.demonitor(self.monitor(wrap(pid))));
        await a.does((self) => self.monitor(wrap(pid)));
        await a.does((self) => self.exit(wrap(pid), 'enough'));
      }
      expect([b.heard, b.reason, c.heard, c.reason]).toEqual([['hello'], 'enough', ['hello'], 'enough']);
      expect(a.heard.map((down) => (down as Down).pid === b.pid)).toEqual([true, false]);
      expect(a.heard.map((down) => (down as Down).pid === c.pid)).toEqual([false, true]);
      expect([a.alive, one.count, two.count]).toEqual([true, 1, 0]);
    });

    it('in a link, and the exit signal then contains the pid itself', async () => {
      const { one, two, a, b } = pair();
      const c = new Puppet(one);
      publishPid(b.pid);
      await a.does((self) => {
        self.trapExit = true;
        self.link(wrap(b.pid));
        self.link(wrap(c.pid));
      });
      two.exit(wrap(b.pid), 'far');
      one.exit(wrap(c.pid), 'near');
      await settled();
      expect(a.heard).toEqual([new Exit(c.pid, 'near'), new Exit(b.pid, 'far')]);
      expect((a.heard[0] as Exit).pid).toBe(c.pid);
    });
  });

  it('throw an OptionsError for a value that is not a pid', async () => {
    const { a } = pair();
    for (const wrong of ['c', undefined, { node: 'a@one', id: 1, serial: 0, creation: 7 }])
      await a.does((self) => {
        for (const act of ['link', 'unlink', 'monitor'] as const) {
          if (act === 'monitor' && wrong === 'c') continue;
          expect(() => self[act](wrong as never)).toThrow(/^pid: expected the pid of a process, got /);
        }
      });
    expect(a.alive).toBe(true);
  });
});
