import { createHash } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { at, type Node, type Self, type Tuple, tuple } from '../../../src/index.ts';
import { countedStreams } from '../../support/counted.ts';
import { FarNode } from '../../support/far/far-node.ts';
import { Nodes } from '../../support/nodes.ts';

const BYTES = 100 * 1024 * 1024;
/**
 * The system's buffers hold tens of megabytes, so up to that much of the big message is transferred during a small call. If the call
 * waited for the message, the whole message would be transferred during the call.
 */
const MOST_BYTES_DURING_CALL = BYTES / 2;
const md5 = (data: Uint8Array): string => createHash('md5').update(data).digest('hex');

describe('a message of 100 MB between nodes of two OS processes', () => {
  const { streams, calls: counted } = countedStreams(platformEnv().streams);
  let nodes: Nodes;
  let node: Node;
  let far: FarNode;

  beforeAll(async () => {
    nodes = await Nodes.open();
    node = await nodes.start({ env: { ...nodes.options().env!, streams } });
    const options = { name: nodes.name('far'), cookie: nodes.cookie, epmd: { port: nodes.epmdPort } };
    far = await FarNode.start(options);
    nodes.atEnd(() => far.kill());
    await node.connect(far.name);
  });

  afterAll(() => nodes?.close());

  const inProcess = <T>(body: (self: Self) => Promise<T>): Promise<T> =>
    new Promise((resolve, reject) => {
      node.spawn((self: Self) => body(self).then(resolve, reject));
    });

  async function mostBytesDuringCall(
    arrived: Promise<unknown>,
    direction: 'readBytes' | 'writtenBytes',
  ): Promise<number> {
    let hasArrived = false;
    const end = (): void => {
      hasArrived = true;
    };
    arrived.then(end, end);
    let most = 0;
    while (!hasArrived) {
      const before = counted[direction];
      await node.call(at(far.name, 'server'), 'get');
      most = Math.max(most, counted[direction] - before);
    }
    return most;
  }

  it('does not delay small calls when this node sends it', { tags: 'slow' }, async () => {
    const data = new Uint8Array(BYTES);
    for (let i = 0, x = 1; i < BYTES; i++) {
      x = (x * 1103515245 + 12345) & 0x7fffffff;
      data[i] = x >> 16;
    }
    const answer = inProcess(async (self) => {
      self.send(at(far.name, 'sum'), tuple(self.pid, data));
      return await self.receive<Tuple>();
    });
    expect(await mostBytesDuringCall(answer, 'writtenBytes')).toBeLessThan(MOST_BYTES_DURING_CALL);
    expect([...(await answer)]).toEqual([md5(data), BYTES]);
  });

  it('does not delay small calls when this node receives it', async () => {
    const message = inProcess(async (self) => {
      self.send(at(far.name, 'blaster'), tuple(self.pid, BYTES));
      return await self.receive<Uint8Array>();
    });
    expect(await mostBytesDuringCall(message, 'readBytes')).toBeLessThan(MOST_BYTES_DURING_CALL);
    const data = await message;
    expect(data).toHaveLength(BYTES);
    expect(Buffer.from(data.buffer, data.byteOffset, data.length).equals(Buffer.alloc(BYTES))).toBe(true);
  });
});
