/** What global names need from `cluster/`. */
import type { Watch } from '../../cluster/index.ts';
import { At } from '../../process/index.ts';
import { atom } from '../../term/atom.ts';
import { GLOBAL_NAME_SERVER } from './messages.ts';

export interface Net {
  /** @param asksMapper - false: use the address from discovery, if there is one. @default true */
  connect(node: string, asksMapper?: boolean): Promise<void>;
  /** Tries once to connect again. Rejects if the program of either node has called `disconnect()`. */
  repair(node: string): Promise<void>;
  /** @param comesBack - whether both nodes repair the connection, and keep each other's names and locks */
  disconnect(node: string, comesBack: boolean): void;
  isConnected(node: string): boolean;
  isBeamish(node: string): boolean;
  /** Connected nodes that are not hidden. */
  visible(): readonly string[];
  readonly watch: Watch;
}

export const nameServerOf = (node: string): At => new At(node, atom(GLOBAL_NAME_SERVER));
