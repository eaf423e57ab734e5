import { beforeEach, describe, expect, it } from 'vitest';
import { actor } from '../../../src/core/actor/actor.ts';
import { ExitError } from '../../../src/core/errors.ts';
import type { AnyPid } from '../../../src/core/process/destination.ts';
import { describeReason, reasonOf } from '../../../src/core/process/reasons.ts';
import type { Self } from '../../../src/core/process/self.ts';
import { Down } from '../../../src/core/process/system-messages.ts';
import { atom } from '../../../src/core/term/atom.ts';
import { inspectTerm } from '../../../src/core/term/print.ts';
import { type Tuple, tuple } from '../../../src/core/term/tuple.ts';
import type { Node } from '../../../src/node.ts';
import { useNodes } from '../../support/nodes.ts';
import { slowExcept } from '../../support/slow.ts';

function oddError(properties: PropertyDescriptorMap): Error {
  return Object.defineProperties(new Error('odd'), properties);
}
const fails = {
  get: () => {
    throw new Error('in a getter');
  },
};
const revoked = () => {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  return proxy;
};

/** Each `RegExp` is for the text of the exit reason. */
const THROWN: readonly (readonly [string, () => unknown, RegExp])[] = [
  [
    'half of a surrogate pair in a message',
    () => new Error(`cut: ${'😀'.slice(0, 1)}`),
    /Error: cut: \ufffd/,
  ],
  ['half of a surrogate pair in a name', () => oddError({ name: { value: '\ud83d' } }), /\ufffd: odd/],
  [
    'half of a surrogate pair in a SyntaxError',
    () => caught(() => JSON.parse('😀')),
    /SyntaxError: Unexpected token/,
  ],
  ['a stack that is an array', () => oddError({ stack: { value: [{}, {}] } }), /Error: odd/],
  ['a stack that throws', () => oddError({ stack: fails }), /Error: odd/],
  ['a message that throws', () => oddError({ message: fails }), /Error: a value that cannot be shown/],
  [
    'a message that is an object without toString',
    () => oddError({ message: { value: Object.create(null) } }),
    /cannot be shown/,
  ],
  ['a name that is a symbol', () => oddError({ name: { value: Symbol('s') } }), /Symbol\(s\): odd/],
  ['a value that cannot be encoded', () => ({ call: () => 1 }), /a function cannot be sent|\[Function\]/],
  [
    'a value that throws when it is read',
    () => Object.defineProperty({}, 'x', { enumerable: true, ...fails }),
    /in a getter|unreadable/,
  ],
  ['a proxy that is revoked', revoked, /revoked|unreadable/],
];

function caught(run: () => unknown): unknown {
  try {
    return run();
  } catch (error) {
    return error;
  }
}

const Thrower = actor('thrower', (self, atStart?: number) => {
  if (atStart !== undefined) throw THROWN[atStart]![1]();
  self.onStop(() => {
    if (stopsWith !== undefined) throw THROWN[stopsWith]![1]();
  });
  return {
    now: (i: number) => {
      throw THROWN[i]![1]();
    },
    later: async (i: number) => {
      await null;
      throw THROWN[i]![1]();
    },
    exits: (i: number) => self.exit(tuple(atom('refused'), THROWN[i]![1]())),
    exitsWith: (i: number) => self.exit(THROWN[i]![1]()),
    ends: (i: number) => {
      throw new ExitError(THROWN[i]![1](), 'nobody', 'as good as an exit');
    },
    answers: (i: number) => THROWN[i]![1](),
    /** Makes `sys:get_state` return the value, throw it, or exit with it. */
    shows: (i: number, how: 'value' | 'throw' | 'exit') =>
      self.onGetState(() => {
        const value = THROWN[i]![1]();
        if (how === 'throw') throw value;
        if (how === 'exit') self.exit(tuple(atom('refused'), value));
        return value;
      }),
    well: () => 'well',
  };
});
let stopsWith: number | undefined;

let home: Node;
const nodes = useNodes();
beforeEach(async () => {
  home = await nodes.start();
  stopsWith = undefined;
});

slowExcept(describe, 0, 2, 4, 6, 8, 10).each(
  THROWN.map(([what, make, says], i) => ({ what, make, says, i })),
)('$what', ({ make, says, i }) => {
  it('becomes an exit reason whose text is well-formed', () => {
    const text = describeReason(reasonOf(make()));
    expect(text.isWellFormed()).toBe(true);
    expect(describeReason(make()).isWellFormed()).toBe(true);
  });

  it.each(['here', 'msgpack', 'etf'] as const)(
    'ends only the actor that throws it, and monitors and callers get the reason: %s',
    async (where) => {
      const away = where === 'here' ? home : await nodes.start({ payload: where });
      if (away !== home) await away.connect(home.name);
      for (const method of ['now', 'later', 'exits', 'exitsWith', 'ends'] as const) {
        const pid = home.spawn(Thrower);
        const down = watched(away, pid);
        await expect(away.call(pid, 'well')).resolves.toBe('well');
        const failure = await away.call(pid, method, i).catch((error: unknown) => error);
        expect(failure).toMatchObject({ code: 'ExitError' });
        const { reason } = await down;
        if (method === 'now' || method === 'later') expect(describeReason(reason)).toMatch(says);
        expect(home.isAlive(pid)).toBe(false);
      }
      const survivor = home.spawn(Thrower);
      await expect(away.call(survivor, 'well')).resolves.toBe('well');
      expect(home.nodes()).toEqual(away === home ? [] : [away.name]);
    },
  );

  it.each(['msgpack', 'etf'] as const)(
    'does not end an actor that returns it as an answer or as its state: %s',
    async (payload) => {
      const away = await nodes.start({ payload });
      await away.connect(home.name);
      const pid = home.spawn(Thrower);
      // The caller gets the value, or an encode_error if the value cannot be encoded. If the answer is a revoked proxy, the actor
      // crashes, because the node cannot check whether the proxy is a promise.
      if (make !== revoked)
        await away.call(pid, 'answers', i).catch((error: unknown) => {
          expect(error).toMatchObject({ code: 'ExitError' });
        });
      for (const how of ['value', 'throw', 'exit'] as const) {
        await away.call(pid, 'shows', i, how);
        const answer = await stateOf(away, pid);
        if (how !== 'value') expect(inspectTerm(answer)).toMatch(/^\{error,\{callback_failed,/);
        await expect(away.call(pid, 'well')).resolves.toBe('well');
      }
    },
  );

  it('ends an actor that throws it in its setup or in onStop', async () => {
    const young = home.spawn(Thrower, [i]);
    expect((await watched(home, young)).pid).toBe(young);
    stopsWith = i;
    const old = home.spawn(Thrower);
    const down = watched(home, old);
    home.exit(old, 'shutdown');
    await down;
    expect(home.isAlive(old)).toBe(false);
  });
});

function watched(node: Node, pid: AnyPid, order?: string): Promise<Down> {
  return new Promise((resolve) => {
    node.spawn(async (self: Self) => {
      self.monitor(pid);
      if (order !== undefined) self.send(pid, order);
      resolve((await self.receive((message) => message instanceof Down)) as Down);
    });
  });
}

function stateOf(node: Node, pid: AnyPid): Promise<unknown> {
  return new Promise((resolve) => {
    node.spawn(async (self: Self) => {
      self.send(pid, tuple(atom('system'), tuple(self.pid, atom('tag')), atom('get_state')));
      resolve(((await self.receive()) as Tuple).at(1));
    });
  });
}

it('the exit reason of an error whose name and message are maps is shown as readable text', () => {
  const reason = tuple(tuple(atom('js_error'), { toString: 1 }, { valueOf: 2 }), []);
  expect(describeReason(reason)).toBe('{ toString: 1 }: { valueOf: 2 }');
});

it.each(['😀'.repeat(2_000), `x${'😀'.repeat(2_000)}`])(
  'the text of a long exit reason is never cut in the middle of a character',
  async (text) => {
    expect(describeReason(tuple(atom('refused'), text)).isWellFormed()).toBe(true);
    const away = await nodes.start({ payload: 'etf' });
    await away.connect(home.name);
    const pid = home.spawn(async (self) => {
      await self.receive();
      self.exit(tuple(atom('refused'), new Date(), text));
    });
    const { reason } = await watched(away, pid, 'go on');
    expect(describeReason(reason)).toMatch(
      /^\{encode_error, "a Date has no .*", "\{refused,[\d-]+T[\d:.]+Z,.*\.\.\."\}$/u,
    );
  },
);
