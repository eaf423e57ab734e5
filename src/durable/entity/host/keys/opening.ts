/**
 * How the process of a key begins, if it has a storage or may get a state: it waits for its lease and its
 * turn at the storage, loads the state, and runs the user's setup. An order to leave may come at each wait.
 */
import { EncodeError, FencedError, messageOf } from '../../../../core/errors.ts';
import { asStorageWait, canSendKey, reasonOf } from '../../../../core/process/index.ts';
import type { Envelope } from '../../../storage/formats/envelope.ts';
import type { HostedKey } from './key-host.ts';

export async function openKey(key: HostedKey): Promise<void> {
  if (key.host.copiesStates && !canSendKey(key.system, key.key))
    throw new EncodeError(
      'copies() cannot send a key with half of a surrogate pair to a node that reads only UTF-8; use toWellFormed() of it',
      'key',
    );
  const states = await awaitOpening(key);
  if (states === undefined) return;
  const exists = await asStorageWait(key.process, key.state.load(states)).catch((error: unknown) =>
    notLoaded(key, error),
  );
  if (exists === undefined) return;
  // This must come before the setup, which may call a key that waits in the start queue.
  key.host.starts.opened(key.definition.name, key);
  if (key.host.leases !== undefined) key.step({ type: 'read' });
  if (exists) await key.state.begin();
  // The key was removed. Its setup must not create it again, unless a message asks for the key.
  else if (key.order === undefined) key.leave('removed');
  // The setup has added its feeds and tasks.
  key.state.weigh?.();
  key.step({ type: 'opened' });
}

/** Returns false if the process leaves and passes its calls on, and undefined if it has ended. */
function notLoaded(key: HostedKey, error: unknown): false | undefined {
  if (key.host.leases === undefined) throw error;
  if (error instanceof FencedError && key.order === 'fenced') return false;
  if (!key.host.leases.isOfDatabase(error)) throw error;
  key.host.notLoaded();
  // Thousands of keys may get this error.
  key.report('KEY_LOAD_FAILED', `${key.fullKey} cannot start: ${messageOf(error)}`);
  key.system.end(key.process, reasonOf(error), error);
  return undefined;
}

/** Returns the states of earlier processes, or undefined if this process must leave before it has opened. */
async function awaitOpening(key: HostedKey): Promise<readonly Envelope[] | undefined> {
  while (key.process.alive) {
    if (key.states === undefined && key.machine.phase !== 'leaving') await key.awaitLease();
    const states = key.states;
    key.states = undefined;
    const turn = states && key.turn();
    if (turn === undefined) return states;
    await asStorageWait(key.process, turn);
    if (key.process.alive && key.host.mayOpen(key.key) && key.order === undefined) return states;
    key.step({ type: 'not opened', states: states! });
  }
  return undefined;
}
