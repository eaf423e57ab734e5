import type { Node } from '../../../src/index.ts';
import { type Nodes, once } from '../../support/nodes.ts';
import { RawPeer } from '../../support/raw-peer.ts';

export async function connectPeer(
  nodes: Nodes,
  node: Node,
  options: { readonly headers?: boolean; readonly visible?: boolean } = {},
): Promise<[RawPeer, string]> {
  const name = nodes.name('raw');
  const up = once(node, 'nodeup', name);
  const peer = await RawPeer.call(node.port!, { name, to: node.name, cookie: nodes.cookie, ...options });
  nodes.atEnd(() => peer.close());
  await up;
  return [peer, name];
}
