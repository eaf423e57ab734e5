import { expect, it } from 'vitest';
import { actor, entity, json, OptionsError } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';

const echo = (...values: unknown[]): unknown[] => values;

const Echo = actor(
  'echo',
  (self, first?: unknown) => {
    const kept = [first];
    self.onMessage((message) => kept.push(message));
    return { echo, keep: (value: unknown) => void kept.push(value), kept: () => kept };
  },
  { values: 'json' },
);

const nodes = useNodes();

it("values: 'json' changes no values between Beamish nodes", async () => {
  const values = [new Date(0), new Map([[1, 2n ** 70n]]), undefined, { at: new Date(1) }];
  const [here, there] = await nodes.pair({ actors: [Echo], exports: { echoes: json({ echo }) } });
  for (const node of [here, there]) {
    const pid = await here.spawnOn(node.name, Echo, [values]);
    expect(await here.call(pid, 'echo', ...values)).toEqual(values);
    here.cast(pid, 'keep', values);
    here.send(pid, values);
    expect(await here.call(pid, 'kept')).toEqual([values, values, values]);
    expect(await here.rpc(node.name, 'echoes', 'echo', values)).toEqual(values);
  }
});

it('a wrong option throws an error that names this option', () => {
  const wrong = (given: unknown) => given as never;
  expect(() => actor('a', () => ({}), { values: wrong('JSON') })).toThrow(OptionsError);
  expect(() => entity('a', () => ({}), { values: wrong(true) })).toThrow(OptionsError);
  expect(() => json(wrong({ size: 1 }))).toThrow('json.size: expected a function, got 1');
  expect(() => json(wrong(echo))).toThrow('json: expected an object of functions');
});
