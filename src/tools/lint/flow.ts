/** Finds where each function runs. A helper runs wherever it is called, so it can have several zones. */
import { CONTEXT, SELF } from './names.ts';
import { definesEntity, definesTask, hasType, PRIMITIVES } from './roots.ts';
import type { Source } from './source.ts';
import {
  type Call,
  type Fn,
  functionAround,
  isCall,
  isFunction,
  isPromiseMethod,
  type Node,
  nameOf,
  parentOf,
} from './syntax.ts';
import type { Values } from './values.ts';

type Zone = 'setup' | 'handler' | 'body' | 'step' | 'update' | 'until' | 'commit';
export type Barrier = (node: Node) => boolean;

/** One way in which a function gets to run. */
interface Entry {
  readonly site: Node;
  /** `same` is the zone of the site. `callback` means that unknown code decides when the function runs. */
  readonly zone: Zone | 'same' | 'callback';
}

const CALLS_AT_ONCE =
  /^(map|flatMap|forEach|filter|reduce|find|findIndex|some|every|sort|toSorted|from|Promise)$/;

export class Flow {
  readonly #source: Source;
  readonly #values: Values;
  readonly #entries = new Map<Fn, Entry[]>();
  readonly #zones = new Map<Fn | undefined, Set<Zone>>();
  /** The functions that call `step()` or another primitive themselves. */
  readonly #usersOfContext: ReadonlySet<Fn | undefined>;

  constructor(source: Source, values: Values) {
    this.#source = source;
    this.#values = values;
    const primitives = PRIMITIVES.map((name) => `${CONTEXT}.${name}`);
    this.#usersOfContext = new Set(
      source.calls.filter((call) => values.calls(call, ...primitives)).map(functionAround),
    );
    for (const fn of source.nodes.filter(isFunction)) this.#entries.set(fn, []);
    for (const call of source.calls) this.#enterFrom(call);
    for (const [fn, entries] of this.#entries) this.#entries.set(fn, this.#best(fn, entries));
    while (this.#spreadZones());
  }

  isIn(node: Node, ...zones: readonly Zone[]): boolean {
    const own = this.#zones.get(functionAround(node));
    return zones.some((zone) => own?.has(zone));
  }

  /** Whether a node is the function of a whole body, and not a helper. */
  isBody(node: Node | undefined): boolean {
    return this.#begins(node, 'body');
  }

  isSetup(node: Node | undefined): boolean {
    return this.#begins(node, 'setup');
  }

  /** Returns a node, the nodes around it, and those around its callers. No path goes on past a barrier. */
  above(node: Node, isBarrier?: Barrier): Node[] {
    const found = new Set([node]);
    for (const next of found) {
      if (isBarrier?.(next)) continue;
      const outer = isFunction(next) ? this.#entries.get(next)?.map(({ site }) => site) : [parentOf(next)];
      for (const one of outer ?? []) if (one) found.add(one);
    }
    return [...found];
  }

  /** Whether a node runs as a part of `region`, directly or in a helper. */
  runsIn(node: Node, region: Node, isBarrier?: Barrier): boolean {
    return this.above(node, isBarrier).includes(region);
  }

  /** Whether a body can get to a node without passing a barrier. */
  isOutside(node: Node, isBarrier: Barrier): boolean {
    return this.above(node, isBarrier).some((outer) => this.isBody(outer));
  }

  #begins(node: Node | undefined, wanted: Zone): boolean {
    return isFunction(node) && !!this.#entries.get(node)?.some(({ zone }) => zone === wanted);
  }

  #enterFrom(site: Call): void {
    const helpers = this.#values.functions(site.callee);
    for (const fn of helpers) this.#entries.get(fn)?.push({ site, zone: 'same' });
    for (const [index, argument] of site.arguments.entries())
      for (const fn of this.#values.functions(argument)) {
        const zone = this.#zoneOfArgument(site, index);
        this.#entries.get(fn)?.push({ site, zone });
        if (zone === 'setup') this.#enterMethods(fn);
      }
  }

  #enterMethods(setup: Fn): void {
    for (const site of this.#values.results(setup))
      if (typeof site !== 'string')
        for (const method of this.#values.items(site).filter(isFunction))
          this.#entries.get(method)?.push({ site, zone: 'handler' });
  }

  #zoneOfArgument(call: Call, index: number): Entry['zone'] {
    const values = this.#values;
    if (index === 2 && definesEntity(this.#source, values, call)) return 'setup';
    if (index === 1 && definesTask(this.#source, values, call)) return 'body';
    if (values.calls(call, `${SELF}.commit`)) return 'commit';
    if (values.calls(call, `${SELF}.onAlarm`, `${SELF}.onMessage`, `${SELF}.onStop`)) return 'handler';
    for (const zone of ['step', 'update', 'until'] as const)
      if (values.calls(call, `${CONTEXT}.${zone}`)) return zone;
    const isInline =
      values.calls(call, `${CONTEXT}.scope`) || isPromiseMethod(call) || CALLS_AT_ONCE.test(nameOf(call));
    return isInline ? 'same' : 'callback';
  }

  /** Prefers the places that run a function to those that pass it on, and these to its definition. */
  #best(fn: Fn, entries: Entry[]): Entry[] {
    const certain = entries.filter(({ zone }) => zone !== 'callback');
    if (certain.length > 0) return certain;
    const site = parentOf(fn) as Node;
    if (fn.params.some((one) => hasType(this.#values, one, 'TaskContext'))) return [{ site, zone: 'body' }];
    return entries.length > 0 ? entries : [{ site, zone: 'callback' }];
  }

  /** Returns whether a function has gained a zone. */
  #spreadZones(): boolean {
    let hasGrown = false;
    for (const [fn, entries] of this.#entries) {
      const zones = new Set(entries.flatMap((entry) => this.#zonesBy(fn, entry)));
      hasGrown ||= zones.size > (this.#zones.get(fn)?.size ?? 0);
      this.#zones.set(fn, zones);
    }
    return hasGrown;
  }

  #zonesBy(fn: Fn, { site, zone }: Entry): Zone[] {
    if (zone !== 'same' && zone !== 'callback') return [zone];
    const outer = [...(this.#zones.get(functionAround(site)) ?? [])];
    if (zone === 'callback') {
      // A function that a body only passes on may well end up in a step.
      const kept = outer.filter((one) => one !== 'body' || this.#usersOfContext.has(fn));
      return kept.map((one) => (one === 'setup' ? 'handler' : one));
    }
    // In `timed(() => …)`, the callback does not run in the zones of the other callers of `timed`.
    const passer = parentOf(fn);
    const helpers = isCall(passer) ? this.#values.functions(passer.callee) : [];
    const isCalledBack = helpers.some((helper) => helper === functionAround(site));
    return isCalledBack ? outer.filter((one) => this.isIn(fn, one)) : outer;
  }
}
