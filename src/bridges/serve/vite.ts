/**
 * The entry `beamish/vite`: a plugin that builds the module that Elixir calls, and runs its sources during
 * development.
 */

import { existsSync } from 'node:fs';
import { mkdir, rename, writeFile } from 'node:fs/promises';
import type { Server } from 'node:http';
import { basename, dirname, extname, join, resolve } from 'node:path';
import { checkOptions, checkText, wrongOption } from '../../core/checks.ts';
import { messageOf } from '../../core/errors.ts';
import { readJson } from '../../core/platform/json-file.ts';
import { codeFor, serveSources } from './vite-sources.ts';

/** Options of the plugin. */
export interface BeamishPluginOptions {
  /** The module with the functions that Elixir calls, such as `js/server.js`, relative to Vite's `root`. */
  readonly input: string;
  /**
   * The folder from which Elixir loads JavaScript modules, such as `../priv/js`, relative to Vite's `root`.
   */
  readonly outDir: string;
}

interface ModuleNode {
  readonly url: string;
  /** Null if the module, or one that it imports, has changed and was not used since. */
  readonly transformResult: object | null;
  readonly importedModules: ReadonlySet<ModuleNode>;
}

/** What the plugin uses of Vite's environment for the server. */
interface ServerEnvironment {
  readonly hot: { handleInvoke(payload: never): Promise<unknown> };
  readonly moduleGraph: {
    getModuleByUrl(url: string): Promise<ModuleNode | undefined>;
    invalidateAll(): void;
  };
  warmupRequest(url: string): Promise<void>;
}

/** What the plugin uses of Vite's development server. */
interface DevServer {
  readonly config: {
    readonly root: string;
    readonly plugins: readonly { readonly name: string }[];
    readonly logger: { error(message: string): void };
  };
  readonly environments: { readonly ssr: ServerEnvironment };
  /** Null if another program passes its requests to Vite (middleware mode). */
  readonly httpServer: { once(event: 'listening', listener: () => void): unknown } | null;
}

/** The plugin, for the option `plugins` of Vite. Vite calls its methods. */
export interface BeamishPlugin {
  /** Names the plugin in messages of Vite. */
  readonly name: string;
  /** Adds the settings for the file that Elixir loads. */
  config(config: { readonly root?: string }, env: { readonly command: 'build' | 'serve' }): object;
  /** Checks the options. */
  configResolved(config: { readonly root: string }): void;
  /** Lets the file that Elixir loads use the sources, while the development server runs. */
  configureServer(server: DevServer): Promise<void>;
  /** Selects the code for the server. The next two methods are only for this code. */
  applyToEnvironment(environment: { readonly name: string }): boolean;
  /** Ends what `configureServer` has started. */
  closeBundle(this: { readonly environment: object }): void;
  /** Notices changed sources. */
  readonly hotUpdate: {
    readonly order: 'post';
    handler(this: { readonly environment: ServerEnvironment }, change: { readonly type: string }): void;
  };
}

/**
 * A Vite plugin that bundles the module that `Beamish.call` loads. It needs Vite 6 or later.
 *
 * ```js
 * // vite.config.js
 * import { beamish } from 'beamish/vite';
 *
 * export default { plugins: [beamish({ input: 'js/server.js', outDir: '../priv/js' })] };
 * ```
 *
 * `vite build` then emits your files for the browser, and one file for Elixir, `server.js`. This
 * file contains all packages, so a release needs no `node_modules`.
 *
 * While Vite's development server runs, `server.js` loads the sources from that server. So each call uses the
 * latest version of your code. The plugin serves those sources on 127.0.0.1, so Elixir must run on the same
 * machine as Vite.
 *
 * @throws OptionsError if an option is wrong, or if the file for Elixir would replace its own source
 */
export function beamish(options: BeamishPluginOptions): BeamishPlugin {
  const { input, outDir } = checkOptions('', options, ['input', 'outDir']);
  checkText('input', input, 'the path of a module');
  checkText('outDir', outDir, 'the path of a folder');
  const file = `${basename(input, extname(input))}.js`;
  /** Grows each time a source changes. Each start of Vite begins with another number. */
  let version = Date.now();
  /** By Vite's environment, because Vite makes the new one before it closes the old one when it restarts. */
  const servers = new WeakMap<object, Server>();
  return {
    name: 'beamish',
    config: ({ root = '' }, { command }) => ({
      // With `builder`, `vite build` makes the files for the browser and the file for Elixir.
      builder: {},
      environments: {
        ssr: {
          // The built file is always for production, even if NODE_ENV has another value when it runs.
          ...(command === 'build' && { resolve: { noExternal: true }, keepProcessEnv: false }),
          build: {
            ssr: input,
            outDir,
            // The folder may contain modules that need no build.
            emptyOutDir: false,
            copyPublicDir: false,
            sourcemap: true,
            rollupOptions: {
              output: {
                entryFileNames: file,
                format: isCommonJs(resolve(root, outDir)) ? 'cjs' : 'es',
                // Elixir finds the default export there.
                exports: 'named',
              },
            },
          },
        },
      },
    }),
    configResolved({ root }) {
      if (resolve(root, outDir, file) === resolve(root, input))
        throw wrongOption(
          'outDir',
          `another folder than that of ${input}, because ${file} is written there`,
          JSON.stringify(outDir),
        );
    },
    async configureServer({ config: { root, plugins, logger }, environments, httpServer }) {
      // Vitest starts Vite with the same configuration, and may run beside the development server.
      if (plugins.some(({ name }) => /^vitest(:|$)/.test(name))) return;
      const { ssr } = environments;
      const source = resolve(root, input);
      const latest = async (): Promise<number> => {
        const module = await ssr.moduleGraph.getModuleByUrl(source);
        // With the option `server.hmr: false`, Vite does not call `hotUpdate`.
        if (!module?.transformResult) version++;
        return version;
      };
      const start = async (): Promise<void> => {
        try {
          const { server, url } = await serveSources(
            (question) => ssr.hot.handleInvoke(question as never),
            latest,
          );
          servers.set(ssr, server);
          const folder = resolve(root, outDir);
          // Elixir ignores hidden files, and must not load a half-written one.
          const hidden = join(folder, `.${file}`);
          await mkdir(folder, { recursive: true });
          await writeFile(hidden, codeFor(root, source, url, isCommonJs(folder)));
          await rename(hidden, join(folder, file));
          // Each call reports errors itself.
          warmUp(ssr, source).catch(() => {});
        } catch (error) {
          logger.error(
            `beamish: Elixir cannot use the sources: ${messageOf(error)} [VITE_SOURCES_UNAVAILABLE]`,
          );
        }
      };
      // If Vite does not get its port, the file keeps the address of the server that has it.
      if (httpServer === null) await start();
      else httpServer.once('listening', start);
    },
    applyToEnvironment: ({ name }) => name === 'ssr',
    closeBundle() {
      servers.get(this.environment)?.close();
    },
    hotUpdate: {
      // The version changes after other plugins have dropped the old source.
      order: 'post',
      handler({ type }) {
        // Vite remembers for the server that an import has found no file.
        if (type === 'create') this.environment.moduleGraph.invalidateAll();
        version++;
      },
    },
  };
}

/** Whether Node.js reads the `.js` files of a folder as CommonJS. `npm init` writes this to package.json. */
function isCommonJs(folder: string): boolean {
  const file = join(folder, 'package.json');
  if (existsSync(file)) return readJson<{ type?: string }>(file).type === 'commonjs';
  return dirname(folder) !== folder && isCommonJs(dirname(folder));
}

/** Transforms a module and all that it imports. Otherwise the first call may exceed its timeout. */
async function warmUp(ssr: ServerEnvironment, url: string, known = new Set<string>()): Promise<void> {
  if (known.has(url)) return;
  known.add(url);
  await ssr.warmupRequest(url);
  const module = await ssr.moduleGraph.getModuleByUrl(url);
  await Promise.all(
    Array.from(module?.importedModules ?? [], (imported) => warmUp(ssr, imported.url, known)),
  );
}
