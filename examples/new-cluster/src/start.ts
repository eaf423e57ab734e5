import type { Node } from 'beamish';
import { Desk } from './desk.ts';

export async function start(node: Node) {
  node.spawn(Desk, ['tickets']);
}
