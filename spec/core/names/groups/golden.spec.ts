/**
 * Replays recorded messages between two Erlang nodes about their groups. The messages come from scope processes: on each node, one of
 * them manages the groups of one scope. Scope processes of Beamish replace those of one node. They receive the same messages, the same
 * processes join and leave, and they must send the same messages.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import {
  type ScopeAction,
  type ScopeEvent,
  ScopeMachine,
} from '../../../../src/core/names/groups/scope-machine.ts';
import { Atom } from '../../../../src/core/term/atom.ts';
import { TermDecoder } from '../../../../src/core/term/etf/decode.ts';
import { Pid } from '../../../../src/core/term/identifiers.ts';
import { inspectTerm } from '../../../../src/core/term/print.ts';
import { Tuple } from '../../../../src/core/term/tuple.ts';
import { DistDecoder } from '../../../../src/core/wire/control/decode.ts';
import { recorder } from '../../wire/control/recorder.ts';

interface Step {
  readonly step: string;
  readonly result: string | null;
}
interface Frame {
  readonly conn: number;
  readonly from: string;
  readonly kind: string;
  readonly hex: string;
}
const golden = JSON.parse(readFileSync(new URL('../../../golden/pg.json', import.meta.url), 'utf8')) as {
  readonly scenarios: readonly { readonly name: string; readonly events: readonly (Step | Frame)[] }[];
};

interface Sent {
  readonly from: string;
  readonly pid: Pid;
  readonly to: Pid | string;
  readonly message: unknown;
}
type Line =
  | Sent
  | { readonly connection: 'new' }
  | { readonly from: string; readonly pid: Pid; readonly monitors: Pid }
  | { readonly from: string; readonly ends: Pid; readonly monitoredBy: Pid };

function linesOf(name: string): Line[] {
  const scenario = golden.scenarios.find((one) => one.name === name)!;
  const lines: Line[] = [];
  const decoders = new Map<string, { decoder: DistDecoder; calls: unknown[][] }>();
  let conn = 0;
  for (const event of scenario.events) {
    if ('step' in event) continue;
    if (event.conn !== conn) {
      conn = event.conn;
      lines.push({ connection: 'new' });
    }
    const key = `${event.conn} ${event.from}`;
    let end = decoders.get(key);
    if (end === undefined) {
      const { sink, calls } = recorder();
      const peer = `${event.from}@127.0.0.1`;
      const headers = event.kind !== 'pass_through';
      const fragments = { frameBytes: 1 << 20, fragmentedMessages: 10, fragmentedBytes: 1 << 20 };
      const decoder = new DistDecoder({ peer, terms: new TermDecoder(), sink, headers, fragments });
      end = { decoder, calls: calls as unknown as unknown[][] };
      decoders.set(key, end);
    }
    const bytes = Buffer.from(event.hex, 'hex');
    end.decoder.frame(bytes, 4, bytes.length);
    for (const [method, ...args] of end.calls.splice(0)) {
      const { from } = event;
      if (method === 'regSend' || method === 'send') {
        const [pid, to, message] = args as [Pid, Pid | Atom, unknown];
        if (isScopeMessage(message))
          lines.push({ from, pid, to: to instanceof Atom ? to.name : to, message });
      } else if (method === 'monitor' && args[1] instanceof Pid)
        lines.push({ from, pid: args[0] as Pid, monitors: args[1] });
      else if (method === 'monitorExit' && args[0] instanceof Pid)
        lines.push({ from, ends: args[0], monitoredBy: args[1] as Pid });
    }
  }
  return lines;
}

const NAMES = ['discover', 'sync', 'join', 'leave', 'update', 'local_data'];

/** Returns the message without the tuple `{'$gen_cast', …}`, which Erlang adds to a cast. */
function bare(message: unknown): Tuple | undefined {
  if (!(message instanceof Tuple)) return undefined;
  const [first, second] = message.elements;
  return first instanceof Atom && first.name === '$gen_cast' ? (second as Tuple) : message;
}

function kindOf(message: unknown): string | undefined {
  const name = bare(message)?.elements[0];
  return name instanceof Atom ? name.name : undefined;
}

function isScopeMessage(message: unknown): boolean {
  return NAMES.includes(kindOf(message) ?? '') && bare(message)?.elements[1] instanceof Pid;
}

/** The groups and pids of a `sync` are sorted, because their order does not matter. */
function textOf(message: unknown): string {
  const tuple = bare(message)!;
  const [name, peer, groups] = tuple.elements;
  if ((name as Atom).name !== 'sync') return inspectTerm(message);
  const sorted = (groups as Tuple[]).map(({ elements: [group, pids] }) =>
    [inspectTerm(group), ...(pids as Pid[]).map(String).sort()].join(' '),
  );
  return `sync ${peer} ${sorted.sort().join(', ')}`;
}

/** Replaces the scope processes of one node. Returns the sent messages that are not in the recording, and the number of those that are. */
function play(name: string, side: string): { unexpected: string[]; compared: number } {
  const machines = new Map<Pid, ScopeMachine>();
  const scopeNames = new Map<Pid, string>();
  /** Messages that the scope processes of Beamish have sent. When the recording has the same message, it is removed here. */
  const sent: { pid: Pid; text: string }[] = [];
  let compared = 0;
  const lines = linesOf(name);
  const other = side === 'alpha' ? 'beta@127.0.0.1' : 'alpha@127.0.0.1';

  const step = (pid: Pid, event: ScopeEvent): void => {
    for (const action of machines.get(pid)!.step(event)) {
      if (action.type === 'ignore') throw new Error(`ignored: ${action.why}`);
      if (action.type === 'send')
        sent.push({
          pid,
          text: `${action.to instanceof Pid ? action.to : scopeNames.get(pid)} ${textOf(action.message)}`,
        });
      if (action.type === 'monitor' && action.pid.node !== pid.node)
        sent.push({ pid, text: `monitors ${action.pid}` });
    }
  };

  /** Starts a scope process. Its groups have the members that its first recorded message `sync` lists. */
  const start = (pid: Pid): void => {
    const own = lines.filter((line) => 'message' in line && line.pid === pid) as Sent[];
    const byName = own.find(({ to }) => typeof to === 'string');
    // Scopes of the same name exchange messages. If this scope has sent none to a name, it is the one with the name "sc".
    scopeNames.set(pid, (byName?.to as string | undefined) ?? 'sc');
    const machine = new ScopeMachine();
    machines.set(pid, machine);
    machine.step({ type: 'start', self: pid, nodes: [] });
    const sync = own.find(({ message }) => kindOf(message) === 'sync');
    for (const { elements } of (bare(sync?.message)?.elements[2] ?? []) as Tuple[])
      machine.step({ type: 'join', group: elements[0], pids: elements[1] as Pid[] });
  };
  const ours = (line: Line): line is Sent => 'message' in line && line.from === side;
  const first = lines.find(ours)!;
  // In the other recordings, this scope existed before the nodes connected. All other scopes start with their first message.
  if (name !== 'otp25_late_scope') start(first.pid);

  /** Repeats what the recorded test program did before this message. */
  const act = (pid: Pid, message: unknown): void => {
    const [kind, , ...rest] = bare(message)!.elements as [Atom, Pid, ...unknown[]];
    const list = (value: unknown) => (value instanceof Pid ? [value] : (value as Pid[]));
    if (kind.name === 'discover') step(pid, { type: 'nodeup', node: other });
    else if (kind.name === 'join') step(pid, { type: 'join', group: rest[0], pids: list(rest[1]) });
    else if (kind.name === 'leave') {
      const [pids, groups] = [list(rest[0]), rest[1] as unknown[]];
      if (groups.length > 1) step(pid, { type: 'down', pid: pids[0]! });
      else step(pid, { type: 'leave', group: groups[0], pids });
    }
  };

  for (const [at, line] of lines.entries()) {
    if ('connection' in line) {
      // After a reconnect, both sides learn that all scope processes of the other side are down.
      expect(sent).toEqual([]);
      for (const [pid, machine] of machines)
        for (const peer of machine.peers()) step(pid, { type: 'down', pid: peer });
    } else if (line.from !== side) {
      if ('ends' in line && machines.has(line.monitoredBy))
        step(line.monitoredBy, { type: 'down', pid: line.ends });
      if (!('message' in line)) continue;
      for (const pid of machines.keys())
        if (pid === line.to || scopeNames.get(pid) === line.to)
          step(pid, { type: 'message', message: bare(line.message) });
    } else if ('ends' in line) {
      machines.delete(line.ends);
    } else if ('message' in line || machines.has(line.pid)) {
      if (!machines.has(line.pid)) start(line.pid);
      const text = 'message' in line ? `${line.to} ${textOf(line.message)}` : `monitors ${line.monitors}`;
      const found = sent.some((one) => one.pid === line.pid && one.text === text);
      if (!found && 'message' in line) act(line.pid, line.message);
      const mine = sent.filter(({ pid }) => pid === line.pid);
      // Messages to a name can come earlier or later: a node sends them when it learns that the other node is connected.
      const next =
        'message' in line && typeof line.to === 'string' ? mine.find((one) => one.text === text) : mine[0];
      expect([at, next?.text]).toEqual([at, text]);
      sent.splice(sent.indexOf(next!), 1);
      compared += 1;
    }
  }
  return { unexpected: sent.map(({ text }) => text), compared };
}

const textOfChange = ({ change, group, pids }: Extract<ScopeAction, { type: 'notify' }>) =>
  `${change} ${inspectTerm(group)} ${pids.length}`;

describe('a scope process of Beamish in the place of a recorded one', () => {
  it.each([
    ['otp25_scope_life', 'alpha', 29],
    ['otp25_scope_life', 'beta', 22],
    ['otp25_late_scope', 'alpha', 4],
    ['otp25_late_scope', 'beta', 3],
    ['otp25_otp27', 'alpha', 29],
    ['otp25_otp27', 'beta', 22],
    ['otp25_otp23', 'alpha', 29],
    ['otp25_otp23', 'beta', 22],
  ])('replays %s, and sends the same messages as the node %s', (name, side, count) => {
    const { unexpected, compared } = play(name, side);
    expect(unexpected).toEqual([]);
    expect(compared).toBe(count);
  });

  it('understands the messages of OTP 29', () => {
    const machine = new ScopeMachine();
    const changes: unknown[] = [];
    const lines = linesOf('otp29_scope_life');
    const self = (lines.find((line) => 'to' in line && line.from === 'beta' && line.to === 'sc') as Sent).pid;
    machine.step({ type: 'start', self, nodes: [] });
    for (const line of lines) {
      if ('connection' in line) break;
      if (line.from !== 'alpha') continue;
      const actions = 'ends' in line ? machine.step({ type: 'down', pid: line.ends }) : [];
      for (const action of actions) if (action.type === 'notify') changes.push(textOfChange(action));
      if (!('message' in line) || (line.to !== 'sc' && line.to !== self)) continue;
      for (const action of machine.step({ type: 'message', message: bare(line.message) })) {
        expect(action.type).not.toBe('ignore');
        if (action.type === 'notify') changes.push(textOfChange(action));
      }
    }
    expect(changes).toEqual([
      'join g1 1',
      'join g1 2',
      'join {any,"term"} 1',
      'join g1 1',
      'leave g1 1',
      'leave g1 2',
      // The first member of this group ends.
      'leave {any,"term"} 1',
      'leave g1 1',
      // The scope process is killed after another join, and a new one starts.
      'join g1 1',
      'leave g1 1',
      'join g9 1',
    ]);
  });
});
