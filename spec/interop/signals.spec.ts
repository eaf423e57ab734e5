import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { at, type Node, type Self } from '../../src/index.ts';
import { Director, normal, type Stage } from '../core/process/director.ts';
import { keeper } from '../core/process/puppet.ts';
import { type Rule, rules } from '../core/process/rules.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { inProcess, Lab } from './lab.ts';

const PUPPET = new URL('./fixtures/beamish_puppet.erl', import.meta.url).pathname;

/**
 * Checks the rules of spec/core/process/rules.ts on real connections. The tests without a Beamish node show that these are the rules
 * of Erlang.
 */
describeBeam('rules of links, monitors and exits', () => {
  let lab: Lab;
  let ours: Node[];
  let beams: Beam[];
  let director: Node;

  beforeAll(async () => {
    lab = await Lab.open();
    [director, ...ours] = (await Promise.all(
      // The nodes are hidden, because a visible node that loses one connection also loses its connections to all other nodes.
      ['director', 'one', 'two'].map((name) => lab.node(name, { hidden: true })),
    )) as [Node, ...Node[]];
    beams = await Promise.all(['three', 'four'].map((name) => lab.beam(name)));
    for (const node of ours) {
      node.spawn(
        keeper((peer) => node.disconnect(peer)),
        [],
        { name: 'keeper' },
      );
    }
    for (const beam of beams) {
      await beam.load(PUPPET);
      await beam.eval('beamish_puppet:start()');
    }
  });

  afterAll(() => lab?.close());

  const places = {
    'within a Beamish node': () => [ours[0]!, ours[0]!],
    'between Beamish nodes': () => [ours[0]!, ours[1]!],
    'from a Beamish node to an Erlang node': () => [ours[0]!, beams[0]!],
    'from an Erlang node to a Beamish node': () => [beams[0]!, ours[0]!],
    'within an Erlang node': () => [beams[0]!, beams[0]!],
    'between Erlang nodes': () => [beams[0]!, beams[1]!],
  } satisfies Record<string, () => readonly [{ name: string }, { name: string }]>;

  describe.each(Object.entries(places))('%s', (place, nodes) => {
    const possible = rules.filter((rule) => !place.startsWith('within') || rule.apart !== true);

    it.each(possible)('$title', async (rule: Rule) => {
      const [here, there] = nodes();
      const stage: Stage = {
        here: at(here.name, 'keeper'),
        there: at(there.name, 'keeper'),
        hereNode: here.name,
        thereNode: there.name,
      };
      const expected = (place === 'within an Erlang node' ? rule.withinBeam : undefined) ?? rule.outcome;
      const played = { ...rule, outcome: expected };
      const outcome = await inProcess(director, (self: Self) => new Director(self, stage).play(played));
      expect(normal(outcome, expected)).toEqual(normal(expected, expected));
    });
  });
});
