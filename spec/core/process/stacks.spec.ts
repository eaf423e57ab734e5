import { beforeEach, describe, expect, it } from 'vitest';
import { actor, at, type Node } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';

const unsendable = { list: [{ deep: { deeper: { run() {} } } }] };

const Shop = actor('shop', (self, other: string) => ({
  sync: function sellsNothing() {
    throw new RangeError('sold out', { cause: new TypeError('no stock') });
  },
  later: async function sellsNothingLater() {
    await new Promise(setImmediate);
    throw new RangeError('sold out');
  },
  send: function sendsFunction() {
    self.send(at(other, 'nobody'), unsendable);
  },
  cast: function castsFunction() {
    self.cast(at(other, 'nobody'), 'get', unsendable);
  },
  call: async function callsWithFunction() {
    await self.call(at(other, 'nobody'), 'get', unsendable);
  },
  never: () => new Promise<void>(() => {}),
}));

let here: Node;
let there: Node;
const nodes = useNodes();
beforeEach(async () => {
  [here, there] = await nodes.pair();
  await here.connect(there.name);
});

async function errorOf(from: Node, method: 'sync' | 'never', timeout = 5_000): Promise<Error> {
  here.spawn(Shop, [there.name], { name: 'shop' });
  const client = from.client(Shop, at<typeof Shop>(here.name, 'shop'), { timeout });
  try {
    await client[method]();
  } catch (error) {
    return error as Error;
  }
  return expect.unreachable();
}

describe('the stack', () => {
  it.each(['sync', 'never'] as const)(
    'of a call that fails (%s) shows the function that awaits the call, and no function of Beamish',
    async (method) => {
      for (const from of [here, there]) {
        const { stack } = await errorOf(from, method, method === 'never' ? 10 : undefined);
        expect(stack).toMatch(/\n {4}at (?:async )?errorOf /);
        expect(stack).not.toMatch(/src\/core\/(process|cluster)/);
        if (method === 'never') here.unregister('shop');
      }
    },
  );

  it.each([
    ['sync', 'sellsNothing'],
    ['later', 'sellsNothingLater'],
    ['send', 'sendsFunction'],
    ['cast', 'castsFunction'],
    ['call', 'callsWithFunction'],
  ] as const)('in the log shows the handler that has crashed (%s)', async (method, handler) => {
    const shop = here.spawn(Shop, [there.name]);
    await there.call(shop, method).catch(() => {});
    const line = await nodes.logged(/\(shop\) crashed/);
    expect(line).toMatch(new RegExp(`\\n +at .*${handler} `));
    expect(line).not.toMatch(/ActorBehaviour|actor\/behaviour/);
  });

  it('in the log is followed by the causes of the error', async () => {
    await here.call(here.spawn(Shop, [there.name]), 'sync').catch(() => {});
    expect(await nodes.logged(/crashed/)).toMatch(
      /RangeError: sold out\n +at .*sellsNothing .*\ncaused by TypeError: no stock\n +at .*sellsNothing /,
    );
  });
});

it('only a normal exit captures no stack, and other errors keep theirs', async () => {
  const framesOf = (reason: string) =>
    new Promise((resolve) =>
      here.spawn((self) => {
        try {
          self.exit(reason);
        } catch (error) {
          resolve(error.stack.includes('stacks.spec.ts'));
        }
      }),
    );
  expect([await framesOf('normal'), await framesOf('sold out')]).toEqual([false, true]);
  expect(new Error().stack).toContain('stacks.spec.ts');
});

it('a node remembers the latest failed setups, however many actors have ended normally since', async () => {
  const Brief = actor('brief', (self, reason: string) => self.exit(reason));
  const spawn = (reason: string) => here.spawnOn(here.name, Brief, [reason]);
  const reasonOf = (pid) => here.call(pid, 'get').catch((error) => String(error.reason));
  const spawnMany = async (reason: string) => {
    const pids = await Promise.all(Array.from({ length: 5_000 }, () => spawn(reason)));
    await reasonOf(pids.at(-1));
    return pids.at(-2);
  };
  const oldest = await spawn('shutdown');
  await spawnMany('normal');
  expect(await reasonOf(oldest)).toBe('shutdown');
  const latest = await spawnMany('shutdown');
  expect([await reasonOf(oldest), await reasonOf(latest)]).toEqual(['noproc', 'shutdown']);
});
