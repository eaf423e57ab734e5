import { type ChildProcessWithoutNullStreams, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { type RolldownOptions as Config, type OutputOptions, rolldown } from 'rolldown';
import { otpCommand } from './beam-node.ts';
import { keepOutput } from './output.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));

/** A copy of the Elixir package, with the files that `npm run build` adds to it. */
export class ElixirPackage {
  readonly folder = mkdtempSync(join(tmpdir(), 'beamish-elixir-'));
  readonly project = join(this.folder, 'src/elixir');
  /** The environment for `mix`, the build tool of Elixir. With it, `mix` uses nothing in the home folder of the user. */
  readonly env: NodeJS.ProcessEnv = {
    ...process.env,
    // Vitest sets these two variables. React and Vite read the first one. Node.js processes that Mix starts read the other.
    NODE_ENV: undefined,
    NODE_OPTIONS: '',
    MIX_HOME: join(this.folder, 'home/mix'),
    HEX_HOME: join(this.folder, 'home/hex'),
    LC_ALL: 'C.UTF-8',
    ERL_CRASH_DUMP: '/dev/null',
  };

  static async build(): Promise<ElixirPackage> {
    const made = new ElixirPackage();
    cpSync(join(ROOT, 'package.json'), join(made.folder, 'package.json'));
    // The tests of the Elixir package use npm packages.
    symlinkSync(join(ROOT, 'node_modules'), join(made.folder, 'node_modules'));
    for (const name of ['src/elixir', 'examples/elixir-ssr'])
      cpSync(join(ROOT, name), join(made.folder, name), {
        recursive: true,
        filter: (path) => !/\/(_build|deps|priv|node_modules)$/.test(path),
      });
    const { default: configs } = (await import(join(ROOT, 'rolldown.config.js'))) as { default: Config[] };
    await bundle(configs, 'src/bridges/serve/main.ts', join(made.project, 'priv/beamish.mjs'));
    for (const name of ['elixir', 'vite'])
      await bundle(configs, `src/bridges/serve/${name}.ts`, join(made.folder, `dist/serve/${name}.js`));
    return made;
  }

  mkdir(name: string): string {
    const path = join(this.folder, name);
    mkdirSync(path);
    return path;
  }

  mix(
    args: readonly string[],
    cwd = this.project,
    env: NodeJS.ProcessEnv = {},
  ): ChildProcessWithoutNullStreams {
    const [command, prefix] = otpCommand('mix');
    return spawn(command, [...prefix, ...args], { cwd, env: { ...this.env, ...env } });
  }

  async run(args: readonly string[], cwd = this.project): Promise<string> {
    const child = this.mix(args, cwd);
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (more: string) => {
        output += more;
      });
    const [code, signal] = await once(child, 'close');
    if (code === 0) return output;
    // The summary of the run shortens long texts. So the error begins at the first failed test, and what comes before is output.
    const start = Math.max(0, output.search(/^ +1\) /m));
    keepOutput(output.slice(0, start));
    const names = output.match(/^ +\d+\) .*/gm) ?? [];
    throw new Error(
      [`mix ${args.join(' ')} has ended with ${code ?? signal}`, ...names, '', output.slice(start)].join(
        '\n',
      ),
    );
  }

  /** Installs the npm package, as README.md says. */
  async install(cwd: string): Promise<void> {
    await promisify(execFile)('npm', ['install', '--install-links', this.folder], { cwd, env: this.env });
  }

  /** Runs the commands of a guide. Returns what they print, and the folder in which they end. */
  async follow(commands: string, cwd: string): Promise<{ printed: string; cwd: string }> {
    const bash = ['-ec', `${commands}\necho; pwd`];
    const { stdout } = await promisify(execFile)('bash', bash, { cwd, env: this.env });
    const [, printed = '', last = ''] = /^([\s\S]*)\n(.+)\n$/.exec(stdout) ?? [];
    return { printed, cwd: last };
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Builds one file as `npm run build` does, but writes it to another place. */
async function bundle(configs: readonly Config[], input: string, file: string): Promise<void> {
  const { output, ...config } = configs.find((config) => config.input === input)!;
  const built = await rolldown({ ...config, cwd: ROOT, logLevel: 'silent' });
  await built.write({ ...(output as OutputOptions), file });
  await built.close();
}
