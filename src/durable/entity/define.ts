/** Checks the arguments of `entity()` and `singleton()`, and makes the `Definition` that a node hosts. */

import {
  checkFunction,
  checkInteger,
  checkMs,
  checkOneOf,
  checkOptions,
  isPlain,
  show,
  wrongOption,
} from '../../core/checks.ts';
import { messageOf, OptionsError } from '../../core/errors.ts';
import { type AnyActor, checkNamed, checkSpawnOptions } from '../../core/process/index.ts';
import { copyOf } from '../../core/term/copy.ts';
import { checkStorage } from '../storage/contract/abilities.ts';
import type { Definition } from './key/definition.ts';
import { checkIndex } from './key/index-checks.ts';
import { here } from './key/warnings.ts';
import { audit } from './state/audit.ts';
import { capture, copyFrom } from './state/shadow.ts';

const isActor = (value: unknown): boolean =>
  typeof (value as Partial<AnyActor> | undefined)?.behave === 'function';

/** Returns the program and the options, which may be given in either order. */
export function inOrder(
  kind: 'entity' | 'singleton',
  second: unknown,
  third: unknown,
): [Definition['program'], Definition['options'] | undefined] {
  if (isPlain(second) && !isActor(second)) {
    if (Object.hasOwn(second, 'state')) checkState((second as Definition['options']).state, third);
    return [third as Definition['program'], second];
  }
  if (isPlain(third) && Object.hasOwn(third, 'state'))
    throw new OptionsError(
      'state',
      `state: the options must stand before the function, as in ${kind}('cart', { state }, (self) => …)`,
    );
  return [second as Definition['program'], third as Definition['options']];
}

function checkState(state: unknown, program: unknown): void {
  if (!isPlain(state)) throw wrongOption('state', 'a plain object, as in { count: 0 }', show(state));
  if (isActor(program))
    throw new OptionsError(
      'state',
      'state: it needs a setup function. A statechart stores its own state, so leave the option out',
    );
  try {
    capture(state, undefined, 'state');
  } catch (cause) {
    throw new OptionsError('state', `state: ${messageOf(cause)}`, { cause });
  }
}

/** The options that `with()` can replace. `define` refuses any other, except `state` and `index`. */
export const REPLACEABLE = [
  'storage',
  'idleTimeout',
  'mailbox',
  'merge',
  'onPartition',
  'members',
  'version',
  'upgrade',
  'values',
  'onThrow',
  'idempotencyTtl',
];
const IDLE_MS = 300_000;

/** `with()` passes the options of a result in again, so this must accept what it returns. */
export function define(
  name: string,
  program: Definition['program'],
  options: Definition['options'] = {},
  isSingleton: boolean,
): Definition {
  checkNamed(isSingleton ? 'singleton' : 'entity', name, isActor(program) ? () => {} : program);
  // A full key is `entity/key`, and the key may have slashes of its own.
  if (name.includes('/')) throw wrongOption('name', 'a name without "/"', show(name));
  if (name in {})
    throw wrongOption(
      'name',
      'another name: every JavaScript object has a property of this name',
      show(name),
    );
  const { storage, idleTimeout, mailbox, merge, onPartition, members, version, upgrade, values } =
    checkOptions('', options, ['state', 'index', ...REPLACEABLE]);
  const { state, index, idempotencyTtl } = options;
  checkIndex(options, isSingleton);
  checkOnThrow(options, program);
  if (storage !== undefined) checkStorage('storage', storage);
  if (idempotencyTtl !== undefined && state === undefined)
    throw wrongOption(
      'idempotencyTtl',
      'no value, because it is only for an entity with state',
      show(idempotencyTtl),
    );
  if (idempotencyTtl !== undefined) checkInteger('idempotencyTtl', idempotencyTtl, 1, 100 * 365 * 86_400_000);
  if (idleTimeout !== undefined) checkMs('idleTimeout', idleTimeout, Number.POSITIVE_INFINITY);
  if (mailbox !== undefined) checkSpawnOptions({ mailbox }, false);
  for (const [option, value] of Object.entries({ merge, upgrade }))
    if (value !== undefined) checkFunction(option, value);
  if (version !== undefined) checkInteger('version', version, 1, Number.MAX_SAFE_INTEGER);
  if (members !== undefined) checkInteger('members', members, 1, 10_000);
  if (checkOneOf('onPartition', onPartition ?? 'run', ['run', 'stop']) === 'stop' && members === undefined)
    throw wrongOption(
      'members',
      "the number of nodes that host the entity, because onPartition is 'stop'",
      'undefined',
    );
  if (onPartition !== 'stop' && members !== undefined)
    throw wrongOption('members', "no value, because it is only for onPartition: 'stop'", show(members));
  const usesJson =
    checkOneOf('values', values ?? 'terms', ['terms', 'json']) === 'json' ||
    (program as Partial<AnyActor>).fromBeam !== undefined;
  if (state === undefined) return { name, isSingleton, program, options, usesJson };
  const defaults = capture(state, undefined, 'state');
  audit(defaults, undefined, 'state');
  // A singleton would start again at once.
  const idle = idleTimeout ?? (isSingleton ? Number.POSITIVE_INFINITY : IDLE_MS);
  return {
    name,
    isSingleton,
    program,
    options: {
      ...options,
      state: copyFrom(defaults) as object,
      idleTimeout: idle,
      ...(index && { index: copyOf(index) }),
    },
    usesJson,
    site: here(),
  };
}

function checkOnThrow({ onThrow, state }: Definition['options'], program: Definition['program']): void {
  if (onThrow === undefined) return;
  checkOneOf('onThrow', onThrow, ['exit', 'reply']);
  const refuse = (why: string): never => {
    throw wrongOption('onThrow', `no value, because ${why}`, show(onThrow));
  };
  if (state !== undefined) refuse('in an entity with state, an error always fails only its own call');
  if (typeof program === 'function') return;
  refuse(
    program.restore === undefined
      ? 'this entity runs an actor, which has its own option onThrow'
      : 'XState stops a statechart after an error. Check its events with guards',
  );
}
