/**
 * A test may turn fake timers on and off between any two of its waits, which overwrites our functions. We
 * then replace the new ones. So the test keeps its fake time, and simulated code its virtual time.
 */
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import timersPromises from 'node:timers/promises';
import { currentGuest } from '../guest.ts';
import { forEveryone } from '../own-globals.ts';
import { put, replace } from '../replace.ts';
import { replaceClass } from './classes.ts';

type Restores = (() => void)[];

const TIMERS = ['Timeout', 'Interval', 'Immediate'].flatMap((kind) => [`set${kind}`, `clear${kind}`]);
const slotsOf = (object: object, names: readonly string[]) =>
  names.map((name) => ({ object, name, real: Reflect.get(object, name) as unknown }));

/** What the libraries for fake timers overwrite. */
const SLOTS = [
  ...slotsOf(globalThis, [...TIMERS, 'queueMicrotask', 'Date', 'Intl', 'performance']),
  ...slotsOf(process, ['hrtime', 'nextTick']),
  ...slotsOf(timers, TIMERS),
  ...slotsOf(timersPromises, ['setTimeout', 'setInterval', 'setImmediate']),
];
const real = { Date, Intl, performance, queueMicrotask, nextTick: process.nextTick };

const read = (): unknown[] => SLOTS.map(({ object, name }) => Reflect.get(object, name));

/** What each of our functions has replaced. */
const beneath = new WeakMap<object, unknown>();
let installed: { readonly values: unknown[]; readonly restores: Restores; install(): Restores } | undefined;

/** Calls `install` now, and again whenever `followFakeTimers` finds its functions overwritten. */
export function overFakeTimers(install: () => Restores): () => void {
  cover(install);
  return () => {
    uncover();
    // This must follow the `syncBuiltinESMExports` that ends all restores.
    void Promise.resolve().then(keepFakesFromImports);
  };
}

/** Must be called when code of the test has run, and simulated code goes on. */
export function followFakeTimers(): void {
  if (!isOverwritten()) return;
  forEveryone(() => {
    // It may have been a program's own change.
    if (!isOverwritten()) return;
    const { install } = installed!;
    uncover();
    cover(install);
    syncBuiltinESMExports();
  });
}

const isOverwritten = (): boolean =>
  installed?.values.some((value, at) => value !== Reflect.get(SLOTS[at]!.object, SLOTS[at]!.name)) === true;

function cover(install: () => Restores): void {
  // When fake timers end, they put back what they have found. That may be ours, and must not pile up.
  for (const { object, name } of SLOTS) {
    const former = beneath.get(Reflect.get(object, name));
    if (former !== undefined) Reflect.set(object, name, former);
  }
  const before = read();
  const restores = [...bypassFakes(), ...install()];
  installed = { values: read(), restores, install };
  for (const [at, value] of installed.values.entries())
    if (value !== before[at]) beneath.set(value as object, before[at]);
}

function uncover(): void {
  for (const restore of installed?.restores.reverse() ?? []) restore();
  installed = undefined;
}

/** Leads simulated code from unreplaced fakes to the real objects, which know the simulation. */
function bypassFakes(): Restores {
  const bypass = (object: object, name: string, to: object): Restores =>
    Reflect.get(object, name) === Reflect.get(to, name)
      ? []
      : [replace({ object, name, simulated: ({ args }) => Reflect.apply(Reflect.get(to, name), to, args) })];
  const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(real.performance)).filter(
    (name) => name !== 'constructor',
  );
  return [
    ...bypass(Date, 'now', real.Date),
    ...bypass(process, 'nextTick', real),
    ...bypass(globalThis, 'queueMicrotask', real),
    ...methods.flatMap((name) => bypass(performance, name, real.performance)),
    ...(Intl === real.Intl
      ? []
      : replaceClass([Intl], 'DateTimeFormat', (make, args) =>
          currentGuest() === undefined ? make() : Reflect.construct(real.Intl.DateTimeFormat, args),
        )),
  ];
}

/** Otherwise `import { setTimeout } from 'node:timers/promises'` would stay fake after the fake timers. */
function keepFakesFromImports(): void {
  if (installed !== undefined) return;
  const restores = SLOTS.filter(
    ({ object, name, real }) => object !== globalThis && Reflect.get(object, name) !== real,
  ).map(({ object, name, real }) => put(object, name, real));
  if (restores.length > 0) syncBuiltinESMExports();
  for (const restore of restores) restore();
}
