/** Runs the manual's blocks about Elixir clusters, with stand-ins for libcluster, Horde and Quantum. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { gossip } from '../../src/index.ts';
import { freeGossipPort } from '../core/discovery/seeker.ts';
import { ElixirCluster } from '../interop/elixir-cluster.ts';
import { needs } from '../support/needs.ts';
import { ROOT } from '../support/suites.ts';
import { localBlockWith, mixProject } from './mix-project.ts';

const elixir = (piece: string) => localBlockWith('elixir', piece);

const LIBRARIES = `
  defmodule Horde.Cluster, do: def(set_members(name, members), do: {name, Enum.sort(members)})
  defmodule Quantum.RunStrategy, do: @callback normalize_config!(any) :: any
  defprotocol Quantum.RunStrategy.NodeList, do: def(nodes(strategy, job))`;

describe('an Elixir cluster', { ...needs('Erlang', 'Elixir'), tags: 'slow' }, () => {
  it('gives no work of Horde or Quantum to a node whose name begins with ts-', async () => {
    const cluster = await ElixirCluster.open();
    onTestFinished(() => cluster.close());
    for (const name of ['ts-render', 'other'])
      await (await cluster.lab.node(name, { hidden: false })).connect('app@127.0.0.1');
    await cluster.run('until.(fn -> length(Node.list()) == 2 end)');
    for (const code of [LIBRARIES, elixir('defmodule MyApp.Cluster'), elixir('defmodule MyApp.RandomNode')])
      expect(await cluster.run(code)).toMatch(/^{:module/);

    expect(await cluster.run(elixir('Horde.Cluster.set_members'))).toBe(
      '{MyApp.Supervisor, [{MyApp.Supervisor, :"app@127.0.0.1"}, {MyApp.Supervisor, :"other@127.0.0.1"}]}',
    );
    expect(
      await cluster.run(`
        strategy = MyApp.RandomNode.normalize_config!([])
        Enum.sort(for _ <- 1..200, uniq: true, do: Quantum.RunStrategy.NodeList.nodes(strategy, :job))`),
    ).toBe('[[:"app@127.0.0.1"], [:"other@127.0.0.1"]]');
  });

  it('accepts a Beamish node if the release has a long name and the same cookie', async () => {
    const { lab, start } = await mixProject({});
    expect(await start('mix release --path .release').ended).toEqual([0, null]);
    start(localBlockWith('sh', 'RELEASE_DISTRIBUTION').replace('bin/my_app', '.release/bin/my_app'));

    const node = await lab.node('ts-render', { cookie: 'COOKIE' });
    await expect.poll(() => node.rpc('my_app@127.0.0.1', 'Elixir.String', 'upcase', ['tea'])).toBe('TEA');
  });

  it("finds a Beamish node that has the secret of libcluster's configuration", async () => {
    const { port } = await freeGossipPort();
    const { lab, start } = await mixProject({
      'config.exs': `import Config\n${elixir('secret: "SECRET"')}`,
      'gossiper.exs': `
        [main: topology] = Config.Reader.read!("config.exs")[:libcluster][:topologies]
        Cluster.Strategy.Gossip = topology[:strategy]
        System.argv(["${port}", "233.252.1.32", topology[:config][:secret]])
        ${readFileSync(join(ROOT, 'spec/interop/fixtures/gossiper.exs'), 'utf8')}`,
    });
    await start(`elixir --name my_app@127.0.0.1 --cookie ${lab.cookie} gossiper.exs`).prints('open');

    const discovery = gossip({ secret: 'SECRET', port, multicastIf: '127.0.0.1' });
    const node = await lab.node('ts-render', { discovery });
    await expect.poll(() => node.nodes()).toContain('my_app@127.0.0.1');
  });
});
