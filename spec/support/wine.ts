/** Runs Node.js for Windows under Wine. Each command gets a network namespace that has only a loopback interface. */
import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createFromCondaForge } from './conda.ts';
import { UNSHARE } from './namespaces.ts';
import { run } from './packed.ts';

/** Under Wine 8, Node.js cannot write into a Unix pipe. `wineserver -k` ends what still runs in this prefix, such as a port mapper. */
const SCRIPT = `ip link set lo up || exit
timeout 900 wine "$@" </dev/null >"$WINEPREFIX/output" 2>&1
code=$?
wineserver -k; wineserver -w
exit $code`;

export class Wine {
  readonly #prefix: string;
  /** The folder that programs see as `C:\`. */
  readonly drive: string;

  /** @param prefix - an empty folder */
  constructor(prefix: string) {
    this.#prefix = prefix;
    this.drive = join(prefix, 'drive_c');
  }

  async install(): Promise<void> {
    await this.run(this.#prefix, 'winecfg', '-v', 'win10');
    await this.#addRandomLibrary();
    await createFromCondaForge(join(this.drive, 'nodejs'), '--platform', 'win-64', '--no-deps', 'nodejs=26');
  }

  /** Returns the output. Rejects unless the exit code is 0. */
  async run(cwd: string, ...command: readonly string[]): Promise<string> {
    const variables = [
      `PATH=${process.env.PATH}`,
      `HOME=${this.#prefix}`,
      'LANG=C.UTF-8',
      'NO_COLOR=1',
      `WINEPREFIX=${this.#prefix}`,
      'WINEPATH=C:\\nodejs',
      'WINEDEBUG=-all',
      // Wine would offer to download .NET and a browser.
      'WINEDLLOVERRIDES=mscoree,mshtml=',
      'npm_config_offline=true',
      'npm_config_update_notifier=false',
    ];
    const file = join(this.#prefix, 'output');
    writeFileSync(file, '');
    try {
      await run('env', ['-i', ...variables, ...UNSHARE, '--net', 'sh', '-c', SCRIPT, 'sh', ...command], cwd);
    } catch (cause) {
      throw new Error(`${command.join(' ')} has failed under Wine:\n${readFileSync(file, 'utf8')}`, {
        cause,
      });
    }
    return readFileSync(file, 'utf8');
  }

  npm(cwd: string, ...args: readonly string[]): Promise<string> {
    return this.run(cwd, 'node', 'C:\\nodejs\\node_modules\\npm\\bin\\npm-cli.js', ...args);
  }

  /** Wine has no network. So npm on Linux downloads the packages for Windows. */
  async installPackages(project: string, command: 'ci' | 'install'): Promise<void> {
    const forWindows = ['--os=win32', '--cpu=x64', '--ignore-scripts'];
    await run('npm', [command, ...forWindows, '--prefer-offline', '--no-audit', '--no-fund'], project);
    // The cmd.exe of Wine 8 leaves npm's own `.cmd` files early, with the exit code 0. So the commands get simpler ones.
    const commands = join(project, 'node_modules/.bin');
    for (const link of readdirSync(commands).map((name) => join(commands, name))) {
      writeFileSync(`${link}.cmd`, `@node "%~dp0${readlinkSync(link)}" %*\r\n`);
      rmSync(link);
    }
  }

  /** tsc, esbuild and Rolldown take random bytes from a library that Wine 8 lacks. This one forwards to `RtlGenRandom`. */
  async #addRandomLibrary(): Promise<void> {
    const library = join(this.drive, 'windows/system32/bcryptprimitives.dll');
    if (existsSync(library)) return;
    const definition = 'LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n';
    writeFileSync(join(this.#prefix, 'random.def'), definition);
    await run('ld', ['-m', 'i386pep', '--shared', '-e', '0', '-o', library, 'random.def'], this.#prefix);
  }
}
