import { afterAll, beforeAll, expect, it } from 'vitest';
import { actor, type Node } from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { Lab } from './lab.ts';

const Echo = actor('echo', (self) => ({
  user: () => self.whereis('user'),
  echo: (value: unknown) => value,
  power: (bits: number) => 1n << BigInt(bits),
}));

describeBeam('a call between an Erlang node and a Beamish node that is above a limit', () => {
  let lab: Lab;
  let node: Node;
  let beam: Beam;

  beforeAll(async () => {
    lab = await Lab.open();
    node = await lab.node('ts', { limits: { frameBytes: 500_000 } });
    node.spawn(Echo, [], { name: 'echo' });
    beam = await lab.beam('erl');
  });
  afterAll(() => lab.close());

  it.each([
    [
      'nested too deeply',
      '{echo, lists:foldl(fun(N, T) -> {N, T} end, nil, lists:seq(1, 1100))}',
      /limits\.termDepth/,
    ],
    ['too long', '{echo, binary:copy(<<255>>, 2000000)}', /limits\.frameBytes/],
    ['answered with a long integer', '{power, 4194240}', /at most 4194240 bits/],
  ])('fails with a reason, and the nodes stay connected: %s', async (_, request, reason) => {
    const call = (what: string): Promise<string> =>
      beam.eval(`try gen_server:call({echo, '${node.name}'}, ${what}) catch exit:{Reason, _} -> Reason end`);
    await beam.eval(`erlang:monitor_node('${node.name}', true)`);
    expect(await call(request)).toMatch(reason);
    // The port is a value that has another form for each release.
    expect(await call('{echo, hd(erlang:ports())}')).toBe(await beam.eval('hd(erlang:ports())'));
    expect(await beam.eval('receive {nodedown, Node} -> Node after 0 -> up end')).toBe('up');
  });

  it('fails to print too much to a Beamish node, instead of waiting for the reply', async () => {
    const user = `gen_server:call({echo, '${node.name}'}, {user})`;
    const text = 'binary:copy(<<"a">>, 2000000)';
    expect(await beam.eval(`try io:put_chars(${user}, ${text}) catch error:_ -> failed end`)).toBe('failed');
    expect(await beam.eval(`io:request(${user}, {put_chars, unicode, ${text}})`)).toMatch(
      /limits\.frameBytes/,
    );
  });
});
