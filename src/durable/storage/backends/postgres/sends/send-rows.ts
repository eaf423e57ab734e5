/** Converts between the JSON of the SQL functions in `../functions/sends.ts` and the sends of `inbox.ts`. */
import { hash } from 'node:crypto';
import { LimitError, messageOf } from '../../../../../core/errors.ts';
import type { Heap } from '../../../../../core/platform/index.ts';
import { heapOfJson } from '../../../../../core/term/guarded-json.ts';
import { GUARDED_BYTES, HeapGuard } from '../../../../../core/term/heap-guard.ts';
import {
  type BacklogResult,
  flawError,
  type InboxChange,
  type InboxSend,
  type TakenSend,
} from '../../../contract/inbox.ts';
import { fullKey, shardOfFullKey } from '../../../contract/shards.ts';
import { toText } from '../states/columns.ts';
import { argsIn, changedNumberIn } from './send.ts';

/** Longer arguments stay text until their attempt begins. */
const SHORT_ARGS = 256;

/** A row as `SEND_JSON` gives it. */
export interface SendRow
  extends Pick<InboxSend, 'method' | 'id' | 'lane' | 'number' | 'sinceMs' | 'isHeld' | 'failures' | 'error'> {
  readonly entity: string;
  readonly key: string;
  readonly sentMs: string;
  readonly dueMs?: string;
  readonly atMs?: string;
  readonly host?: string;
  readonly needsForce?: boolean;
}

/** The result of `take_sends`. */
export interface TakenRows {
  readonly sends: readonly (Omit<SendRow, 'isHeld'> &
    Pick<TakenSend, 'marks' | 'wasHeldBack'> & {
      readonly args: string;
      readonly context: string;
      readonly isHeld?: boolean;
    })[];
  readonly after: string | null;
  readonly revives: boolean;
  readonly backlog?: BacklogResult;
}

export function sendOf({ entity, key, sentMs, dueMs, atMs, host, needsForce, ...row }: SendRow): InboxSend {
  return {
    ...row,
    to: fullKey(entity, key),
    args: [],
    sentMs: Date.parse(sentMs),
    ...(dueMs && { dueMs: Date.parse(dueMs) }),
    ...(atMs && {
      stuck: {
        atMs: Date.parse(atMs),
        ...(host && { host }),
        ...(needsForce !== undefined && { needsForce }),
      },
    }),
  };
}

/** In hexadecimal digits, as `check_send` computes it. */
export const laneOf = (entity: string, key: string): string =>
  shardOfFullKey(fullKey(entity, key)).toString(16).padStart(4, '0') +
  hash('sha256', `${entity}/${key}`).slice(0, 28);

const malformed = (error: unknown): string => `its arguments are malformed: ${messageOf(error)}`;

function readLong(args: string, heap: Heap): unknown[] {
  const guard = args.length < GUARDED_BYTES ? undefined : new HeapGuard(heap, args.length);
  try {
    return argsIn(args, guard);
  } catch (error) {
    throw error instanceof LimitError ? error : flawError(malformed(error));
  } finally {
    guard?.stop();
  }
}

/** Returns the arguments of a send, or why it cannot be delivered. */
function contentOf(args: string, context: string): Pick<TakenSend, 'args' | 'longArgs' | 'flaw'> {
  const changed = changedNumberIn(args) ?? changedNumberIn(context);
  const flaw =
    changed && `JavaScript would change the number ${changed.slice(0, 80)}, so it must be cast to text`;
  if (args.length > SHORT_ARGS) {
    // The tags are in a string, whose characters may all be brackets.
    const heapBytes = args.startsWith('{') ? 64 * args.length : heapOfJson(args);
    return { args: [], longArgs: { heapBytes, read: (heap) => readLong(args, heap) }, flaw };
  }
  try {
    return { args: argsIn(args), flaw };
  } catch (error) {
    return { args: [], flaw: malformed(error) };
  }
}

/** Must not throw, or one bad row would fail each `take` that has it. Such a send gets a `flaw` instead. */
export function takenOf(
  { args, context, isHeld, ...row }: TakenRows['sends'][number],
  nowMs: number,
): TakenSend {
  return {
    ...sendOf(row),
    ...contentOf(args, context),
    ...(context !== '{}' && { context }),
    ...(isHeld && { isHeld }),
    sinceMs: row.sinceMs ?? nowMs,
    isFirst: row.sinceMs === undefined,
    bytes: row.key.length + args.length + context.length,
  };
}

/** Returns an argument of `settle_sends`. A pause counts on the server's clock, which a renewal reads. */
export function changeOf([{ lane, number, id }, next]: InboxChange, ready: boolean, nowMs = 0): object {
  if (next === undefined) return { lane, number, id, ready };
  const { sinceMs, failures = 0, error, dueMs, stuck } = next;
  return {
    ...{ lane, number, id, ready, nextId: next.id, sinceMs, failures, error: error && toText(error) },
    ...{ pauseMs: dueMs && dueMs - nowMs, isStuck: stuck !== undefined, host: stuck?.host },
    needsForce: stuck?.needsForce,
  };
}
