import type { Failure, LiveErrorCode } from './protocol.ts';

/** The error of a call or a stream in a page. Compare its `code`. */
export class LiveError extends Error {
  /** What has happened. */
  readonly code: LiveErrorCode;
  /** The `data` of a `ReplyError`. */
  readonly data: unknown;

  /** @internal */
  constructor({ code, message, data }: Failure) {
    super(message);
    this.name = 'LiveError';
    this.code = code;
    this.data = data;
  }
}
