import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll } from 'vitest';
import type { Node, Pool, PoolOptions, ReplyError } from '../../../src/index.ts';
import { compiled } from '../../support/compiled.ts';
import { Nodes } from '../../support/nodes.ts';
import type Worker from '../../support/pool/worker.ts';

export const MODULE = pathToFileURL(compiled('spec/support/pool/worker'));

export let nodes: Nodes;
export let node: Node;
export const errorOf = async (promise: Promise<unknown>): Promise<ReplyError> => {
  const [result] = await Promise.allSettled([promise]);
  return (result as PromiseRejectedResult).reason;
};

export const open = (options: PoolOptions<typeof Worker> = {}): Promise<Pool<typeof Worker>> =>
  node.pool<typeof Worker>(MODULE, { size: 1, ...options });

/** Registers the hooks of a spec file. */
export function setUp(): void {
  beforeAll(async () => {
    nodes = await Nodes.open();
    node = await nodes.start();
  });
  afterAll(() => nodes.close());
}
