/**
 * Instances of PGlite, and the databases that take turns on them. An instance has no real clock, timer or
 * source of randomness: it gets time and random bytes from the machine whose database it runs.
 */
import type { Extension, PGlite, PGliteOptions } from '@electric-sql/pglite';
import { OptionsError } from '../../core/errors.ts';
import { outside } from '../simulation/functions/index.ts';
import { SeededRandom } from '../simulation/seeded-random.ts';
import { EPOCH_MS } from '../simulation/virtual-clock.ts';
import { DEVICE, FACTS_FILE, FUNCTIONS, INTERRUPT } from './functions.ts';
import type { Library } from './library.ts';
import { fieldOf, message, split, typeOf, valuesOf } from './messages.ts';
import { type Emscripten, type Snapshot, Snapshots } from './snapshot.ts';
import { literal, readsCopyData, statementsOf } from './sql.ts';

export interface Recipe {
  readonly sql: string;
  readonly extensions: Readonly<Record<string, object>>;
}

/** What a database needs from its machine. */
interface Host {
  wallMs(): number;
  randomBytes(count: number): Uint8Array;
  /** Gets the lines that the functions of `functions.ts` write. */
  told(words: readonly string[]): void;
}

/**
 * Takes recorded work back, and does it again up to the `pg_sleep` in which it is after `ms`. This one fails.
 * Returns the answers of the repeated work.
 */
export type Rewind = (ms: number) => Buffer[];

type Row = readonly (string | null)[];
type Functions = Record<string, (...args: number[]) => unknown>;

/** Instances that are kept for later runs. Each takes about 150 MB. */
const MAX_ENGINES = 4;
/** Each reading of the clock moves it, so that timestamps differ, and loops that wait for it end. */
const TICK_MS = 0.001;
/** PGlite keeps a parsed copy of all answers, until `execProtocol` is called. */
const MAX_KEPT_BYTES = 65_536;
/**
 * Less memory makes snapshots faster. PostgreSQL measures only the stack in the memory of WebAssembly. That
 * of V8 is full much earlier, and its overflow ends the database.
 */
const SETTINGS = ['shared_buffers=8MB', 'max_stack_depth=200kB'];
const FLUSH = message('H');
/** For replication. They lack symbols, and no library loads after one has failed. */
const UNUSABLE = /^(libpqwalreceiver|pgoutput|pgrepack)\./;
/** The settings that a server reports to a new connection. */
const REPORTED = `application_name client_encoding DateStyle default_transaction_read_only in_hot_standby
  integer_datetimes IntervalStyle is_superuser server_encoding server_version session_authorization
  standard_conforming_strings TimeZone`.split(/\s+/);

/** The one that was used last is at the end. */
const engines: Engine[] = [];

/** Returns a database with what the recipe creates. It must be called outside of the simulation. */
export async function newDatabase(
  library: Library,
  recipe: Recipe,
  exists: () => boolean,
): Promise<Database> {
  const fitting = engines.filter((engine) => isSame(engine.recipe, recipe));
  // Databases that run at the same time can share an instance, but each change between them takes time.
  const engine =
    fitting.find(({ servers }) => servers === 0) ??
    (fitting.length > 1 ? fitting[0]! : new Engine(library, recipe));
  const others = engines.filter((other) => other !== engine).slice(1 - MAX_ENGINES);
  engines.splice(0, engines.length, ...others, engine);
  try {
    return new Database(engine, exists, await engine.first);
  } catch (error) {
    if (engines.includes(engine)) engines.splice(engines.indexOf(engine), 1);
    throw error;
  }
}

function isSame(one: Recipe, other: Recipe): boolean {
  const names = Object.keys({ ...one.extensions, ...other.extensions });
  return one.sql === other.sql && names.every((name) => one.extensions[name] === other.extensions[name]);
}

/** The machine on which a recipe runs. It is the same for all seeds. */
function firstHost(): Host {
  const random = new SeededRandom(1);
  return { wallMs: () => EPOCH_MS - 1_000, randomBytes: (count) => random.bytes(count), told: () => {} };
}

export class Database {
  readonly #engine: Engine;
  /** Its state while another database has the instance. */
  snapshot: Snapshot | undefined;
  /** False when its simulation has ended. */
  readonly exists: () => boolean;
  host = firstHost();
  /** Statements that may have created functions. They tell which state of a session must be looked after. */
  readonly definitions = new Set<string>();
  #lastWallMs = 0;
  #nowMs = 0;
  #facts = '';
  #recorded: Buffer[] | undefined;

  constructor(engine: Engine, exists: () => boolean, snapshot?: Snapshot) {
    this.exists = exists;
    this.#engine = engine;
    this.snapshot = snapshot;
    this.definitions.add(engine.recipe.sql);
  }

  get reported(): ReadonlyMap<string, string> {
    return this.#engine.reported;
  }

  /** Returns a function to call when the server ends. */
  serve(host: Host): () => void {
    this.host = host;
    this.#engine.servers += 1;
    return () => {
      this.#engine.servers -= 1;
      // The instance must not keep a whole simulation alive.
      this.host = firstHost();
    };
  }

  nowMs(sleptMs = 0): number {
    const wallMs = this.host.wallMs();
    const hasJumpedBack = wallMs < this.#lastWallMs;
    this.#lastWallMs = wallMs;
    this.#nowMs = hasJumpedBack ? wallMs : Math.max(wallMs, this.#nowMs + TICK_MS);
    return this.#nowMs + sleptMs;
  }

  /** @param bytes - one message. A statement that reads COPY data needs all of them behind it */
  send(bytes: Buffer): Buffer[] {
    this.#recorded?.push(bytes);
    return outside(() => this.#engine.send(this, bytes));
  }

  /** PGlite cannot pause in a statement. So work that sleeps runs to its end, and may have to be rewound. */
  record<T>(work: () => T): readonly [T, Rewind] {
    const snapshot = outside(() => this.#engine.save(this));
    const startMs = this.host.wallMs();
    const facts = this.#facts;
    const recorded: Buffer[] = [];
    const rewind: Rewind = (ms) => {
      const { host } = this;
      const answers: Buffer[][] = [];
      let sleptMs = 0;
      outside(() => this.#engine.restore(this, snapshot));
      this.host = {
        ...host,
        wallMs: () => startMs,
        told: ([what, one]) => {
          if (what !== 'sleep' || !(Number(one) > 0)) return;
          sleptMs += Number(one);
          if (sleptMs >= ms) this.setFacts(facts + INTERRUPT);
        },
      };
      this.setFacts(facts);
      for (const bytes of recorded) if (this.#facts === facts) answers.push(this.send(bytes));
      this.setFacts(facts);
      this.host = host;
      return answers.flat();
    };
    this.#recorded = recorded;
    try {
      return [work(), rewind];
    } finally {
      this.#recorded = undefined;
    }
  }

  /** Returns the rows of all statements. @throws Error with the `code` of PostgreSQL */
  query(sql: string): Row[] {
    const answers = this.send(message('Q', sql));
    const error = answers.find((answer) => typeOf(answer) === 'E');
    if (error === undefined) return answers.filter((one) => typeOf(one) === 'D').map((one) => valuesOf(one));
    const code = fieldOf(error, 'C');
    const position = fieldOf(error, 'P');
    throw Object.assign(new Error(fieldOf(error, 'M')), { code, position });
  }

  setFacts(text: string): void {
    this.#facts = text;
    outside(() => this.#engine.use(this).FS.writeFile(FACTS_FILE, text));
  }
}

class Engine {
  readonly recipe: Recipe;
  /** The state after the recipe. */
  readonly first: Promise<Snapshot>;
  readonly reported = new Map<string, string>();
  servers = 0;
  #pglite!: PGlite;
  #exports!: Functions;
  #snapshots!: Snapshots;
  #current: Database;
  /** How long the present message has slept in `pg_sleep`. */
  #sleptMs = 0;
  #keptBytes = 0;
  #compiling = 0;
  #compiled = (): void => {};

  constructor(library: Library, recipe: Recipe) {
    this.recipe = recipe;
    this.#current = new Database(this, () => false);
    // Some releases of PGlite set it.
    const { exitCode } = process;
    this.first = this.#start(library).finally(() => {
      process.exitCode ||= exitCode;
    });
  }

  get #module(): Emscripten {
    return this.#pglite.Module as unknown as Emscripten;
  }

  async #start({ PGlite, emptyDirectory }: Library): Promise<Snapshot> {
    this.#pglite = new PGlite({
      loadDataDir: emptyDirectory,
      extensions: {
        ...this.recipe.extensions,
        beamish: this.#isolation(),
      } as PGliteOptions['extensions'] & {},
      // PGlite 0.3 ignores these.
      startParams: [...(PGlite.defaultStartParams ?? []), ...SETTINGS.flatMap((one) => ['-c', one])],
    });
    await this.#pglite.waitReady;
    // PGlite 0.3 does not wait until the libraries of extensions are compiled.
    if (this.#compiling > 0)
      await new Promise<void>((resolve) => {
        this.#compiled = resolve;
      });
    const database = this.#current;
    this.#addDevices();
    database.setFacts('0 ');
    this.#loadLibraries();
    database.query(FUNCTIONS);
    database.query("set timezone = 'UTC'; set session authorization postgres; select setseed(0)");
    for (const name of REPORTED) this.reported.set(name, database.query(`show ${name}`)[0]![0]!);
    this.#runRecipe();
    this.#snapshots = new Snapshots(this.#module, FACTS_FILE);
    return this.#snapshots.take(this.#usedBytes());
  }

  /** An extension may change the options of Emscripten, and so the functions that WebAssembly imports. */
  #isolation(): Extension {
    const nowMs = (): number => this.#current.nowMs(this.#sleptMs);
    const own: Functions = {
      emscripten_date_now: nowMs,
      emscripten_get_now: nowMs,
      _setitimer_js: () => 0,
    };
    type Instantiate = (
      imports: Record<string, Functions & { memory?: { buffer: ArrayBuffer } }>,
      done: (instance: { exports: Functions }, module: unknown) => void,
    ) => unknown;
    return {
      name: 'beamish',
      setup: async (_, options: { instantiateWasm: Instantiate }) => {
        const instantiateWasm: Instantiate = (imports, done) => {
          const { memory } = imports.env!;
          const buffer = (): ArrayBufferLike => memory?.buffer ?? this.#module.HEAPU8.buffer;
          own.clock_time_get = (...args) => {
            new DataView(buffer()).setBigUint64(
              args.at(-1)!,
              BigInt(Math.round(nowMs() * 1e3)) * 1000n,
              true,
            );
            return 0;
          };
          own.random_get = (at, count) => {
            new Uint8Array(buffer()).set(this.#current.host.randomBytes(count!), at);
            return 0;
          };
          // The properties have the signature, for libraries that are loaded later.
          for (const functions of [imports.env, imports.wasi_snapshot_preview1])
            for (const [name, replacement] of Object.entries(own))
              if (functions?.[name]) functions[name] = Object.assign(replacement, functions[name]);
          return options.instantiateWasm(imports, (instance, module) => {
            this.#exports = instance.exports;
            done(instance, module);
          });
        };
        const monitorRunDependencies = (count: number): void => {
          this.#compiling = count;
          if (count === 0) this.#compiled();
        };
        return { emscriptenOpts: { ...options, instantiateWasm, monitorRunDependencies } };
      },
    };
  }

  #addDevices(): void {
    const { FS } = this.#module;
    for (const name of ['random', 'urandom']) {
      FS.unlink(`/dev/${name}`);
      FS.createDevice('/dev', name, () => this.#current.host.randomBytes(1)[0]!);
    }
    let line = '';
    FS.createDevice('/dev', DEVICE, undefined, (byte) => {
      line += String.fromCharCode(byte);
      if (!line.endsWith('\n')) return;
      const words = line.trim().split(' ');
      line = '';
      if (words[0] === 'sleep') this.#sleptMs += Math.max(0, Number(words[1]) || 0);
      this.#current.host.told(words);
    });
  }

  /** Emscripten remembers a loaded library outside of the snapshot. So none may be loaded after it. */
  #loadLibraries(): void {
    const folder = this.#current.query("select setting from pg_config where name = 'PKGLIBDIR'")[0]![0]!;
    for (const file of this.#module.FS.readdir(folder).sort())
      if (/^[^.]+$|\.so$/.test(file) && !UNUSABLE.test(file))
        this.#current.send(message('Q', `load ${literal(file)}`));
  }

  #runRecipe(): void {
    const { sql } = this.recipe;
    try {
      if (statementsOf(sql).some(readsCopyData))
        throw new Error('it cannot have COPY FROM STDIN. Use INSERT, as pg_dump --inserts does');
      this.#current.query(sql);
    } catch (error) {
      const { message, position } = error as Error & { position?: string };
      const line = position && ` in line ${sql.slice(0, Number(position)).split('\n').length}`;
      throw new OptionsError('sql', `the option sql of pglite() has failed${line ?? ''}: ${message}`);
    }
    this.#current.query('commit');
  }

  /** The end of the heap, which never shrinks. Older releases do not tell it. */
  #usedBytes(): number {
    const { buffer } = this.#module.HEAPU8;
    const at = this.#exports.emscripten_get_sbrk_ptr?.() as number | undefined;
    return at === undefined ? buffer.byteLength : new DataView(buffer).getUint32(at, true);
  }

  use(database: Database): Emscripten {
    if (database !== this.#current) {
      const before = this.#snapshots.exchange(database.snapshot!, this.#usedBytes());
      // Test runners keep finished clusters until the end of their test.
      if (this.#current.exists()) this.#current.snapshot = before;
      this.#current = database;
      database.snapshot = undefined;
    }
    return this.#module;
  }

  save(database: Database): Snapshot {
    this.use(database);
    return this.#snapshots.take(this.#usedBytes());
  }

  restore(database: Database, snapshot: Snapshot): void {
    this.use(database);
    this.#snapshots.exchange(snapshot, this.#usedBytes());
  }

  send(database: Database, bytes: Buffer): Buffer[] {
    this.use(database);
    this.#sleptMs = 0;
    const { emscripten_stack_get_current: stackOf, _emscripten_stack_restore: restoreStack } = this.#exports;
    const stack = stackOf!() as number;
    try {
      const answer = this.#pglite.execProtocolRawSync(bytes);
      this.#keptBytes += answer.length;
      return split(Buffer.from(answer));
    } finally {
      // PGlite 0.4 loses a part of its stack at each error.
      restoreStack!(stack);
      if (this.#keptBytes > MAX_KEPT_BYTES) {
        this.#keptBytes = 0;
        this.#pglite.execProtocol(FLUSH, { syncToFs: false }).catch(() => {});
      }
    }
  }
}
