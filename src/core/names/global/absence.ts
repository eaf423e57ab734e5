/** What a visible node without global names runs instead of the name server. */
import { actor } from '../../actor/actor.ts';
import { type AnyActor, GEN_CAST, NodeUp } from '../../process/index.ts';
import { tuple } from '../../term/tuple.ts';
import { inSync } from './messages.ts';
import { type Net, nameServerOf } from './net.ts';

/** The name is not `global_name_server`, or other nodes would treat this process as a name server. */
export const GLOBAL_ABSENCE = 'global_absence';

/**
 * Only sends `in_sync` to the other nodes. Without this message, `global:sync/0` on an Erlang node would wait
 * for this node without end.
 *
 * @see OTP, global.erl, sync_loop/2
 */
export function absentNameServer(net: Net): AnyActor {
  return actor(GLOBAL_ABSENCE, (self) => {
    const greet = (node: string): void => {
      self.send(nameServerOf(node), tuple(GEN_CAST, inSync(self.node, false)));
    };
    self.onMessage((message) => {
      if (message instanceof NodeUp) greet(message.node);
    });
    self.monitorNodes(true, { nodeType: 'visible' });
    for (const node of net.visible()) greet(node);
    return {};
  });
}
