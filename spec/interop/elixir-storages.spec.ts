/** `Beamish.Entity` calls only the hosts of one storage. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { needs } from '../support/needs.ts';
import { ElixirCluster } from './elixir-cluster.ts';

describe('Beamish.Entity in Elixir', needs('Erlang', 'Elixir'), () => {
  let cluster: ElixirCluster;
  beforeEach(async () => {
    cluster = await ElixirCluster.open();
    await cluster.run(`
      defmodule Errors do
        def log(%{level: :error, msg: {:string, text}}, _config), do: :persistent_term.put(__MODULE__, to_string(text))
        def log(_event, _config), do: :ok
      end
      :logger.add_handler(:errors, Errors, %{})`);
  });
  afterEach(() => cluster?.close());

  /** The host meets only the Elixir node, and the hosts in `others`. */
  const start = (alive: string, folder: string, others: string[] = []) =>
    cluster.start(alive, undefined, { folder: join(cluster.folder, folder), others, registry: false });
  const copy = (from: string, to: string) =>
    cpSync(join(cluster.folder, from), join(cluster.folder, to), { recursive: true });
  /** Returns the different answers of 20 keys. */
  const callAll = (request: string) =>
    cluster.run(
      `Enum.uniq(for n <- 1..20, do: Beamish.Entity.call({"account", "k#{n}"}, ${request}, timeout: 60_000))`,
    );
  const lastError = () => cluster.run('until.(fn -> :persistent_term.get(Errors, nil) end)');
  const directory = () =>
    cluster.run('Enum.sort(Keyword.keys(elem(Beamish.Entity.Directory.hosts("account"), 1)))');

  it('refuses a host of another storage that connects later, and takes one of the same storage', async () => {
    await start('one', 'production');
    expect(await callAll('{:deposit, 1}')).toBe('[1]');
    await start('laptop', 'other');
    expect(await lastError()).toMatch(/refuses laptop@.* another storage than one@.*STORAGE_MISMATCH/);
    expect(await callAll('{:deposit, 1}')).toBe('[2]');
    await start('two', 'production', ['one']);
    await expect.poll(directory).toBe('[:"one@127.0.0.1", :"two@127.0.0.1"]');
    await cluster.stop('one', 'SIGTERM');
    expect(await callAll('{:deposit, 1}')).toBe('[3]');
  });

  it('stays with the host that has connected first, if its first call finds two storages', async () => {
    await start('production', 'production');
    await start('laptop', 'other');
    expect(await callAll(':where')).toBe('["production@127.0.0.1"]');
  });

  it('knows its storage before its first call, if its application runs', async () => {
    await cluster.run('{:ok, app} = Beamish.Application.start(:normal, []); Process.unlink(app)');
    await start('one', 'production');
    // Only a host that has run a key sends stamps.
    await cluster.run('GenServer.call({:account, :"one@127.0.0.1"}, {"k1", {:deposit, 0}}, 60_000)');
    await cluster.run('until.(fn -> :sys.get_state(Beamish.Entity.Directory).stamps["account"] end)');
    await start('laptop', 'other');
    await cluster.stop('one', 'SIGTERM');
    expect(await cluster.run('Beamish.Entity.call({"account", "k1"}, :where, timeout: 2_000)')).toBe(
      '{:exit, {:no_host, "account"}}',
    );
    await start('two', 'production');
    expect(await callAll(':where')).toBe('["two@127.0.0.1"]');
  });

  it('does not take a refused host for another entity, even if it has been connected longer', async () => {
    await start('one', 'production');
    await callAll('{:deposit, 1}');
    await start('laptop', 'other');
    await lastError();
    await cluster.stop('one', 'SIGTERM');
    await start('two', 'production');
    expect(await callAll('{:deposit, 1}')).toBe('[2]');
    expect(await cluster.run('Beamish.Entity.call({"room", "lobby"}, :where, timeout: 60_000)')).toBe(
      '"two@127.0.0.1"',
    );
  });

  it('refuses an earlier copy while no other host runs, and goes on with the moved storage', async () => {
    await start('one', 'production');
    await callAll('{:deposit, 1}');
    await cluster.stop('one', 'SIGTERM');
    copy('production', 'backup');
    await start('two', 'production');
    expect(await callAll('{:deposit, 1}')).toBe('[2]');
    await cluster.stop('two', 'SIGTERM');
    await start('restored', 'backup');
    expect(await lastError()).toMatch(/refuses restored@.* restored a backup .*restart app@/);
    expect(await cluster.run('Beamish.Entity.call({"account", "k1"}, :balance, timeout: 2_000)')).toBe(
      '{:exit, {:no_host, "account"}}',
    );
    copy('production', 'moved');
    await start('three', 'moved');
    expect(await callAll('{:deposit, 1}')).toBe('[3]');
  });
});
