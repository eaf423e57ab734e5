/**
 * Checks the output gate and the idempotency keys of entities with `state`.
 *
 * A ledger is a list of entries that only grows. All that leaves it is a *view*, which names the state that
 * its handler saw. Whoever gets a view asks the storage whether that state is durable. The storage checks that
 * no write loses an entry, so a durable state is never lost later.
 *
 * A table has the same entries, so views are also made from its rows. The feed of one key is paged.
 */
import {
  actor,
  at,
  type Deferred,
  entity,
  type Node,
  type Pid,
  ReplyError,
  topic,
} from '../../../src/index.ts';
import { linearizable, type Predicate, type RecordedCall } from '../../../src/testing/index.ts';
import { assert, idOf } from '../common.ts';
import { type LedgerStorage, UNDONE, viewOf } from './ledger-storage.ts';

/** They add one entry, and answer with the state after it. */
const WRITES = ['add', 'addSlowly', 'addDeferred', 'addAndCall'] as const;
/** They answer with the state that they have found. Most of them make a change that is undone. */
const READS = ['read', 'readRows', 'readDeferred', 'refuse', 'refuseSlowly', 'crash', 'crashSlowly'] as const;
/** With `retry`, these never fail as "may have run". */
export const REPEATABLE = [...WRITES, ...READS] as const;
export const METHODS = [...REPEATABLE, 'saveAndCrash', 'quit'] as const;
export type Method = (typeof METHODS)[number];

/** Longer than all faults of a test together. */
export const TIMEOUT_MS = 600_000;
const VIEW = /\w+:\d+:[0-9a-f]{8}/;
const PAGED_KEY = 'two';
const NEWS = topic<string>('news');

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

interface Call extends RecordedCall<{ readonly method: Method; readonly id: string }, string> {
  readonly key: string;
  /** The caller's node, as `idOf` returns it. */
  readonly caller: string;
  readonly retry: boolean;
  end?: number;
  output?: string;
  error?: string;
}

const isWrite = ({ input }: Pick<Call, 'input'>): boolean => WRITES.some((one) => one === input.method);

function makeLedger(ledgers: LedgerStorage) {
  const { storage } = ledgers;
  return entity('ledger', { state: { entries: [] as string[] }, storage }, (self, key: string) => {
    const feed = self.feed<string>('views', { keep: 100_000, paged: key === PAGED_KEY });
    const table = self.table<string, number>('entries');
    const view = (): string => viewOf(key, self.state.entries);
    const viewOfRows = async (): Promise<string> => {
      const wanted = view();
      const found = viewOf(
        key,
        (await table.list()).map(({ value }) => value),
      );
      if (found !== wanted) ledgers.problem ??= `the rows show ${found}, and the state ${wanted}`;
      return found;
    };
    const waiting: Deferred<string>[] = [];
    /** Adds an entry, and shows the result through each exit that waits for the commit point. */
    const add = (id: string, witness: Pid): string => {
      table.set(self.state.entries.push(id), id);
      const shown = view();
      feed.push(shown);
      self.send(witness, shown);
      self.cast(witness, 'see', 'cast', shown);
      self.publish(NEWS, shown);
      self.exit(witness, shown);
      return shown;
    };
    const fail = (Class: new (message: string) => Error, witness: Pid): never => {
      const found = view();
      add(UNDONE, witness);
      throw new Class(found);
    };
    const failSlowly = async (Class: new (message: string) => Error, witness: Pid): Promise<never> => {
      const found = view();
      add(UNDONE, witness);
      await sleep(8);
      throw new Class(found);
    };
    self.onMessage((message) => {
      if (message === 'answer') return waiting.shift()?.reply(view());
      table.set(self.state.entries.push(UNDONE), UNDONE);
      waiting[0]?.reply(view());
      throw new Error('this answer is undone');
    });
    return {
      add,
      async addSlowly(id: string, witness: Pid) {
        const shown = add(id, witness);
        await sleep(8);
        return shown;
      },
      addDeferred(id: string, witness: Pid) {
        const answer = self.deferReply<string>();
        answer.reply(add(id, witness));
        return answer;
      },
      /** An outgoing call waits only for earlier commit points, so it shows the state before its handler. */
      async addAndCall(id: string, witness: Pid) {
        const client = self.client(at<Witness>(witness.node, 'witness'), { timeout: 300 });
        await client.see('outgoing call', view()).catch(() => {});
        return add(id, witness);
      },
      read: view,
      readRows: viewOfRows,
      readDeferred() {
        const answer = self.deferReply<string>();
        waiting.push(answer);
        self.sendAfter(2, 'throw');
        self.sendAfter(4, 'answer');
        return answer;
      },
      refuse: (_id: string, witness: Pid) => fail(ReplyError, witness),
      refuseSlowly: (_id: string, witness: Pid) => failSlowly(ReplyError, witness),
      crash: (_id: string, witness: Pid) => fail(Error, witness),
      crashSlowly: (_id: string, witness: Pid) => failSlowly(Error, witness),
      async saveAndCrash(id: string, witness: Pid) {
        add(id, witness);
        await self.save();
        fail(Error, witness);
      },
      quit(_id: string, witness: Pid) {
        const found = view();
        self.link(witness);
        add(UNDONE, witness);
        self.exit(found);
      },
      events: () => feed.since(),
      async *views() {
        for (let count = 0; count < 8; count += 1) {
          yield count % 4 === 3 ? await viewOfRows() : view();
          await sleep(5);
        }
        return view();
      },
    };
  });
}

function makeWitness(see: (exit: string, view: unknown) => void) {
  return actor('witness', (self) => {
    self.trapExit = true;
    self.onMessage((view) => see('message', view));
    self.onExit(({ reason }) => see('exit signal', reason));
    return { see };
  });
}
type Witness = ReturnType<typeof makeWitness>;

export class LedgerWorkload {
  readonly Ledger: ReturnType<typeof makeLedger>;
  /** The exits through which a view has arrived. */
  readonly exits = new Set<string>();
  readonly #storage: LedgerStorage;
  readonly #witnesses = new Map<Node, Pid>();
  readonly #calls: Call[] = [];
  #ticks = 0;
  #problem: string | undefined;

  constructor(storage: LedgerStorage) {
    this.#storage = storage;
    this.Ledger = makeLedger(storage);
  }

  readonly onlyDurableStatesShow: Predicate = () => this.#problem ?? this.#storage.problem ?? true;

  /** Returns the view in a value or an error, if it has one. */
  #see(exit: string, value: unknown): string | undefined {
    const view = VIEW.exec(String(value))?.[0];
    if (view === undefined) return undefined;
    this.exits.add(exit);
    if (!this.#storage.isDurable(view)) {
      const key = view.split(':')[0]!;
      const stored = viewOf(key, this.#storage.entriesOf(key));
      this.#problem ??= `${exit}: it shows the state ${view}, but the storage has ${stored}`;
    }
    return view;
  }

  /** Lets a node take the messages of the ledgers. */
  start(node: Node): void {
    const Witness = makeWitness((exit, view) => void this.#see(exit, view));
    this.#witnesses.set(node, node.spawn(Witness, [], { name: 'witness' }) as Pid);
    void this.#read('publish', node.subscribe(NEWS));
  }

  /** Never rejects. */
  async call(node: Node, key: string, method: Method, retry: boolean): Promise<void> {
    const id = `${method}-${this.#calls.length}`;
    const call: Call = { key, caller: idOf(node), retry, input: { method, id }, start: ++this.#ticks };
    this.#calls.push(call);
    const client = node.client(this.Ledger(key), { timeout: retry ? TIMEOUT_MS : 5_000, retry });
    let view: string | undefined;
    try {
      view = this.#see(`answer of ${method}`, await client[method](id, this.#witnesses.get(node)!));
    } catch (error) {
      view = this.#see(`error of ${method}`, error);
      call.error = String(error);
    }
    if (view !== undefined) Object.assign(call, { end: ++this.#ticks, output: view });
  }

  /** Reads a short stream. Never rejects. */
  stream(node: Node, key: string): Promise<void> {
    return this.#read('stream item', node.client(this.Ledger(key)).views());
  }

  /** Follows the feed of a key through all faults. Returns the list that gets the events. */
  follow(node: Node, key: string): readonly string[] {
    const events: string[] = [];
    const client = node.client(this.Ledger(key), { timeout: TIMEOUT_MS, retry: true });
    void this.#read('feed event', client.events(), events);
    return events;
  }

  async #read(exit: string, items: AsyncIterable<string>, seen: string[] = []): Promise<void> {
    try {
      const iterator = items[Symbol.asyncIterator]();
      for (;;) {
        const { done, value } = await iterator.next();
        this.#see(done ? 'end of a stream' : exit, value);
        if (done) return;
        seen.push(value);
      }
    } catch (error) {
      this.#see('error of a stream', error);
    }
  }

  /** Holds when each call with `retry` of a running node has ended. */
  readonly callsEnd: Predicate = (cluster) => {
    const running = new Set(cluster.nodes().map(idOf));
    const open = this.#calls.find(
      ({ retry, end, error, caller }) =>
        retry && end === undefined && error === undefined && running.has(caller),
    );
    return open === undefined || `${open.caller} still waits for ${open.input.id} of ${open.key}`;
  };

  /**
   * Checks that a reader of a feed has got one event for each entry, in order.
   * @param mayRepeat - in a split, a reader that resumes at a stale process goes back to the last event of that
   */
  checkFeed(key: string, given: readonly string[], mayRepeat = false): void {
    const events = mayRepeat ? [...new Set(given)] : given;
    const entries = this.#storage.entriesOf(key);
    const wanted = entries.map((_, at) => viewOf(key, entries.slice(0, at + 1)));
    const wrong = events.find((event, at) => event !== wanted[at]);
    assert(wrong === undefined, () => `the feed of ${key} has given ${wrong} out of order`);
    assert(
      events.length === wanted.length,
      () => `the feed of ${key} has given ${events.length} of ${wanted.length} events`,
    );
  }

  /**
   * Checks the history of a key whose calls all have `retry`.
   * @param running - the calls of other nodes may have an unknown outcome, because these have ended
   * @param withReads - without an arbiter, a read may be stale during a split
   */
  checkHistory(key: string, running: readonly Node[], withReads: boolean): void {
    const callers = new Set(running.map(idOf));
    const entries = this.#storage.entriesOf(key);
    const calls = this.#calls.filter((call) => call.key === key);
    const unknown = calls.find(({ end, caller }) => end === undefined && callers.has(caller));
    assert(
      unknown === undefined,
      () => `${unknown!.input.id} from ${unknown!.caller} to ${key} has no known outcome: ${unknown!.error}`,
    );
    const history = calls.filter((call) =>
      call.end === undefined ? entries.includes(call.input.id) : withReads || isWrite(call),
    );
    linearizable(history, {
      init: '',
      step: (state, input, output) => {
        const next = isWrite({ input }) ? `${state},${input.id}` : state;
        const list = next.split(',').slice(1);
        // The storage knows the place of a call without an answer. That keeps the search short.
        if (output === undefined) return entries[list.length - 1] === input.id ? next : state;
        return output === viewOf(key, list) ? next : undefined;
      },
    });
  }
}
