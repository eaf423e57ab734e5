import { type ChildProcess, spawn } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { compiled } from '../support/compiled.ts';
import { spawnElixir } from '../support/elixir.ts';
import { keepErrorsOf } from '../support/output.ts';
import { extract } from '../support/releases/earlier.ts';
import { Lab } from './lab.ts';

const path = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const LIBRARY = 'src/elixir/lib/beamish';

const HELPERS = `
  via = &{:via, Beamish.Entity, &1}
  until = fn check -> Stream.repeatedly(fn -> Process.sleep(10) && check.() end) |> Enum.find(& &1) end
  # Node.disconnect waits for the connection's process, but not for its socket, on which a next call could still be lost.
  disconnect = fn node ->
    Task.await(Task.async(fn ->
      Node.monitor(node, true)
      Node.disconnect(node) && (receive do {:nodedown, ^node} -> true end)
    end), :infinity)
  end
  key_on = fn entity, node ->
    until.(fn ->
      key = "k#{System.unique_integer([:positive])}"
      Beamish.Entity.call({entity, key}, :where, timeout: 60_000) == node <> "@127.0.0.1" && key
    end)
  end
  follow = fn stream ->
    parent = self()
    spawn_link(fn -> Enum.each(stream, &send(parent, {:event, &1})) end)
  end
  start_run = fn address, call ->
    task = Task.async(fn -> try do call.() catch :exit, {why, _} -> {:exit, why} end end)
    until.(fn -> Beamish.Entity.call(address, :calls, timeout: 60_000) > 0 end)
    task
  end
  monitored = fn pid -> for {:monitors, all} <- [Process.info(pid, :monitors)], {_, to} <- all, is_pid(to), do: to end
  awaits? = fn task -> task.pid |> monitored.() |> Enum.flat_map(monitored) |> Enum.any?(&(node(&1) != node())) end
  events = fn count -> for _ <- 1..count, do: (receive do: ({:event, event} -> event)) end
  :ok`;

/** An Elixir node with `Beamish.Entity`, and hosts of `fixtures/entity-host.mjs`, each in an OS process. */
export class ElixirCluster {
  readonly lab: Lab;
  readonly folder: string;
  readonly #shell: ChildProcess;
  readonly #lines: AsyncIterator<string>;
  readonly #hosts = new Map<string, ChildProcess>();

  private constructor(lab: Lab, folder: string, shell: ChildProcess) {
    this.lab = lab;
    this.folder = folder;
    this.#shell = shell;
    this.#lines = createInterface({ input: shell.stdout! })[Symbol.asyncIterator]();
    keepErrorsOf(shell);
  }

  /** @param commit - the release whose Elixir package the node has */
  static async open(commit?: string): Promise<ElixirCluster> {
    const lab = await Lab.open();
    const { cookie, epmdPort } = lab;
    const script = path('fixtures/shell.exs');
    const shell = await spawnElixir({ name: 'app@127.0.0.1', cookie, epmdPort, script, args: [] });
    const cluster = new ElixirCluster(lab, await mkdtemp(join(tmpdir(), 'beamish-')), shell);
    await cluster.#load(commit);
    await cluster.run(HELPERS);
    return cluster;
  }

  /** Compiling the library takes seconds, so later nodes load the modules that the first one has compiled. */
  async #load(commit: string | undefined): Promise<void> {
    if (commit !== undefined) extract(commit, [LIBRARY], this.folder);
    const library = commit === undefined ? path(`../../${LIBRARY}`) : join(this.folder, LIBRARY);
    // `call.ex` needs a guard of `run.ex`.
    const parts = (await readdir(join(library, 'entity'))).reverse().map((file) => `entity/${file}`);
    const files = ['reply_error.ex', 'stream.ex', ...parts, 'entity.ex'];
    if (commit === undefined) files.push('application.ex');
    const sources = await Promise.all(files.map((file) => readFile(join(library, file), 'base64')));
    const saved = join(process.env.BEAMISH_COMPILED!, `elixir-${hash('sha256', sources.join())}`);
    const outcome = await this.run(`
      saved = ${JSON.stringify(saved)}
      if File.exists?(saved) do
        for {name, code} <- :erlang.binary_to_term(File.read!(saved)), do: {:module, _} = :code.load_binary(name, [], code)
      else
        modules = Enum.flat_map(${JSON.stringify(sources)}, &Code.compile_string(Base.decode64!(&1)))
        # An Elixir in a sandbox may be unable to write there.
        File.write(saved <> System.pid(), :erlang.term_to_binary(modules))
        File.rename(saved <> System.pid(), saved)
      end
      :ok`);
    if (outcome !== ':ok') throw new Error(`Elixir cannot load the library: ${outcome}`);
  }

  /** Returns the value as `inspect` prints it, `{:exit, reason}`, or `{:error, message}`. */
  async run(code: string): Promise<string> {
    this.#shell.stdin!.write(`${Buffer.from(code).toString('base64')}\n`);
    for (;;) {
      const { done, value } = await this.#lines.next();
      if (done) throw new Error('the Elixir node has ended');
      if (value.startsWith('=> ')) return value.slice(3);
    }
  }

  /**
   * Resolves when the host is connected to `others`, and to the Elixir node.
   * @param release - the bundled file of Beamish
   */
  async start(
    alive: string,
    release = compiled('src/index'),
    { folder = this.folder, others = [...this.#hosts.keys()], registry = true } = {},
  ): Promise<void> {
    const { cookie, epmdPort: port } = this.lab;
    const options = {
      name: `${alive}@127.0.0.1`,
      cookie,
      epmd: { mode: 'external', port },
      ...(!registry && { registry }),
    };
    const peers = [...others, 'app'].map((peer) => `${peer}@127.0.0.1`);
    const args = [path('fixtures/entity-host.mjs'), release, JSON.stringify(options), folder, ...peers];
    const child = spawn(process.execPath, args);
    keepErrorsOf(child);
    this.#hosts.set(alive, child);
    await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
    if (child.exitCode !== null) throw new Error(`${alive} has not started`);
  }

  /** With SIGTERM, the host drains. Returns what it logs meanwhile. */
  async stop(alive: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<string> {
    const child = this.#hosts.get(alive)!;
    this.#hosts.delete(alive);
    let log = '';
    child.stderr!.on('data', (text) => (log += text));
    if (child.kill(signal)) await once(child, 'close');
    return log;
  }

  freeze(alive: string): void {
    this.#hosts.get(alive)!.kill('SIGSTOP');
  }

  thaw(alive: string): void {
    this.#hosts.get(alive)!.kill('SIGCONT');
  }

  async close(): Promise<void> {
    this.#shell.stdin!.end();
    this.#shell.kill('SIGKILL');
    for (const alive of [...this.#hosts.keys()]) await this.stop(alive, 'SIGKILL');
    await this.lab.close();
    await rm(this.folder, { recursive: true });
  }
}
