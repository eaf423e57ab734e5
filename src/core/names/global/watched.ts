/** What the name server's machine asks about other Beamish nodes. `cluster/watch.ts` explains the words. */
import type { Pid } from '../../term/identifiers.ts';
import type { Wait } from './patience.ts';

export interface Watched {
  isWatched(node: string): boolean;
  isAwaited(node: string): boolean;
  isDoubtful(node: string): boolean;
  isUninformed(node: string): boolean;
  isUnreached(node: string): boolean;
  /** Whether the name server ignores the node, because it is silent. */
  isCutOff(node: string): boolean;
  /** Whether the node, which may be this one, can lack names that other members have. */
  isIncomplete(node: string): boolean;
  /** Whether a node that this one has lost may still run, and change names on other members. */
  missesLiveNode(): boolean;
  beginWait(nodes: readonly string[]): Wait | undefined;
  /** Also finds the names of lost nodes: see `kept-names.ts`. */
  whereis(name: unknown): Pid | undefined;
}

const no = (): boolean => false;

/** With it, the machine treats all nodes as OTP does. */
export const NOBODY_WATCHED: Watched = {
  isWatched: no,
  isAwaited: no,
  isDoubtful: no,
  isUninformed: no,
  isUnreached: no,
  isCutOff: no,
  isIncomplete: no,
  missesLiveNode: no,
  beginWait: () => undefined,
  whereis: () => undefined,
};
