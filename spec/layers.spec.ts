/**
 * Checks rules about the source code: which folders a folder may import, which folders may use sockets,
 * clocks and files, and which names the package exports.
 */
import { existsSync, globSync, readdirSync, readFileSync } from 'node:fs';
import { join, posix, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';

const ROOT = fileURLToPath(new URL('../', import.meta.url));
const SRC = join(ROOT, 'src');

/**
 * The five parts of `src/` and the public face, lowest first. Each lists its folders and files, lowest layer
 * first. A folder may import itself, the lower layers of its part, and the lower parts.
 */
const PARTS: Readonly<Record<string, readonly (readonly string[])[]>> = {
  core: [
    ['copies.ts', 'own-files.ts', 'inbox.ts', 'node-name.ts', 'plain-text.ts'],
    ['errors.ts'],
    ['checks.ts'],
    ['settings.ts'],
    ['platform'],
    ['term', 'platform/node'],
    ['epmd', 'wire'],
    ['process'],
    ['actor', 'cluster', 'discovery'],
    ['erlang', 'names'],
    ['pool'],
    ['runtime'],
  ],
  durable: [
    ['warnings'],
    ['storage'],
    ['entity/placement'],
    ['entity/key'],
    ['entity/state'],
    ['entity/outbox'],
    ['entity/limiters'],
    ['entity/tasks'],
    ['entity/stateful'],
    ['entity/on-save'],
    ['entity/operations'],
    ['entity/host'],
    ['entity'],
    ['storage/backends/postgres', 'entity/strict', 'options.ts', 'remote-functions.ts'],
    ['layer.ts'],
  ],
  // The public face joins the core and the entities.
  '.': [
    ['admin-options.ts', 'beamish-epmd.ts'],
    ['options.ts'],
    ['runtime.ts'],
    ['node-view.ts'],
    ['node.ts'],
    ['start-node.ts'],
    ['app'],
    ['index.ts'],
  ],
  bridges: [['browser/protocol.ts'], ['browser'], ['react', 'web'], ['serve']],
  tools: [['inspect'], ['doctor'], ['admin'], ['cli', 'lint', 'index.ts']],
  testing: [['simulation/functions'], ['simulation/loader'], ['simulation'], ['pglite'], ['.']],
};

const LAYERS = Object.entries(PARTS).flatMap(([part, layers]) =>
  layers.map((layer) => layer.map((name) => posix.join(part, name))),
);

/** Folders that may import only these folders and files, and not all lower layers. */
const ONLY: Readonly<Record<string, readonly string[]>> = {
  // From `process`, only types.
  'bridges/browser/protocol.ts': ['core/inbox.ts'],
  'bridges/browser': ['bridges/browser/protocol.ts', 'core/inbox.ts', 'core/process'],
  'bridges/react': ['bridges/browser', 'bridges/browser/protocol.ts'],
  'tools/lint': [],
  'core/platform/node': [
    'core/copies.ts',
    'core/own-files.ts',
    'core/plain-text.ts',
    'core/errors.ts',
    'core/checks.ts',
    'core/settings.ts',
    'core/platform',
  ],
  'tools/cli': [
    'core/checks.ts',
    'core/own-files.ts',
    'core/plain-text.ts',
    'core/settings.ts',
    'index.ts',
    'tools/inspect',
    'tools/doctor',
    'tools/admin',
    'core/platform',
    'core/platform/node',
    'durable/storage/backends/postgres',
  ],
};

/**
 * All that `entity/placement` may import from other folders, besides `node:assert`. The files of `durable/`
 * import nothing, and that of `core/` reaches nothing but terms and the loose files of `core/`.
 */
const FOR_PLACEMENT = [
  'core/term/shape.ts',
  'durable/storage/contract/arbiter.ts',
  'durable/storage/contract/shards.ts',
];

/** The only files and folders that may import the implementations in `platform/node/`. */
const USERS_OF_NODE_JS = [
  'app',
  'beamish-epmd.ts',
  'start-node.ts',
  'core/pool',
  'testing/simulation',
  'tools/cli',
  'tools/doctor',
  'bridges/serve',
];

/** `start-node.ts` loads these with `import()`, and only if an option asks for them. */
const ON_DEMAND = ['durable/entity/strict', 'tools/admin'];

/** These imports of a higher layer are allowed. */
const ALLOWED = [
  // An entity checks by the protocol whether a browser can get an answer.
  'durable/entity/stateful/answer-check.ts imports bridges/browser/protocol.ts',
  // A worker of a pool loads only the module of its actor, so its own code must come with `actor()`.
  'core/actor/behaviour.ts imports core/pool',
  // `states()` works without a node that could give it a clock.
  'durable/entity/operations/states/access.ts imports core/platform/node',
  // Stored values fill the real heap, also in a tool, which has no node.
  'durable/storage/formats/state-codec.ts imports core/platform/node',
  'durable/storage/backends/postgres/states/reads.ts imports core/platform/node',
];

/** Folders that may use sockets, clocks, randomness, files and the console directly. */
const OUTSIDE = [
  'core/platform/node',
  'durable/storage/backends/postgres',
  'testing/simulation/functions',
  'testing/simulation/loader',
  'testing/pglite',
  'tools/cli',
  'tools/doctor',
  'bridges/serve',
  'bridges/browser',
  'bridges/react',
  'bridges/web',
];

/**
 * Files that may use sockets, clocks, randomness and files directly. One is a program, one is the client of
 * the Kubernetes API, two are storages. The others belong to the simulation: they detect simulated code that uses the real platform, read the seed from
 * the environment, write a report, load fast-check, and share runs between processes.
 */
const OUTSIDE_FILES = [
  'beamish-epmd.ts',
  'core/discovery/kubernetes-api.ts',
  'durable/entity/operations/states/access.ts',
  'core/platform/address.ts',
  'core/platform/json-file.ts',
  'durable/storage/backup/files.ts',
  'durable/storage/backup/foreign.ts',
  'durable/storage/backup/held-files.ts',
  'durable/storage/backup/index.ts',
  'durable/storage/backup/key-file.ts',
  'durable/storage/backup/paths.ts',
  'durable/storage/backup/restore.ts',
  'durable/storage/backup/sqlite.ts',
  'durable/storage/backup/staging.ts',
  'durable/storage/earlier/files-format-1.ts',
  'durable/storage/backends/files/alarm-files.ts',
  'durable/storage/backends/files/checks.ts',
  'durable/storage/backends/files/disk.ts',
  'durable/storage/backends/files/fence.ts',
  'durable/storage/backends/files/folders.ts',

  'durable/storage/backends/files/index.ts',
  'durable/storage/backends/files/inspection.ts',
  'durable/storage/backends/files/key-files.ts',
  'durable/storage/backends/files/removed-keys.ts',
  'durable/storage/backends/files/saved-keys.ts',
  'durable/storage/backends/files/state-file.ts',
  'durable/storage/backends/files/sweep.ts',
  'durable/storage/backends/hosts/index.ts',
  'durable/storage/backends/hosts/life.ts',
  'durable/storage/backends/hosts/list.ts',
  'durable/storage/backends/hosts/own-entry.ts',
  'durable/storage/backends/local-folder.ts',
  'durable/storage/backends/local.ts',
  'durable/storage/backends/on-disk.ts',
  'durable/storage/backends/sqlite/client.ts',
  'durable/storage/backends/sqlite/connection.ts',
  'durable/storage/backends/sqlite/file.ts',
  'durable/storage/backends/sqlite/group-commit.ts',
  'durable/storage/backends/sqlite/locks.ts',
  'durable/storage/backends/sqlite/service.ts',
  'durable/storage/backends/sqlite/sharing.ts',
  'durable/storage/backends/sqlite/sweeper.ts',
  'durable/storage/backends/sqlite/thread-main.ts',
  'durable/storage/backends/sqlite/thread.ts',
  'durable/storage/backends/sqlite/transactions.ts',
  'durable/storage/backends/sqlite/write-ahead-log.ts',
  'testing/simulation/cluster-options.ts',
  'testing/simulation/fault-targets.ts',
  'testing/simulation/first-files.ts',
  'testing/simulation/program.ts',
  'testing/simulation/program-process.ts',
  'testing/simulation/replay.ts',
  'testing/simulation/report.ts',
  'testing/arbitrary/library.ts',
  'testing/explore/index.ts',
  'testing/explore/processes.ts',
  'testing/explore/progress.ts',
  'testing/plan-nodes.ts',
  'testing/shapes/file.ts',
];

/** Modules of Node.js that a folder may use although it is not in `OUTSIDE`. */
const OWN_MODULES: Readonly<Record<string, readonly string[]>> = {
  'tools/admin': ['fs/promises', 'http', 'perf_hooks'],
};

/** Packages that a file or folder uses only if they are installed. */
const OPTIONAL: Readonly<Record<string, string>> = {
  'testing/arbitrary/library.ts': 'fast-check',
  'core/platform/node/tracing.ts': '@opentelemetry/api',
  'testing/simulation/replay.ts': 'vitest',
  'testing/pglite': '@electric-sql/pglite',
  'durable/storage/backends/postgres': 'pg',
  'bridges/react': 'react',
};

/** Development dependencies that the build puts into the loader, so that users of the rest do not install them. */
const BUNDLED = ['acorn', 'cjs-module-lexer', 'get-tsconfig'];

const OUTSIDE_MODULES = [
  'net',
  'dgram',
  'dns',
  'dns/promises',
  'timers',
  'timers/promises',
  'fs',
  'fs/promises',
  'os',
  'tls',
  'http',
  'https',
  'child_process',
  'worker_threads',
  'perf_hooks',
];

/**
 * Global names of the platform, which need no import. The patterns ignore declarations of methods with these
 * names, as in `Clock`.
 */
const OUTSIDE_NAMES: readonly (readonly [name: string, use: RegExp])[] = [
  ['Date.now', /\bDate\.now\b/],
  ['new Date()', /\bnew Date\(\s*\)/],
  ['Math.random', /\bMath\.random\b/],
  ['setTimeout', /(?<![.\w])(?:globalThis\.)?setTimeout\s*\((?!\s*\w+\s*:)/],
  ['setInterval', /(?<![.\w])(?:globalThis\.)?setInterval\s*\((?!\s*\w+\s*:)/],
  ['setImmediate', /(?<![.\w])(?:globalThis\.)?setImmediate\s*\((?!\s*\w+\s*:)/],
  ['performance.now', /\bperformance\.now\b/],
  // In `src`, a variable with the name `process` can be an actor. So these patterns match only uses of the
  // global `process`.
  [
    'process.env or a similar property',
    /(?<![.\w])process\.(?:env|argv|hrtime|stdin|stdout|stderr|nextTick|memoryUsage)\b/,
  ],
  ['process.exit() or a similar method', /(?<![.\w])process\.(?:exit|kill|on|once|cwd|uptime)\s*\(/],
  ['console', /(?<![.\w])console\.\w+\s*\(/],
  ['crypto.getRandomValues', /\b(?:getRandomValues|randomBytes|randomUUID|randomInt|randomFillSync)\b/],
];

/** Patterns for undocumented parts of Node.js, and for modules that affect the whole program. */
const UNDOCUMENTED: readonly RegExp[] = [
  /['"](?:node:)?(?:v8|vm)['"]/,
  // Private properties of the platform's objects, as in `socket._handle`.
  /\._[a-z]\w*/i,
  /\[\s*['"]_\w+/,
  /\bgetOwnPropertySymbols\b/,
  /\bprocess\.binding\b/,
  /\b(?:ascii|base64|base64url|hex|latin1|ucs2|utf8)(?:Slice|Write)\b/,
];

/** Matches comments, strings, templates and regular expressions, because words in them are not code. */
const TOKEN =
  /(\/\/[^\n]*|\/\*[\s\S]*?\*\/)|('(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*")|(`(?:\\.|[^`\\])*`)|(\/(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\\n[*])(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\\n[])*\/[dgimsuvy]*(?=\s*[.,;)\]]))/g;

interface Source {
  /** Path below src, with forward slashes: `term/atom.ts`. */
  readonly path: string;
  readonly folder: string;
  /** The text without comments, but with strings. */
  readonly code: string;
  readonly imports: readonly string[];
  /** The imports, without imports of types, which do not exist at run time. */
  readonly valueImports: readonly string[];
}

const layerOf = (folder: string) => LAYERS.findIndex((folders) => folders.includes(folder));
const sources = readSources();

describe('the layers of src', () => {
  it('every folder and top-level file belongs to a layer', () => {
    const folders = new Set(sources.map((source) => source.folder));
    expect([...folders].filter((folder) => layerOf(folder) < 0)).toEqual([]);
  });

  it('every import goes to the same folder or to a lower layer', () => {
    const wrong: string[] = [];
    for (const { path, folder, imports } of sources) {
      for (const target of imports.map(folderOf)) {
        if (target === folder) continue;
        const allowed =
          (path === 'start-node.ts' && ON_DEMAND.includes(target)) ||
          ((ONLY[folder]?.includes(target) ?? layerOf(target) < layerOf(folder)) &&
            (target !== 'core/platform/node' || USERS_OF_NODE_JS.includes(folder)));
        const found = `${path} imports ${target}`;
        if (!allowed && !ALLOWED.includes(found)) wrong.push(found);
      }
    }
    expect(wrong).toEqual([]);
  });

  it('no more imports bypass the index of `process` than before', () => {
    const bypassing = sources
      .filter(({ folder }) => folder !== 'core/process')
      .flatMap(({ imports }) =>
        imports.filter((path) => folderOf(path) === 'core/process' && path !== 'core/process/index.ts'),
      );
    // Lower this number when an import goes. Never raise it: export the name from the index instead.
    expect(bypassing).toHaveLength(85);
  });

  it('no import leaves the core, not even that of a type', () => {
    const core = sources.filter(({ path }) => path.startsWith('core/'));
    const leaving = core.flatMap(({ path, imports }) =>
      imports.filter((one) => !one.startsWith('core/')).map((one) => `${path} imports ${one}`),
    );
    expect(core.map(({ path }) => path)).toContain('core/runtime/index.ts');
    expect(leaving).toEqual([]);
  });

  it('importing the package does not load folders that only some options need', () => {
    const loaded = new Set(['index.ts']);
    for (const file of loaded) {
      const { code, valueImports } = sources.find(({ path }) => path === file)!;
      const onDemand = specifiers(code.match(/await import\([^)]*\)/g)?.join('\n') ?? '');
      for (const one of valueImports)
        if (!onDemand.some((lazy) => resolve(file, lazy) === one)) loaded.add(one);
    }
    expect(loaded).toContain('start-node.ts');
    expect([...loaded].filter((path) => ON_DEMAND.includes(folderOf(path)))).toEqual([]);
  });

  it('files do not import each other in a circle at run time', () => {
    const files = new Map(sources.map(({ path, valueImports }) => [path, valueImports]));
    expect(findCircle(files)).toEqual([]);
  });

  it('the files of entities and storages import no types in a circle either', () => {
    const checked = sources.filter(({ path }) => path.startsWith('durable/'));
    expect(findCircle(new Map(checked.map(({ path, imports }) => [path, imports])))).toEqual([]);
  });

  it('placement has only machines: it imports no clock, process or I/O, and awaits nothing', () => {
    const wrong = sources
      .filter(({ folder }) => folder === 'durable/entity/placement')
      .flatMap(({ path, code }) => [
        ...specifiers(code)
          .filter((one) => one !== 'node:assert')
          .filter((one) => !one.startsWith('./') && !FOR_PLACEMENT.includes(resolve(path, one)))
          .map((one) => `${path} imports ${one}`),
        ...(/\b(?:async|await|Promise)\b/.test(withoutStrings(code)) ? [`${path} awaits`] : []),
      ]);
    expect(wrong).toEqual([]);
    const importsOf = new Map(sources.map(({ path, imports }) => [path, imports]));
    for (const path of FOR_PLACEMENT)
      if (path.startsWith('durable/')) expect(importsOf.get(path)).toEqual([]);
    const reached = new Set(FOR_PLACEMENT.filter((path) => path.startsWith('core/')));
    for (const path of reached) for (const imported of importsOf.get(path)) reached.add(imported);
    expect([...reached].filter((path) => !/^core\/(term\/)?[\w-]+\.ts$/.test(path))).toEqual([]);
  });

  it('storage imports nothing of entities', () => {
    const wrong = sources
      .filter(({ path }) => path.startsWith('durable/storage/'))
      .flatMap(({ path, imports }) =>
        imports
          .filter((one) => !/^(?:core|durable\/storage)\//.test(one))
          .map((one) => `${path} imports ${one}`),
      );
    expect(wrong).toEqual([]);
  });

  it('the formats of storage know no contract, and neither of the two knows a backend', () => {
    const allowed = {
      'durable/storage/formats/': /^core\/|^durable\/storage\/(?:formats\/|(?:earlier\/)?index\.ts)/,
      'durable/storage/contract/': /^core\/|^durable\/storage\/(?:contract\/|formats\/|index\.ts)/,
      'durable/storage/index.ts': /^core\//,
      'durable/storage/earlier/index.ts': /^core\//,
    };
    for (const [start, pattern] of Object.entries(allowed)) {
      const checked = sources.filter(({ path }) => path.startsWith(start));
      expect(checked, start).not.toEqual([]);
      for (const { path, imports } of checked)
        expect(
          imports.filter((one) => !pattern.test(one)),
          path,
        ).toEqual([]);
    }
  });

  it('imports name existing files with their extension', () => {
    const wrong: string[] = [];
    for (const { path, code } of sources) {
      for (const specifier of specifiers(code)) {
        if (!specifier.startsWith('.')) continue;
        const target = resolve(path, specifier);
        if (!specifier.endsWith('.ts') || !existsSync(join(SRC, target))) wrong.push(`${path}: ${specifier}`);
      }
    }
    expect(wrong).toEqual([]);
  });

  it('only the folders and files in the lists above use sockets, clocks, randomness and files directly', () => {
    const wrong: string[] = [];
    for (const { path, folder, code } of sources) {
      if (OUTSIDE.includes(folder) || OUTSIDE_FILES.includes(path)) continue;
      for (const specifier of specifiers(code)) {
        const module = specifier.replace(/^node:/, '');
        if (OUTSIDE_MODULES.includes(module) && !OWN_MODULES[folder]?.includes(module))
          wrong.push(`${path} imports ${specifier}`);
      }
      const bare = withoutStrings(code);
      for (const [name, use] of OUTSIDE_NAMES) if (use.test(bare)) wrong.push(`${path} uses ${name}`);
    }
    expect(wrong).toEqual([]);
  });

  it('only documented APIs of Node.js are used, except in simulations', () => {
    const wrong: string[] = [];
    for (const { path, folder, code } of sources) {
      if (folder.startsWith('testing/simulation')) continue;
      for (const pattern of UNDOCUMENTED) {
        const found = pattern.exec(code);
        // `v8.deserialize` and the statistics of the heap are documented, and affect nothing else.
        const readers = [
          'durable/storage/backends/postgres/tools/example-table.ts',
          'core/platform/node/heap.ts',
        ];
        const isAllowed = readers.includes(path) && found?.[0] === "'node:v8'";
        if (found !== null && !isAllowed) wrong.push(`${path}: ${found[0]}`);
      }
    }
    expect(wrong).toEqual([]);
  });

  it("only the simulator and the hint for `callSignal` read a function's source text", () => {
    const reading = sources.filter(
      ({ folder, code }) =>
        !folder.startsWith('testing/simulation') && /\bFunction\.prototype\.toString\b/.test(code),
    );
    expect(reading.map(({ path }) => path)).toEqual(['core/actor/call-signals.ts']);
  });

  it('comments keep the line width of code, except in tables and examples', () => {
    const wide = sources.flatMap(({ path }) =>
      readFileSync(join(SRC, path), 'utf8')
        .replace(/```.*?```/gs, '')
        .split(/\r?\n/)
        .filter((line) => line.length > 110 && /^\s*(\/\*\*|\* [^|]|\/\/ (?!biome-ignore))/.test(line))
        .map((line) => `${path}: ${line}`),
    );
    expect(wide).toEqual([]);
  });

  it('only declared dependencies are imported', () => {
    const manifest = readManifest();
    const known = Object.keys(manifest.dependencies ?? {});
    const wrong: string[] = [];
    for (const { path, folder, code } of sources) {
      for (const specifier of specifiers(code)) {
        if (specifier.startsWith('.') || specifier.startsWith('node:')) continue;
        const name = specifier
          .split('/')
          .slice(0, specifier.startsWith('@') ? 2 : 1)
          .join('/');
        const isOptional = (OPTIONAL[path] ?? OPTIONAL[folder]) === name;
        if (isOptional && Object.hasOwn(manifest.peerDependencies ?? {}, name)) continue;
        if (folder === 'testing/simulation/loader' && BUNDLED.includes(name)) continue;
        // Only types, which the published declarations do not mention.
        if (folder === 'tools/lint' && name === 'estree') continue;
        if (!known.includes(name)) wrong.push(`${path} imports ${specifier}`);
        const core = ['@msgpack/msgpack', 'croner', 'tweetnacl', 'xstate'];
        if (!OUTSIDE.includes(folder) && !core.includes(name)) wrong.push(`${path} imports ${specifier}`);
      }
    }
    expect(wrong).toEqual([]);
  });
});

it('the documents for contributors name existing files', () => {
  const entries = Object.keys(readManifest().exports).map((path) => path.replace('.', 'beamish'));
  const others = [...entries, '.docs/site', '.reports/'];
  const missing = ['ARCHITECTURE.md', 'CONTRIBUTING.md', 'bench/NOTES.md'].flatMap((document) =>
    [...readFileSync(join(ROOT, document), 'utf8').matchAll(/`([\w.-][\w./-]*\/[\w./-]*)`/g)]
      .map((match) => match[1] as string)
      .filter(
        (path) => !others.includes(path) && !existsSync(join(ROOT, path)) && !existsSync(join(SRC, path)),
      )
      .map((path) => `${document}: ${path}`),
  );
  expect(missing).toEqual([]);
});

it('tests and examples await each run of fast-check, which would otherwise assert nothing', () => {
  const unawaited = globSync(['{spec,bench,src,examples,docs}/**/*.{ts,mts,tsx,js,md}', 'README.md'], {
    cwd: ROOT,
    exclude: ['**/node_modules'],
  }).filter((path) =>
    /(?<!await (?:expect\(\s*)?)\bfc\s*\.(?:assert|sample)\((?!\))/.test(
      readFileSync(join(ROOT, path), 'utf8'),
    ),
  );
  expect(unawaited).toEqual([]);
});

describe('the public names', () => {
  it('the package exports these names', async () => {
    const index = await import('../src/index.ts');
    expect(Object.keys(index).sort()).toMatchSnapshot();
    expect(typesOf('index.ts')).toMatchSnapshot();
  });

  it('every export is listed by name', () => {
    const starred = ['index.ts', 'testing/index.ts'].filter((path) =>
      /export\s+(?:type\s+)?\*/.test(sources.find((source) => source.path === path)?.code ?? ''),
    );
    expect(starred).toEqual([]);
  });

  it('beamish/testing exports these names', async () => {
    const testing = await import('../src/testing/index.ts');
    expect(Object.keys(testing).sort()).toMatchSnapshot();
    expect(typesOf('testing/index.ts')).toMatchSnapshot();
  });

  it('beamish/postgres exports these names', async () => {
    expect(Object.keys(await import('../src/durable/storage/backends/postgres/index.ts'))).toEqual([
      'postgres',
    ]);
    expect(typesOf('durable/storage/backends/postgres/index.ts')).toEqual([
      'PostgresOptions',
      'PostgresPool',
      'PostgresStorage',
      'SendQueries',
      'SendQuery',
    ]);
  });

  it('beamish/react exports these names', async () => {
    const hooks = ['useFeed', 'useLatest', 'usePresence', 'useStatus', 'useStream'];
    expect(Object.keys(await import('../src/bridges/react/index.ts')).sort()).toEqual(hooks);
  });

  it('every published entry is built from an existing source file', () => {
    const manifest = readManifest();
    const files = (entry: Entry): readonly string[] =>
      typeof entry === 'string' ? [entry] : Object.values(entry).flatMap(files);
    const built = [...files(manifest.exports), ...files(manifest.bin)].filter(
      (file) => file !== './package.json',
    );
    const missing = built.filter((file) => {
      const source = file.replace(/^(?:\.\/)?dist\//, '').replace(/(?:\.d\.c?ts|\.c?js)$/, '.ts');
      return (
        !/^(?:\.\/)?dist\//.test(file) ||
        !['.', 'bridges', 'durable/storage/backends', 'tools'].some((folder) =>
          existsSync(join(SRC, folder, source)),
        )
      );
    });
    expect(missing).toEqual([]);
    expect(manifest.files).toContain('dist');
  });
});

/** A file, or the files for each condition, such as `import` and `require`. */
type Entry = string | { readonly [condition: string]: Entry };

interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly exports: Readonly<Record<string, Entry>>;
  readonly bin: Readonly<Record<string, string>>;
  readonly files: readonly string[];
}

function readManifest(): Manifest {
  return JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Manifest;
}

function readSources(): readonly Source[] {
  return (
    (readdirSync(SRC, { recursive: true }) as string[])
      .map((path) => path.split(sep).join('/'))
      .filter((path) => path.endsWith('.ts') && !path.endsWith('.d.ts'))
      // The page of the dashboard runs in a browser.
      .filter((path) => !path.startsWith('tools/admin/page/'))
      .sort()
      .map((path) => {
        const code = withoutComments(readFileSync(join(SRC, path), 'utf8'));
        const local = (text: string) =>
          specifiers(text)
            .filter((specifier) => specifier.startsWith('.'))
            .map((specifier) => resolve(path, specifier));
        const imports = local(code);
        const valueImports = local(code.replace(/^\s*(?:import|export)\s+type\b[^;]*;/gm, ''));
        return { path, folder: folderOf(path), code, imports, valueImports };
      })
  );
}

/** A top-level file counts as a folder of its own. The migrations of `postgres()` count as a part of it. */
function folderOf(path: string): string {
  if (path.startsWith('durable/storage/earlier/postgres/')) return 'durable/storage/backends/postgres';
  const parent = path.slice(0, path.lastIndexOf('/'));
  return layerOf(path) >= 0 || !path.includes('/') ? path : folderOf(parent);
}

function resolve(from: string, specifier: string): string {
  return posix.join(from, '..', specifier);
}

function specifiers(code: string): readonly string[] {
  const found: string[] = [];
  for (const match of code.matchAll(/^\s*(?:import|export)\b[^'"`;()=]*\bfrom\s*(['"])([^'"\n]+)\1/gm)) {
    found.push(match[2] as string);
  }
  for (const match of code.matchAll(/\bimport\s*\(?\s*(['"])([^'"\n]+)\1/g)) found.push(match[2] as string);
  return found;
}

/** Types do not exist at run time, so this function reads them from the source. */
function typesOf(path: string): readonly string[] {
  const code = sources.find((source) => source.path === path)?.code ?? '';
  const names: string[] = [];
  for (const match of code.matchAll(/export\s+type\s*\{([^}]*)\}/g)) {
    for (const name of (match[1] as string).split(',')) names.push(name.trim().replace(/^.*\sas\s+/, ''));
  }
  for (const match of code.matchAll(/export\s+\{([^}]*)\}/g)) {
    for (const name of (match[1] as string).split(',')) {
      const listed = /^type\s+(.*)$/.exec(name.trim());
      if (listed !== null) names.push((listed[1] as string).replace(/^.*\sas\s+/, ''));
    }
  }
  for (const match of code.matchAll(/export\s+(?:interface|type)\s+(\w+)/g)) names.push(match[1] as string);
  return names.filter((name) => name !== '').sort();
}

function withoutComments(code: string): string {
  return code.replace(TOKEN, (all, comment: string | undefined) => (comment === undefined ? all : ' '));
}

/** Removes the text of strings and regular expressions. Templates stay, because they may contain code. */
function withoutStrings(code: string): string {
  return code.replace(
    TOKEN,
    (all, _comment, quoted: string | undefined, _template, regex: string | undefined) =>
      quoted !== undefined || regex !== undefined ? "''" : all,
  );
}

function findCircle(graph: ReadonlyMap<string, readonly string[]>): readonly string[] {
  const done = new Set<string>();
  const path: string[] = [];
  const visit = (name: string): readonly string[] => {
    const at = path.indexOf(name);
    if (at >= 0) return [...path.slice(at), name];
    if (done.has(name)) return [];
    path.push(name);
    for (const next of graph.get(name) ?? []) {
      const circle = visit(next);
      if (circle.length > 0) return circle;
    }
    path.pop();
    done.add(name);
    return [];
  };
  for (const name of graph.keys()) {
    const circle = visit(name);
    if (circle.length > 0) return circle;
  }
  return [];
}
