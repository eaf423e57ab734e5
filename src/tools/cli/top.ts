import type { Query } from '../inspect/cluster.ts';
import { Inspector } from '../inspect/index.ts';
import { CLIENT_FLAGS, withClient } from './client.ts';
import type { Command, Key, Terminal } from './command.ts';
import { messageOf } from './errors.ts';
import { givenOrLocal } from './identify.ts';
import { print } from './output.ts';
import { detailLines, LIST_FLAGS, MEMORY_NOTE, sortOf } from './ps.ts';
import { draw, nextSort, nodeLines, processLines, type TopState } from './top-view.ts';
import { pause, TopWatch } from './top-watch.ts';

const DEFAULT_DELAY_MS = 2_000;
const DELAY_RANGE = { min: 100, max: 3_600_000 } as const;
/** How many processes the user can select from on the screen. */
const SCREEN_PROCESSES = 200;
/** How many processes are printed if the output is not a terminal. */
const PRINTED_PROCESSES = 20;

/** Switches to the terminal's second screen, without cursor and line wrapping. `LEAVE` undoes this. */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l';
const LEAVE = '\x1b[?7h\x1b[?25h\x1b[?1049l';

export const top: Command = {
  name: 'top',
  summary:
    'Shows the nodes of a cluster and its processes live: slow nodes, long mailboxes, nodes that are missing.',
  synopsis: '[NODE]',
  minArguments: 0,
  maxArguments: 1,
  flags: {
    ...LIST_FLAGS,
    delay: {
      type: 'string',
      short: 'd',
      value: 'MS',
      help: `time between two updates, in milliseconds (default: ${DEFAULT_DELAY_MS})`,
    },
    ...CLIENT_FLAGS,
  },
  notes: [
    'NODE may be any node of the cluster.',
    'The column "answers in" has the slowest of 30 answers. It is high if the network is slow or the event loop of the node is blocked.',
    'The column "processes" also counts the processes of the node itself. The list below leaves them out, unless you add --all.',
    MEMORY_NOTE,
    'The memory of a node is that of its whole OS process.',
    'If a node is not in the list, run: beamish doctor NODE. It finds out why.',
    'If the output is not a terminal, or with --json, the command prints the state once and ends.',
  ],
  async run(input, io) {
    const peer = await givenOrLocal(input, io);
    const sort = sortOf(input);
    const delayMs = input.integer('delay', DELAY_RANGE) ?? DEFAULT_DELAY_MS;
    const oneNode = input.on('one-node');
    const query = { all: input.on('all'), sort };
    await withClient(input, peer, async ({ node, timeoutMs }) => {
      const inspector = new Inspector(node, timeoutMs);
      const watch = new TopWatch(inspector, peer);
      try {
        if (io.terminal !== undefined && !input.on('json')) {
          const screen = new TopScreen(io.terminal, io, inspector, query);
          const release = io.onStop(() => screen.close());
          const collect = (wanted: Pick<Query, 'sort'>) =>
            watch.collect({ ...query, ...wanted, limit: SCREEN_PROCESSES }, oneNode);
          await screen.run(collect, delayMs).finally(release);
          return;
        }
        const { nodes } = await watch.collect({ ...query, limit: 1 }, oneNode);
        await watch.measured(nodes.filter(({ problem }) => problem === undefined).map(({ name }) => name));
        const snapshot = await watch.collect({ ...query, limit: PRINTED_PROCESSES }, oneNode);
        print(input, io, { nodes: snapshot.nodes, processes: snapshot.processes.rows }, (found) => [
          ...nodeLines(io, found.nodes, Number.POSITIVE_INFINITY),
          '',
          ...processLines(io, found.processes, sort),
        ]);
      } finally {
        watch.stop();
      }
    });
  },
};

type Collect = (wanted: Pick<Query, 'sort'>) => Promise<NonNullable<TopState['snapshot']>>;

class TopScreen {
  readonly #terminal: Terminal;
  readonly #io: { readonly colour: boolean };
  readonly #inspector: Inspector;
  #state: TopState;
  #closed = false;
  #wake = (): void => {};

  constructor(
    terminal: Terminal,
    io: { readonly colour: boolean },
    inspector: Inspector,
    query: Pick<TopState, 'all' | 'sort'>,
  ) {
    this.#terminal = terminal;
    this.#io = io;
    this.#inspector = inspector;
    this.#state = { ...query, snapshot: undefined, selected: 0, details: undefined, error: undefined };
  }

  async run(collect: Collect, delayMs: number): Promise<void> {
    const terminal = this.#terminal;
    terminal.write(ENTER);
    const release = terminal.listen(
      (key) => this.#press(key),
      () => this.#draw(),
    );
    try {
      while (!this.#closed) {
        this.#draw();
        try {
          const snapshot = await collect({ sort: this.#state.sort });
          const last = Math.max(0, snapshot.processes.rows.length - 1);
          this.#change({ snapshot, selected: Math.min(this.#state.selected, last), error: undefined });
        } catch (error) {
          this.#change({ error: messageOf(error) });
        }
        if (!this.#closed)
          await Promise.race([pause(delayMs), new Promise<void>((wake) => (this.#wake = wake))]);
      }
    } finally {
      release();
      terminal.write(LEAVE);
    }
  }

  close(): void {
    this.#closed = true;
    this.#wake();
  }

  #press(key: Key): void {
    const { name, ctrl, sequence } = key;
    const { selected, snapshot, sort, details } = this.#state;
    const rows = snapshot?.processes.rows ?? [];
    if (name === 'q' || (ctrl === true && name === 'c')) {
      this.close();
      return;
    }
    if (details !== undefined) {
      if (name === 'escape' || name === 'return' || name === 'left' || name === 'backspace')
        this.#change({ details: undefined });
      return;
    }
    if (name === 'up') this.#change({ selected: Math.max(0, selected - 1) });
    if (name === 'down') this.#change({ selected: Math.min(Math.max(0, rows.length - 1), selected + 1) });
    if (name === 'return') void this.#open(rows[selected]);
    const step = name === 'right' || sequence === '>' ? 1 : name === 'left' || sequence === '<' ? -1 : 0;
    if (step !== 0) {
      this.#change({ sort: nextSort(sort, step), selected: 0 });
      this.#wake();
    }
  }

  async #open(row: { readonly node: string; readonly pid: string } | undefined): Promise<void> {
    if (row === undefined) return;
    try {
      const details = await this.#inspector.process(row.node, row.pid);
      this.#change({ details: detailLines(this.#io, row.node, details) });
    } catch (error) {
      this.#change({ error: messageOf(error) });
    }
  }

  #change(change: Partial<TopState>): void {
    this.#state = { ...this.#state, ...change };
    this.#draw();
  }

  /** Writes all lines over the old lines, so the screen does not flicker. */
  #draw(): void {
    if (this.#closed) return;
    const lines = draw(this.#io, this.#state, this.#terminal);
    this.#terminal.write(`\x1b[H${lines.map((line) => `${line}\x1b[K`).join('\r\n')}\x1b[J`);
  }
}
