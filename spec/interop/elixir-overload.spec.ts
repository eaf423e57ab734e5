import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { needs } from '../support/needs.ts';
import { ElixirCluster } from './elixir-cluster.ts';

describe('an overloaded key, called from Elixir,', { ...needs('Erlang', 'Elixir'), tags: 'slow' }, () => {
  let cluster: ElixirCluster;
  const run = async (code: string) => JSON.parse(await cluster.run(code));

  beforeAll(async () => {
    cluster = await ElixirCluster.open();
    await cluster.start('one');
    await cluster.start('two');
    // Returns the outcomes of calls that begin every 33 ms. The method takes 100 ms.
    await cluster.run(`
      offer = fn count, call ->
        tasks = for _ <- 1..count do
          Process.sleep(32)
          Task.async(fn -> try do call.() catch :exit, {why, _} -> why end end)
        end
        Task.await_many(tasks, :infinity)
      end
      :ok`);
  });
  afterAll(() => cluster?.close());

  // Each answer counts the calls that have run. So the first answer shows how many have run since.
  const summary = `
    answers = Enum.filter(late, &is_integer/1)
    ran = Beamish.Entity.call(key, :sold, timeout: 60_000) - hd(answers) + 1
    [length(answers), ran, Enum.count(late, &(&1 == :overloaded))]`;

  it('answers at its capacity, and the other callers learn that their calls have not run', async () => {
    // With so many keys, some calls go through a host that does not own the key.
    const keys = await run(`
      for(n <- 1..8, do: Task.async(fn ->
        key = {"sale", "k#{n}"}
        late = offer.(180, fn -> Beamish.Entity.call(key, :buy, timeout: 3_000) end) |> Enum.drop(90)
        ${summary}
      end)) |> Task.await_many(:infinity) |> inspect(charlists: :as_lists)`);
    for (const [answered, ran, refused] of JSON.parse(keys)) {
      expect(answered).toBeGreaterThan(0.8 * ran);
      expect(ran).toBeLessThanOrEqual(90 - refused);
      expect(refused).toBeGreaterThan(45);
    }
  });

  it('answers GenServer.call at its capacity, and refuses nothing to one that has a longer timeout', async () => {
    const outcome = await run(`
      patient = for _ <- 1..70, do: Task.async(fn -> GenServer.call(via.({"sale", "batch"}), :buy, 60_000) end)
      key = {"sale", "plain"}
      late = offer.(240, fn -> GenServer.call(via.(key), :buy) end) |> Enum.drop(120)
      [answered, ran, _] = (${summary})
      inspect([answered, ran, Enum.sort(Task.await_many(patient, :infinity))], charlists: :as_lists, limit: :infinity)`);
    const [answered, ran, counts] = JSON.parse(outcome);
    expect(answered).toBeGreaterThan(0.8 * ran);
    expect(counts).toEqual(Array.from({ length: 70 }, (_, at) => at + 1));
  });
});
