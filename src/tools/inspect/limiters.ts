/** Lists the keys of limiters, and pauses or resumes one, for the command line and the dashboard. */

import { messageOf } from '../../core/errors.ts';
import { askAny, askHost, checkKey, snapshotsAt } from '../../durable/entity/operations/ask-hosts.ts';
import {
  byUrgency,
  type LimiterLoad,
  type LimitersHere,
  noHost,
} from '../../durable/entity/operations/entity-view.ts';
import { unescaped } from '../../durable/entity/operations/escapes.ts';
import { addressOf, callKey } from './actions.ts';
import type { Inspector } from './index.ts';

export type { LimiterLoad };

export interface LimiterList {
  /** Paused keys come first, then the longest queues. */
  readonly limiters: readonly LimiterLoad[];
  /** How many keys have a process, including those beyond the limit. */
  readonly total: number;
  /** Keys that were in use earlier, as far as the limit has room for them. */
  readonly idle: readonly LimiterLoad[];
  /** All limiters of the cluster. */
  readonly names: readonly string[];
  /** Hosts whose limiters are missing. */
  readonly failed: readonly { readonly node: string; readonly error: string }[];
}

/** @param only - the name of a limiter, the address of one key, or empty for all */
export const limitersOn = (inspector: Inspector, host: string, only: string, limit: number) =>
  askHost<LimitersHere>(inspector, host, 'limiters', [only, limit]);

/** @param peer - any Beamish node of the cluster */
export async function listLimiters(
  inspector: Inspector,
  peer: string,
  only: string,
  limit: number,
): Promise<LimiterList> {
  const answers = await snapshotsAt(inspector, peer);
  const failed = answers.flatMap(({ node, error }) => (error === undefined ? [] : { node, error }));
  const hosts = answers.filter(({ answer }) =>
    Object.values(answer?.hosted ?? {}).some((one) => one.hasState),
  );
  const ask = (node: string) =>
    limitersOn(inspector, node, only, limit).catch(
      (error) => void failed.push({ node, error: messageOf(error) }),
    );
  const lists = (await Promise.all(hosts.map(({ node }) => ask(node)))).flatMap((list) => list ?? []);
  const names = [...new Set(lists.flatMap(({ names }) => names))].sort();
  if (only !== '' && failed.length === 0) checkName(addressOf(only).entity, names);
  const loads = lists.flatMap(({ loads }) => loads).sort(byUrgency);
  const idle = lists.flatMap(({ idle = [] }) => idle).sort(byUrgency);
  return {
    limiters: loads.slice(0, limit),
    total: lists.reduce((sum, { total }) => sum + total, 0),
    idle: idle.slice(0, Math.max(0, limit - loads.length)),
    names,
    failed,
  };
}

function checkName(name: string, names: readonly string[]): void {
  if (!names.includes(name))
    throw new Error(`${name} is not a limiter; limiters: ${names.join(', ') || 'none'}`);
}

/**
 * Resolves when the change is durable.
 * @param address - `model/acme`. For a pause, the key need not exist yet
 * @throws Error if `resume` finds no pause, for example because of a typo in the key
 */
export async function switchLimiter(
  inspector: Inspector,
  peer: string,
  address: string,
  method: 'pause' | 'resume',
): Promise<void> {
  const { entity, key } = addressOf(address);
  checkKey(entity, key, false);
  const hosts = (await snapshotsAt(inspector, peer))
    .filter(({ answer }) => Object.hasOwn(answer?.hosted ?? {}, entity))
    .map(({ node }) => node);
  if (hosts.length === 0) throw new Error(noHost(entity));
  // Another entity may have a method with the same name. The question also connects to the host.
  const check = async (host: string) => checkName(entity, (await limitersOn(inspector, host, '', 0)).names);
  await askAny(hosts, check);
  if ((await callKey(inspector, unescaped(address), method, [])) === false)
    throw new Error(`${address} is not paused. \`beamish limiters ${entity}\` lists the paused keys first`);
}
