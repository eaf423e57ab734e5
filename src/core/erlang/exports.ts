import { isPlain, show, showWord, wrongOption } from '../checks.ts';
import { recognise } from '../copies.ts';
import { Atom } from '../term/atom.ts';
import { fromTerm, toTerm } from '../term/json.ts';

/**
 * Functions that other nodes may call, grouped in modules:
 *
 * ```ts
 * import { startNode } from 'beamish';
 *
 * const node = await startNode({ exports: { math: { add: (a: number, b: number) => a + b } } });
 * console.log(await node.rpc(node.name, 'math', 'add', [1, 2])); // 3
 * await node.stop();
 * ```
 *
 * Each call runs in a new process. A function written as `function (this: Self, …)` gets that process as
 * `this`.
 */
export type ExportedModules = Readonly<
  Record<string, Readonly<Record<string, (...args: never[]) => unknown>>>
>;

/**
 * The option `exports`: functions, grouped in modules. `json()` marks functions that exchange JSON values
 * with Elixir. Instead of functions, these two modules can have the value `true`:
 *
 * - `erlang: true` exports the functions of Erlang's module `erlang` that shells and monitoring tools call:
 *   `is_process_alive/1`, `memory/0,1`, `node/0,1`, `nodes/0,1,2`, `ports/0`, `process_info/1,2`,
 *   `processes/0`, `registered/0`, `statistics/1`, `system_info/1` and `whereis/1`.
 * - `tools: true` exports the same functions, and those that the monitoring tools observer, observer_cli,
 *   etop, recon, LiveDashboard, Voyager and `dbg:n/1` call. These functions are read-only, but they show the
 *   state of every process to every node that knows the cookie.
 *
 * | Tool | Usage |
 * |---|---|
 * | Observer | `:observer.start()`, then the Nodes menu |
 * | LiveDashboard | select the node at the top right |
 * | Voyager | enter the node name and cookie |
 * | observer_cli | `:observer_cli.start(node)` shows Beamish's own screen, longest mailboxes first |
 * | etop | `:etop.start(node: node, tracing: :off)`; not on OTP 27, which ignores `tracing` |
 * | dbg | `:dbg.tracer()`, `:dbg.n(node)`, then `:dbg.p(:stock, :m)` traces `stock`'s messages and replies |
 * | recon | `:rpc.call(node, :recon, :proc_count, [:message_queue_len, 5])` |
 *
 * In these tools, process memory is an estimate, and reductions are always 0.
 */
export type ExportOptions = Readonly<Record<string, ExportedModules[string] | JsonFunctions | true>>;

/** A function with the `Self` of its process as `this`. */
export type ExportedFunction = ((this: unknown, ...args: unknown[]) => unknown) & {
  /** The accepted numbers of arguments. Undefined for a function of the program, which accepts any. */
  readonly arities?: readonly number[];
};

const READY_MADE: readonly string[] = ['erlang', 'tools'];

/** Functions that exchange JSON values with Erlang and Elixir nodes. Made by `json()`. */
export class JsonFunctions {
  /** @internal */
  readonly functions: ExportedModules[string];

  /** @internal */
  constructor(functions: ExportedModules[string]) {
    this.functions = functions;
  }
}

recognise(JsonFunctions, 'JsonFunctions');

/**
 * Marks functions in the option `exports` that exchange JSON values with Erlang and Elixir nodes, instead of
 * Erlang terms:
 *
 * ```ts
 * import { json, startNode } from 'beamish';
 *
 * const render = (name: string, props: { id: number }) => `${name} ${props.id}`;
 * const node = await startNode({ exports: { pages: json({ render }) } });
 * console.log(await node.rpc(node.name, 'pages', 'render', ['Cart', { id: 1 }])); // Cart 1
 * await node.stop();
 * ```
 *
 * Elixir calls it with `:erpc.call(node, :pages, :render, ["Cart", %{id: 1}])`. Arguments are converted as
 * follows, also for an actor or entity with `values: 'json'`:
 *
 * | Elixir | JavaScript |
 * |---|---|
 * | `:ok` | `'ok'` |
 * | `nil`, `true`, `false`, `:undefined` | `null`, `true`, `false`, `undefined` |
 * | `%{id: 1}`, `%{"id" => 1}` | `{ id: 1 }` |
 * | `{:ok, 1}`, `[a: 1]` | `['ok', 1]`, `[['a', 1]]` |
 * | an integer beyond the safe range | a string of digits |
 * | `Date`, `Time`, `NaiveDateTime`, `DateTime` | an ISO 8601 string |
 * | `Decimal`, `URI` | a string |
 * | `MapSet`, `1..9` | an array; a range of more than 100,000 numbers stays an object |
 * | any other struct | an object with all its fields |
 * | pids, references, non-UTF-8 binaries | not converted |
 *
 * The result follows `JSON.stringify`, including `toJSON`, but a `bigint` becomes an integer and bytes become
 * a binary. Calls from Beamish nodes are not converted.
 *
 * @throws OptionsError if a value is not a function
 */
export function json(functions: ExportedModules[string]): JsonFunctions {
  checkFunctions('json', functions);
  return new JsonFunctions(functions);
}

export interface ExportedFunctions {
  find(module: unknown, fn: unknown): ExportedFunction | undefined;
}

export class Exports implements ExportedFunctions {
  readonly #modules = new Map<string, Map<string, ExportedFunction>>();
  /** Functions that every module has, even a module that exports nothing. */
  readonly #common = new Map<string, ExportedFunction>();
  /** For each function that `json()` has marked: the same one with Erlang terms as arguments and result. */
  readonly #withTerms = new Map<ExportedFunction, ExportedFunction>();
  readonly forBeam: ExportedFunctions = {
    find: (module, fn) => {
      const found = this.find(module, fn);
      return found && (this.#withTerms.get(found) ?? found);
    },
  };

  /** A new function replaces the earlier function of the same module and name. */
  add(source: ExportOptions): void {
    for (const [name, given] of Object.entries(source)) {
      if (given === true) continue;
      const module = this.#modules.getOrInsertComputed(name, () => new Map());
      const isJson = given instanceof JsonFunctions;
      for (const [fn, run] of Object.entries(isJson ? given.functions : given) as [
        string,
        ExportedFunction,
      ][])
        module.set(fn, isJson ? this.#jsonFunction(run) : run);
    }
  }

  #jsonFunction(given: ExportedFunction): ExportedFunction {
    // This is a new function, because the program may export the given one without `json()` too.
    const run: ExportedFunction = function (this: unknown, ...args) {
      return given.apply(this, args);
    };
    this.#withTerms.set(run, async function (this: unknown, ...args) {
      return toTerm(await given.apply(this, args.map(fromTerm)));
    });
    return run;
  }

  addToEachModule(functions: ExportedModules[string]): void {
    for (const [fn, run] of Object.entries(functions)) this.#common.set(fn, run as ExportedFunction);
  }

  find(module: unknown, fn: unknown): ExportedFunction | undefined {
    if (!(module instanceof Atom && fn instanceof Atom)) return undefined;
    return this.#modules.get(module.name)?.get(fn.name) ?? this.#common.get(fn.name);
  }

  hasModule(name: string): boolean {
    return this.#modules.has(name);
  }

  has(module: unknown, fn: unknown, arity: number): boolean {
    const found = this.find(module, fn);
    return found !== undefined && (found.arities?.includes(arity) ?? true);
  }
}

const EXPECTED = 'functions by module, as in { math: { add: (a, b) => a + b } }';

export function checkExports(given: unknown): ExportOptions {
  if (given === undefined) return {};
  if (!isPlain(given)) throw wrongOption('exports', EXPECTED, showWord(given));
  for (const [module, functions] of Object.entries(given)) {
    if (functions instanceof JsonFunctions || (functions === true && READY_MADE.includes(module))) continue;
    const expected = functions === true ? 'functions; only erlang and tools can be true' : EXPECTED;
    checkFunctions(`exports.${module}`, functions, expected);
  }
  return given as ExportOptions;
}

function checkFunctions(option: string, functions: unknown, expected = 'an object of functions'): void {
  if (!isPlain(functions)) throw wrongOption(option, expected, show(functions));
  for (const [name, value] of Object.entries(functions))
    if (typeof value !== 'function') throw wrongOption(`${option}.${name}`, 'a function', show(value));
}
