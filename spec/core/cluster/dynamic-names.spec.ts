import { describe, expect, it } from 'vitest';
import { at, atom, type Node, startNode } from '../../../src/index.ts';
import { collector, once, useNodes } from '../../support/nodes.ts';

const nodes = useNodes();

async function nameless(giver: Node, options: object = {}): Promise<Node> {
  const { name: _, ...rest } = nodes.options();
  const node = await startNode({ ...rest, namedBy: giver.name, ...options });
  nodes.atEnd(() => node.stop());
  return node;
}

describe('a node that gets its name from another node', () => {
  it('has a name after its start, and both nodes can send to each other', async () => {
    const giver = await nodes.start();
    const node = await nameless(giver);
    expect(node.name).toMatch(/^[0-9A-Z]{5,13}@127\.0\.0\.1$/);
    expect(node.creation).toBeGreaterThanOrEqual(4);
    expect(node.port).toBeUndefined();
    expect(giver.nodes('hidden')).toEqual([node.name]);
    expect(giver.inspect().connections).toMatchObject([{ name: node.name, creation: node.creation }]);
    const [here, there] = [collector(node, 'sink'), collector(giver, 'sink')];
    expect(here.pid).toMatchObject({ node: node.name, creation: node.creation });
    node.send(at(giver.name, 'sink'), here.pid);
    expect(await there.take(1)).toEqual([here.pid]);
    giver.send(here.pid, 'to the pid');
    giver.send(at(node.name, 'sink'), 'to the name');
    expect(await here.take(2)).toEqual(['to the pid', 'to the name']);
    expect([await node.ping(giver.name), await giver.ping(node.name)]).toEqual(['pong', 'pong']);
    expect(node.inspect().name).toBe(node.name);
  });

  it('receives messages that the other node sends in its `nodeup` listener', async () => {
    const giver = await nodes.start();
    const answer = new Promise((resolve) => {
      giver.on('nodeup', (name) => resolve(giver.ping(name)));
    });
    const node = await nameless(giver);
    expect(await answer).toBe('pong');
    expect(await node.call(at(node.name, 'net_connections'), 'which_children')).toHaveLength(1);
  });

  it('can choose the host in its name, and connects to further nodes under its new name', async () => {
    const [giver, other] = await nodes.pair();
    const node = await nameless(giver, { name: 'undefined@10.1.2.3' });
    expect(node.name).toMatch(/@10\.1\.2\.3$/);
    expect(await node.ping(other.name)).toBe('pong');
    expect(other.nodes('connected')).toEqual([node.name]);
  });

  it('gets a name that no other node has', async () => {
    const giver = await nodes.start();
    const all = await Promise.all([1, 2, 3, 4, 5].map(() => nameless(giver)));
    expect(new Set(all.map(({ name }) => name)).size).toBe(5);
    expect(giver.nodes('connected').sort()).toEqual(all.map(({ name }) => name).sort());
  });

  it('loses all its connections when the other node disconnects it, and opens no new ones', async () => {
    const [giver, other] = await nodes.pair();
    const node = await nameless(giver);
    await node.connect(other.name);
    const down = once(node, 'nodedown', other.name);
    giver.disconnect(node.name);
    expect(await down).toBe('name_lost');
    await nodes.logged(new RegExp(giver.name), 'NODE_NAME_LOST');
    await expect(node.connect(giver.name)).rejects.toThrow(/has lost its name/);
    await expect(node.call(at(other.name, 'sink'), 'get')).rejects.toMatchObject({
      reason: atom('noconnection'),
    });
    expect(node.nodes('connected')).toEqual([]);
  });

  it('does not start if the other node does not allow it, has another cookie, or does not exist', {
    tags: 'slow',
  }, async () => {
    const giver = await nodes.start({ allow: ['10.9.9.9'] });
    await expect(nameless(giver)).rejects.toMatchObject({
      code: 'HandshakeError',
      message: expect.stringContaining('not_allowed'),
    });
    expect(await nameless(giver, { name: 'undefined@10.9.9.9' })).toBeDefined();
    const open = await nodes.named('b');
    await expect(nameless(open, { cookie: 'another' })).rejects.toThrow(/cookies may differ/);
    await expect(nameless(open, { namedBy: nodes.name('nobody') })).rejects.toThrow(/no node named/);
    expect(open.nodes('connected')).toEqual([]);
  });
});
