import { afterEach, beforeEach, expect, it } from 'vitest';
import { atom } from '../../src/index.ts';
import { describeBeam } from '../support/beam.ts';
import { Lab } from './lab.ts';

describeBeam('after short breaks of the connection to an Erlang node', () => {
  let lab: Lab;
  beforeEach(async () => {
    lab = await Lab.open();
  });
  afterEach(() => lab.close());

  it('a node does not begin the exchange of names again and again', async () => {
    const [a, beam] = await Promise.all([lab.node('a'), lab.beam('beam')]);
    await beam.eval('yes = global:register_name(theirs, whereis(server))');
    // The name server then greets each of the connections, but all greetings use the last connection.
    await beam.eval('sys:suspend(global_name_server)');
    for (let i = 0; i < 3; i++) {
      a.disconnect(beam.name);
      await expect.poll(() => beam.eval('nodes()')).toBe('[]');
      await a.connect(beam.name);
      await expect.poll(() => beam.eval('length(nodes())')).toBe('1');
    }
    // The Erlang node takes one of these numbers each time that it begins an exchange.
    const nextTag = async () => BigInt(await beam.eval('erlang:unique_integer([monotonic])'));
    const first = await nextTag();
    await beam.eval('sys:resume(global_name_server)');
    await expect.poll(() => a.global.whereis(atom('theirs'))?.node, { timeout: 30_000 }).toBe(beam.name);
    expect((await nextTag()) - first).toBeLessThan(100n);
  });

  it('a node that only the Erlang node counts as a member gets the names, and no connection breaks', async () => {
    const [a, b, beam] = await Promise.all([lab.node('a'), lab.node('b'), lab.beam('beam')]);
    await beam.eval('yes = global:register_name(theirs, whereis(server))');
    const lost: string[] = [];
    for (const node of [a, b]) node.on('nodedown', (name) => lost.push(name));
    // The last message of a before the break. Node b has dropped the Erlang node before it was connected to it.
    await beam.eval(
      `gen_server:cast(global_name_server, {new_nodes, '${a.name}', [], [], [{'${b.name}', 8}], []})`,
    );
    await expect.poll(() => b.nodes()).toEqual([beam.name]);
    await a.connect(beam.name);
    await expect.poll(() => b.global.members().sort(), { timeout: 30_000 }).toEqual([a.name, beam.name]);
    expect(b.global.whereis(atom('theirs'))?.node).toBe(beam.name);
    expect(lost).toEqual([]);
  });
});
