import type { Failure, LiveErrorCode } from './protocol.ts';

/** The error of a call or a stream in a browser. Compare its `code`. */
export class LiveError extends Error {
  /** What has happened. A `ReplyError` with a `code` or a `name` of its own keeps them. */
  readonly code: LiveErrorCode;
  /** The `data` of a `ReplyError`. */
  readonly data: unknown;
  /** False if the method has not run and never will, so that the call can be repeated safely. */
  readonly mayHaveRun: boolean;
  /** After a `LimitError` of `limits.callsPerSecond`: in how many milliseconds the server takes a call. */
  readonly retryAfterMs: number | undefined;
  /** @internal Whether a lost connection or node has ended the call before its stream opened. */
  declare readonly isPassing: boolean;

  /** @internal */
  constructor({ code, message, data, own, mayHaveRun = true, retryAfterMs, isPassing }: Failure) {
    super(message);
    this.name = own?.name ?? 'LiveError';
    this.code = own?.code ?? code;
    this.data = data;
    this.mayHaveRun = mayHaveRun;
    this.retryAfterMs = retryAfterMs;
    Object.defineProperty(this, 'isPassing', { value: isPassing });
  }
}
