/** Who is here: a user counts as present while a stream of that user is open. */
import { inspect } from 'node:util';
import { Follower, RESUMES, type Resumable } from '../../process/streams/index.ts';

/** The users that follow one key of an entity now. Made by `self.presence()`. */
export interface Presence<User> {
  /**
   * Returns a stream of the list of users: the present list, and the new one after each change. Return it
   * from a method. The user is in the list while the caller reads the stream, also after the key has moved.
   */
  enter(user: User): AsyncIterableIterator<User[]>;
  /** Returns the users, in the order in which they came. Equal users, such as two tabs, count once. */
  list(): User[];
}

export class Visitors<User> implements Presence<User> {
  readonly address: string;
  /** Grows with each change of the list. */
  version = 0;
  readonly #users = new Map<string, { readonly user: User; readonly visits: Set<Visit<User>> }>();

  constructor(address: string) {
    this.address = address;
  }

  enter(user: User): AsyncIterableIterator<User[]> {
    return new Visit(this, user);
  }

  list(): User[] {
    return Array.from(this.#users.values(), ({ user }) => user);
  }

  add(visit: Visit<User>): void {
    const known = this.#users.get(visit.id);
    if (known !== undefined) known.visits.add(visit);
    else {
      this.#users.set(visit.id, { user: visit.user, visits: new Set([visit]) });
      this.#changed();
    }
  }

  remove(visit: Visit<User>): void {
    const visits = this.#users.get(visit.id)?.visits;
    if (visits?.delete(visit) !== true || visits.size > 0) return;
    this.#users.delete(visit.id);
    this.#changed();
  }

  #changed(): void {
    this.version += 1;
    for (const { visits } of this.#users.values()) for (const visit of visits) visit.wake();
  }
}

class Visit<User> extends Follower<User[]> implements Resumable {
  readonly [RESUMES]: string;
  readonly user: User;
  /** The same text for equal users. */
  readonly id: string;
  readonly #visitors: Visitors<User>;
  /** The version of the last list that it has given. */
  #version: number | undefined;

  constructor(visitors: Visitors<User>, user: User) {
    super();
    this[RESUMES] = visitors.address;
    this.user = user;
    this.id = inspect(user, { depth: null, sorted: true, maxStringLength: null, maxArrayLength: null });
    this.#visitors = visitors;
  }

  protected take(): IteratorResult<User[]> | undefined {
    const visitors = this.#visitors;
    if (this.#version === undefined) visitors.add(this);
    if (this.#version === visitors.version) return undefined;
    this.#version = visitors.version;
    return { value: visitors.list() };
  }

  protected closed(): void {
    this.#visitors.remove(this);
  }
}
