/**
 * How Elixir uses the sources while Vite's development server runs. The plugin writes a small module where
 * Elixir looks for the built one. Before each call, this module asks the plugin whether a source has changed.
 * If so, it loads the sources again, with Vite's module runner. The runner asks the plugin for the code of
 * each module.
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';

/**
 * Starts the server that gives Elixir the sources. Vite's own server may use HTTPS, listen on another
 * address, or belong to another program. This one needs no settings. Other programs and web pages do not know
 * its path.
 *
 * @param answer - answers a question of Vite's module runner
 * @param version - changes with the sources
 */
export async function serveSources(
  answer: (question: unknown) => Promise<unknown>,
  version: () => Promise<number>,
): Promise<{ server: Server; url: string }> {
  const path = `/${randomUUID()}`;
  const server = createServer(async (request, response) => {
    try {
      if (request.url !== path) throw new Error('unknown path');
      const question = await text(request);
      response.end(JSON.stringify(await (question === '' ? version() : answer(JSON.parse(question)))));
    } catch {
      response.destroy();
    }
  });
  // Vite ends when its own server and the user's program end.
  server.unref().listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}` };
}

/**
 * Returns the code of the file that Elixir loads.
 *
 * @param root - a folder of the project, from which Vite can be found
 * @param source - the module with the functions that Elixir calls
 * @param url - from `serveSources`
 * @param isCommonJs - whether Node.js will read the file as CommonJS, and not as an ES module
 */
export function codeFor(root: string, source: string, url: string, isCommonJs: boolean): string {
  const runner = createRequire(join(root, 'vite.config.js')).resolve('vite/module-runner');
  return `// Vite's development server has written this file. \`vite build\` replaces it.
const { request } = process.getBuiltinModule('node:http');
const { json } = process.getBuiltinModule('node:stream/consumers');
const vite = import(${JSON.stringify(pathToFileURL(runner).href)});

// A connection of its own for each question: settings and changes of \`fetch\`, such as a proxy or a mock, do
// not apply to it.
function ask(payload) {
  return new Promise((resolve, reject) => {
    const question = request('${url}', { method: 'POST', agent: false }, (answer) => resolve(json(answer)));
    question.once('error', (cause) => {
      reject(new Error('Vite does not answer; start it again, or run \`vite build\`', { cause }));
    });
    question.end(payload);
  });
}

const transport = { invoke: (payload) => ask(JSON.stringify(payload)) };
const FILE = ${JSON.stringify(source)};
let loaded = {};

// Returns what the sources export. They are loaded again when one of them has changed.
async function load() {
  const { ModuleRunner } = await vite;
  const version = await ask('');
  if (loaded.version !== version) {
    const runner = new ModuleRunner({ transport, hmr: false, sourcemapInterceptor: 'node' });
    loaded = { version, exports: runner.import(FILE) };
  }
  try {
    return await loaded.exports;
  } catch (error) {
    loaded = {};
    // Vite knows the file that it cannot read, but the stack has only lines of Vite.
    if (error?.id) error.stack = error.stack.replace(/^ +at /m, \`    at \${error.id}:\${error.loc?.line ?? 1}\\n$&\`);
    throw error;
  }
}

// Now, so that a new process is ready when it gets its first call. Each call reports errors itself.
${isCommonJs ? '' : 'await '}load().catch(() => {});

// A function of the sources, found as in the built file. Its properties are the functions of the object with
// this name.
const functionAt = (names) =>
  new Proxy(
    async (...args) => {
      const sources = await load();
      for (const start of [sources, sources.default]) {
        let owner;
        let value = start;
        for (const name of names) [owner, value] = [value, value?.[name]];
        if (typeof value === 'function') return value.apply(owner, args);
      }
      const known = Object.keys({ ...sources, ...sources.default }).join(', ') || 'nothing';
      throw new Error(\`\${FILE} has no function \${names.join('.') || 'as its default export'}; it exports \${known}\`);
    },
    {
      get: (run, name) => {
        if (name === 'bind') return () => run;
        // A promise would call \`then\`.
        return typeof name === 'symbol' || name === 'then' ? undefined : functionAt([...names, name]);
      },
    },
  );

${isCommonJs ? 'module.exports =' : 'export default'} functionAt([]);
`;
}
