/** Extracts the TypeScript blocks of guides and docstrings, compiles them in a project that has the packed package, and runs them. */
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { UNSHARE } from './namespaces.ts';
import { MODULES } from './packed.ts';

/** The file name at the end of the paragraph before, a block of code, and the `text` block after it. */
const BLOCKS =
  /(?:`([\w-]+\.m?ts)`(?: in \[[^\n]*)?:\n\n)?^```(ts|mts|tsx)\n(.*?)^```\n(?:\s*```text\n(.*?)^```)?/gms;

export interface Block {
  readonly name: string;
  readonly language: string;
  readonly code: string;
  /** What the document says that the code prints. */
  readonly output: string | undefined;
  /** A relative path in the folder of the document, so that a block can import the other files there. */
  readonly file: string;
}

/** Each page of docs/ gets a folder of its own, because two pages may give their files the same name. */
const folderOf = (document: string): string =>
  document.startsWith('docs/') ? document.replace(/\.md$/, '') : dirname(document);

/** @param documents - Markdown files, and TypeScript files with docstrings */
export function blocksOf(root: string, documents: readonly string[]): Block[] {
  return documents.flatMap((document) => {
    const text = readFileSync(join(root, document), 'utf8');
    const markdown = document.endsWith('.ts') ? text.replace(/^ *\* ?/gm, '') : text;
    return [...markdown.matchAll(BLOCKS)].map(([, saved, language = '', code = '', output], index) => ({
      name: `${document} ${index + 1}`,
      language,
      code,
      output,
      file: join(folderOf(document), saved ?? `${basename(document)}-${index + 1}.${language}`),
    }));
  });
}

/** Leaves out the servers, whose nodes never stop, and their clients, which import them. `follow()` runs these together. */
export function standalone(blocks: readonly Block[]): Block[] {
  const servers = blocks.filter(({ code }) => code.includes('startNode(') && !code.includes('.stop('));
  const imports = (block: Block, { file }: Block) =>
    dirname(block.file) === dirname(file) && block.code.includes(`from './${basename(file)}'`);
  return blocks.filter((block) => !servers.some((server) => block === server || imports(block, server)));
}

/** Saves the blocks in `folder`. One run of `tsc` checks and compiles them. @param more - other files and options for `tsc` */
export async function compile(
  folder: string,
  blocks: readonly Block[],
  more: readonly string[] = [],
): Promise<void> {
  const files = blocks.map(({ file }) => file);
  expect(files, 'no block replaces another').toEqual([...new Set(files)]);
  for (const { file, code } of blocks) {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    writeFileSync(join(folder, file), code);
  }
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  const settings = ['--strict', '--module', 'nodenext', '--target', 'es2022', '--types', 'node'];
  settings.push('--rewriteRelativeImportExtensions');
  await promisify(execFile)(join(MODULES, '.bin/tsc'), [...settings, ...more, ...files], {
    cwd: folder,
  }).catch((error) => {
    throw new Error(error.stdout || error.message);
  });
}

/** Runs a compiled block, which must exit with 0 and print its output. It gets its own network, because all blocks use the default ports. */
export async function expectToRun(
  folder: string,
  { file, output }: Block,
  variables: Record<string, string> = {},
): Promise<void> {
  const path = join(folder, file.replace(/tsx?$/, 'js'));
  const inNetwork = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];
  const [unshare, ...args] = [...UNSHARE, ...inNetwork, process.execPath, path];
  const { stdout } = await promisify(execFile)(unshare, args, {
    cwd: dirname(path),
    env: {
      PATH: process.env.PATH,
      HOME: folder,
      NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
      ...variables,
    },
  }).catch((error) => {
    // `node:test` reports its failures on stdout.
    throw new Error(`${error.message}${error.stdout}`);
  });
  if (output !== undefined) expect(stdout).toBe(output);
}
