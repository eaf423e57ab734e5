/**
 * Keeps the global name of a supervised process during its restart.
 *
 * Each node frees a name when its monitor reports the end of the holder. So monitors and callers hear of this
 * end only after the supervisor has registered the next process. Until then, the name is free only on this
 * node, and no standby can take it. Links are told at once.
 *
 * Meanwhile, calls, casts and other messages wait in one queue, and then go to the next process in their
 * order. This node sends them to the name. Other nodes still send them to the old pid.
 */

import { messageOf } from '../errors.ts';
import type { Atom } from '../term/atom.ts';
import { Pid, type Ref } from '../term/identifiers.ts';
import { TermMap } from '../term/term-map.ts';
import { showTerm } from '../term/value-text.ts';
import type { GlobalName } from './destination.ts';
import type { Process } from './process.ts';
import type { ProcessSystem } from './system.ts';

/** Below the default timeout of calls, so that callers get the exit reason beside a frozen node too. */
const MAX_HANDOVER_MS = 3_000;
/** For one restart. Calls do not count, because their callers wait. */
const MAX_HELD_MESSAGES = 10_000;

export class Handover {
  /** What to do at the end of the handover. */
  readonly waiting: (() => void)[] = [];
  readonly finish: () => void;
  /** The holder that has ended. */
  readonly pid: Pid;
  readonly #system: ProcessSystem;
  readonly #name: GlobalName;
  #held = 0;

  constructor(system: ProcessSystem, name: GlobalName, pid: Pid, ended: () => void) {
    this.pid = pid;
    this.#system = system;
    this.#name = name;
    this.finish = () => {
      system.clock.clearTimeout(timer);
      ended();
      if (this.waiting.length > 0) this.#release();
    };
    const timer = system.clock.setTimeout(this.finish, MAX_HANDOVER_MS);
  }

  get holder(): Pid | undefined {
    return this.#system.globals?.whereis(this.#name);
  }

  /** The holder, if it is on this node. */
  get next(): Process | undefined {
    const { holder } = this;
    return holder && this.#system.lookup(holder);
  }

  /** Runs `send` at the end, if the name has a holder by then. Returns false if the message is dropped. */
  hold(send: (holder: Pid) => void): boolean {
    if (this.#held === MAX_HELD_MESSAGES) {
      this.#drop(
        `${MAX_HELD_MESSAGES} messages already wait for its restart. Use calls, or send fewer messages`,
      );
      return false;
    }
    this.#held += 1;
    this.waiting.push(() => {
      const { holder } = this;
      try {
        if (holder === undefined) this.#drop('its process has ended, and was not restarted at once');
        else send(holder);
      } catch (error) {
        this.#drop(messageOf(error));
      }
    });
    return true;
  }

  #drop(why: string): void {
    this.#system.messages.reportDropped(`global ${showTerm(this.#name)}`, 'a message', new Error(why));
  }

  /** A node that knows the next process already may have sent messages to it. These are the later ones. */
  #release(): void {
    const { next } = this;
    const later = next?.extras?.awaitsName ? next.mailbox : undefined;
    if (later !== undefined) next!.mailbox = undefined;
    for (const run of this.waiting.splice(0)) run();
    while (later?.length && next!.alive) next!.post(later.shift());
  }
}

const keyOf = ({ creation, serial, id }: Pid): string => `${creation}.${serial}.${id}`;

export class NameHandovers {
  /** The references of the calls from other nodes that wait for a handover, unless they are cancelled. */
  readonly calls = new Set<Ref['key']>();
  readonly #system: ProcessSystem;
  readonly #byPid = new Map<string, Handover>();
  readonly #byName = new TermMap<Handover>();

  constructor(system: ProcessSystem) {
    this.#system = system;
  }

  /** @param pid - the holder that has just ended */
  begin(name: GlobalName, pid: Pid): Handover {
    const handover: Handover = new Handover(this.#system, name, pid, () => {
      this.#byPid.delete(keyOf(pid));
      if (this.#byName.get(name) === handover) this.#byName.delete(name);
    });
    this.#byPid.set(keyOf(pid), handover);
    this.#byName.set(name, handover);
    return handover;
  }

  from(to: Pid | Atom): Handover | undefined {
    return this.#byPid.size > 0 && to instanceof Pid ? this.#byPid.get(keyOf(to)) : undefined;
  }

  of(name: GlobalName): Handover | undefined {
    return this.#byName.size > 0 ? this.#byName.get(name) : undefined;
  }
}
