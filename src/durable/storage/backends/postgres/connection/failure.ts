/** Errors of `pg` and of the server, with the place and with advice. Tools load this without `pg`. */
import { messageOf } from '../../../../../core/errors.ts';
import { TOO_NEW } from '../functions/refuse-release.ts';

/** Codes of errors, from the appendix "PostgreSQL Error Codes". */
export const CANCELED = '57014';
export const DEADLOCK = '40P01';
export const LOCKED = '55P03';
export const NOT_SERIALIZABLE = '40001';
export const NOT_PERMITTED = '42501';
export const READ_ONLY = '25006';
const TOO_MANY_CONNECTIONS = '53300';

export const SHOW_ALL_ROWS =
  'Nodes must see all rows. Give their role BYPASSRLS, or a policy USING (true) on each table with row-level security';
const UNREACHABLE = 'Check that the server runs and that this machine can reach it';
const POOL_IS_FULL =
  'Look for slow statements and for clients that are not released, or raise poolSize, or max of your Pool';

/** What to do, by an error's code. The errors of `pg` itself have only a message. The first match counts. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [
    /^28000 .*(no encryption|SSL off)/,
    'If the server requires TLS, add sslmode=verify-full to the URL. Otherwise let it admit this user and machine',
  ],
  [/^28000/, 'Check the user and sslmode in the URL, and that the server admits this user and machine'],
  [/^28|SASL/, 'Check the user and the password in the URL, and that the server admits this machine'],
  [/^3D000/, 'Create the database, or correct its name in the URL'],
  [/^25006/, 'Connect to the primary server, with a role that may write'],
  [/^42501 .*row-level security/, SHOW_ALL_ROWS],
  [/^42501/, 'Let an administrator run the SQL that "npx beamish schema --role NAME" prints'],
  [
    /^3F000|^42P01|^42703|^42883/,
    'A part of the schema is missing. Restore it, or start the node again with an empty schema',
  ],
  [/^42P07/, 'Another program uses this schema. Choose an empty one with the option schema'],
  [new RegExp(`^${TOO_NEW}`), 'Update Beamish on this node'],
  [/^53300/, 'Lower poolSize, raise max_connections, or use PgBouncer'],
  [/^57014|^55P03/, 'Look for locks and slow statements in pg_stat_activity, or raise the option timeout'],
  [
    /does not support SSL/,
    'Turn TLS on in the server. The package pg needs it even with sslmode=prefer, so for plain text, write sslmode=disable',
  ],
  [/certificate|SSL/, 'Check sslmode and sslrootcert in the URL'],
  // A `Pool` with a `connectionTimeoutMillis` says this if a request has waited in its queue.
  [/timeout exceeded when trying to connect/, `The pool has no free connection. ${POOL_IS_FULL}`],
  [/^E[A-Z_]+ |^57P|timeout|terminated/, UNREACHABLE],
];

const ADVICE_IF_UNANSWERED = {
  connection: UNREACHABLE,
  'free connection': `All connections of the pool are taken. ${POOL_IS_FULL}`,
  answer:
    'The server is slow or unreachable. Check its load, its synchronous replica and the network, or raise the option timeout',
  blocked: 'The event loop was blocked meanwhile, or the OS process was paused. Look for synchronous work',
} as const;

/** A failure that Beamish has found itself. It brings its advice, so `ADVICE` never sees its text. */
export class Diagnosed extends Error {
  readonly advice: string | undefined;

  constructor(reason: string, advice?: string, options?: ErrorOptions) {
    super(reason, options);
    this.advice = advice;
  }
}

/** The app has left a query or a transaction on the connection. Nothing of ours was committed there. */
export class Occupied extends Diagnosed {
  constructor() {
    super(
      'the app has left a client of its Pool in a query or a transaction',
      'End each transaction that you begin, or pass the URL instead',
    );
  }
}

/** One of our own time limits has passed. */
export class Unanswered extends Diagnosed {
  readonly what: keyof typeof ADVICE_IF_UNANSWERED;

  constructor(what: Unanswered['what'], timeoutMs: number) {
    const reason = `no ${what === 'blocked' ? 'answer' : what} within ${Math.round(timeoutMs)} ms`;
    super(reason, ADVICE_IF_UNANSWERED[what]);
    this.what = what;
  }
}

export class Failure extends Error {
  /** The SQLSTATE, if the server has refused the statement. Then nothing of it was committed. */
  readonly code: string | undefined;

  /** @param cause - an error, or our own reason as a string */
  constructor(place: string, cause: unknown, code = refusalOf(cause), advice = adviceFor(cause, code)) {
    const reason = reasonOf(cause);
    super(`postgres() cannot use ${place}: ${reason}${advice === undefined ? '' : `. ${advice}`}`, { cause });
    // Without a code, `connections.ts` closes the connection, and `batcher.ts` does not split the batch.
    this.code = code;
  }
}

/** The fields of an error of the server. `routine` is the function in its source that has reported it. */
const fieldsOf = (error: unknown): Readonly<Partial<Record<'code' | 'severity' | 'routine', string>>> =>
  error ?? {};

/** If a host has several addresses, Node.js reports an error without a message. */
const reasonOf = (cause: unknown): string =>
  messageOf(cause instanceof AggregateError ? cause.errors[0] : cause);

function adviceFor(cause: unknown, code: string | undefined): string | undefined {
  if (cause instanceof Diagnosed) return cause.advice;
  const theirText = typeof cause === 'string' ? '' : reasonOf(cause);
  const subject = `${code ?? fieldsOf(cause).code ?? ''} ${theirText}`;
  return ADVICE.find(([pattern]) => pattern.test(subject))?.[1];
}

/** The classes 08 and 57P end the connection, possibly after a commit. */
export function refusalOf(error: unknown): string | undefined {
  const { code, severity } = fieldsOf(error);
  return severity === undefined || severity === 'FATAL' || /^08|^57P/.test(code ?? '08') ? undefined : code;
}

const serverErrorIn = (error: unknown): ReturnType<typeof fieldsOf> =>
  fieldsOf(error instanceof Failure ? error.cause : undefined);

/** Whether the server has refused a new connection, because it has too many. */
export const isFull = (error: unknown): error is Failure =>
  serverErrorIn(error).code === TOO_MANY_CONNECTIONS;

/** Whether an older connection may still work: the login has failed, or the session is read-only. */
export const isOfNewConnections = (error: unknown): error is Failure =>
  /^(28|25006)/.test(serverErrorIn(error).code ?? '');

/** Whether the session lacks a prepared statement, has its name already, or has one with another result. */
export const isOfPreparedStatement = ({ code }: Failure): boolean => /^(26000|42P05|0A000)$/.test(code ?? '');

/** Whether row-level security applies to a statement that runs with `row_security = off`. */
export const isOfRowSecurity = (error: unknown): boolean =>
  serverErrorIn(error).routine === 'check_enable_rls';

/** Whether the server was reached, and has not finished a statement in time. */
export const isSlow = (error: unknown): error is Failure =>
  error instanceof Failure &&
  (error.code === LOCKED || (error.cause instanceof Unanswered && error.cause.what === 'answer'));
