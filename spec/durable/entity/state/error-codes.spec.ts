/** A `ReplyError` keeps its name, code and data on each way. */
import { describe, expect, it } from 'vitest';
import { isHookError, partsOfReply, replyFrom } from '../../../../src/core/process/index.ts';
import { hookError, reasonForBeam, replyReason } from '../../../../src/core/process/reasons.ts';
import { actor, entity, memory, ReplyError } from '../../../../src/index.ts';
import { simulate } from '../../../properties/common.ts';
import { Nodes } from '../../../support/nodes.ts';
import { SEED } from '../../../support/seeds.ts';
import { jsonStorage } from '../../storage/storage-backends.ts';
import { type Any, type Program, SECOND, world } from '../tasks/world.ts';

class Declined extends ReplyError {
  override readonly name = 'Declined';
  override readonly code = 'DECLINED';
  readonly #left = 3;
  get left() {
    return this.#left;
  }
}
const decline = (): never => {
  throw new Declined('no funds', { data: { left: 3 } });
};
const KEPT = { name: 'Declined', code: 'DECLINED', message: 'no funds', data: { left: 3 }, isReply: true };
const partsOf = (error: Any) => {
  const { name, code, message, data } = error;
  return { name, code, message, data, isReply: error instanceof ReplyError };
};

const methods = (self: Any) => ({
  now: decline,
  later: () => self.deferReply().fail(new Declined('no funds', { data: { left: 3 } })),
  async *stream() {
    yield 1;
    decline();
  },
});
const Card = entity('card', { state: {} }, methods);
const Teller = actor('teller', methods);

const errorsOf = (...clients: Any[]): Promise<Any[]> =>
  Promise.all(
    clients
      .flatMap((client) => [
        client.now(),
        client.later(),
        (async () => {
          for await (const _ of client.stream());
        })(),
      ])
      .map((answer) => answer.catch((error: unknown) => error)),
  );

it('the option code needs no subclass', () => {
  expect(new ReplyError('no', { code: 'FULL' })).toMatchObject({ name: 'ReplyError', code: 'FULL' });
  expect(new ReplyError('no').code).toBe('ReplyError');
});

it('a body gets the same error from a step and an update, before and after a replay', async () => {
  const seen: unknown[] = [];
  const program: Program = async ({ step, update, until }) => {
    await step('charge', decline).catch((error: unknown) => seen.push(partsOf(error)));
    try {
      update('check', decline);
    } catch (error) {
      seen.push(partsOf(error));
    }
    await until('never', () => false);
  };
  using w = await world(program, { storage: jsonStorage() });
  await w.call('start');
  await w.advance(SECOND);
  await w.deploy(program);
  await w.look();
  await w.advance(SECOND);
  expect(seen).toEqual([KEPT, KEPT, KEPT, KEPT]);
});

describe.each(['msgpack', 'etf'] as const)('with the payload %s', (payload) => {
  it('a caller on another node gets it from a method, a deferred reply, a stream and a receipt', async () => {
    using cluster = simulate(SEED, { record: false });
    const host = await cluster.start('a@a.sim', { entities: [Card], storage: memory(), payload });
    const other = await cluster.start('b@b.sim', { payload });
    await cluster.advance(10 * SECOND);
    const errors = await cluster.run(
      errorsOf(other.client(Card('1')), other.client(Teller, host.spawn(Teller))),
    );
    for (const method of ['now', 'later'])
      for (const node of [other, other, host]) {
        const client: Any = node.client(Card('1'), { idempotencyKey: method });
        errors.push(await cluster.run(client[method]().catch((error: unknown) => error)));
      }
    expect(errors.map(partsOf)).toEqual(Array(12).fill(KEPT));
  });

  it('a caller on the same node gets the subclass, in a simulation as on a real node', async () => {
    const lefts = async (node: Any) =>
      (await errorsOf(node.client(Card('1')), node.client(Teller, node.spawn(Teller)))).map(
        (error) => error instanceof Declined && error.left,
      );
    const nodes = await Nodes.open();
    const real = await lefts(await nodes.start({ entities: [Card], storage: memory(), payload }));
    await nodes.close();
    using cluster = simulate(SEED, { record: false });
    const node = await cluster.start('a@a.sim', { entities: [Card], storage: memory(), payload });
    expect([real, await cluster.run(lefts(node))]).toEqual([Array(6).fill(3), Array(6).fill(3)]);
  });
});

it('a stored error has only a message and data unless it has more, and keeps its text from browsers', () => {
  expect(partsOfReply(new ReplyError('no', { data: 1 }))).toStrictEqual({ message: 'no', data: 1 });
  expect(isHookError(replyFrom(partsOfReply(hookError('the password is wrong'))))).toBe(true);
});

it('a reader on an Erlang node gets the name as a string, and the data', () => {
  const [what, reply] = (reasonForBeam(replyReason(new Declined('no funds', { data: 3 }))) as Any).elements;
  expect([what.elements.slice(1), reply.elements[1]]).toEqual([['Declined', 'no funds'], 3]);
});
