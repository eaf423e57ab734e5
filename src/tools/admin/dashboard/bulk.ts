/**
 * The bulk actions of the page. The page gives each an id, and the server keeps the latest ones. So the page
 * can follow an action while it runs and after a lost answer, and a request that comes twice acts once.
 */
import { checkInteger, checkText, isPlain, show, wrongOption } from '../../../core/checks.ts';
import { messageOf } from '../../../core/errors.ts';
import type { Clock } from '../../../core/platform/clock.ts';
import { atMost } from '../../../core/platform/wait.ts';
import { cut } from '../../../core/term/print.ts';
import { BulkAction } from '../../inspect/bulk.ts';
import { type ClusterTasks, runsOf } from '../../inspect/tasks.ts';
import type { Action, Wish } from './actions.ts';
import { problemOf } from './lists.ts';
import type { BulkOutcomes } from './messages.ts';
import { failureQueryOf, idOf, quoted, titleOf, VERBS } from './tasks.ts';

const KEPT_ACTIONS = 10;
/** A question waits this long for a look at the runs, and then answers with what is known. */
const LOOK_MS = 1_000;
/** After a look, the storage gets a pause of this many times its duration. */
const PAUSE_FACTOR = 3;

type Command = 'retry' | 'rerun' | 'cancel';
type Work = (action: BulkAction, cluster: ClusterTasks) => Promise<void>;

interface Kept {
  readonly action: BulkAction;
  /** Resolves when all commands are sent. */
  readonly sent: Promise<void>;
  isSending: boolean;
  /** Set during a look. */
  looking?: Promise<void> | undefined;
  nextLookMs: number;
}

export class BulkActions {
  readonly actions: Readonly<Record<string, Action>> = {
    'retry-tasks': (wish) => this.#run('retry', wish, () => this.#retryAll(wish)),
    'rerun-tasks': (wish) => this.#run('rerun', wish, () => this.#rerunAll(wish)),
    'cancel-tasks': (wish) => this.#run('cancel', wish, () => this.#selected('cancel', wish)),
  };
  readonly #tasks: () => Promise<ClusterTasks>;
  readonly #clock: Clock;
  readonly #log: (line: string) => void;
  /** By id, the oldest first. */
  readonly #kept = new Map<string, Kept>();
  readonly #forgotten = new Set<string>();

  /** @param log - gets one line before each change */
  constructor(tasks: () => Promise<ClusterTasks>, clock: Clock, log: (line: string) => void) {
    this.#tasks = tasks;
    this.#clock = clock;
    this.#log = log;
  }

  /** @param all - checks a wish that lists no runs */
  async #run(command: Command, wish: Wish, all: () => Work): Promise<object> {
    const id = wish.id === undefined ? undefined : checkText('id', wish.id as string, 'a text');
    const work = wish.runs === undefined ? all() : this.#selected(command, wish);
    const kept = (id !== undefined && this.#find(id)) || this.#start(command, work);
    if (id !== undefined) this.#keep(id, kept);
    await kept.sent;
    return kept.action.toJSON();
  }

  #start(command: Command, work: Work): Kept {
    const action = new BulkAction(command, this.#clock);
    const send = async (): Promise<void> => {
      const cluster = await this.#tasks();
      await work(action, cluster);
      await action.settle(cluster);
    };
    const sent = send()
      .catch((error) => void action.uncovered.push(`Nothing was changed: ${messageOf(error)}`))
      .finally(() => {
        kept.isSending = false;
      });
    const kept: Kept = { action, sent, isSending: true, nextLookMs: -Infinity };
    return kept;
  }

  #find(id: string): Kept | undefined {
    if (!this.#forgotten.has(id)) return this.#kept.get(id);
    throw new Error(
      `This change has run, but only the outcomes of the last ${KEPT_ACTIONS} changes are kept.`,
    );
  }

  #keep(id: string, kept: Kept): void {
    this.#kept.set(id, kept);
    for (const old of [...this.#kept.keys()].slice(0, -KEPT_ACTIONS)) {
      this.#kept.delete(old);
      this.#forgotten.add(old);
    }
  }

  #selected(command: Command, { runs }: Wish): Work {
    if (!Array.isArray(runs) || !runs.every(isPlain))
      throw wrongOption('runs', 'an array of runs', show(runs));
    const ids = (runs as Wish[]).map(idOf);
    return (action, cluster) => {
      for (const id of ids) this.#log(`${VERBS[command]} ${titleOf(id)}`);
      return action.change(cluster, [ids]);
    };
  }

  /** An empty `entity` means all. */
  #retryAll({ entity }: Wish): Work {
    const only = entity === '' ? undefined : checkText('entity', entity as string, 'the name of an entity');
    return async (action, cluster) => {
      this.#log(`retries all stuck tasks${only === undefined ? '' : ` of ${quoted(only)}`}`);
      await cluster.findSends(only);
      await forEntities(action, cluster, only, (name) => cluster.stuck(name, undefined));
      // Only its owner knows of a stuck alarm.
      const problem = problemOf('Tasks', cluster.silent);
      if (problem !== undefined) action.uncovered.push(problem);
    };
  }

  #rerunAll({ filter: query }: Wish): Work {
    if (!isPlain(query)) throw wrongOption('filter', 'an object', show(query));
    const { entity, filter } = failureQueryOf(query as Wish);
    return (action, cluster) => {
      this.#log(`reruns the failed runs that match ${cut(JSON.stringify(query), 400)}`);
      return forEntities(action, cluster, entity, (name) => runsOf(cluster, name, ['failed'], filter));
    };
  }

  async outcomes(query: URLSearchParams): Promise<BulkOutcomes> {
    const limit = checkInteger('limit', Number(query.get('limit')), 0, Number.MAX_SAFE_INTEGER);
    const kept = this.#find(query.get('id') ?? '');
    if (kept === undefined) return {};
    if (!kept.isSending) await atMost(this.#clock, LOOK_MS, this.#look(kept));
    const { runs, ...report } = kept.action.report;
    return {
      report: { ...report, runs: runs.slice(0, limit), total: runs.length, isSending: kept.isSending },
    };
  }

  async #look(kept: Kept): Promise<void> {
    const startMs = this.#clock.nowMs();
    if (startMs < kept.nextLookMs || !kept.action.hasOpenRuns) return;
    kept.looking ??= this.#tasks()
      .then((cluster) => kept.action.look(cluster))
      .finally(() => {
        const endMs = this.#clock.nowMs();
        kept.nextLookMs = endMs + PAUSE_FACTOR * (endMs - startMs);
        kept.looking = undefined;
      });
    await kept.looking;
  }
}

/** An entity that cannot be listed does not stop the others. */
async function forEntities(
  action: BulkAction,
  cluster: ClusterTasks,
  only: string | undefined,
  pagesOf: (entity: string) => Parameters<BulkAction['change']>[1],
): Promise<void> {
  for (const entity of only === undefined ? cluster.entities : [only])
    await action.change(cluster, pagesOf(entity)).catch((error) => {
      action.uncovered.push(
        `No run of ${entity} was changed, because its list has failed: ${messageOf(error)}`,
      );
    });
}
