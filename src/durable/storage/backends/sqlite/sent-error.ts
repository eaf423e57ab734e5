/**
 * Carries each error of the service, also in place, because a structured clone would lose its class and its
 * `code`. A class that `kind` does not name, such as `DamagedError`, arrives as a plain `Error`.
 */
import { messageOf, OptionsError } from '../../../../core/errors.ts';
import { MissingStorageError } from '../../contract/reader.ts';

export interface SentError {
  readonly kind: 'missing' | 'options' | 'other';
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
  readonly cause: SentError | undefined;
}

export function toSent(error: unknown): SentError {
  const { cause, ...fields }: { readonly cause?: unknown } = Object(error);
  return {
    kind:
      error instanceof MissingStorageError ? 'missing' : error instanceof OptionsError ? 'options' : 'other',
    message: messageOf(error),
    fields: Object.fromEntries(Object.entries(fields).filter(([, value]) => Object(value) !== value)),
    cause: cause === undefined ? undefined : toSent(cause),
  };
}

export function fromSent({ kind, message, fields, cause }: SentError): Error {
  if (kind === 'missing') return new MissingStorageError(message);
  const options = cause && { cause: fromSent(cause) };
  if (kind === 'options') return new OptionsError(String(fields.option), message, options);
  return Object.assign(new Error(message, options), fields);
}
