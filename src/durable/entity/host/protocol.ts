/**
 * The forms of the requests that hosts send to each other, and of their answers. `service.ts` checks each one
 * before it changes anything, because a wrong value in the state would fail later, and again at each tick.
 *
 * Two successive releases work in one cluster, so a new field or argument must be `optional` here. Elixir
 * also sends `snapshot`, `keyHere`, `mark` and `followStamps`, and gets `stamped`
 * (`src/elixir/lib/beamish/entity/`).
 */

import { Pid } from '../../../core/term/identifiers.ts';
import {
  anything,
  boolean,
  fields,
  integer,
  listOf,
  number,
  oneOf,
  optional,
  positions,
  recordOf,
  type Shape,
  shape,
  string,
} from '../../../core/term/shape.ts';
import type { Copy } from '../../storage/backends/copies/copy.ts';
import { type Beat, OF_BEAT } from '../placement/failure-detector.ts';
import { DECLARED } from '../placement/peer-states.ts';
import { reply, report, shard, shards, strings, table } from '../placement/reports.ts';
import { shortReply, shortReport, wholeBeat } from './delta-encoding.ts';
import { takenShape, transferShape } from './driver.ts';

/** The registered name of the process that answers these requests. */
export const ENTITIES = 'beamish_entities';

const pid = shape('a pid', (value) => value instanceof Pid);

/** The delay of a statechart can be NaN. */
const alarmMs = shape('a number', (value) => typeof value === 'number');

const envelope = fields({
  version: number,
  alarms: recordOf(alarmMs),
  moreAlarms: optional(listOf(positions(string, alarmMs))),
  schedules: optional(listOf(positions(string, string, string))),
  alarmIds: optional(listOf(positions(string, string))),
  deaths: optional(listOf(positions(string, listOf(string)))),
  lists: optional(
    fields({
      feeds: listOf(fields({ name: string, first: number })),
      events: listOf(positions(number, number)),
      receipts: listOf(fields({ id: string, untilMs: number })),
      receiptsUntilMs: number,
      tasks: optional(
        listOf(fields({ name: string, run: string, status: string, steps: listOf(fields({})) })),
      ),
    }),
  ),
});

const failingAlarms = optional(
  listOf(fields({ key: string, name: string, attempts: number, error: string })),
);

/** A node counts on from the highest count that it meets, which is exact only below 2 ** 53. */
const count = integer(0, 2 ** 52);
const opening = positions(count, string);
const copy = fields<Record<keyof Copy, Shape>>({
  opening,
  count,
  includes: recordOf(count),
  bytes: optional(shape('bytes', (value) => value instanceof Uint8Array)),
  wanted: number,
  holders: strings,
  shard,
  alarm: optional(alarmMs),
});
const stored = oneOf('stored', 'fenced', 'leaving');

interface Method {
  readonly args: Shape;
  readonly answer: Shape;
}

const method = (args: readonly Shape[], answer = anything): Method => ({ args: positions(...args), answer });

const METHODS = {
  declare: method([string, oneOf(...DECLARED), OF_BEAT.port]),
  beat: method([wholeBeat]),
  report: method([report, number], optional(reply)),
  pulse: method([string, number, number, optional(number), number, number, number]),
  hasOutline: method([string, number]),
  reportAgain: method([shortReport], (answer) =>
    answer === false || answer === undefined ? undefined : shortReply(answer),
  ),
  // The argument ends a standby (`sharing/siblings.ts`).
  reportNow: method([optional(oneOf('share'))]),
  take: method([transferShape], takenShape),
  state: method([string, string, string, optional(envelope), optional(boolean), optional(boolean)]),
  willSend: method([string, string, strings], listOf(oneOf('sends', 'runs', 'none'))),
  waits: method([strings, string]),
  deadlock: method([strings]),
  mark: method([oneOf('write', 'find', 'remove', 'find stamp'), string, string, string], boolean),
  followStamps: method([pid]),
  stamped: method([string, strings, string]),
  wallMs: method([], number),
  whereis: method([string, string], optional(pid)),
  left: method([string, table]),
  copies: method([oneOf('open', 'put', 'append', 'keep', 'drop', 'due', 'keys'), listOf(anything)]),
  snapshot: method([], fields({ hosted: recordOf(fields({ failingAlarms })), moves: listOf(fields({})) })),
  keyHere: method(
    [string, string, optional(string)],
    optional(
      fields({
        isOwner: boolean,
        since: optional(number),
        hasLease: boolean,
        problem: optional(string),
        owner: optional(string),
        coordinator: optional(string),
        members: optional(number),
        failingAlarms,
        progress: optional(fields({ sinceAnswerMs: optional(number), deferred: strings })),
      }),
    ),
  ),
  peek: method(
    [string, string, oneOf(false, true, 'whole')],
    optional(fields({ envelope: optional(envelope), failure: optional(string) })),
  ),
  keysHere: method(
    [string, string, number, optional(string)],
    optional(fields({ keys: listOf(positions(string, boolean)), hasMore: boolean })),
  ),
};

/** The request `copies` contains one of these, for `storage/backends/copies/protocol.ts`. */
const COPIES: Readonly<Record<string, Method>> = {
  open: method([string, opening], fields({ opening, copies: listOf(copy) })),
  put: method([string, copy], stored),
  append: method([string, copy], oneOf('stored', 'fenced', 'leaving', 'missing')),
  keep: method([listOf(positions(string, copy))], stored),
  drop: method([string, recordOf(count)]),
  due: method([shard, number], (answer) => (Array.isArray(answer) ? strings : fields({ shards }))(answer)),
  keys: method([string], strings),
};

export type HostMethod = keyof typeof METHODS;
type Handlers = Readonly<Record<HostMethod, (...args: never[]) => unknown>>;

function check(what: string, wanted: Shape, value: unknown): void {
  const fault = wanted(value);
  if (fault !== undefined) throw new TypeError(`${what}${fault}`);
}

const text = (name: unknown): unknown => (name instanceof Uint8Array ? Buffer.from(name).toString() : name);

/**
 * With `binaries: 'bytes'` and `payload: 'etf'`, strings arrive as bytes, so hosts cannot work together. They
 * must still hear each other, or each would run all keys alone.
 */
function withNames(beat: Partial<Beat> | undefined): unknown {
  if (!((beat?.from as unknown) instanceof Uint8Array) || !Array.isArray(beat!.hears)) return beat;
  const hears = beat!.hears.map((pair) => (Array.isArray(pair) ? pair.map(text) : pair));
  return {
    ...beat,
    from: text(beat!.from),
    coordinator: text(beat!.coordinator),
    hears,
    outline: undefined,
    storages: undefined,
    unread: undefined,
    backlogged: undefined,
  };
}

/** Returns handlers that throw a TypeError for arguments of a wrong form. */
export function checkingArguments(handlers: Handlers): Handlers {
  const checking =
    (name: HostMethod) =>
    (...given: never[]) => {
      const args = name === 'declare' ? (given.map(text) as never[]) : given;
      if (name === 'beat') args[0] = withNames(args[0]) as never;
      check('arguments', METHODS[name].args, args);
      if (name === 'copies') check('arguments[1]', COPIES[args[0]!]!.args, args[1]);
      return handlers[name](...args);
    };
  const names = Object.keys(handlers) as HostMethod[];
  return Object.fromEntries(names.map((name) => [name, checking(name)])) as Handlers;
}

/** @throws TypeError if the answer to this request has a wrong form */
export function checkAnswer(name: HostMethod, args: readonly unknown[], answer: unknown): void {
  check('answer', (name === 'copies' ? COPIES[args[0] as string]! : METHODS[name]).answer, answer);
}
