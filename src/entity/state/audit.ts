/**
 * Finds what a restart would not load as memory holds it, although it can be stored: a getter, inherited
 * fields, a subclass of a term, and an object that two keys share and that has changed. It looks only at the
 * objects that a commit point has added or changed. It also finds a state that is too large.
 */
import { isPlain } from '../../checks.ts';
import { isError } from '../../errors.ts';
import { isOfSubclass } from '../../term/copy.ts';
import type { Life } from '../key/life.ts';
import { warn } from '../key/warnings.ts';
import type { KeyParts } from './parts.ts';
import type { Shadow } from './shadow.ts';

const LARGE_BYTES = 1_000_000;

/** The entities that have warned of a large state, by node. */
const warned = new WeakSet<object>();
/** The first key whose handlers have put each object into its state. */
const owners = new WeakMap<object, string>();
const changed = new WeakSet<object>();
const shared = new WeakSet<object>();

/** Returns the name of a getter of the object itself. @param before - the same object, without getters */
export function getterIn({ object, keys, values }: Shadow, before?: Shadow): string | undefined {
  const isKnown = (at: number): boolean =>
    before?.keys[at] === keys[at] && Object.is(before!.values[at], values[at]);
  return keys.find(
    (key, at) => !isKnown(at) && Object.getOwnPropertyDescriptor(object, key)?.get !== undefined,
  );
}

export const anyGetterIn = (shadow: Shadow): string | undefined =>
  getterIn(shadow) ?? shadow.inner?.map((one) => one && anyGetterIn(one)).find((name) => name !== undefined);

export function warnOfGetter(life: Life, name: string, path: string): void {
  const what = `has the getter "${name}" in ${path}, which is stored as a constant`;
  warn(life, { code: 'STATE_HAS_GETTER', per: name, what, cure: `Compute "${name}" in a function instead` });
}

/** @param before - what was in the same place at the last commit point */
export function audit(life: Life, shadow: Shadow, before: Shadow | undefined, path = 'self.state'): void {
  const { object, kind, keys, values, inner } = shadow;
  const old = before?.object === object ? before : undefined;
  if (kind === 'other') {
    auditPrototype(life, object, path);
    if (old !== undefined && isError(object)) {
      const what = `has changed an Error in ${path}, which keys and callers may share`;
      warn(life, { code: 'STATE_ERROR_CHANGED', what, cure: 'Replace it, or store plain data' });
    }
    return;
  }
  // A shadow keeps the array of values until the object itself changes.
  if (old?.values !== values) auditOne(life, shadow, old, path);
  for (let at = 0; at < (inner?.length ?? 0); at += 1) {
    const [now, then] = [inner![at], old?.inner?.[at]];
    if (now !== undefined && now !== then)
      audit(life, now, then, path === 'self.state' ? `${path}.${keys[at]}` : path);
  }
}

function auditPrototype(life: Life, object: object, path: string): void {
  if (isPlain(object)) {
    const what = `has an object with inherited fields in ${path}, which a restart loads without them`;
    warn(life, { code: 'STATE_HAS_INHERITED_FIELDS', what, cure: 'Store a plain object' });
  } else if (!isError(object) && isOfSubclass(object)) {
    const name = Object.getPrototypeOf(object).constructor.name || 'a class';
    const what = `has an instance of ${name} in ${path}, which keys and callers may share, and which a restart loads without its class`;
    warn(life, {
      code: 'STATE_HAS_CLASS_INSTANCE',
      what,
      cure: 'Store plain data, or a term from atoms() or tuple()',
    });
  }
}

function auditOne(life: Life, shadow: Shadow, old: Shadow | undefined, path: string): void {
  const { object } = shadow;
  const owner = owners.get(object);
  const hasOnlyMoved = old === undefined && owner === life.fullKey;
  const getter = hasOnlyMoved ? undefined : getterIn(shadow, old);
  if (getter !== undefined) warnOfGetter(life, getter, path);
  if (owner === undefined) {
    if (old === undefined) owners.set(object, life.fullKey);
    return;
  }
  if (old !== undefined) changed.add(object);
  if (owner !== life.fullKey) shared.add(object);
  if (shared.has(object) && changed.has(object)) {
    const other = owner === life.fullKey ? 'another key' : owner;
    const what = `shares an object in ${path} with ${other}, and one of them has changed it for both`;
    warn(life, { code: 'STATE_OBJECT_SHARED', what, cure: 'Store a structuredClone() of it' });
  }
}

export function warnIfLarge({ life, owner }: KeyParts, { bytes }: Shadow): void {
  if (bytes <= LARGE_BYTES || warned.has(owner)) return;
  warned.add(owner);
  life.process.system.logger.report(
    'STATE_LARGE',
    `the state of ${life.fullKey} has about ${(bytes / 1e6).toFixed(1)} MB. Each call compares all of it, and each change writes all of it. Put large collections into self.table() and growing lists into self.feed(), or divide the state among more keys: see node_modules/beamish/docs/concepts/tables.md`,
    { key: life.fullKey },
  );
}
