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
 * an attacker for whom an Erlang node does so can connect without our answer.
 */
import { hostOf } from '../node-name.ts';
import type { Stream } from '../platform/streams.ts';
import { delay } from '../platform/wait.ts';
import { DistFlag } from '../wire/handshake/flags.ts';
import { isOtherCookie } from '../wire/handshake/handshake.ts';
import { Connection } from './connection.ts';
import { Cookies } from './cookies.ts';
import { type DialOptions, dial } from './dial.ts';
import type { PeerAddress } from './peer-addresses.ts';

/**
 * The pauses before a probe is repeated, because its own challenge looks like ours. Erlang derives challenges
 * from clocks and counters, so those in quick succession often begin with the same byte.
 */
const REPEAT_MS: readonly number[] = [20, 20, 50, 100, 200, 500];

type Outcome = 'proven' | 'other cookie' | 'retry' | 'failed';

/**
 * Resolves to undefined if the peer proves no cookie in time, for example because it allows only some names.
 * @param waiting - the connection whose handshake waits
 * @param address - of that connection. A new lookup could find another program
 */
export async function probeCookie(
  waiting: Connection,
  address: PeerAddress,
  options: DialOptions,
): Promise<string | undefined> {
  const { clock, limits, cookies, telemetry } = options.settings;
  const { peerName } = waiting;
  const abort = new AbortController();
  const { signal } = abort;
  // The peer does not wait for ever.
  const timer = clock.setTimeout(() => abort.abort(), limits.setupMs / 2);
  void waiting.closed.then(() => abort.abort());
  telemetry.count('handshake.probed');
  try {
    for (const cookie of cookies.accepted(peerName)) {
      let outcome = await probe(peerName, address, cookie, options, signal);
      for (const pauseMs of REPEAT_MS) {
        if (outcome !== 'retry') break;
        await delay(clock, pauseMs, signal);
        outcome = await probe(peerName, address, cookie, options, signal);
      }
      if (outcome !== 'other cookie') return outcome === 'proven' ? cookie : undefined;
    }
  } catch {
    // The time is over, or no stream could be opened.
  } finally {
    clock.clearTimeout(timer);
  }
  return undefined;
}

function probe(
  name: string,
  address: PeerAddress,
  cookie: string,
  { settings, streams }: DialOptions,
  signal: AbortSignal,
): Promise<Outcome> {
  const own = {
    ...settings,
    // The peer may not have noticed the end of the last probe yet, so each has another name.
    name: `beamish_probe_${settings.random.u32().toString(36)}@${hostOf(settings.name)}`,
    flags: settings.flags & ~DistFlag.PUBLISHED,
    cookies: new Cookies([cookie]),
  };
  return new Promise((resolve, reject) => {
    const opened = (stream: Stream): void => {
      const close = (): void => connection.close(undefined, 'abandoned');
      const connection: Connection = new Connection(
        own,
        stream,
        { decide: () => 'nok', giveName: () => undefined, stillWanted: (decide) => decide(false) },
        {
          opened: () => signal.addEventListener('abort', close),
          up: () => {
            // An attacker gets the proof of a Beamish node if he passes the probe on to one.
            resolve(connection.peer.capabilities === undefined ? 'proven' : 'failed');
            close();
          },
          drained: () => {},
          closed: (_, error, reason) => {
            signal.removeEventListener('abort', close);
            resolve(reason === 'retry' ? 'retry' : isOtherCookie(error) ? 'other cookie' : 'failed');
          },
        },
        { name, version: address.version },
      );
    };
    const addresses = { find: () => Promise.resolve(address) };
    dial(name, { settings, streams, addresses }, { signal, answered: () => {}, late: reject, opened }).catch(
      reject,
    );
  });
}
