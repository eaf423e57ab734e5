/** A child spec for `startChild` on another node. Code cannot be sent, so it has only the actor's name. */
import { Atom, atom } from '../term/atom.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { Global, type GlobalName } from './destination.ts';
import type { MailboxOptions } from './options.ts';
import type { AnyActor } from './types.ts';

const CHILD = atom('beamish_child');

/** `{Max, OnFull}`. Atoms arrive unchanged, whatever the option `binaries` of the other node is. */
export const mailboxToTerm = ({ max, onFull = 'drop' }: MailboxOptions): Tuple => tuple(max, atom(onFull));

/** Returns unchecked options. */
export function mailboxFromTerm(term: unknown): MailboxOptions {
  const [max, onFull] = term instanceof Tuple ? term.elements : [];
  return { max, onFull: onFull instanceof Atom ? onFull.name : onFull } as MailboxOptions;
}

/** Returns any value that is not a child spec unchanged. */
export function childToTerm(value: unknown): unknown {
  const spec = value as (Record<string, unknown> & { readonly actor?: AnyActor }) | undefined;
  if (typeof spec?.actor?.behave !== 'function') return value;
  const { actor, args, id, restart, shutdown, name, globalName, mailbox } = spec;
  const limit = shutdown === Number.POSITIVE_INFINITY ? 'infinity' : shutdown;
  const fields = [atom(actor.name), args, id, restart, limit, name ?? false, globalName ?? false];
  // A node that cannot bound the mailbox of a child refuses the longer tuple.
  if (mailbox !== undefined) fields.push(mailboxToTerm(mailbox as MailboxOptions));
  return tuple(CHILD, ...fields);
}

/** Explains why a supervisor on another node has refused a child spec. Undefined for any other failure. */
export function whyChildRefused(argument: unknown, reason: unknown): string | undefined {
  if (reason !== atom('invalid_child_spec') || childToTerm(argument) === argument) return undefined;
  const hasMailbox = (argument as { readonly mailbox?: unknown }).mailbox !== undefined;
  const orMailbox = hasMailbox ? ', or its node must be upgraded for the option mailbox' : '';
  return `takes no child(). A simple_one_for_one needs an array of arguments${orMailbox}`;
}

/** Returns the unchecked arguments for `child()`, or undefined if the term is something else. */
export function childFromTerm(term: unknown): { actor: string; args: unknown; options: object } | undefined {
  if (!(term instanceof Tuple) || (term.length !== 8 && term.length !== 9)) return undefined;
  const [tag, actor, args, ...rest] = term.elements;
  if (tag !== CHILD || !(actor instanceof Atom)) return undefined;
  // With the option `binaries: 'bytes'`, text arrives as bytes.
  const [id, restart, limit, local, global, bound] = rest.map((value: unknown) =>
    value instanceof Uint8Array ? Buffer.from(value).toString() : value,
  );
  const name = global === false ? local : new Global(global as GlobalName);
  const shutdown = limit === 'infinity' ? Number.POSITIVE_INFINITY : limit;
  const mailbox = bound === undefined ? undefined : mailboxFromTerm(bound);
  return {
    actor: actor.name,
    args,
    options: { id, restart, shutdown, mailbox, ...(name !== false && { name }) },
  };
}
