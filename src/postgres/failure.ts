/** Errors of `pg` and of the server, with the place and with advice. */
import { messageOf } from '../errors.ts';

/** Codes of errors, from the appendix "PostgreSQL Error Codes". */
export const CANCELED = '57014';
export const LOCKED = '55P03';
export const NOT_SERIALIZABLE = '40001';
export const NOT_PERMITTED = '42501';
export const READ_ONLY = '25006';

/** What to do, by the code or the message of an error. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/^28|SASL/, 'Check the user and the password in the URL, and that the server admits this machine'],
  [/^3D000/, 'Create the database, or correct its name in the URL'],
  [/^25006/, 'Connect to the primary server, with a role that may write'],
  [/^42501/, 'Let an administrator run the SQL that "npx beamish schema --role NAME" prints'],
  [
    /^3F000|^42P01/,
    'A part of the schema is missing. Restore it, or start the node again with an empty schema',
  ],
  [/^42P07/, 'Another program uses this schema. Choose an empty one with the option schema'],
  [/^53300/, 'Lower poolSize, raise max_connections, or use PgBouncer'],
  [/^57014|^55P03/, 'Look for locks and slow statements in pg_stat_activity, or raise the option timeout'],
  [/certificate|SSL/, 'Check sslmode and sslrootcert in the URL'],
  [
    /^E[A-Z_]+ |no answer|no connection|timeout/,
    'Check that the server runs and that this machine can reach it',
  ],
];

/** Whether the server has refused a new connection, because it has too many. */
export const isFull = (error: unknown): error is Failure =>
  error instanceof Failure && (error.cause as { readonly code?: unknown } | undefined)?.code === '53300';

export class Failure extends Error {
  /** The SQLSTATE, if the server has refused the statement. Then nothing of it was committed. */
  readonly code: string | undefined;

  /** @param cause - an error, or the reason as a string */
  constructor(place: string, cause: unknown, code = refusalOf(cause)) {
    // If a host has several addresses, Node.js reports an error without a message.
    const text = messageOf(cause instanceof AggregateError ? cause.errors[0] : cause);
    const subject = `${code ?? (cause as { code?: unknown } | undefined)?.code ?? ''} ${text}`;
    const [, advice] = ADVICE.find(([pattern]) => pattern.test(subject)) ?? [];
    super(`postgres() cannot use ${place}: ${text}${advice === undefined ? '' : `. ${advice}`}`, { cause });
    this.code = code;
  }
}

/** The classes 08 and 57P end the connection, possibly after a commit. */
function refusalOf(error: unknown): string | undefined {
  const { code, severity } = (error ?? {}) as { readonly code?: string; readonly severity?: string };
  return severity === undefined || severity === 'FATAL' || /^08|^57P/.test(code ?? '08') ? undefined : code;
}
