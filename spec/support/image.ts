/**
 * Builds images from Dockerfiles, and runs containers, without Docker. A container is a program in its own namespaces of Linux. It sees the
 * files that the Dockerfile has made. All other files and programs are those of this machine, but an image may lack Node.js or Git.
 * So the images `elixir` and `erlang` have the Elixir of this machine, whatever their tags say.
 */
import { type ChildProcess, execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { process1Of } from './container.ts';
import { UNSHARE } from './namespaces.ts';

const execute = promisify(execFile);

type Variables = Readonly<Record<string, string>>;

/** The arguments: the root folder, the folders of this machine, the paths of programs to hide, and more for `unshare`. */
const ENTER = `
  set -e
  root=$1 folders=$2 hidden=$3
  shift 3
  for folder in $folders; do mount --rbind "/$folder" "$root/$folder"; done
  for program in $hidden; do mount --bind /dev/null "$root$program"; done
  exec unshare --pid --fork --kill-child --mount-proc --root="$root" "$@"`;

const IMAGE = /^(node|elixir|erlang):([\d.]+)(?:-otp-\d+)?(?:-bookworm)?(-slim)?(?: AS (\w+))?$/;

/** The official images have `node` in this folder. Here, another folder at the start of PATH stands for it. */
const BIN = '/usr/local/bin';

/** The ids of users in the official images of Node.js. */
const USERS: Readonly<Record<string, number>> = { root: 0, node: 1000 };

/** With these variables, npm finds its cache and reaches its registry. */
const REGISTRY = Object.fromEntries(
  Object.entries(process.env).filter(([name]) =>
    /^(HOME|NODE_EXTRA_CA_CERTS|https?_proxy|no_proxy)$/i.test(name),
  ),
) as Variables;

/** One stage of a Dockerfile. The last one is the image. */
class Stage {
  readonly #root: string;
  readonly #bin: string;
  readonly #hidden: readonly string[];
  readonly #folders: readonly string[];
  readonly variables: Record<string, string> = {};
  workdir = '/';
  user = 'root';
  command: readonly string[] = ['node'];

  /**
   * @param root - a folder that does not exist yet
   * @param bin - the folder that stands for `BIN`
   * @param hidden - the paths of programs that the image does not have
   * @param own - folders that the image does not take from this machine
   */
  constructor(root: string, bin: string, hidden: readonly string[], own: readonly string[]) {
    this.#root = root;
    this.#bin = bin;
    this.#hidden = hidden;
    const found = readdirSync('/', { withFileTypes: true });
    const folders = found.filter((entry) => entry.isDirectory()).map(({ name }) => name);
    this.#folders = folders.filter((name) => !['proc', ...own].includes(name));
    for (const folder of ['proc', ...this.#folders]) mkdirSync(join(root, folder), { recursive: true });
    for (const { name } of found.filter((entry) => entry.isSymbolicLink()))
      symlinkSync(readlinkSync(`/${name}`), join(root, name));
  }

  pathOf(path: string): string {
    const full = resolve(this.workdir, path);
    return full.startsWith(BIN) ? join(this.#bin, full.slice(BIN.length)) : join(this.#root, full);
  }

  /** Returns the command that does what `docker run` does. */
  run(variables: Variables = {}, command = this.command): readonly string[] {
    const start = [
      ...UNSHARE,
      '--mount',
      'sh',
      '-c',
      ENTER,
      'sh',
      this.#root,
      this.#folders.join(' '),
      this.#hidden.join(' '),
    ];
    return [...start, `--wd=${this.workdir}`, ...this.#program(variables, command)];
  }

  /** Returns the command that does what `docker exec` does, for the network of the container. @param container - the program that `run` has started */
  exec(container: ChildProcess, variables: Variables, command: readonly string[]): readonly string[] {
    const owner = UNSHARE.length === 1 ? [] : ['--user', '--preserve-credentials'];
    const namespaces = [`--target=${process1Of(container)}`, ...owner, '--mount', '--pid', '--root'];
    return ['nsenter', ...namespaces, `--wdns=${this.workdir}`, ...this.#program(variables, command)];
  }

  /** Returns the arguments of `unshare` and `nsenter` that start a program as the user of the image. */
  #program(variables: Variables, command: readonly string[]): readonly string[] {
    const id = USERS[this.user];
    if (id === undefined) throw new Error(`the image has no user ${this.user}`);
    // In a user namespace, there is only one user.
    const user = UNSHARE.length === 1 ? [`--setgid=${id}`, `--setuid=${id}`] : [];
    const all = { PATH: `${this.#bin}:${process.env.PATH}`, HOME: '/tmp', ...this.variables, ...variables };
    return [
      ...user,
      'env',
      '-i',
      ...Object.entries(all).map(([name, value]) => `${name}=${value}`),
      ...command,
    ];
  }
}

export type Image = Pick<Stage, 'run' | 'exec'>;

/**
 * Does what `docker build` does.
 * @param context - the folder with the Dockerfile
 * @param folder - an empty folder for the files of the image
 * @throws if the Dockerfile has an instruction or an image that is not known here
 */
export async function build(context: string, folder: string): Promise<Image> {
  const instructions = readFileSync(join(context, 'Dockerfile'), 'utf8')
    .replace(/^\s*(#.*)?\n/gm, '')
    .replaceAll('\\\n', '')
    .trimEnd()
    .split('\n')
    .map((line) => /^(\w+)\s+(.+)$/.exec(line)!.slice(1) as [name: string, text: string]);
  const own = instructions.flatMap(([name, text]) => (name === 'WORKDIR' ? [text.split('/')[1]!] : []));
  const stages: Stage[] = [];
  const names = new Map<string, Stage>();
  for (const [name, text] of instructions) {
    const stage = stages.at(-1)!;
    switch (name) {
      case 'FROM': {
        const [, image, release = '', slim, alias = ''] = IMAGE.exec(text) ?? [];
        if (image === undefined) throw new Error(`the tests do not have the image ${text}`);
        const root = join(folder, `stage${stages.length}`);
        const bin = `${root}-bin`;
        if (image === 'node') copyNode(bin, release);
        const hidden = [...(slim ? pathsOf('git') : []), ...(image === 'node' ? [] : pathsOf('node'))];
        stages.push(new Stage(root, bin, hidden, own));
        names.set(alias, stages.at(-1)!);
        break;
      }
      case 'WORKDIR':
        stage.workdir = resolve(stage.workdir, text);
        mkdirSync(stage.pathOf('.'), { recursive: true });
        break;
      case 'COPY': {
        const [, from, files = ''] = /^(?:--from=(\w+)\s+)?(.+)$/.exec(text) ?? [];
        const source = from === undefined ? undefined : names.get(from)!;
        copy((path) => source?.pathOf(path) ?? join(context, path), stage, files.split(/\s+/));
        break;
      }
      case 'RUN': {
        const [program, ...args] = stage.run(REGISTRY, commandOf(text));
        await execute(program!, args);
        break;
      }
      case 'ENV':
        for (const [, key, value] of text.matchAll(/(\w+)=(\S*)/g)) stage.variables[key!] = value!;
        break;
      case 'USER':
        stage.user = text;
        break;
      case 'CMD':
        stage.command = commandOf(text);
        break;
      default:
        throw new Error(`the tests cannot carry out ${name} ${text}`);
    }
  }
  return stages.at(-1)!;
}

/** If the command is not a list, Docker starts a shell, which then is process 1. */
const commandOf = (text: string): readonly string[] =>
  text.startsWith('[') ? JSON.parse(text) : ['/bin/sh', '-c', text];

/** Returns each file that PATH has for a program. */
const pathsOf = (program: string): string[] =>
  process.env
    .PATH!.split(':')
    .map((folder) => join(folder, program))
    .filter(existsSync)
    .map((path) => realpathSync(path));

/** Copies the Node.js of this machine, because a stage may hide the original. */
function copyNode(bin: string, release: string): void {
  if (!`${process.versions.node}.`.startsWith(`${release}.`))
    throw new Error(`the tests do not have the image node:${release}, only Node.js ${process.version}`);
  cpSync(process.execPath, join(bin, 'node'));
}

function copy(pathOf: (path: string) => string, stage: Stage, words: readonly string[]): void {
  const target = words.at(-1)!;
  const sources = words.slice(0, -1).flatMap((pattern) => {
    const folder = pathOf(dirname(pattern));
    const parts = basename(pattern)
      .split('*')
      .map((part) => part.replaceAll('.', '\\.'));
    const isMeant = new RegExp(`^${parts.join('.*')}$`);
    return readdirSync(folder).flatMap((name) => (isMeant.test(name) ? [join(folder, name)] : []));
  });
  if (sources.length === 0) throw new Error(`no file for COPY ${words.join(' ')}`);
  for (const source of sources) {
    // Docker copies what is in a folder, and not the folder itself.
    const isFile = statSync(source).isFile();
    cpSync(source, stage.pathOf(isFile && target.endsWith('/') ? join(target, basename(source)) : target), {
      recursive: true,
    });
  }
}
