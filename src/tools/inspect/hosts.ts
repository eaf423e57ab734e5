/** Asks the hosts of an entity about its stored keys and indexes. */

import { addressOf } from '../../core/process/index.ts';
import { askAny, askHost, checkKey, snapshotsAt } from '../../durable/entity/operations/ask-hosts.ts';
import { noHost } from '../../durable/entity/operations/entity-view.ts';
import type { Inspector } from './index.ts';

export type {
  Entry,
  EntryPage,
  IndexPage,
  IndexQuery,
  ListId,
  StoredKey,
} from '../../durable/entity/operations/key-view/index.ts';

/** A question for `KeyView`, about an entity or the address of a key: `order/42`, or a singleton's name. */
export type Question = readonly [
  about: { readonly entity: string } | string,
  fn: 'storedKey' | 'keyEntries' | 'keyDocument' | 'indexes' | 'indexedKeys',
  ...args: unknown[],
];

export async function askStored<T>(
  inspector: Inspector,
  peer: string,
  ...[about, fn, ...args]: Question
): Promise<T> {
  const { entity, key } = typeof about === 'string' ? addressOf(about) : { ...about, key: undefined };
  const answers = await snapshotsAt(inspector, peer);
  const hosts = answers.filter(({ answer }) => Object.hasOwn(answer?.hosted ?? {}, entity));
  if (hosts.length === 0) {
    const silent = answers.find(({ error }) => error !== undefined);
    throw new Error(silent ? `${silent.node} cannot be asked: ${silent.error}` : noHost(entity));
  }
  if (key !== undefined) checkKey(entity, key, hosts[0]!.answer!.hosted[entity]!.isSingleton);
  const all = [entity, ...(key === undefined ? [] : [key]), ...args];
  const answer = await askAny(
    hosts.map(({ node }) => node),
    (host) => askHost<{ value: T } | { failure: string }>(inspector, host, fn, all),
  );
  if ('failure' in answer) throw new Error(answer.failure);
  return answer.value;
}
