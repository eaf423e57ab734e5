import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { atom, type Node, type Pid, type Pool } from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { compiled } from '../support/compiled.ts';
import type Worker from '../support/pool/worker.ts';
import { Lab } from './lab.ts';

describeBeam('a worker of a pool', () => {
  let lab: Lab;
  let beam: Beam;
  let node: Node;
  let pool: Pool<typeof Worker>;

  beforeAll(async () => {
    lab = await Lab.open();
    [beam, node] = await Promise.all([lab.beam('beam'), lab.node('ours')]);
    pool = await node.pool<typeof Worker>(pathToFileURL(compiled('spec/support/pool/worker')), { size: 1 });
    node.register('worker', pool.pids()[0]!);
  });

  afterAll(() => lab?.close());

  it('answers gen_server:call from an Erlang process, also with an error', async () => {
    expect(await beam.eval(`gen_server:call({worker, '${node.name}'}, {add, 5})`)).toBe('5');
    expect(await beam.eval(`gen_server:call({worker, '${node.name}'}, refuse)`)).toBe(
      '{error,#{<<"left">> => 1}}',
    );
  });

  it('gets and returns the pid of an Erlang process unchanged, and can monitor this process', async () => {
    const pid = await node.rpc<Pid>(beam.name, 'erlang', 'whereis', [atom('init')]);
    expect(await pool.client().echo(pid)).toBe(pid);
    await pool.client().monitor(pid);
    expect(await pool.client().seen()).toEqual([]);
  });

  it('can be monitored and killed by an Erlang process', async () => {
    const reason = await beam.eval(
      `begin P = gen_server:call({worker, '${node.name}'}, pid), R = monitor(process, P), exit(P, kill),
       receive {'DOWN', R, process, _, Why} -> Why end end`,
    );
    expect(reason).toBe('killed');
    expect(await pool.client().add(1)).toBe(1);
  });
});
