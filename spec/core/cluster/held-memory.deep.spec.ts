import { describe, expect, it, vi } from 'vitest';
import { actor, at, type Node, type NodeOptions, type Self } from '../../../src/index.ts';
import { heldBytes } from '../../support/collected.ts';
import { useNodes } from '../../support/nodes.ts';

const MIB = 1024 * 1024;
const BYTES = 48 * MIB;
/** The buffers that both nodes keep for later messages must take less memory than this. */
const KEPT_BYTES = 24 * MIB;

describe('after a long message, two connected nodes', () => {
  const nodes = useNodes();

  const pair = async (options: NodeOptions = {}): Promise<[Node, Node]> => {
    // The nodes have no global names, because messages about names would change the result.
    const [a, b] = await nodes.pair({ registry: false, ...options });
    await a.connect(b.name);
    return [a, b];
  };

  const expectMemoryFree = (before: number) =>
    vi.waitFor(async () => expect((await heldBytes()) - before).toBeLessThan(KEPT_BYTES), {
      timeout: 10_000,
    });

  const lengthAt = (node: Node, name: string): Promise<number> =>
    new Promise((resolve) => {
      node.spawn(
        async (self: Self) => {
          const message = (await self.receive()) as { readonly length: number };
          resolve(message.length);
        },
        [],
        { name },
      );
    });

  // No other message follows. So if a node still refers to the last message, it refers to this long one.
  it.each<[string, NodeOptions, () => { readonly length: number }]>([
    ['bytes', {}, () => new Uint8Array(BYTES)],
    ['text', {}, () => 'x'.repeat(BYTES)],
    ['an error and bytes', {}, () => [new Error('rare'), new Uint8Array(BYTES)]],
    ['bytes as an Erlang term', { payload: 'etf' }, () => new Uint8Array(BYTES).fill(0xff)],
    ['text as an Erlang term', { payload: 'etf' }, () => 'x'.repeat(BYTES)],
  ])('keep nothing of it in memory: %s', async (_, options, make) => {
    const [a, b] = await pair(options);
    const before = await heldBytes();
    const length = lengthAt(b, 'sink');
    a.send(at(b.name, 'sink'), make());
    expect(await length).toBe(make().length);
    await expectMemoryFree(before);
  });

  it.each<[string, NodeOptions, (a: Node, b: Node) => unknown]>([
    ['at a tick', { netTickTime: 4_000 }, () => {}],
    ['when the connection ends', {}, (a, b) => a.disconnect(b.name)],
  ])('give back the buffers that wait for later messages %s', async (_, options, then) => {
    const [a, b] = await pair(options);
    const before = await heldBytes();
    const length = lengthAt(b, 'sink');
    a.send(at(b.name, 'sink'), 'x'.repeat(KEPT_BYTES));
    expect(await length).toBe(KEPT_BYTES);
    await then(a, b);
    await expectMemoryFree(before);
  });

  it('keep nothing of it in memory if it was too long to be sent', async () => {
    const [a, b] = await pair({ limits: { frameBytes: BYTES } });
    const before = await heldBytes();
    expect(() => a.send(at(b.name, 'sink'), new Uint8Array(BYTES))).toThrow(/limits\.frameBytes/);
    await expectMemoryFree(before);
  });

  it('keep nothing of it in memory if it was the reply to a call', async () => {
    const [a, b] = await pair();
    const Giver = actor('giver', () => ({ give: (bytes: number) => new Uint8Array(bytes) }));
    b.spawn(Giver, [], { name: 'giver' });
    const before = await heldBytes();
    const giver = a.client(at<typeof Giver>(b.name, 'giver'), { timeout: Number.POSITIVE_INFINITY });
    const answered = giver.give(BYTES).then(({ length }) => length);
    expect(await answered).toBe(BYTES);
    await expectMemoryFree(before);
  });
});
