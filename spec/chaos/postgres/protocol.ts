/** What the test and its nodes say to each other, as lines of JSON. */

/** Milliseconds of `CLOCK_MONOTONIC`, which all processes of a machine share. */
export const now = (): number => Number(process.hrtime.bigint() / 1_000n) / 1_000;

/** The argument of a node's program. */
export interface Settings {
  readonly host: number;
  readonly url: string;
  readonly cookie: string;
  /** Whether it passes a `Pool` of its own to `postgres()`, instead of the URL. */
  readonly hasPool: boolean;
  readonly options?: { readonly lease: number; readonly timeout: number } | undefined;
  /** The names of all nodes, in the control run. */
  readonly names?: readonly string[] | undefined;
}

export interface Request {
  readonly key: string;
  /** The number to add. Without it, the call only reads. */
  readonly add?: number;
  /** Also sets an alarm for this time since 1970. Its handler adds the negative number. */
  readonly alarmMs?: number;
  readonly options: { readonly timeout: number; readonly retry?: boolean; readonly idempotencyKey?: string };
}

export interface Result {
  readonly startMs: number;
  readonly endMs: number;
  /** The whole list after the call. Undefined if the call failed. */
  readonly numbers?: readonly number[];
  /** The host that ran the method. */
  readonly owner?: number;
  readonly error?: string;
  readonly mayHaveRun?: boolean;
}

export const OPENING_BALANCE = 1_000;
export const WAYS = ['byOutbox', 'byCall', 'byChild'] as const;

export interface Transfer {
  readonly way: (typeof WAYS)[number];
  readonly from: string;
  readonly to: string;
  readonly amount: number;
}

export interface HandlerStart {
  readonly key: string;
  /** Unique among all processes of all nodes. */
  readonly process: string;
  readonly atMs: number;
  readonly add: number | undefined;
}

/** `ready` asks for the status of `/ready`. `exhaust pool` takes all connections of the `Pool`, until `free pool`. */
export interface ToNode {
  readonly id: number;
  readonly request: Request | Transfer | 'ready' | 'exhaust pool' | 'free pool';
}

export type FromNode =
  | { readonly type: 'started'; readonly name: string }
  | { readonly type: 'answer'; readonly id: number; readonly value?: Result | number | void }
  | { readonly type: 'handler'; readonly start: HandlerStart }
  | { readonly type: 'problem'; readonly key: string; readonly text: string };
