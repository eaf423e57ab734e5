/** Replaces objects of a state by copies, so that the state shares nothing with the code that made them. */

import { canChange } from '../../storage/formats/storable.ts';
import type { Originals } from './originals.ts';
import { capture, copyFrom, restore, type Shadow } from './shadow.ts';

/**
 * Puts the copies into the state, and returns its new shadow. The other objects keep their identity. A
 * handler ends with this after its commit point, so it must not throw or change what is stored.
 * @param shadow - of the state as it is
 * @param before - an earlier shadow of the same place. A part that it shares needs no copy
 */
export function detached(
  shadow: Shadow,
  before: Shadow | undefined,
  needsCopy: (shadow: Shadow) => boolean,
  originals?: Pick<Originals, 'watch'>,
): Shadow {
  const { kind, prototype, keys, bytes, weight } = shadow;
  const isCopied = needsCopy(shadow);
  // The copy of an error is decoded, and may then encode differently.
  if (kind === 'other') {
    if (!isCopied || !canChange(shadow.object)) return shadow;
    const copy = copyFrom(shadow) as object;
    originals?.watch({ original: shadow, copy });
    return capture(copy, undefined, 'self.state');
  }
  let { object, values, inner } = shadow;
  let isFilled = true;
  for (let at = 0; at < (inner?.length ?? 0); at += 1) {
    const one = inner![at];
    const old = before?.inner?.[at];
    if (one === undefined || one === old) continue;
    const next = detached(one, old, needsCopy, originals);
    if (next === one) continue;
    if (inner === shadow.inner) {
      inner = inner!.slice();
      values = values.slice();
    }
    (inner as Shadow[])[at] = next;
    (values as unknown[])[at] = next.object;
    if (isCopied || next.object === one.object) continue;
    // A map or a set is filled anew, to keep its order. So is a frozen object, as a copy.
    isFilled &&= (kind === 'array' || kind === 'record') && Reflect.set(object, keys[at] ?? at, next.object);
  }
  if (!isCopied && inner === shadow.inner) return shadow;
  if (isCopied || !isFilled) {
    // Without `inner`, these two take the values as they are.
    const flat = { object, kind, prototype, keys, values, inner: undefined, bytes, weight };
    object = (isCopied ? copyFrom(flat) : restore(flat)) as object;
  }
  if (isCopied) originals?.watch({ original: { ...shadow, inner: undefined }, copy: object });
  return { object, kind, prototype: Object.getPrototypeOf(object), keys, values, inner, bytes, weight };
}
