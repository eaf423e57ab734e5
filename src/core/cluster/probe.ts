/**
 * A probe is a second connection to an Erlang node, which finds out which cookie that node has. Meanwhile the
 * first connection waits in its handshake. The probe has a name of its own, is hidden, and ends with its
 * handshake.
 *
 * A handshake with an Erlang node must not fail. If that node wants the connection too, it waits for ours,
 * and its `global` does not try again: it reports a lost connection, and the whole cluster disconnects. A
 * failed probe disturbs nobody. So this node probes before it answers a challenge
 *
 * - if it has several cookies, and
 * - if the challenge looks like that of a Beamish node, as one in 256 does (`wire/handshake/digest.ts`).
 *
 * An attacker could use the answer to such a challenge to connect to a Beamish node. But only a peer that
 * answers our challenge with OTP's digest passes the probe. No Beamish node computes that for a stranger, and
 * an attacker for whom an Erlang node does so can connect without our answer. Over TLS, an attacker could
 * forward the encrypted probe to an Erlang node that would refuse him. So TLS must find the same peer on both
 * connections.
 */
import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { ConnectionError } from '../errors.ts';
import { hostOf } from '../node-name.ts';
import type { Stream } from '../platform/streams.ts';
import { delay, waitFor, within } from '../platform/wait.ts';
import { DistFlag } from '../wire/handshake/flags.ts';
import { isOtherCookie } from '../wire/handshake/handshake.ts';
import { Connection } from './connection.ts';
import { Cookies } from './cookies.ts';
import { type DialOptions, dial } from './dial.ts';
import type { PeerAddress } from './peer-addresses.ts';

/** A probe is repeated if its own challenge looks like ours (`retry`), or the peer still uses its name. */
const REPEATED: readonly string[] = ['retry', 'nok', 'alive'];
/**
 * The pauses before these repetitions. Erlang derives challenges from clocks and counters, so those in quick
 * succession often begin with the same byte.
 */
const REPEAT_MS: readonly number[] = [20, 20, 50, 100, 200, 500];

type Outcome = 'proven' | 'other cookie' | 'repeat' | 'failed';

/**
 * Resolves to undefined if the peer proves no cookie in time, for example because it allows only some names.
 * @param waiting - the connection whose handshake waits
 * @param address - of that connection. A new lookup could find another program
 */
export function probeCookie(
  waiting: Connection,
  address: PeerAddress,
  { settings, streams }: DialOptions,
): Promise<string | undefined> {
  const { clock, limits, cookies, telemetry } = settings;
  const addresses = { find: () => Promise.resolve(address) };
  let count = 0;
  const probeWith = (cookie: string, signal: AbortSignal): Promise<Outcome> => {
    const own = {
      ...settings,
      name: probeName(settings.name, ++count),
      flags: settings.flags & ~DistFlag.PUBLISHED,
      cookies: new Cookies([cookie]),
    };
    return probe(waiting, { settings: own, streams, addresses }, signal);
  };
  const find = async (signal: AbortSignal): Promise<string | undefined> => {
    for (const cookie of cookies.accepted(waiting.peerName)) {
      let outcome = await probeWith(cookie, signal);
      for (const pauseMs of REPEAT_MS) {
        if (outcome !== 'repeat') break;
        await delay(clock, pauseMs, signal);
        outcome = await probeWith(cookie, signal);
      }
      if (outcome !== 'other cookie') return outcome === 'proven' ? cookie : undefined;
    }
    return undefined;
  };
  telemetry.count('handshake.probed');
  const closed = new AbortController();
  void waiting.closed.then(() => closed.abort());
  // The peer does not wait for ever.
  const limit = { clock, timeoutMs: limits.setupMs / 2, late: () => new ConnectionError('no cookie found') };
  return within([closed.signal], find, limit).catch(() => undefined);
}

/**
 * The peer may not have noticed the end of the last probe yet, so the probes of one handshake are numbered.
 * The next handshake uses the same names again, because each name is an atom that the peer never frees.
 */
function probeName(nodeName: string, count: number): string {
  const id = createHash('sha256').update(nodeName).digest('hex').slice(0, 8);
  return `beamish_probe_${id}_${count}@${hostOf(nodeName)}`;
}

/** Rejects if no stream can be opened, or the signal is aborted. */
function probe(waiting: Connection, options: DialOptions, signal: AbortSignal): Promise<Outcome> {
  const name = waiting.peerName;
  return waitFor<Outcome>([signal], (resolve, reject) => {
    let connection: Connection | undefined;
    const opened = (stream: Stream, version: PeerAddress['version']): void => {
      connection = new Connection(
        options.settings,
        stream,
        { decide: () => 'nok', giveName: () => undefined, stillWanted: (decide) => decide(false) },
        {
          opened: () => {},
          up: ({ peer, tlsPeer }) => {
            // An attacker gets the proof of a Beamish node if he passes the probe on to one.
            const isErlang = peer.capabilities === undefined;
            resolve(isErlang && isDeepStrictEqual(tlsPeer, waiting.tlsPeer) ? 'proven' : 'failed');
          },
          drained: () => {},
          closed: (_, error, reason) =>
            resolve(REPEATED.includes(reason) ? 'repeat' : isOtherCookie(error) ? 'other cookie' : 'failed'),
        },
        { name, version },
      );
    };
    dial(name, options, { signal, answered: () => {}, late: reject, opened }).catch(reject);
    return () => connection?.close(undefined, 'abandoned');
  });
}
