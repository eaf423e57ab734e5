/**
 * Saves and restores a running PGlite: the memory of WebAssembly, and the files, which Emscripten keeps as
 * JavaScript objects. That takes milliseconds, and a start from a data directory takes a second. Snapshots
 * share the pages and the file contents that are equal.
 */

interface FileNode {
  /** The bytes of a file, or the entries of a folder. */
  contents?: Uint8Array | Record<string, FileNode> | null;
  readonly stream_ops: { write(stream: Stream, ...rest: unknown[]): number };
}

interface Stream {
  readonly node: FileNode;
  /** Its position and flags. */
  readonly shared: object;
}

/** What we use of Emscripten's module. */
export interface Emscripten {
  readonly HEAPU8: Uint8Array;
  readonly FS: {
    readonly root: FileNode;
    nameTable: unknown[];
    streams: (Stream | null)[];
    lookupPath(path: string): { node: FileNode };
    readdir(path: string): string[];
    writeFile(path: string, text: string): void;
    unlink(path: string): void;
    createDevice(folder: string, name: string, read?: () => number, write?: (byte: number) => void): void;
  };
}

export interface Snapshot {
  readonly pages: readonly Buffer[];
  /** Each object of the file system, with a copy of its properties. */
  readonly objects: readonly (readonly [object: object, properties: object])[];
  readonly folders: readonly (readonly [folder: FileNode, entries: Record<string, FileNode>])[];
  readonly nameTable: readonly unknown[];
  readonly streams: readonly (Stream | null)[];
}

const PAGE_BYTES = 65_536;
const ZEROS = Buffer.alloc(PAGE_BYTES);

export class Snapshots {
  readonly #module: Emscripten;
  /** File contents that belong to a snapshot. A write copies them first. */
  readonly #frozen = new WeakSet<object>();
  /** Of the snapshot that was last taken or restored. */
  #pages: readonly Buffer[] = [];

  /** @param file - any regular file. All of them share their operations */
  constructor(module: Emscripten, file: string) {
    this.#module = module;
    const operations = module.FS.lookupPath(file).node.stream_ops;
    const { write } = operations;
    operations.write = (stream, ...rest) => {
      const { node } = stream;
      if (this.#frozen.has(node.contents!)) node.contents = new Uint8Array(node.contents as Uint8Array);
      return write(stream, ...rest);
    };
  }

  /** @param usedBytes - the memory above is known to be zeros */
  take(usedBytes: number): Snapshot {
    const { FS, HEAPU8 } = this.#module;
    const memory = Buffer.from(HEAPU8.buffer);
    this.#pages = Array.from({ length: Math.ceil(usedBytes / PAGE_BYTES) }, (_, index) => {
      const page = memory.subarray(index * PAGE_BYTES, (index + 1) * PAGE_BYTES);
      const before = this.#pages[index] ?? ZEROS;
      return page.equals(before) ? before : Buffer.from(page);
    });
    const objects: [object, object][] = [];
    const folders: [FileNode, Record<string, FileNode>][] = [];
    const visit = (node: FileNode): void => {
      const { contents } = node;
      objects.push([node, { ...node }]);
      if (ArrayBuffer.isView(contents)) this.#frozen.add(contents);
      else if (contents) {
        folders.push([node, copyOf(contents)]);
        for (const child of Object.values(contents)) visit(child);
      }
      const { mounted } = node as { mounted?: { root: FileNode } | null };
      if (mounted) visit(mounted.root);
    };
    visit(FS.root);
    for (const stream of FS.streams) {
      if (!stream) continue;
      objects.push([stream, { ...stream }], [stream.shared, { ...stream.shared }]);
    }
    return { pages: this.#pages, objects, folders, nameTable: [...FS.nameTable], streams: [...FS.streams] };
  }

  /** Restores a snapshot, and returns one of the state before. */
  exchange({ pages, objects, folders, nameTable, streams }: Snapshot, usedBytes: number): Snapshot {
    const before = this.take(usedBytes);
    const { FS, HEAPU8 } = this.#module;
    for (let index = 0; index < Math.max(pages.length, before.pages.length); index++) {
      const page = pages[index] ?? ZEROS;
      if (page !== (before.pages[index] ?? ZEROS)) HEAPU8.set(page, index * PAGE_BYTES);
    }
    this.#pages = pages;
    for (const [object, properties] of objects) Object.assign(object, properties);
    for (const [folder, entries] of folders) folder.contents = copyOf(entries);
    FS.nameTable = [...nameTable];
    FS.streams = [...streams];
    return before;
  }
}

const copyOf = (entries: Record<string, FileNode>): Record<string, FileNode> =>
  Object.assign(Object.create(null), entries);
