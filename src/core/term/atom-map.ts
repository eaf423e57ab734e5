import { recognise } from '../copies.ts';
import { entriesOf, INSPECT, inspectTerm, PRINT, printAtom, printPairs } from './print.ts';

/**
 * An Erlang map whose keys are all atoms. Use it like a plain object (`map.id`). It is sent with
 * atom keys.
 */
export class AtomMap {
  [key: string]: unknown;

  [PRINT](print: (value: unknown) => string): string {
    return printPairs(entriesOf(this), print, printAtom);
  }

  [INSPECT](): string {
    return inspectTerm(this);
  }
}

recognise(AtomMap, 'AtomMap');

/**
 * Returns a map with atom keys: `atoms({ id: 1 })` is Erlang's `#{id => 1}`. Copies the own enumerable
 * properties.
 */
export function atoms<T extends object>(properties: T): AtomMap & T {
  const made = new AtomMap();
  for (const key of Object.keys(properties)) setOwn(made, key, (properties as Record<string, unknown>)[key]);
  return made as AtomMap & T;
}

/** Sets an own property. A plain assignment to `__proto__` would change the prototype instead. @internal */
export function setOwn(target: object, key: string, value: unknown): void {
  if (key === '__proto__')
    Object.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true });
  else (target as Record<string, unknown>)[key] = value;
}
