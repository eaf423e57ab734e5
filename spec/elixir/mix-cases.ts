import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { ElixirPackage } from '../support/mix.ts';

/** The tests of the Elixir package, for the Elixir that comes first in PATH. The seed decides their order. */
export function mixCases(seed: number): void {
  const TEST = ['test', '--warnings-as-errors', '--seed', String(seed)];
  let elixir: ElixirPackage;
  beforeAll(async () => {
    elixir = await ElixirPackage.build();
  });
  afterAll(() => elixir?.remove());

  it('compiles without warnings, and is formatted', async () => {
    await elixir.run(['compile', '--warnings-as-errors']);
    await elixir.run(['format', '--check-formatted']);
  });

  it('passes its own tests', async () => {
    const output = await elixir.run(TEST);
    expect(output).toMatch(/\b0 failures\b/);
    expect(output).not.toMatch(/\bskipped\b/);
  });

  it('has the functions of the hex package nodejs', { tags: 'slow' }, async () => {
    const project = join(elixir.project, 'nodejs');
    await elixir.run(['compile', '--warnings-as-errors'], project);
    await elixir.run(['format', '--check-formatted'], project);
    expect(await elixir.run(TEST, project)).toMatch(/\b0 failures\b/);
  });

  it("leaves no Node.js process behind when Elixir's OS process is killed, not even a process in an endless loop", {
    tags: 'slow',
  }, async () => {
    const user = elixir.mkdir('user');
    writeFileSync(
      join(user, 'mix.exs'),
      `defmodule User.MixProject do
        use Mix.Project
        def project, do: [app: :user, version: "0.1.0", deps: [{:beamish, path: "../src/elixir"}]]
        def application, do: [extra_applications: [:logger]]
      end`,
    );
    writeFileSync(
      join(user, 'run.exs'),
      `{:ok, _} = Beamish.start_link(path: ${JSON.stringify(join(elixir.project, 'test/js'))}, size: 2)
      {:ok, _} = Beamish.call({"calls.js", :pid}, [], timeout: 60_000)
      spawn(fn -> Beamish.call({"calls.js", :loop}, [], timeout: :infinity) end)
      # Waits for three processes of Node.js: two that take calls, and one that is ready to replace them.
      find = fn -> for {_, pid, _, _} <- DynamicSupervisor.which_children(Beamish.Workers), do: :sys.get_state(pid).os_pid end
      pids = find |> Stream.repeatedly() |> Enum.find(&(Process.sleep(20) && length(&1) >= 3 && nil not in &1))
      for pid <- pids, do: IO.puts("process #{pid}")
      IO.puts("ready #{System.pid()}")
      Process.sleep(:infinity)`,
    );
    const child = elixir.mix(['run', 'run.exs'], user);
    let output = '';
    child.stdout.setEncoding('utf8').on('data', (more: string) => {
      output += more;
    });
    await expect.poll(() => output).toMatch(/ready \d+\n/);
    const pids = [...output.matchAll(/process (\d+)/g)].map(([, pid]) => Number(pid));
    expect(pids.length).toBeGreaterThanOrEqual(3);
    expect(pids.filter(isAlive)).toEqual(pids);
    process.kill(Number(/ready (\d+)/.exec(output)?.[1]), 'SIGKILL');
    await expect.poll(() => pids.filter(isAlive)).toEqual([]);
  });
}

function isAlive(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ');
  } catch {
    return false;
  }
}
