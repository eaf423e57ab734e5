/**
 * Counts the answers of other nodes to a new node, so that a large cluster does not answer with a datagram
 * from each member. An answer is an ordinary heartbeat, which all members receive.
 */

/** One answer lets the new node find the cluster. The others make up for lost datagrams. */
const ENOUGH_ANSWERS = 3;

export class Answers {
  #heartbeats = 0;
  /** The latest senders, oldest first, each with the value of `#heartbeats` at its last heartbeat. */
  readonly #senders = new Map<string, number>();

  /** Notes a heartbeat of a member. Its copies for several groups and formats count as one answer. */
  heard(member: string): void {
    this.#senders.delete(member);
    this.#senders.set(member, ++this.#heartbeats);
    // One of the senders may be the new node itself.
    if (this.#senders.size > ENOUGH_ANSWERS + 1) this.#senders.delete(this.#senders.keys().next().value!);
  }

  /** Returns a function that tells whether enough members have answered `newNode` since this call. */
  watch(newNode: string): () => boolean {
    const before = this.#heartbeats;
    return () =>
      [...this.#senders].filter(([name, at]) => at > before && name !== newNode).length >= ENOUGH_ANSWERS;
  }
}
