/** Storage backends for tests that need no node. */

import { CopyKeeper, holderOf } from '../../../src/durable/storage/backends/copies/keeper.ts';
import { withAbilities } from '../../../src/durable/storage/contract/abilities.ts';
import { StateCodec } from '../../../src/durable/storage/formats/state-codec.ts';
import { FencedError, type SaveDetails, type Storage } from '../../../src/index.ts';

/** A user's backend, which has only the five required functions, and stores JSON. */
export function jsonStorage(): Storage {
  const rows = new Map<string, { readonly json: string } & SaveDetails>();
  const tokens = new Map<string, unknown>();
  const check = (key: string, token: unknown): void => {
    if (tokens.get(key) !== token) throw new FencedError(key);
  };
  return {
    open: async (key) => {
      const [row, token] = [rows.get(key), {}];
      tokens.set(key, token);
      return { state: row && JSON.parse(row.json), token };
    },
    save: async (key, state, token, { shard, alarm }) => {
      check(key, token);
      rows.set(key, { json: JSON.stringify(state), shard, alarm });
    },
    remove: async (key, token) => {
      check(key, token);
      rows.delete(key);
      tokens.delete(key);
    },
    due: async (wanted, until) =>
      [...rows].flatMap(([key, { shard, alarm = until }]) =>
        shard === wanted && alarm < until ? [key] : [],
      ),
    keys: async (name) =>
      [...rows.keys()].flatMap((key) => (key.startsWith(`${name}/`) ? [key.slice(name.length + 1)] : [])),
  };
}

/**
 * The parts of `copies()` on connected nodes.
 * @param onCall - sees each request before it arrives, and may delay or fail it
 */
export function copyKeepers(
  names: readonly string[],
  onCall: (to: string, method: string, args: readonly unknown[]) => unknown = () => {},
): CopyKeeper[] {
  const keepers = names.map((node): CopyKeeper => {
    const others = names.filter((name) => name !== node);
    return new CopyKeeper({
      codec: new StateCodec(),
      clock: {
        wallMs: Date.now,
        nowMs: () => performance.now(),
        setTimeout: (fn, ms) => setTimeout(fn, ms),
        clearTimeout: (handle) => clearTimeout(handle as NodeJS.Timeout),
        setImmediate: (fn) => void setImmediate(fn),
      },
      node,
      creation: 1,
      isHost: true,
      setupMs: 7_000,
      connected: () => others,
      hosts: () => others.map((other) => holderOf(other, 1)),
      heardLately: () => others,
      isAnyUnknown: () => false,
      hasLease: () => true,
      hasJoined: () => true,
      call: async (to, method, args) => {
        await onCall(to, method, args);
        return structuredClone(keepers[names.indexOf(to)]!.answer(method, structuredClone(args)));
      },
    });
  });
  return keepers;
}

/** Each call of the result returns `copies(2)` on the next of these nodes. */
export function copiesInTurn(keepers: readonly CopyKeeper[]): () => Storage {
  let turn = -1;
  return () => {
    turn += 1;
    return withAbilities(keepers[turn % keepers.length]!.storage(2, undefined), { appends: true });
  };
}
