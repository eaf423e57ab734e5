import { exec } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { copyFile, cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { PACKAGE_FOLDER } from '../../core/own-files.ts';
import { readJson } from '../../core/platform/json-file.ts';
import { withParents } from '../../core/platform/node/project-cluster.ts';
import { ifSet } from '../../core/settings.ts';
import type { Command } from './command.ts';
import { UsageError } from './errors.ts';

const PACKAGE = fileURLToPath(PACKAGE_FOLDER);
const APP = join(PACKAGE, 'examples/new');
const CLUSTER = join(PACKAGE, 'examples/new-cluster');
const IGNORED = ['node_modules', '/data', '/backups', '.env', '.env.*', '!.env.example'];

interface Manifest {
  readonly version?: string;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly overrides?: object;
  readonly resolutions?: object;
}

export const newProject: Command = {
  name: 'new',
  summary: 'Creates a TypeScript app: an entity with a task, a live page, and a test that crashes it.',
  synopsis: 'FOLDER',
  minArguments: 1,
  maxArguments: 1,
  flags: {
    cluster: {
      type: 'boolean',
      help: 'create a cluster instead: gossip, a remote spawn, a global name with standbys, and a property test',
    },
  },
  notes: [
    'FOLDER must be new or empty. For the current folder, write a dot: beamish new .',
    'The project gets the name of the folder.',
    'If DATABASE_URL is set when the app starts, it uses this PostgreSQL database for its states and for discovery.',
  ],
  async run(input, io) {
    const [given = ''] = input.positionals;
    const folder = resolve(given);
    const name = basename(folder);
    checkName(name);
    await checkEmpty(folder);

    await mkdir(folder, { recursive: true }).catch(({ code }: NodeJS.ErrnoException) => {
      throw new UsageError(`new: cannot make the folder ${folder} (${code}). Choose another place`);
    });
    const { version = '' } = await readManifest(PACKAGE);
    const copy = (await isFromRegistry()) ? undefined : await packInto(folder, version);
    const isCluster = input.on('cluster');
    const template = isCluster ? CLUSTER : APP;
    const manifest = await readManifest(template);
    const beamishFrom = copy === undefined ? `^${version}` : `file:${copy}`;
    const dependencies = { beamish: beamishFrom, ...manifest.dependencies };
    // For a file, npm would warn about the script `prepare`, which only a build from Git needs.
    const allowScripts = copy === undefined ? undefined : { [beamishFrom]: false };
    // The id keeps the project apart from others on this machine. The app derives its cookie from it (see
    // `src/core/platform/node/project-cluster.ts`). The cluster gossips with it, and keeps Erlang's cookie.
    const id = `${name}-${randomBytes(4).toString('hex')}`;
    const beamish = isCluster ? undefined : { cluster: id };
    await writeFile(
      join(folder, 'package.json'),
      `${JSON.stringify({ name, ...manifest, dependencies, allowScripts, beamish }, null, 2)}\n`,
    );
    // npm packs no file with this name, so the template cannot contain it. Many people ignore `*.tgz` in all
    // their repositories.
    const ignored = copy === undefined ? IGNORED : [...IGNORED, `!${copy}`];
    await writeFile(join(folder, '.gitignore'), `${ignored.join('\n')}\n`);
    await cp(join(template, 'src'), join(folder, 'src'), { recursive: true });
    for (const file of ['tsconfig.json', ...(isCluster ? [] : ['.oxlintrc.json', 'AGENTS.md'])])
      await copyFile(join(APP, file), join(folder, file));
    const fillIn = async (file: string, gap: RegExp, text: string): Promise<void> =>
      writeFile(join(folder, file), (await readFile(join(template, file), 'utf8')).replace(gap, text));
    await fillIn('README.md', /^# .*/, `# ${name}`);
    if (isCluster) await fillIn('src/main.ts', /change me/, id);
    const manager = io.variable('npm_config_user_agent')?.startsWith('pnpm/') ? 'pnpm' : 'npm';

    const enter = folder === process.cwd() ? '' : `cd ${forShell(given)} && `;
    io.out(`The project ${name} is ready. Start it:`);
    io.out('');
    io.out(`  ${enter}${manager} install && ${manager} start`);
    io.out('');
    if (isCluster) {
      io.out(
        'Start it again in two more terminals, and the three nodes find each other. README.md says what to try.',
      );
      io.out(`To run its property test: ${manager} test`);
    } else {
      io.out(`It serves a page until Ctrl+C. Then run its tests: ${manager} test`);
      io.out(`To restart it at each save, with a dashboard: ${manager} run dev`);
      io.out(
        ifSet(io.variable('DATABASE_URL'))
          ? 'DATABASE_URL is set, so the project creates the schema "beamish" in that database, and keeps its states there.'
          : 'It keeps its states in the folder data, or in PostgreSQL if you set DATABASE_URL.',
      );
    }
    io.out('The manual is in node_modules/beamish/docs/README.md');
    if (copy !== undefined) io.out(`${copy} is the package Beamish. Commit it with your code.`);
  },
};

/** Every shell knows double quotes, but those of Unix still replace some characters between them. */
function forShell(path: string): string {
  if (!/[^\w./@:\\-]/.test(path)) return path;
  return /["$`!]/.test(path) ? `'${path.replaceAll("'", "'\\''")}'` : `"${path}"`;
}

function checkName(name: string): void {
  const advice = 'Use lowercase letters, digits, - and _, for example my-app';
  const refuse = (reason: string): never => {
    throw new UsageError(`new: a project cannot have the name ${JSON.stringify(name)}: ${reason}. ${advice}`);
  };
  const wrong = /[^a-z0-9._-]/u.exec(name)?.[0];
  if (wrong !== undefined) refuse(`npm does not allow ${JSON.stringify(wrong)} in names`);
  if (!/^[a-z0-9]/.test(name)) refuse('names begin with a letter or a digit');
  if (name === 'node_modules') refuse('npm installs packages into folders with this name');
}

/** A folder with only a new Git repository counts as empty. */
async function checkEmpty(folder: string): Promise<void> {
  const found = await readdir(folder).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return [];
    if (error.code !== 'ENOTDIR') throw error;
    throw new UsageError(`new: ${withParents(folder).find(existsSync)} is a file. Choose another name`);
  });
  const first = found.find((file) => file !== '.git');
  if (first !== undefined)
    throw new UsageError(`new: ${folder} is not empty: it contains ${first}. Choose a new or empty folder`);
}

/**
 * Whether a package manager has installed this package from a registry. Then the `package.json` of its user
 * asks for a version, and no override replaces it.
 */
async function isFromRegistry(): Promise<boolean> {
  const [user = '', ...below] = PACKAGE.split(/[\\/]node_modules[\\/]/);
  // pnpm writes the source into the path: `.pnpm/beamish@file+..+beamish-1.0.0.tgz/node_modules/beamish`.
  if (below.length === 0 || /^\.pnpm[\\/]beamish@\D/.test(below[0]!)) return false;
  const manifest = await readManifest(user).catch((): Manifest => ({}));
  const { dependencies, devDependencies, overrides, resolutions } = manifest;
  if ('beamish' in { ...overrides, ...resolutions }) return false;
  // A version or a tag. Everything else is an address, such as `file:…`, `git+https://…` or `workspace:*`.
  return /^[^:/]+$/.test(dependencies?.beamish ?? devDependencies?.beamish ?? '/');
}

/**
 * Packs this package into the new project. The folder, tarball or Git repository from which it was installed
 * here may be missing on other machines, in the image of a container, or tomorrow.
 * @returns the name of the file
 */
async function packInto(folder: string, version: string): Promise<string> {
  const work = join(folder, '.pack');
  // npm's own cache is in the home folder, which users in containers often cannot change.
  const env = { ...process.env, npm_config_pack_destination: folder, npm_config_cache: join(work, 'cache') };
  try {
    const cwd = /[\\/]node_modules[\\/]/.test(PACKAGE) ? await copyPackage(join(work, 'package')) : PACKAGE;
    await promisify(exec)('npm pack --ignore-scripts --no-update-notifier --loglevel=error', { cwd, env });
  } catch (cause) {
    const advice = 'Install npm, or run this command with npx and the file or Git address of the package';
    throw new Error(`new: npm cannot pack ${PACKAGE}. ${advice}`, { cause });
  } finally {
    await rm(work, { recursive: true, force: true });
  }
  return `beamish-${version}.tgz`;
}

/** pnpm installs equal files as hard links. npm would pack links, which no package manager installs. */
async function copyPackage(to: string): Promise<string> {
  const filter = (path: string): boolean => basename(path) !== 'node_modules';
  await cp(PACKAGE, to, { recursive: true, dereference: true, filter });
  return to;
}

async function readManifest(folder: string): Promise<Manifest> {
  return readJson(join(folder, 'package.json'));
}
