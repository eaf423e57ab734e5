/** The error for a call of `serve()` that does not say who may connect, and what they may call. */

import { OptionsError } from '../../core/errors.ts';
import { definitionOf } from '../../durable/entity/key/definition.ts';

/** An entry of `actors`, in which `methods` may be missing. */
export interface Entry {
  readonly name: string;
  readonly actor: unknown;
  readonly methods: unknown;
}

const AUTHORIZE = `serve() needs this option, which says who may connect. Add one of these lines to its options:
  authorize: (request, credentials) => userOf(credentials), // your login check: a user such as { id }, or undefined to refuse
  authorize: () => true, // admits everybody who can reach the server`;

const hasKeys = ({ actor }: Entry): boolean => definitionOf(actor)?.isSingleton === false;
const isIdentifier = (name: string): boolean => /^[\p{ID_Start}_]\p{ID_Continue}*$/u.test(name);
const quoted = (name: string): string => `'${JSON.stringify(name).slice(1, -1).replaceAll("'", "\\'")}'`;

/** The suggested rule names its actor, so that it opens no other. */
function allowAdvice(entries: readonly Entry[]): string {
  const entry = entries.find(hasKeys) ?? entries[0];
  const isActor = entry === undefined ? '' : `actor === ${quoted(entry.name)} && `;
  const others = entries.length > 1 ? '. Add a rule for each other actor' : '';
  const rule =
    entry !== undefined && hasKeys(entry)
      ? `(user, actor, key) => ${isActor}key === user.id, // each user reaches only their own key, if authorize returns { id }. For a string, write key === user`
      : `(user, actor) => ${isActor}mayUse(user), // your check of the user's rights`;
  return `serve() needs this option, which says who may call what. Add one of these lines to its options:
  allow: ${rule}${others}
  allow: () => true, // for public data, as with authorize: () => true. Each admitted client reaches every key`;
}

/** Only a setup knows the names of its methods, and it may have effects. So the line has a placeholder. */
function methodsAdvice({ name, actor }: Entry): string {
  const words = (definitionOf(actor)?.name ?? name).replace(/[^\p{L}\p{N}]+(.?)/gu, (_all, first: string) =>
    first.toUpperCase(),
  );
  const variable = definitionOf(actor) ? words.charAt(0).toUpperCase() + words.slice(1) : words;
  const entry = `{ actor: ${isIdentifier(variable) ? variable : 'yourActor'}, methods: { yourMethod: [z.string()] } }`;
  return `serve() needs the methods that browsers may call, each with one schema for each argument. Write this entry of actors as:
  ${isIdentifier(name) ? name : quoted(name)}: ${entry},`;
}

/** @throws OptionsError, which has the line to add for each omission */
export function refuseOmissions(authorize: unknown, allow: unknown, entries: readonly Entry[]): void {
  const missing: [option: string, advice: string][] = [];
  if (!authorize) missing.push(['authorize', AUTHORIZE]);
  if (!allow) missing.push(['allow', allowAdvice(entries)]);
  for (const entry of entries)
    if (entry.methods === undefined) missing.push([`actors.${entry.name}.methods`, methodsAdvice(entry)]);
  if (missing[0] !== undefined)
    throw new OptionsError(missing[0][0], missing.map((parts) => parts.join(': ')).join('\n'));
}
