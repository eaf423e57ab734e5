/**
 * Runs the manual's blocks about Phoenix.PubSub, with a stand-in for Phoenix.
 * spec/interop/phoenix-presence.spec.ts runs the blocks about presence.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'vitest';
import { compiled } from '../support/compiled.ts';
import { needs } from '../support/needs.ts';
import { ROOT } from '../support/suites.ts';
import { localBlockWith, mixProject } from './mix-project.ts';
import { blockWith } from './pages.ts';

const [PUBSUB] = readFileSync(join(ROOT, 'examples/phoenix/my_app.exs'), 'utf8').split('# The application');
const PHOENIX = `${PUBSUB}
  defmodule Phoenix.Socket.Broadcast, do: defstruct([:topic, :event, :payload])

  defmodule Phoenix.Channel.Server do
    def dispatch(_subscribers, _from, %Phoenix.Socket.Broadcast{} = it),
      do: IO.puts("the channel gets #{inspect({it.topic, it.event, it.payload})}")
  end

  defmodule Mix.Tasks.Phx.Server do
    use Mix.Task

    def run(_arguments) do
      {:ok, _} = Agent.start(fn ->
        {:ok, _} = :pg.start_link(Phoenix.PubSub)
        {:ok, _} = Registry.start_link(keys: :duplicate, name: MyApp.PubSub)
        {:ok, _} = Adapter.start_link(MyApp.PubSub)
        {:ok, _} = Phoenix.PubSub.subscribe(MyApp.PubSub, "room:lobby")
      end)
      IO.puts("Phoenix runs")
    end
  end`;

/** Elixir code that waits for a condition. */
const until = (condition: string) =>
  `Stream.repeatedly(fn -> Process.sleep(10) && ${condition} end) |> Enum.find(& &1)`;

it('Node.js answers an order from IEx, and broadcasts to a channel', {
  ...needs('Erlang', 'Elixir'),
  tags: 'slow',
}, async () => {
  const beamish = JSON.stringify(compiled('src/index'));
  const { start } = await mixProject({
    'lib/phoenix.ex': PHOENIX,
    'mail.mjs': `${localBlockWith('js', 'phoenixPubSub(node').replace("'beamish'", beamish)}
      while (!pubsub.nodes().includes('my_app@127.0.0.1')) await new Promise((resolve) => setTimeout(resolve, 10));
      ${blockWith('js', '__struct__')}`,
  });
  const iex = start(localBlockWith('sh', '-S mix phx.server'));
  await iex.prints('Phoenix runs');
  const mail = start(`BEAMISH_COOKIE=COOKIE "${process.execPath}" mail.mjs`);
  await iex.prints('the channel gets {"room:lobby", "new_msg", %{"body" => "hello"}}');

  iex.type(until('length(:pg.get_members(Phoenix.PubSub, MyApp.PubSub.Adapter)) == 2'));
  iex.type(blockWith('elixir', '"orders", %{id: 7}'));
  await mail.prints('a new order 7\n');
  iex.type(until('Process.info(self(), :messages) != {:messages, []}'));
  iex.type('flush() && IO.puts(String.upcase("flushed"))');
  await iex.prints('FLUSHED');
  // From OTP 26 on, the keys of a map are printed in any order.
  for (const field of ['order: 7', 'status: "sent"']) await iex.prints(field);
});
