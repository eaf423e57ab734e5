/**
 * Statements that go to the server together and run in one transaction. So the first ones can choose settings
 * for the last one, without another round trip and without session state, which PgBouncer would lose.
 *
 * This is a "submittable" of `pg`, like `pg-cursor`. It converts values itself, so the type parsers and
 * defaults that a program has given to `pg` do not apply.
 *
 * A trip may use *prepared statements*, which the server parses and plans once for each connection. A pooler
 * may lose them, or show those of other clients. So the name of a statement is the hash of its text: the
 * server runs the right statement, or refuses the trip, and `connections.ts` then sends it without names.
 *
 * A trip commits at its end, unless the connection is inside a BEGIN. The app may have left one on a client
 * of its pool. The server's last message, ReadyForQuery, tells that, so it takes no round trip to find out.
 */
import { hash } from 'node:crypto';
import { Occupied, refusalOf } from './failure.ts';

export type Row = Record<string, unknown>;
export type Statement = readonly [sql: string, values?: readonly unknown[]];

/** The parts of the `Connection` of `pg` that we use. */
interface Wire {
  readonly stream: { cork?(): void; uncork?(): void; destroy(): void };
  prependOnceListener(event: 'readyForQuery', listener: (message: { status: string }) => void): void;
  close(message: { type: 'S'; name: string }): void;
  parse(message: { name: string; text: string }): void;
  bind(message: { statement: string; values: readonly unknown[] }): void;
  describe(message: { type: 'P' }): void;
  execute(message: object): void;
  sync(): void;
}

export interface TripOptions {
  readonly isPrepared: boolean;
  /** Whether the app has had the connection too. Then the trip fails with `Occupied` inside a transaction. */
  readonly isShared: boolean;
}

interface Field {
  readonly name: string;
  readonly dataTypeID: number;
}

const TYPES = {
  bool: 16,
  bytea: 17,
  int8: 20,
  int2: 21,
  int4: 23,
  text: 25,
  json: 114,
  jsonb: 3802,
} as const;

/** Columns of other types stay strings. */
const PARSERS: Readonly<Record<number, (text: string) => unknown>> = {
  [TYPES.bool]: (text) => text === 't',
  [TYPES.int2]: Number,
  [TYPES.int4]: Number,
  [TYPES.int8]: Number,
  [TYPES.json]: JSON.parse,
  [TYPES.jsonb]: JSON.parse,
};

/** For each connection, the names of the statements that it has prepared, by their texts. */
const preparedAt = new WeakMap<Wire, Map<string, string>>();

export class RoundTrip {
  /** Gets the rows of the last statement. `pg` may wrap it. */
  callback: (error: unknown, rows?: Row[]) => void;
  /** For tools that trace `pg`. */
  readonly text: string;
  /** To add its SQL comments, OpenTelemetry replaces a query without a name by a copy that has no methods. */
  readonly name = '';
  readonly #statements: readonly Statement[];
  #fields: readonly Field[] = [];
  #rows: Row[] = [];
  readonly #isPrepared: boolean;
  readonly #isShared: boolean;
  #names: Map<string, string> | undefined;
  #error: unknown;

  constructor(statements: readonly Statement[], options: TripOptions, callback: RoundTrip['callback']) {
    this.callback = callback;
    this.#isPrepared = options.isPrepared;
    this.#isShared = options.isShared;
    this.text = statements.at(-1)![0];
    this.#statements = statements.map(([sql, values = []]) => [sql, values.map(parameterOf)]);
  }

  submit(wire: Wire): void {
    const statements = this.#statements;
    if (this.#isPrepared && !preparedAt.has(wire)) preparedAt.set(wire, new Map());
    if (this.#isPrepared) this.#names = preparedAt.get(wire);
    if (this.#isShared) wire.prependOnceListener('readyForQuery', ({ status }) => this.#ended(wire, status));
    wire.stream.cork?.();
    for (const statement of statements) {
      wire.bind({ statement: this.#parse(wire, statement[0]), values: statement[1]! });
      if (statement === statements.at(-1)) wire.describe({ type: 'P' });
      wire.execute({});
    }
    wire.sync();
    wire.stream.uncork?.();
  }

  /** Sends the text unless the connection has it, and returns the name of the statement. */
  #parse(wire: Wire, text: string): string {
    const known = this.#names?.get(text);
    if (known !== undefined) return known;
    const name = this.#isPrepared ? `beamish_${hash('sha256', text, 'hex').slice(0, 32)}` : '';
    // The session may have the name already, after an error or from another copy of this package.
    if (this.#isPrepared) wire.close({ type: 'S', name });
    wire.parse({ name, text });
    this.#names?.set(text, name);
    return name;
  }

  handleRowDescription({ fields }: { readonly fields: readonly Field[] }): void {
    this.#fields = fields;
    this.#rows = [];
  }

  handleDataRow({ fields: texts }: { readonly fields: readonly (string | null)[] }): void {
    if (this.#fields.length === 0) return;
    const row: Row = {};
    this.#fields.forEach(({ name, dataTypeID }, at) => {
      const text = texts[at] ?? null;
      const parse = PARSERS[dataTypeID];
      row[name] = text === null || parse === undefined ? text : parse(text);
    });
    this.#rows.push(row);
  }

  handleCommandComplete(): void {}

  handleError(error: unknown): void {
    // The server has skipped all messages after the error.
    this.#names?.clear();
    // The app's transaction may be the cause, as when it has failed or is read-only. So `#ended` decides.
    if (this.#isShared && refusalOf(error) !== undefined) this.#error = error;
    else this.callback(error);
  }

  /** Runs before `handleReadyForQuery`, and also after an error, when `pg` no longer calls that. */
  #ended(wire: Wire, status: string): void {
    if (status !== 'I') {
      // This rolls back the app's work and ours, before `pg` can send a COMMIT that waits behind this trip.
      wire.stream.destroy();
      this.#error = new Occupied();
    }
    if (this.#error !== undefined) this.callback(this.#error);
  }

  handleReadyForQuery(): void {
    if (this.#error === undefined) this.callback(null, this.#rows);
  }
}

/** `pg` sends a Buffer in the binary format, and a string in the text format. */
function parameterOf(value: unknown): Buffer | string | null {
  if (value === null || value === undefined) return null;
  if (Buffer.isBuffer(value)) return value;
  // This is an SQL array. Callers turn a JSON array into text themselves, and use `binaryArray` for bytes.
  if (Array.isArray(value)) return `{${value.map(elementOf).join()}}`;
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}

function elementOf(value: unknown): string {
  if (typeof value !== 'string') return `${value ?? 'NULL'}`;
  return `"${/["\\]/.test(value) ? value.replace(/["\\]/g, '\\$&') : value}"`;
}

/** Returns a `bytea[]` or `text[]` in the binary format, which needs no escapes. */
export function binaryArray(
  type: 'bytea' | 'text',
  elements: readonly (Buffer | string | undefined)[],
  encoding: 'utf8' | 'base64' = 'utf8',
): Buffer {
  let size = 20;
  for (const element of elements)
    size += 4 + (element === undefined ? 0 : Buffer.byteLength(element, encoding));
  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  // One dimension, NULL may occur, the type, the length, the first index.
  for (const number of [1, 1, TYPES[type], elements.length, 1]) at = bytes.writeInt32BE(number, at);
  for (const element of elements) {
    if (typeof element === 'object') bytes.set(element, at + 4);
    const length = typeof element === 'string' ? bytes.write(element, at + 4, encoding) : element?.length;
    at = bytes.writeInt32BE(length ?? -1, at) + (length ?? 0);
  }
  return bytes;
}

/** Returns a `bytea[]` of ids, which are in Base64. */
export const idArray = (ids: readonly string[]): Buffer => binaryArray('bytea', ids, 'base64');
