/**
 * The options of a SPAWN_REQUEST, with which another node asks us to start a process. Beamish supports `link`
 * and `monitor`. The options for heaps and schedulers have no meaning here. They are only checked, so that we
 * refuse the same requests as Erlang. Options for the caller's node (`reply`, `reply_tag`, the tag or alias
 * of a monitor) are never sent.
 */
import { type GlobalName, type MailboxOptions, mailboxFromTerm } from '../process/index.ts';
import { Atom, atom } from '../term/atom.ts';
import { AtomMap } from '../term/atom-map.ts';
import { Pid } from '../term/identifiers.ts';
import { Tuple } from '../term/tuple.ts';

export const LINK = atom('link');
export const MONITOR = atom('monitor');
/**
 * An option that only Beamish nodes send, to mark their requests. If the actor is not listed in `actors`, we
 * refuse the request, instead of starting a process that ends with `undef`.
 */
export const BEAMISH_ACTOR = atom('beamish_actor');
/** `{beamish_name, Text}`: the local name for an actor. Erlang's spawn_opt/5 has no such option. */
export const BEAMISH_NAME = atom('beamish_name');
/** `{beamish_global, Name}`: the global name for an actor. */
export const BEAMISH_GLOBAL = atom('beamish_global');
/** `{beamish_guard, Pid}`: links the actor to this pid instead of the caller. See `spawn-request.ts`. */
export const BEAMISH_GUARD = atom('beamish_guard');
/** `{beamish_mailbox, {Max, OnFull}}`: the bound of the actor's mailbox. */
export const BEAMISH_MAILBOX = atom('beamish_mailbox');

export interface SpawnOptions {
  readonly linked: boolean;
  readonly monitored: boolean;
  readonly fromBeamish: boolean;
  readonly name: string | undefined;
  readonly globalName: GlobalName | undefined;
  readonly guard: Pid | undefined;
  /** Not checked yet. */
  readonly mailbox: MailboxOptions | undefined;
}

/** The highest number of a scheduler, MAX_NO_OF_SCHEDULERS of 64-bit OTP. */
const MAX_SCHEDULER = 1_024;
/** Erlang's default `min_heap_size` in words. A limit of a heap must not be lower. */
const MIN_HEAP_WORDS = 233;

const isBoolean = (value: unknown): boolean => typeof value === 'boolean';
const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;
const oneOf =
  (...names: string[]) =>
  (value: unknown): boolean =>
    value instanceof Atom && names.includes(value.name);

const isHeapLimit = (value: unknown): boolean =>
  isCount(value) && (value === 0 || (value as number) >= MIN_HEAP_WORDS);

/** Whether a `max_heap_size` is a size, or a map with a `size` and valid flags. Unknown keys are ignored. */
function isMaxHeapSize(value: unknown): boolean {
  const get = (key: string): unknown =>
    value instanceof AtomMap ? value[key] : value instanceof Map ? value.get(atom(key)) : undefined;
  const flags = ['kill', 'error_logger', 'include_shared_binaries'].map(get);
  return (
    isHeapLimit(value) ||
    (isHeapLimit(get('size')) && flags.every((flag) => flag === undefined || isBoolean(flag)))
  );
}

/**
 * For each further option `{Name, Value}` of `spawn_opt/5` in OTP 25 to 29: a function that checks the value.
 * `scheduler` is not documented.
 */
const TUNING: ReadonlyMap<unknown, (value: unknown) => boolean> = new Map([
  [atom('priority'), oneOf('low', 'normal', 'high', 'max')],
  [atom('fullsweep_after'), isCount],
  [atom('min_heap_size'), isCount],
  [atom('min_bin_vheap_size'), isCount],
  [atom('max_heap_size'), isMaxHeapSize],
  [atom('message_queue_data'), oneOf('on_heap', 'off_heap')],
  [atom('async_dist'), isBoolean],
  [atom('scheduler'), (value: unknown) => isCount(value) && (value as number) <= MAX_SCHEDULER],
]);

/** Returns undefined if Erlang would refuse an option with `badopt`. */
export function readSpawnOptions(options: unknown): SpawnOptions | undefined {
  if (!Array.isArray(options)) return undefined;
  let linked = false;
  let monitored = false;
  let fromBeamish = false;
  let name: string | undefined;
  let globalName: GlobalName | undefined;
  let guard: Pid | undefined;
  let mailbox: MailboxOptions | undefined;
  for (const option of options) {
    if (option === LINK) linked = true;
    else if (option === MONITOR) monitored = true;
    else if (option === BEAMISH_ACTOR) fromBeamish = true;
    else {
      if (!(option instanceof Tuple) || option.length !== 2) return undefined;
      const [key, value] = option;
      // With the option `binaries: 'bytes'`, the text arrives as bytes.
      if (key === BEAMISH_NAME && (typeof value === 'string' || value instanceof Uint8Array))
        name = Buffer.from(value as string).toString();
      else if (key === BEAMISH_GLOBAL) globalName = value as GlobalName;
      else if (key === BEAMISH_GUARD && value instanceof Pid) guard = value;
      else if (key === BEAMISH_MAILBOX) mailbox = mailboxFromTerm(value);
      else if (TUNING.get(key)?.(value) !== true) return undefined;
    }
  }
  return { linked, monitored, fromBeamish, name, globalName, guard, mailbox };
}
