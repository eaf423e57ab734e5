/**
 * What a host reports to the coordinator each second, and what the coordinator answers. Each message is a
 * shape, against which `../host/protocol.ts` checks what arrives. Its type follows from that shape.
 *
 * Two successive releases work in one cluster, so make each new field `optional`. The earlier release refuses
 * a whole message with a new value of a `oneOf`.
 */
import {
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
  string,
  type TypeOf,
} from '../../../core/term/shape.ts';
import { shardsOf } from '../../storage/contract/shards.ts';

const SHARDS = shardsOf(false);
export const shard = integer(0, SHARDS - 1);
export const shards = listOf(shard);
export const strings = listOf(string);
/** Shards, each with the host to which it goes. */
const moves = listOf(positions(shard, string));

/**
 * The part of the cluster to which a host belongs. A new host is a part of its own until it joins others.
 * After a split, both parts keep the same `id`.
 */
const part = fields({ id: string, ageMs: number });
export type Part = TypeOf<typeof part>;

/**
 * The hosts that report to one term of a coordinator (`term.ts`), each with its creation. `number` grows with
 * each change, and when a host comes back.
 */
const roster = fields({ term: string, number, hosts: recordOf(number) });
export type Roster = TypeOf<typeof roster>;

const vote = fields({
  /**
   * The roster that the host supports, and a time on the clock of the coordinator that is not after the vote.
   * Undefined unless the coordinator has answered the report before.
   */
  cast: optional(fields({ term: string, number, atMs: number })),
  /** The other rosters that the host has supported in the last 11 s. */
  promises: listOf(roster),
  /** The hosts whose end it has noticed in that time: the name, the creation, and how many ms ago. */
  ended: listOf(positions(string, number, number)),
});
export type Vote = TypeOf<typeof vote>;

const entityReport = fields({
  shards: oneOf(1, SHARDS) as Shape<number>,
  /** These two say which code runs the entity (`release.ts`). */
  version: number,
  release: optional(number),
  /** With `onPartition: 'stop'`: the number of nodes of which more than half must be connected. */
  members: optional(number),
  /** Only with `members`. `awaited` are the shards of the host that it does not hold. See `Seat`. */
  quorum: optional(fields({ tenure: oneOf('new', 'admitted', 'veteran'), awaited: shards })),
  /** See `Standing`. */
  standing: optional(oneOf('able', 'steady', 'barred', 'lost')),
  /** Shards with a key that newer code has stored. */
  unreadable: optional(shards),
  /** The shards for which the host would refuse an order, because steps run there. */
  busy: optional(shards),
  /** The shards that have got an order, and begin no steps now so that they can move soon. */
  pausing: optional(shards),
  owned: shards,
  giving: moves,
  /** The shards in `giving` that the other host has run too. */
  losing: optional(shards),
  /** Shards that other hosts have taken over since this host last got an answer to a report. */
  given: moves,
});
export type EntityReport = TypeOf<typeof entityReport>;

/** The fields that even a short report has (`../host/delta-encoding.ts`). */
export const OF_REPORT = {
  host: string,
  creation: number,
  number,
  weight: number,
  isLeaving: boolean,
  /** Whether the host wants only shards that are free, or whose host leaves. */
  isStandby: optional(boolean),
  /** Whether the host's lease is over, because the host was paused or had no connection. */
  isExpired: boolean,
  /** How many hosts this host's last coordinator knew. After a split, the larger part keeps its processes. */
  partSize: number,
  coordinator: string,
  /** When the coordinator sent the last heartbeat that this host knows of, on the coordinator's clock. */
  coordinatorMs: number,
  /** The version of the host's table of owners. */
  table: string,
  /** Undefined until the host opens. */
  part: optional(part),
  /** Only if an entity has `onPartition: 'stop'`. */
  vote: optional(vote),
};
export const report = fields({ ...OF_REPORT, neighbours: strings, entities: recordOf(entityReport) });
export type Report = TypeOf<typeof report>;

/** Each number in `owners` is a position in `hosts`, or -1 if the shard has no owner. */
export const table = fields({
  version: string,
  entities: recordOf(fields({ hosts: strings, owners: listOf(integer(-1, Number.MAX_SAFE_INTEGER)) })),
});
export type TableData = TypeOf<typeof table>;

/** An order to give a shard away. `isConflict`: the other host has run the shard too. */
const give = fields({ entity: string, shard, to: string, isConflict: boolean });
export type Give = TypeOf<typeof give>;

/** The fields that even a short reply has. */
export const OF_REPLY = {
  /**
   * False if the host's lease was over, and it gets no new one yet. It must first give up shards that other
   * hosts own now, or the coordinator does not know yet what other hosts own.
   */
  isAnswer: boolean,
  partSize: number,
  /** Undefined if no host that has opened has reported. */
  part: optional(part),
  take: recordOf(shards),
  give: listOf(give),
  /** Entities that no other host can take over. */
  stay: strings,
  /** Entities whose arbiter the host has lost, while other hosts reach it. It must give up their shards. */
  evicted: optional(strings),
  /** The answer to a vote: the current roster. */
  quorum: optional(
    fields({
      term: string,
      number,
      /** Undefined if the vote was for this roster. */
      hosts: optional(recordOf(number)),
      atMs: number,
      /** For each entity of which the host may gain shards now: the shards that it holds from now on. */
      confirmed: recordOf(shards),
    }),
  ),
  /** Undefined if the host already has the current version. */
  table: optional(table),
};
/** `leases` says for each entity how long the host may run its processes, in ms from the host's report. */
export const reply = fields({ ...OF_REPLY, leases: recordOf(number) });
export type Reply = TypeOf<typeof reply>;
