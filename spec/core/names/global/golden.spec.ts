/**
 * Replays recorded messages between the name servers of two Erlang nodes. The name server of Beamish replaces one of them: it
 * receives the same messages and requests, and must send the same messages. When two nodes connect, each of them chooses a random
 * number, the tag. The name server of Beamish chooses other numbers than the recorded one, so the test replaces the recorded tags.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { Action } from '../../../../src/core/names/global/actions.ts';
import { type GlobalEvent, GlobalMachine } from '../../../../src/core/names/global/machine.ts';
import { readNames } from '../../../../src/core/names/global/messages.ts';
import { NameTable } from '../../../../src/core/names/global/names.ts';
import { MALFORMED } from '../../../../src/core/names/global/requests.ts';
import { Atom, atom } from '../../../../src/core/term/atom.ts';
import { TermDecoder } from '../../../../src/core/term/etf/decode.ts';
import { Pid } from '../../../../src/core/term/identifiers.ts';
import { inspectTerm } from '../../../../src/core/term/print.ts';
import { Tuple, tuple } from '../../../../src/core/term/tuple.ts';
import { DistDecoder } from '../../../../src/core/wire/control/decode.ts';
import { SeededRandom } from '../../../../src/testing/simulation/seeded-random.ts';
import { recorder } from '../../wire/control/recorder.ts';

type Event =
  | { readonly step: string; readonly result: string | null }
  | { readonly conn: number; readonly from: string; readonly kind: string; readonly hex: string }
  | { readonly conn: number; readonly from: string; readonly tcp: string };
const golden = JSON.parse(readFileSync(new URL('../../../golden/global.json', import.meta.url), 'utf8')) as {
  readonly scenarios: readonly { readonly name: string; readonly events: readonly Event[] }[];
};

/** What an `Event` of the recording contains, decoded. */
type Line =
  | { readonly kind: 'up' }
  | { readonly kind: 'end' }
  | { readonly kind: 'cast'; readonly from: string; readonly message: Tuple }
  | { readonly kind: 'info'; readonly from: string; readonly message: Tuple }
  | {
      readonly kind: 'call';
      readonly from: string;
      readonly pid: Pid;
      readonly ref: string;
      readonly request: Tuple;
    }
  | { readonly kind: 'reply'; readonly from: string; readonly ref: string; readonly reply: unknown }
  | { readonly kind: 'down'; readonly from: string; readonly pid: Pid };

const headOf = (message: unknown): string | undefined =>
  message instanceof Tuple && message.elements[0] instanceof Atom ? message.elements[0].name : undefined;

function linesOf(name: string): Line[] {
  const lines: Line[] = [];
  const ends = new Map<string, { decoder: DistDecoder; calls: unknown[][] }>();
  const calls = new Set<string>();
  let conn = -1;
  for (const event of golden.scenarios.find((one) => one.name === name)!.events) {
    if ('step' in event) continue;
    if (event.conn !== conn && 'hex' in event) {
      conn = event.conn;
      lines.push({ kind: 'up' });
    }
    if ('tcp' in event) {
      if (lines.at(-1)?.kind !== 'end') lines.push({ kind: 'end' });
      continue;
    }
    const { from } = event;
    const key = `${event.conn} ${from}`;
    let end = ends.get(key);
    if (end === undefined) {
      const { sink, calls: decoded } = recorder();
      const fragments = { frameBytes: 1 << 20, fragmentedMessages: 10, fragmentedBytes: 1 << 20 };
      const peer = `${from}@127.0.0.1`;
      const decoder = new DistDecoder({ peer, terms: new TermDecoder(), sink, headers: true, fragments });
      end = { decoder, calls: decoded as unknown as unknown[][] };
      ends.set(key, end);
    }
    const bytes = Buffer.from(event.hex, 'hex');
    end.decoder.frame(bytes, 4, bytes.length);
    for (const [method, ...args] of end.calls.splice(0)) {
      if (method === 'regSend') {
        const [, to, message] = args as [Pid, Atom, unknown];
        if (to.name !== 'global_name_server' || !(message instanceof Tuple)) continue;
        const [, first, request] = message.elements;
        if (headOf(message) === '$gen_cast') lines.push({ kind: 'cast', from, message: first as Tuple });
        else if (headOf(message) === '$gen_call') {
          const [pid, tag] = (first as Tuple).elements as [Pid, unknown];
          calls.add(inspectTerm(tag));
          lines.push({ kind: 'call', from, pid, ref: inspectTerm(tag), request: request as Tuple });
        } else lines.push({ kind: 'info', from, message });
      } else if (method === 'send' || method === 'aliasSend') {
        const [, , message] = args as [Pid, unknown, unknown];
        const [tag, reply] = message instanceof Tuple ? message.elements : [];
        if (calls.has(inspectTerm(tag))) lines.push({ kind: 'reply', from, ref: inspectTerm(tag), reply });
        // In old releases, the lockers (processes that set locks) send this message to each other directly.
        else if (headOf(message) === 'lock_set')
          lines.push({ kind: 'info', from, message: message as Tuple });
      } else if (method === 'monitorExit' && args[0] instanceof Pid)
        lines.push({ kind: 'down', from, pid: args[0] });
    }
  }
  return lines;
}

/** Replaces one name server. Returns the recorded and the sent messages, and the names before each disconnect. */
function play(name: string, side: string) {
  const lines = linesOf(name);
  const [self, peer] = side === 'alpha' ? ['alpha', 'beta'] : ['beta', 'alpha'];
  const [selfName, peerName] = [`${self}@127.0.0.1`, `${peer}@127.0.0.1`];
  const own = lines.flatMap((line) => ('message' in line && line.from === self ? [line.message] : []));
  const firstHello = own.find((message) => headOf(message) === 'init_connect')!;
  const locker = (firstHello.elements[3] as Tuple).elements.at(-1) as Pid;
  const registrar = lines.flatMap((line) =>
    line.kind === 'call' && line.from === self && line.pid !== locker ? [line.pid] : [],
  )[0];
  const table = new NameTable();
  let malformed = 0;
  /** For each recorded tag, the tag that the name server of Beamish uses instead. */
  const tags = new Map<unknown, unknown>();
  const sent: string[] = [];
  const names: string[][] = [];
  const answers = new Map<string, unknown>();
  let compared = 0;

  const machine = new GlobalMachine({
    self: selfName,
    pids: { server: registrar ?? locker, locker },
    startHolder: () => registrar ?? locker,
    table,
    random: new SeededRandom(1),
    isBeamish: () => false,
    isAlive: () => true,
    preventOverlappingPartitions: true,
    incarnation: 1,
    joinLimitMs: 30_000,
  });

  /** The text of a message without its tags and its functions for conflicts, which differ each time. */
  const textOf = (message: Tuple): string => {
    const [head, ...args] = message.elements;
    if (headOf(message) === 'init_connect') return `init_connect ${inspectTerm(args[1])}`;
    if (headOf(message) === 'exchange') {
      const list = readNames(args[1], () => {})!.map((one) => `${inspectTerm(one.name)} ${one.pid}`);
      return `exchange ${list.sort().join()} ${inspectTerm(args[3])}`;
    }
    const text = args.map((arg) =>
      Array.isArray(arg) ? arg.map(inspectTerm).sort().join() : inspectTerm(arg),
    );
    return `${inspectTerm(head)} ${text.join(' ')}`;
  };
  const mapped = (term: unknown): unknown => {
    if (term instanceof Tuple) return new Tuple(term.elements.map(mapped));
    return tags.has(term) ? tags.get(term) : term;
  };
  const tagOf = (message: Tuple) => (message.elements[1] as Tuple).elements[1];

  const perform = (actions: readonly Action[]): void => {
    for (const action of actions) {
      if (action.type === 'cast' || action.type === 'send' || action.type === 'send_pid') {
        if (headOf(action.message) === 'init_connect') {
          const recordedHello = hellos.shift()!;
          tags.set(tagOf(recordedHello), tagOf(action.message as Tuple));
        }
        sent.push(textOf(action.message as Tuple));
      } else if (action.type === 'count') malformed += 1;
      else if (action.type === 'call')
        step({
          type: 'replies',
          id: action.id,
          replies: action.nodes.filter((one) => one !== selfName).map((node) => [node, true]),
        });
      else if (action.type === 'resolve') {
        const decided = own.filter((message) => headOf(message) === 'resolved')[names.length]!
          .elements[2] as Tuple[];
        const found = (clash: unknown) =>
          decided.find((op) => inspectTerm(opName(op)) === inspectTerm(clash));
        step({
          type: 'clashes_resolved',
          node: action.node,
          tag: action.tag,
          answers: action.clashes.map((clash) => {
            const op = found(clash.name);
            if (op === undefined) {
              wonByPeer.push(tuple(atom('insert'), tuple(clash.name, clash.theirs, clash.theirResolver)));
              return clash.theirs;
            }
            return headOf(op) === 'insert' ? clash.ours : new Atom('none');
          }),
        });
      }
    }
  };
  const opName = (op: Tuple) =>
    headOf(op) === 'insert' ? (op.elements[1] as Tuple).elements[0] : op.elements[1];
  const wonByPeer: Tuple[] = [];
  const hellos = own.filter((message) => headOf(message) === 'init_connect');
  const step = (event: GlobalEvent): void => perform(machine.step(event));
  const serve = (request: Tuple, from: Pid): unknown => {
    const { reply, actions } = machine.serve(mapped(request), from);
    perform(actions);
    return reply;
  };

  const recorded: string[] = [];
  for (const [at, line] of lines.entries()) {
    if (line.kind === 'up') {
      // The next recorded `exchange` shows the names that the server has now.
      const next = lines
        .slice(at)
        .find((one) => one.kind === 'cast' && one.from === self && headOf(one.message) === 'exchange');
      if (next?.kind === 'cast')
        for (const entry of readNames(next.message.elements[2], () => {})!)
          if (table.get(entry.name) === undefined) table.add(entry);
      step({ type: 'nodeup', node: peerName });
    } else if (line.kind === 'end') {
      names.push(
        [...table.all()].map(({ name, pid }) => `${inspectTerm(name)} of ${pid.node.split('@')[0]}`).sort(),
      );
      for (const { pid } of [...table.all()]) if (pid.node === peerName) step({ type: 'down', pid });
      step({ type: 'nodedown', node: peerName });
    } else if (line.kind === 'down') step({ type: 'down', pid: line.pid });
    else if (line.kind === 'reply') {
      if (line.from !== self) continue;
      compared += 1;
      expect([line.ref, answers.get(line.ref)]).toEqual([line.ref, line.reply]);
    } else if (line.kind === 'call') {
      if (line.from === peer) answers.set(line.ref, serve(line.request, line.pid));
      // The recorded registrar (the process that changes names on all nodes) also calls its own name server. The recorded calls of
      // the locker are left out, because the name server of Beamish makes such calls itself.
      else if (line.pid !== locker) expect(serve(line.request, line.pid)).not.toBe(MALFORMED);
    } else if (line.from === peer) step({ type: 'message', message: mapped(line.message) });
    else {
      compared += 1;
      const message = mapped(line.message) as Tuple;
      // Unlike OTP, the name server of Beamish also tells the peer which of the peer's processes have won a conflict.
      if (headOf(message) === 'resolved') (message.elements[2] as Tuple[]).push(...wonByPeer.splice(0));
      recorded.push(textOf(message));
    }
  }
  return { recorded: recorded.sort(), sent: sent.sort(), malformed, compared, names };
}

describe('the name server of Beamish in the place of a recorded one', () => {
  const TWO = ['n4 of alpha', '{tuple,"name"} of alpha'];
  const CONFLICTS = ['dup of alpha', 'dup_fun of beta', 'dup_notify of alpha'];
  it.each([
    ['otp25_basic', 'alpha', 12, [TWO]],
    ['otp25_basic', 'beta', 46, [TWO]],
    ['otp29_basic', 'alpha', 12, [TWO]],
    ['otp29_basic', 'beta', 46, [TWO]],
    ['otp25_names_before_connect', 'alpha', 7, [['a1 of alpha', 'a2 of alpha', 'b1 of beta']]],
    ['otp25_names_before_connect', 'beta', 7, [['a1 of alpha', 'a2 of alpha', 'b1 of beta']]],
    ['otp25_name_conflicts', 'alpha', 7, [CONFLICTS]],
    ['otp25_name_conflicts', 'beta', 7, [CONFLICTS]],
    ['otp25_otp27_name_conflicts', 'alpha', 7, [CONFLICTS]],
    ['otp25_otp27_name_conflicts', 'beta', 7, [CONFLICTS]],
    ['otp25_otp29_name_conflicts', 'alpha', 7, [CONFLICTS]],
    ['otp25_otp29_name_conflicts', 'beta', 7, [CONFLICTS]],
    // There is no test that replaces beta here, because beta uses version 5 of the protocol.
    ['otp25_otp23_name_conflicts', 'alpha', 6, [['dup of alpha', 'dup_fun of alpha', 'dup_notify of alpha']]],
    ['otp25_netsplit', 'alpha', 14, [['x of alpha'], ['x of alpha']]],
    ['otp25_netsplit', 'beta', 18, [['x of alpha'], ['x of alpha']]],
  ] as const)('replays %s, and sends the same messages as the node %s', (name, side, count, names) => {
    const played = play(name, side);
    expect(played.sent).toEqual(played.recorded);
    expect(played.names).toEqual(names);
    expect([played.malformed, played.compared]).toEqual([0, count]);
  });
});
