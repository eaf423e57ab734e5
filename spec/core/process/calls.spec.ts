/**
 * Between Beamish nodes, the signal CALL replaces two signals: the request and the start of its monitor. REPLY replaces the answer
 * and the end of the monitor. Callers must see no difference. So this test runs the same random steps with and without CALL and
 * REPLY, and compares the outcomes of the calls.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { actor } from '../../../src/core/actor/actor.ts';
import type { ActorSelf } from '../../../src/core/actor/actor-self.ts';
import { ExitError } from '../../../src/core/errors.ts';
import { At, type Destination } from '../../../src/core/process/destination.ts';
import { GEN_CALL } from '../../../src/core/process/pending-calls.ts';
import type { Self } from '../../../src/core/process/self.ts';
import type { ProcessSystem } from '../../../src/core/process/system.ts';
import type { Deferred } from '../../../src/core/process/types.ts';
import { atom } from '../../../src/core/term/atom.ts';
import type { Pid, Ref } from '../../../src/core/term/identifiers.ts';
import { type Tuple, tuple } from '../../../src/core/term/tuple.ts';
import { settled, World } from './world.ts';

const HERE = 'a@one';
const THERE = 'b@two';
const ELSEWHERE = 'c@three';

const METHODS = ['answer', 'wait', 'defer', 'crash', 'crashLater', 'refuse', 'missing'] as const;

type Servers = Record<string, () => Promise<unknown>>;

type Step =
  | { readonly do: 'call'; readonly method: string; readonly to: string; readonly from: 'node' | 'process' }
  | { readonly do: 'finish' | 'abort' | 'restart' | 'disconnect' | 'endCaller' }
  | { readonly do: 'kill'; readonly who: string }
  | { readonly do: 'advance'; readonly ms: number }
  | { readonly do: 'hold' | 'release'; readonly from: string; readonly to: string };

const direction = fc.constantFrom([HERE, THERE], [THERE, HERE], [ELSEWHERE, HERE]);
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 10,
    arbitrary: fc.record({
      do: fc.constant('call' as const),
      method: fc.constantFrom(...METHODS),
      // `relay` forwards the request to the server, and `far relay` to a server on a third node. `bare` answers, but is no actor.
      to: fc.constantFrom('server', 'server pid', 'relay', 'far relay', 'bare', 'nobody'),
      from: fc.constantFrom('node' as const, 'process' as const),
    }),
  },
  { weight: 3, arbitrary: fc.record({ do: fc.constantFrom('finish' as const, 'restart') }) },
  fc.record({ do: fc.constantFrom('abort' as const, 'disconnect', 'endCaller') }),
  fc.record({ do: fc.constant('kill' as const), who: fc.constantFrom('server', 'relay', 'bare') }),
  fc.record({ do: fc.constant('advance' as const), ms: fc.constantFrom(10, 100) }),
  fc
    .tuple(fc.constantFrom('hold' as const, 'release'), direction)
    .map(([what, [from, to]]) => ({ do: what, from: from!, to: to! })),
);

/** Runs one list of steps on three nodes: callers on the first node, servers on the other nodes. */
class Run {
  readonly world = new World();
  readonly here: ProcessSystem;
  readonly there: ProcessSystem;
  readonly outcomes: string[] = [];
  #waiting: (() => void)[] = [];
  #aborts: AbortController[] = [];
  #pid: Pid;
  #caller: Pid;

  constructor(calls: boolean) {
    this.world.calls = calls;
    this.here = this.world.start(HERE);
    this.there = this.world.start(THERE);
    this.world.start(ELSEWHERE).spawn(this.#server(), [], { name: 'server' });
    this.#pid = this.#start();
    this.#caller = this.#startCaller();
  }

  /** Starts the missing processes of the second node. Returns the server's pid. */
  #start(): Pid {
    const { there } = this;
    const relay = (to: At) => async (self: Self) => {
      for await (const message of self) self.send(to, message);
    };
    const bodies = {
      relay: relay(new At(THERE, atom('server'))),
      'far relay': relay(new At(ELSEWHERE, atom('server'))),
      bare: async (self: Self) => {
        for await (const message of self) {
          const [from, tag] = ((message as Tuple).at(1) as Tuple).elements as [Pid, Ref];
          self.send(from, tuple(tag, 'by hand'));
        }
      },
    };
    for (const [name, body] of Object.entries(bodies))
      if (there.whereis(name) === undefined) there.spawn(body, [], { name });
    return there.whereis('server') ?? there.spawn(this.#server(), [], { name: 'server' });
  }

  #server() {
    const later = (act: () => void): void => void this.#waiting.push(act);
    return actor('server', (self: ActorSelf) => {
      const put = (settle: (deferred: Deferred) => void): Deferred => {
        const deferred = self.deferReply();
        later(() => settle(deferred));
        return deferred;
      };
      return {
        answer: () => 'answered',
        wait: () => new Promise((resolve) => later(() => resolve('waited'))),
        defer: () => put((deferred) => deferred.reply('deferred')),
        refuse: () => put((deferred) => deferred.fail(atom('refused'))),
        crash: () => {
          throw new ExitError(atom('crashed'), 'server', 'crashed');
        },
        crashLater: () =>
          new Promise((_, reject) => later(() => reject(new ExitError(atom('late'), 'server', 'late')))),
      };
    });
  }

  #startCaller(): Pid {
    return this.here.spawn(async (self: Self) => {
      for await (const message of self) (message as (self: Self) => void)(self);
    }, []);
  }

  async step(step: Step): Promise<void> {
    const { world, here, there } = this;
    switch (step.do) {
      case 'call':
        this.#call(step.method, step.to, step.from);
        break;
      case 'finish':
        for (const act of this.#waiting.splice(0)) act();
        break;
      case 'abort':
        for (const controller of this.#aborts.splice(0)) controller.abort(new Error('aborted'));
        break;
      case 'restart':
        this.#pid = this.#start();
        break;
      case 'disconnect':
        world.reconnect(HERE, THERE);
        break;
      case 'endCaller':
        here.exit(this.#caller, atom('kill'));
        this.#caller = this.#startCaller();
        break;
      case 'kill': {
        const pid = there.whereis(step.who);
        if (pid !== undefined) there.exit(pid, atom('kill'));
        break;
      }
      case 'advance':
        await world.clock.advance(step.ms);
        break;
      case 'hold':
        world.direction(step.from, step.to).held = true;
        break;
      case 'release':
        world.direction(step.from, step.to).release();
        break;
    }
    await settled();
  }

  #call(method: string, name: string, from: 'node' | 'process'): void {
    const to = (name === 'server pid' ? this.#pid : new At(THERE, atom(name))) as Destination<Servers>;
    const index = this.outcomes.push('open') - 1;
    const controller = new AbortController();
    this.#aborts.push(controller);
    const options = { timeout: 50, signal: controller.signal };
    const note = (answer: Promise<unknown>): void => {
      answer.then(
        (value) => this.#ended(index, `= ${value}`),
        (error: Error) => this.#ended(index, `${error.name}: ${error.message}`),
      );
    };
    if (from === 'node') note(this.here.ask(this.here.outside, to, method, [], options));
    else this.here.send(this.#caller, (self: Self) => note(self.client(to, options)[method]!()));
  }

  #ended(index: number, outcome: string): void {
    this.outcomes[index] = this.outcomes[index] === 'open' ? outcome : `${this.outcomes[index]}, ${outcome}`;
  }

  /** Lets all calls end, and returns what the nodes still store about them. */
  async left(): Promise<string[]> {
    for (const [from, to] of [
      [HERE, THERE],
      [THERE, HERE],
      [ELSEWHERE, HERE],
    ] as const)
      this.world.direction(from, to).release();
    await this.step({ do: 'advance', ms: 100 });
    await this.step({ do: 'finish' });
    const { here, there } = this;
    return [
      ...there.processes().flatMap((pid) => there.info(pid)!.monitoredBy.map(() => 'a monitor')),
      ...[...(there.signals.findPeer(HERE)?.watchers.keys() ?? [])].map(() => 'a watcher'),
      ...[...(here.signals.findPeer(THERE)?.calls ?? [])].map(() => 'a call'),
    ];
  }
}

const CALL: Step = { do: 'call', method: 'answer', to: 'server', from: 'process' };

async function play(program: readonly Step[], calls: boolean): Promise<Run> {
  const run = new Run(calls);
  await settled();
  for (const one of program) await run.step(one);
  return run;
}

describe('a call to another node', () => {
  it('has the same outcome with and without CALL, and no node stores anything about it afterwards', {
    tags: 'slow',
  }, async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 20 }), async (program) => {
        const combined = await play(program, true);
        const apart = await play(program, false);
        const left = [await combined.left(), await apart.left()];
        expect(combined.outcomes).toEqual(apart.outcomes);
        expect(left).toEqual([[], []]);
      }),
      { numRuns: 200 },
    );
  });

  it.each([
    ['needs two signals between Beamish nodes', true, ['CALL', 'REPLY']],
    [
      'needs four signals if the other node does not understand CALL',
      false,
      ['MONITOR_P', 'REG_SEND', 'SEND', 'DEMONITOR_P'],
    ],
  ])('%s', async (_, calls, signals) => {
    const run = await play([], calls);
    run.world.trace.length = 0;
    await run.step(CALL);
    expect(run.outcomes).toEqual(['= answered']);
    expect(run.world.trace.map((line) => line.split(' ')[1])).toEqual(signals);
  });

  it('that a process makes with send() is answered with a message, and its monitor stays', async () => {
    const run = await play([], true);
    const heard: unknown[] = [];
    let ref: Ref | undefined;
    run.here.spawn(async (self: Self) => {
      const server = new At(THERE, atom('server'));
      ref = self.monitor(server);
      self.send(server, tuple(GEN_CALL, tuple(self.pid, ref), atom('answer')));
      for await (const message of self) heard.push(message);
    }, []);
    await settled();
    await run.step({ do: 'kill', who: 'server' });
    expect(heard).toEqual([tuple(ref, 'answered'), expect.objectContaining({ ref, reason: atom('killed') })]);
  });
});
