/**
 * The processes of a node, as `beamish ps`, `top` and `tree` show them. These commands call the functions
 * here through `beamish.ts`.
 */

import { termOf } from '../actor/sys-debug.ts';
import { messageOf } from '../errors.ts';
import { folded } from '../plain-text.ts';
import {
  At,
  addressOf,
  Cast,
  isOfProgram,
  OWN_METHOD,
  PendingCall,
  type Process,
  type ProcessSystem,
  withoutTick,
} from '../process/index.ts';
import { processBytes } from '../process/long-mailboxes.ts';
import { requestTerm } from '../process/pending-calls.ts';
import { AtomMap } from '../term/atom-map.ts';
import { Pid } from '../term/identifiers.ts';
import { cut, inspectTerm } from '../term/print.ts';
import { requestText, valueText } from '../term/value-text.ts';

const SHOWN_MESSAGES = 10;
/** Longer texts are cut to these numbers of characters. */
const MESSAGE_CHARACTERS = 1_000;
const STATE_CHARACTERS = 100_000;
/**
 * Without `all`, a process that the node has started for itself is listed only if at least this many messages
 * wait for it.
 */
const BEHIND_MESSAGES = 10;

const ORDER: Readonly<Record<string, (process: Process) => number>> = {
  mailbox: ({ mailbox }) => mailbox?.length ?? 0,
  memory: processBytes,
  restarts: ({ extras }) => extras?.restarts ?? 0,
};

export interface ProcessRow {
  readonly pid: string;
  readonly name: string | undefined;
  /** Further names. Undefined if there are none. */
  readonly aliases?: readonly string[];
  readonly actor: string;
  readonly status: string;
  readonly mailbox: number;
  /** An estimate in bytes. */
  readonly memory: number;
  readonly restarts: number;
  readonly parent: string | undefined;
}

/** The pid as Erlang shows it for a process of the same node, without the angle brackets: `0.12.0`. */
export function shortPid({ id, serial }: Pid): string {
  return `0.${id}.${serial}`;
}

interface ProcessQuery {
  /**
   * Whether to list all processes that the node has started for itself, or only those of them with many
   * waiting messages.
   */
  readonly all: boolean;
  /** `mailbox`, `memory` or `restarts`, the largest first. For any other text, the oldest process first. */
  readonly sort: string;
  readonly limit: number;
  /** Only processes whose name, actor or pid contains this text are listed. */
  readonly search: string;
  /** The process that asks. It is not listed. */
  readonly except: Pid | undefined;
}

/** The global names of processes, as text. A process is shown under such a name if it has no local name. */
export type GlobalNames = ReadonlyMap<Process | undefined, string>;

export function listProcesses(
  system: ProcessSystem,
  { all, sort, limit, search, except }: ProcessQuery,
  globals: GlobalNames,
): { readonly total: number; readonly rows: readonly ProcessRow[] } {
  const wanted = folded(search);
  const listed = system
    .all()
    .filter(({ pid }) => pid !== except)
    .filter((process) => all || (process.mailbox?.length ?? 0) >= BEHIND_MESSAGES || isOfProgram(process))
    .filter((process) => search === '' || hasText(process, wanted, globals.get(process)));
  const by = Object.hasOwn(ORDER, sort) ? ORDER[sort] : undefined;
  const sorted =
    by === undefined
      ? listed
      : listed
          .map((process) => ({ process, size: by(process) }))
          .sort((a, b) => b.size - a.size)
          .map(({ process }) => process);
  return {
    total: listed.length,
    rows: sorted.slice(0, limit).map((process) => rowOf(system, process, globals)),
  };
}

const hasText = ({ pid, label, extras }: Process, wanted: string, globalName = ''): boolean =>
  [...(extras?.names ?? []), globalName, label, `${shortPid(pid)} ${pid.node}`].some((text) =>
    folded(text).includes(wanted),
  );

/** Finds a process by its name, by the text of its pid, or by its entity and key: `room/42`. */
export function findProcess(system: ProcessSystem, text: string): Process | undefined {
  const [, id, serial] = /^0\.(\d+)\.(\d+)$/.exec(text) ?? [];
  if (id === undefined) {
    const running = system.router?.find(addressOf(text));
    return system.named(text) ?? (running && system.lookup(running.pid));
  }
  const pid = system.pidOf(Number(id), Number(serial), system.creation);
  return pid && system.lookup(pid);
}

export function processDetails(system: ProcessSystem, text: string, globals?: GlobalNames) {
  const process = findProcess(system, text);
  if (process === undefined) return undefined;
  const { mailbox, extras } = process;
  const machine = extras?.readMachine?.();
  const { links, monitors, monitoredBy, trapExit } = system.info(process.pid)!;
  const shown = Math.min(SHOWN_MESSAGES, mailbox?.length ?? 0);
  const describe = (other: unknown): string => describeOther(system, other);
  return {
    ...rowOf(system, process, globals),
    trapExit,
    links: links.map(describe),
    monitors: monitors.map(describe),
    monitoredBy: monitoredBy.map(describe),
    handling: mailbox?.handling === undefined ? undefined : messageText(mailbox.handling),
    messages: Array.from({ length: shown }, (_, index) => messageText(mailbox!.at(index))),
    state: stateOf(process),
    machine: machine && {
      states: machine.states,
      context: valueText(machine.context, STATE_CHARACTERS),
    },
    methods: process.behaviour?.methods?.filter((name) => !name.startsWith(OWN_METHOD)),
    isOfProgram: isOfProgram(process),
    isKey: process.behaviour?.entity !== undefined,
  };
}

function messageText(message: unknown): string {
  if (message instanceof Cast) return requestText(message.toTerm(), MESSAGE_CHARACTERS);
  if (!(message instanceof PendingCall)) return valueText(termOf(withoutTick(message)), MESSAGE_CHARACTERS);
  const { method, args, request, caller } = message;
  const term = method === undefined ? request : requestTerm(method, args);
  return `${requestText(term, MESSAGE_CHARACTERS)} from ${inspectTerm(caller.pid)}`;
}

function rowOf(system: ProcessSystem, process: Process, globals?: GlobalNames): ProcessRow {
  const { parent, status } = system.info(process.pid)!;
  const { pid, label, mailbox, extras } = process;
  const [name = globals?.get(process), ...aliases] = extras?.names ?? [];
  return {
    pid: shortPid(pid),
    name,
    ...(aliases.length > 0 && { aliases }),
    // An entity's key, which is part of this text, may have half of a surrogate pair. It could not be sent.
    actor: label.toWellFormed(),
    status,
    mailbox: mailbox?.length ?? 0,
    memory: processBytes(process),
    restarts: extras?.restarts ?? 0,
    parent: parent && shortPid(parent),
  };
}

function describeOther(system: ProcessSystem, other: unknown): string {
  if (other instanceof At) return `${other.name} on ${other.node}`;
  if (!(other instanceof Pid)) return inspectTerm(other);
  if (!system.isLocal(other)) return `${shortPid(other)} on ${other.node}`;
  const title = titleOf(system.lookup(other));
  return title === undefined ? shortPid(other) : `${shortPid(other)} (${title})`;
}

/** Returns the name of a process or its actor, which for an entity includes the key: `room/42`. */
export const titleOf = (process: Process | undefined): string | undefined =>
  process && (process.extras?.names?.[0] ?? process.label.toWellFormed());

/** Reads the state without a message, so this also works while the process is busy. */
function stateOf({ behaviour }: Process): string | undefined {
  if (behaviour?.readState === undefined) return undefined;
  try {
    const state = behaviour.readState();
    // The actor returned only methods, so its state is in variables, which we cannot read.
    if (state instanceof AtomMap && Object.keys(state).length === 0)
      return 'unknown: the actor does not show it. Use self.onGetState() in the actor';
    return valueText(state, STATE_CHARACTERS);
  } catch (error) {
    return cut(`cannot be read: ${messageOf(error)}`, MESSAGE_CHARACTERS);
  }
}
