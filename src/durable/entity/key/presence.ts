/**
 * `self.presence()`: a user counts as present while a stream of that user is open. `Visitors` has the list,
 * and each stream is a `Visit`. A reader gets whole lists, or after `giveChanges` the differences between two
 * `Roster`s. A relay (`core/process/streams/`) serves all browsers of one node: it reads one `Changes`
 * stream for all of them, and calls only `pass` on their visits.
 */
import { createHash } from 'node:crypto';
import { inspect, isDeepStrictEqual } from 'node:util';
import {
  Follower,
  type ListChange,
  RESUMES,
  type Resumable,
  type Shareable,
  type UsersChange,
} from '../../../core/process/streams/index.ts';
import { copyOf } from '../../../core/term/copy.ts';

/** The users that follow one key of an entity now. Made by `self.presence()`. */
export interface Presence<User> {
  /**
   * Returns a stream of the list of users: the present list, and the new one after each change. Return it
   * from a method. The user is in the list while the caller reads the stream, also after the key has moved.
   *
   * The user of a closed tab or a killed server leaves at once, that of a silent browser within
   * `netTickTime`, and that of a silent server when the other nodes detect it. Browsers do not see later
   * changes to a user object. Only the changes of the list are sent. So the reader gets a new array each
   * time, which shares its unchanged users with the previous array. Copy a user before you change it.
   */
  enter(user: User): AsyncIterableIterator<User[]>;
  /** Returns the users, in the order in which they came. Equal users, such as two tabs, count once. */
  list(): User[];
}

/** Of an entity with `state`, whose `self.latest()` may read the list. */
export interface Viewing {
  readonly views?: { readonly selecting: object | undefined; refresh(): void } | undefined;
}

/** A user as readers have got it. When the user object has changed, a new one takes its place. */
interface Listed<User> {
  readonly user: User;
  readonly copy: User;
}

interface Visitor<User> {
  readonly user: User;
  readonly visits: Set<Visit<User>>;
  listed?: Listed<User>;
}

/** One version of the list, for readers that take changes. They share the work of comparing. */
class Roster<User> {
  readonly #users: Listed<User>[] = [];
  /** By the version that they build on. */
  readonly #changes = new WeakMap<Roster<User>, ListChange<User>>();

  constructor(visitors: Iterable<Visitor<User>>) {
    for (const visitor of visitors) {
      const { user } = visitor;
      if (visitor.listed === undefined || !isDeepStrictEqual(user, visitor.listed.copy))
        visitor.listed = { user, copy: copyOf(user) };
      this.#users.push(visitor.listed);
    }
  }

  changeSince(older: Roster<User>): ListChange<User> {
    return this.#changes.getOrInsertComputed(older, () => {
      const left: number[] = [];
      let kept = 0;
      older.#users.forEach((listed, at) => {
        if (listed === this.#users[kept]) kept += 1;
        else left.push(at);
      });
      return { left, came: this.#users.slice(kept).map(({ user }) => user) };
    });
  }
}

export class Visitors<User> implements Presence<User> {
  readonly address: string;
  /** Grows with each change of the list. */
  version = 0;
  readonly relays = new Set<Changes<User>>();
  readonly #users = new Map<string, Visitor<User>>();
  readonly #key: Viewing;
  #isViewed = false;
  #roster: Roster<User> | undefined;

  constructor(address: string, key: Viewing = {}) {
    this.address = address;
    this.#key = key;
  }

  enter(user: User): AsyncIterableIterator<User[]> {
    // Only the link of a reader asks for changes, and it makes lists of them.
    return new Visit(this, user) as AsyncIterableIterator<User[]>;
  }

  list(): User[] {
    this.#isViewed ||= this.#key.views?.selecting !== undefined;
    return Array.from(this.#users.values(), ({ user }) => user);
  }

  get roster(): Roster<User> {
    this.#roster ??= new Roster(this.#users.values());
    return this.#roster;
  }

  changes(): Changes<User> {
    const changes = new Changes(this);
    for (const [id, { user }] of this.#users) changes.came(id, user);
    this.relays.add(changes);
    return changes;
  }

  add(visit: Visit<User>): void {
    const known = this.#users.get(visit.userId);
    if (known !== undefined) known.visits.add(visit);
    else {
      this.#users.set(visit.userId, { user: visit.user, visits: new Set([visit]) });
      for (const changes of this.relays) changes.came(visit.userId, visit.user);
      this.#changed();
    }
  }

  remove(visit: Visit<User>): void {
    const visits = this.#users.get(visit.userId)?.visits;
    if (visits?.delete(visit) !== true || visits.size > 0) return;
    this.#users.delete(visit.userId);
    for (const changes of this.relays) changes.left(visit.userId);
    this.#changed();
  }

  #changed(): void {
    this.version += 1;
    this.#roster = undefined;
    if (this.#isViewed) this.#key.views!.refresh();
    for (const { visits } of this.#users.values()) for (const visit of visits) visit.wake();
  }
}

class Visit<User> extends Follower<User[] | ListChange<User>> implements Resumable, Shareable {
  readonly [RESUMES]: string;
  readonly user: User;
  /** The same text for equal users. */
  readonly userId: string;
  readonly origin: Visitors<User>;
  /** The version of the last list that it has given. */
  #version: number | undefined;
  #givesChanges = false;
  /** The last list that it has given since `giveChanges`. */
  #roster: Roster<User> | undefined;

  constructor(visitors: Visitors<User>, user: User) {
    super();
    this[RESUMES] = visitors.address;
    this.user = user;
    const text = inspect(user, { depth: null, sorted: true, maxStringLength: null, maxArrayLength: null });
    this.userId = createHash('sha256').update(text).digest().toString('base64', 0, 12);
    this.origin = visitors;
  }

  forRelay(): Changes<User> {
    return this.origin.changes();
  }

  giveChanges(): void {
    this.#givesChanges = true;
  }

  pass(): void {
    this.origin.add(this);
  }

  protected take(): IteratorResult<User[] | ListChange<User>> | undefined {
    const visitors = this.origin;
    if (this.#version === undefined) visitors.add(this);
    if (this.#version === visitors.version) return undefined;
    this.#version = visitors.version;
    const last = this.#roster;
    if (this.#givesChanges) this.#roster = visitors.roster;
    return { value: last === undefined ? visitors.list() : visitors.roster.changeSince(last) };
  }

  protected closed(): void {
    this.origin.remove(this);
  }
}

/** What a relay reads: first the whole list, and then all that has changed since its last read. */
class Changes<User> extends Follower<UsersChange> implements Resumable {
  readonly [RESUMES]: string;
  readonly #visitors: Visitors<User>;
  readonly #left = new Set<string>();
  readonly #came = new Map<string, User>();
  /** The parts of a change that could not be sent as a whole. */
  readonly #parts: UsersChange[] = [];

  constructor(visitors: Visitors<User>) {
    super();
    this[RESUMES] = visitors.address;
    this.#visitors = visitors;
  }

  came(id: string, user: User): void {
    this.#came.set(id, user);
    this.wake();
  }

  left(id: string): void {
    if (!this.#came.delete(id)) this.#left.add(id);
    this.wake();
  }

  /** Halves the change until the user that cannot be sent is found. */
  takeBack([left, came, isComplete]: UsersChange): void {
    const half = came.length >> 1;
    if (half === 0) this.#parts.unshift([left, came.map(([id]) => [id]), isComplete]);
    else this.#parts.unshift([left, came.slice(0, half), false], [[], came.slice(half), isComplete]);
  }

  protected take(): IteratorResult<UsersChange> | undefined {
    if (this.#parts.length > 0) return { value: this.#parts.shift()! };
    if (this.#left.size + this.#came.size === 0) return undefined;
    const value = [[...this.#left], [...this.#came], true] as const;
    this.#left.clear();
    this.#came.clear();
    return { value };
  }

  protected closed(): void {
    this.#visitors.relays.delete(this);
  }
}
