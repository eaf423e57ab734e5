/** Says in words what is wrong in a cluster. */

import { isUnnamed } from '../../../core/node-name.ts';
import { cut } from '../../../core/term/print.ts';
import type { EntityNumbers } from '../../../durable/entity/operations/entity-view.ts';
import type { Wait } from '../../../durable/entity/operations/host.ts';
import { fullKey } from '../../../durable/storage/contract/shards.ts';
import type { ClusterProcess } from '../../inspect/cluster.ts';
import type { Summary } from '../../inspect/index.ts';
import { sizeText } from '../../inspect/size-text.ts';
import type { LeftNode } from './left-nodes.ts';
import type { Absent, LinkState, NodeState, PoolState, Problem, Snapshot, TaskCounts } from './messages.ts';

/** A mailbox is a problem from this length on, if it grows. */
const LONG_MAILBOX = 100;
const GROWTH_MS = 5_000;
/** The queue of a pool is a problem if it grows and has this many tasks for each worker. */
const LONG_QUEUE = 10;
/** A pool has a problem if its workers have crashed this often in the last two minutes. */
const MANY_CRASHES = 3;
/**
 * If there are many problems of one kind, the page describes the first `SAME_KIND`, and only names up to
 * `NAMED` others. A person can open up to `LISTED` others.
 */
const SAME_KIND = 3;
const NAMED = 10;
const LISTED = 100;
const UNSENT_BYTES = 1_000_000;
/** Shorter delays are normal, also on a machine with much work. */
const SLOW_MS = 100;
const KEY_CHARACTERS = 80;

interface GrowingMailbox {
  readonly process: ClusterProcess;
  readonly perSecond: number;
}

interface Host {
  readonly name: string;
  readonly entities: Readonly<Record<string, EntityNumbers>> | undefined;
  readonly summary?: Pick<Summary, 'storageProblem' | 'waits'> | undefined;
}

type Delays = Pick<NodeState, 'answerMs' | 'delayMs'>;

interface Length {
  readonly atMs: number;
  readonly mailbox: number;
}

/** Compares the lengths of mailboxes over a few seconds, because one measurement cannot show growth. */
export class MailboxGrowth {
  #lengths = new Map<string, readonly Length[]>();

  update(atMs: number, processes: readonly ClusterProcess[]): readonly GrowingMailbox[] {
    const lengths = new Map<string, readonly Length[]>();
    const growing: GrowingMailbox[] = [];
    for (const process of processes) {
      const { node, pid, mailbox } = process;
      const key = `${node} ${pid}`;
      const recent = (this.#lengths.get(key) ?? []).filter((one) => atMs - one.atMs <= GROWTH_MS);
      lengths.set(key, [...recent, { atMs, mailbox }]);
      const [first] = recent;
      if (first === undefined || mailbox < LONG_MAILBOX || mailbox <= first.mailbox) continue;
      growing.push({ process, perSecond: ((mailbox - first.mailbox) / (atMs - first.atMs)) * 1_000 });
    }
    this.#lengths = lengths;
    return growing;
  }
}

export function problemsOf({
  nodes,
  links,
  absent,
  left = [],
  growing,
  pools,
  tasks = [],
  hosts = [],
}: Pick<Snapshot, 'nodes' | 'links' | 'absent' | 'left' | 'pools' | 'tasks'> & {
  readonly growing: readonly GrowingMailbox[];
  readonly hosts?: readonly Host[];
}): readonly Problem[] {
  const missed = left.filter(({ isMissed }) => isMissed);
  const others = absent.filter(({ name }) => !missed.some((one) => one.name === name));
  return [
    ...shorten(missed.map(lossProblem)),
    ...shorten(nodes.flatMap((node) => nodeProblem(node) ?? [])),
    ...shorten(hosts.flatMap(storageProblems)),
    ...shorten(others.map(absentProblem)),
    ...shorten([...growing].sort((a, b) => b.perSecond - a.perSecond).map(mailboxProblem)),
    ...shorten(tasks.filter(({ stuck }) => stuck > 0).map(stuckProblem)),
    ...[...Map.groupBy(waitsOf(hosts), ({ reason }) => reason).values()].flatMap((waits) =>
      shorten(waits.map(waitProblem)),
    ),
    ...shorten(hosts.flatMap(newerProblems)),
    ...shorten(hosts.flatMap(alarmProblems)),
    ...shorten(pools.filter(({ recentCrashes }) => recentCrashes >= MANY_CRASHES).map(crashProblem)),
    ...shorten(pools.filter(isQueueGrowing).map(queueProblem)),
    ...shorten(links.filter(({ unsentBytes }) => unsentBytes > UNSENT_BYTES).map(linkProblem)),
  ];
}

/** Many problems of one kind often have the same cause, and must not hide the others. */
function shorten(problems: readonly Problem[]): readonly Problem[] {
  if (problems.length <= SAME_KIND + 1) return problems;
  const more = problems.slice(SAME_KIND);
  const text = withoutSameWords(more.map(({ title }) => title))
    .slice(0, NAMED)
    .join(', ');
  const rest = more.length - NAMED;
  return [
    ...problems.slice(0, SAME_KIND),
    {
      title: `${more.length} more like this`,
      text: `${text}${rest > 0 ? ` and ${rest} more` : ''}.`,
      more: more.slice(0, LISTED),
    },
  ];
}

/** Leaves out the first and the last words that all titles share, as in `shop@a is slow`. */
function withoutSameWords(titles: readonly string[]): readonly string[] {
  let words = titles.map((title) => title.split(' '));
  for (const [place, rest] of [
    [0, [1]],
    [-1, [0, -1]],
  ] as const)
    while (words.every((one) => one.length > 1 && one.at(place) === words[0]!.at(place)))
      words = words.map((one) => one.slice(...rest));
  return words.map((one) => one.join(' '));
}

/** @param limitMs - a node whose answer takes longer is slow, compared with the other nodes */
export const isSlow = ({ answerMs = 0, delayMs = 0 }: Delays, limitMs: number): boolean =>
  answerMs > Math.max(limitMs, SLOW_MS) || delayMs > SLOW_MS;

const viewOf = (
  label: string,
  view: string,
  fields?: Record<string, string>,
): NonNullable<Problem['view']> => ({
  label,
  href: `#${view}${fields ? `?${new URLSearchParams(fields)}` : ''}`,
});

const nodeView = (node: string) => viewOf('Show the node', 'overview', { node });
const POOLS = viewOf('Show the pools', 'pools');

function nodeProblem({ name, error, isSlow, delayMs = 0, answerMs = 0 }: NodeState): Problem | undefined {
  const view = nodeView(name);
  if (error !== undefined) return { title: `${name} does not answer`, text: error, view };
  if (!isSlow) return undefined;
  return delayMs > SLOW_MS
    ? {
        title: `${name} is slow`,
        text: `Its event loop pauses for up to ${Math.round(delayMs)} ms. Check whether its machine lacks CPU. If code blocks the loop, the option watchdog of startNode() names the process.`,
        view,
      }
    : {
        title: `${name} is slow`,
        text: `It answers in up to ${Math.round(answerMs)} ms, more slowly than the other nodes. Its machine or the network may be busy.`,
        view,
      };
}

/** Leaves out why discovery cannot connect, because that advice is for a node that runs. */
function lossProblem({ name, cause, text, atMs }: LeftNode): Problem {
  const title = `${name} ${cause === 'gone' ? 'is gone' : cause === 'failed' ? 'has failed' : 'is lost'}`;
  return { title, text: `${text} No node has replaced it.`, sinceMs: atMs, missing: name };
}

function absentProblem({ name, problem }: Absent): Problem {
  return isUnnamed(name)
    ? { title: `A node at ${name.slice(2)} is not connected`, text: problem }
    : { title: `${name} is not connected`, text: problem, missing: name };
}

function mailboxProblem({ process, perSecond }: GrowingMailbox): Problem {
  const { node, pid, name, actor, mailbox } = process;
  return {
    title: `The mailbox of ${name ?? actor} grows`,
    text: `${count(mailbox)} messages wait on ${node}, ${count(Math.ceil(perSecond))} more each second. They arrive faster than it handles them.`,
    process: { node, pid },
  };
}

function stuckProblem({ entity, stuck }: TaskCounts): Problem {
  return {
    title: stuck === 1 ? `A task of ${entity} is stuck` : `${count(stuck)} tasks of ${entity} are stuck`,
    text: 'A stuck task, send or alarm waits for a retry, or for new code. The list has the error of each.',
    view: viewOf('Show the tasks', 'tasks', { entity, status: 'stuck' }),
  };
}

/** Adds up what waits for the same thing on several nodes. The longest wait comes first. */
function waitsOf(hosts: readonly Host[]): readonly Wait[] {
  const all = hosts.flatMap(({ summary }) => summary?.waits ?? []).sort((a, b) => b.waitMs - a.waitMs);
  const groups = Map.groupBy(all, ({ reason, entity, name }) => `${reason} ${entity} ${name}`);
  return Array.from(groups.values(), (same) => ({
    ...same[0]!,
    count: same.reduce((sum, wait) => sum + wait.count, 0),
  }));
}

function waitProblem({ reason, entity, name, count: waiting, waitMs }: Wait): Problem {
  const limiter = cut(fullKey(entity, name), KEY_CHARACTERS);
  const wait = (what: string): string =>
    waiting === 1 ? `1 ${what} waits` : `${count(waiting)} ${what}s wait`;
  const longest = `the first for at least ${count(Math.floor(waitMs / 60_000))} minutes`;
  const limiters = viewOf('Show the limiters', 'tasks');
  switch (reason) {
    case 'pause':
      return {
        title: `The limiter ${limiter} is paused`,
        text: `${wait('step')} until it is resumed.`,
        view: limiters,
      };
    case 'permit':
      return {
        title: `Steps wait long for the limiter ${limiter}`,
        text: `${wait('step')}, ${longest}. Its limits are too low for this work, or steps that hang hold its permits.`,
        view: limiters,
      };
    case 'slot':
      return {
        title: `The task "${cut(name, KEY_CHARACTERS)}" of ${entity} waits long for slots`,
        text: `${wait('key')}, ${longest}. Its option perNode is too low for this work, or steps that hang hold the slots.`,
        view: viewOf('Show the tasks', 'tasks', { entity, status: 'waiting' }),
      };
    case 'host':
      return {
        title: `No node hosts ${entity}`,
        text: `${wait('key')} with an overdue run, send or alarm. Add ${entity} to the option entities of a node.`,
        view: viewOf('Show the entities', 'entities'),
      };
  }
}

function storageProblems({ name, summary }: Host): readonly Problem[] {
  if (summary?.storageProblem === undefined) return [];
  const text = `Calls of its keys may wait or fail, and tasks may be missing here: ${cut(summary.storageProblem, 1_000)}`;
  return [{ title: `The storage of ${name} fails or stalls`, text, view: nodeView(name) }];
}

function newerProblems({ name: node, entities = {} }: Host): readonly Problem[] {
  return Object.entries(entities).flatMap(([entity, { newerKeys = [] }]) =>
    newerKeys.map(({ key, error }) => {
      const whole = fullKey(entity, key);
      const short = cut(whole, KEY_CHARACTERS);
      return {
        title: `${short} needs newer code`,
        text: `Its calls fail on ${node}: ${error.replace(whole, () => short)}. If the newer code is gone for good, repair the state with beamish states put. More keys may need it: a host names only the latest ten that it has refused.`,
        key: whole,
      };
    }),
  );
}

function alarmProblems({ name: node, entities = {} }: Host): readonly Problem[] {
  return Object.entries(entities).flatMap(([entity, { failingAlarms = [], keysWithFailingAlarms = 0 }]) => {
    const others =
      keysWithFailingAlarms > failingAlarms.length
        ? ` ${count(keysWithFailingAlarms)} keys of ${entity} have a failing alarm there.`
        : '';
    return failingAlarms.map(({ key, name, attempts, error }) => ({
      title: `An alarm of ${cut(fullKey(entity, key), KEY_CHARACTERS)} fails`,
      text: `"${cut(name, KEY_CHARACTERS)}" has failed ${attempts === 1 ? 'once' : `${count(attempts)} times`} on ${node}: ${error}. It is repeated until it succeeds: fix its handler, or what that needs.${others}`,
      key: fullKey(entity, key),
    }));
  });
}

function crashProblem({ module, node, crashes, lastError }: PoolState): Problem {
  return {
    title: `Workers of the pool ${module} crash again and again`,
    text: `${count(crashes)} crashes on ${node} since the pool has started. The latest error: ${lastError}`,
    view: POOLS,
  };
}

const isQueueGrowing = ({ waiting, moreWaitingPerSecond = 0, size }: PoolState): boolean =>
  moreWaitingPerSecond > 0 && waiting >= LONG_QUEUE * size;

function queueProblem({ module, node, waiting, moreWaitingPerSecond = 0, ready, size }: PoolState): Problem {
  const workers = ready < size ? `Only ${ready} of ${size} workers are ready.` : 'All workers are busy.';
  return {
    title: `The queue of the pool ${module} grows`,
    text: `${count(waiting)} tasks wait on ${node}, ${count(Math.ceil(moreWaitingPerSecond))} more each second. ${workers}`,
    view: POOLS,
  };
}

function linkProblem({ from, to, unsentBytes }: LinkState): Problem {
  return {
    title: `${sizeText(unsentBytes)} wait between ${from} and ${to}`,
    text: 'The receiver reads too slowly, or the network is too slow for the traffic.',
    view: nodeView(from),
  };
}

const count = (value: number): string => value.toLocaleString('en');
