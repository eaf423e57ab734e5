/**
 * The storage `copies()`, which keeps states in the memory of several nodes. The user's object holds no
 * states. Each node has a *keeper* (`keeper.ts`), passes it to `onNode`, and gets a storage of its own
 * (`client.ts`).
 *
 * - Only hosts keep copies. Lists of hosts and *holders* (the hosts that have a copy) name one start of each
 *   node, as `holderOf` does. `CopyLinks.call` takes plain node names.
 * - A *copy* is the result of one save of a key. Its `includes` is a version vector, which tells from which
 *   copies it was made. A *removal* is a copy that says that the key does not exist.
 * - An *opening* identifies one call of `open`, and is the fencing token: later calls have higher openings.
 *
 * **Open.** When the process of a key starts, it calls `open`, which asks all connected nodes. Each node
 * returns its copies, and promises to refuse saves with earlier openings. So the process finds every state
 * whose `save` has resolved. After a network partition it may find several, and merges them.
 *
 * **Save.** The copy goes to as many hosts as are `wanted`, and other nodes are told to drop older copies.
 *
 * **Join, leave, crash.** When the set of hosts changes, `tick` restores the number of copies. A node that
 * stops first hands its copies to others, in `leave`.
 *
 * There are two kinds of removal. `exists(bytes)` is false for both, and `bytes === undefined` tests only for
 * the first:
 *
 * | Made by | Its bytes | What follows |
 * |---|---|---|
 * | `remove` | undefined | `open` gets no value from it. It is not restored, and is forgotten later |
 * | `save` | a journal with only receipts or an outbox | It is opened, restored and kept like a state |
 *
 * The second kind has an alarm at the expiry of its last receipt. The key's host then calls `remove`.
 */

import { checkInteger } from '../../../../core/checks.ts';
import { OptionsError } from '../../../../core/errors.ts';
import { type Keeper, withAbilities } from '../../contract/abilities.ts';
import type { AppendingStorage } from '../../contract/appending.ts';
import type { Storage } from '../../index.ts';
import { COPIES_ARE_READ_ONLY, copiesReader } from './reader.ts';

interface OnNode {
  readonly keeper: Keeper;
  readonly storage: AppendingStorage;
}

/**
 * Keeps each saved state in the memory of several nodes: the node that runs the key, and other nodes that
 * host entities. It needs no disk and no server. `save` resolves when `count` nodes have the state, or all
 * nodes if fewer are connected.
 *
 * ```ts
 * import { copies, entity, startNode } from 'beamish';
 *
 * const Cart = entity('cart', { state: { items: [] as string[] } }, (self) => ({
 *   add: (item: string) => self.state.items.push(item),
 * }));
 *
 * const node = await startNode({ entities: [Cart], storage: copies(2) });
 * console.log(await node.client(Cart('ada')).add('tea')); // 1
 * await node.stop();
 * ```
 *
 * A saved state survives as long as one of its nodes does. When a node is lost, stops or joins, the other
 * nodes restore the number of copies. That takes about a second, and longer for many keys. So `copies(2)`
 * survives the loss of one node, and after that time the loss of a second node. The states are gone when all
 * nodes stop. A key with its feeds and idempotency keys must fit into one message.
 *
 * During a network partition, each side has and lists only the states that its nodes keep, also without a
 * quorum. Frozen hosts count as the other side. When both sides have saved the same key, `merge` gets both
 * states. Without `merge`, the state of the process that started last is kept. After its start or a pause, a
 * host lists keys only when it expects no further host, which can take 15 seconds if one is cut off. If
 * `entityKeys()` or `entityStates()` has waited 50 seconds, it fails with a `CallTimeoutError`. A host that
 * was alone before its pause lists at once, without the keys of a new host that is not connected yet.
 *
 * A host that returns from a partition or a pause deletes its copies of the keys that were removed meanwhile.
 * It can bring such a key back if it still runs the key's process, if it was away for over an hour, or if all
 * nodes that saw the removal have stopped.
 *
 * You can call the methods of the storage itself, such as `keys`, while a node that hosts the entity runs in
 * this OS process.
 *
 * @param count - the number of nodes that have each state. @default 2
 * @throws OptionsError if `count` is not an integer from 1 to 100
 */
export function copies(count = 2): Storage {
  checkInteger('count', count, 1, 100);
  // The nodes of this OS process that use the storage, in the order of their start. They are kept by name, so
  // that a restart replaces a simulated node that has crashed without closing its storage.
  const nodes = new Map<string, OnNode>();
  // Direct calls of the storage go through the node that started last.
  const newestNode = async (): Promise<OnNode> => {
    const last = [...nodes.values()].at(-1);
    if (last !== undefined) return last;
    throw new OptionsError(
      'storage',
      'copies() keeps states on nodes: first start a node that hosts the entity in this OS process',
    );
  };
  const storage: AppendingStorage = {
    open: async (...args) => (await newestNode()).storage.open(...args),
    save: async (...args) => (await newestNode()).storage.save(...args),
    remove: async (...args) => (await newestNode()).storage.remove(...args),
    due: async (...args) => (await newestNode()).storage.due(...args),
    keys: async (name) => (await newestNode()).storage.keys(name),
  };
  const reader = copiesReader((...request) => newestNode().then(({ keeper }) => keeper.askHosts(...request)));
  return withAbilities(storage, {
    onNode: (keeper, merge) => {
      const own = keeper.storage(count, merge);
      // `set` alone would leave a restarted node at its old position, and it must be the last.
      nodes.delete(keeper.node);
      nodes.set(keeper.node, { keeper, storage: own });
      const close = async (): Promise<void> => {
        // A restart with the same name may have replaced this entry.
        if (nodes.get(keeper.node)?.keeper === keeper) nodes.delete(keeper.node);
        keeper.stop();
      };
      return { ...own, close };
    },
    appends: true,
    inspection: { reader: () => reader, whyReadOnly: COPIES_ARE_READ_ONLY },
  });
}
