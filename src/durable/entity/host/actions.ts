/** Gives each action of the machines (`driver.ts`) to the part of the host that carries it out. */
import { tooFew } from '../operations/entity-view.ts';
import type { HostCore } from './core.ts';
import type { Action } from './driver.ts';
import type { Messenger } from './messenger.ts';
import type { Departure } from './moves/departure.ts';
import type { Transfers } from './moves/transfers.ts';
import type { Router } from './routing/router.ts';

interface Parts {
  readonly core: HostCore;
  readonly messenger: Messenger;
  readonly transfers: Transfers;
  readonly router: Router;
  readonly departure: Departure;
}

/** Must not wait or throw, or the later actions of the step are late or lost. It may call `core.step`. */
export function perform({ core, messenger, transfers, router, departure }: Parts, action: Action): void {
  const { system, options, hosted, routes, moves, peers } = core;
  const { clock, logger } = system;
  switch (action.type) {
    case 'key':
      hosted.get(action.entity)!.perform(action.key, action.action);
      break;
    case 'states lost':
      hosted.get(action.entity)!.handoff.reportLost(action.from, action.keys);
      break;
    case 'beat':
      messenger.beat(action.beat, action.to);
      break;
    case 'declare':
      for (const node of action.to) peers.cast(node, 'declare', [system.node, action.state, options.port()]);
      break;
    case 'report now':
      for (const node of action.to) peers.cast(node, 'reportNow', []);
      break;
    case 'probe': {
      const { node, creation, port, mayBeForeign } = action;
      void options.isGone(node, port).then((hasEnded) => {
        if (hasEnded || !mayBeForeign) core.step({ type: 'probed', node, creation, hasEnded });
      });
      break;
    }
    case 'renew connection':
      options.renewConnection(action.node);
      break;
    case 'close connection':
      options.closeConnection(action.node);
      break;
    case 'send report':
      void messenger.report(action);
      break;
    case 'answer':
      messenger.answer(action.id, action.reply);
      break;
    case 'settle':
      clock.clearTimeout(core.settling);
      core.settling = clock.setTimeout(() => core.step({ type: 'report all' }), action.afterMs);
      break;
    case 'got': {
      const { entity, shards } = action;
      // A singleton always runs. The search for alarms tells which other keys restart.
      const keys = hosted.get(entity)!.definition.isSingleton ? [''] : [];
      // Shards that have had no owner have not moved.
      for (const [lostNode, lost] of Map.groupBy(shards, (one) => routes.lastOwnerOf(entity, one)))
        if (lostNode && lostNode !== system.node)
          moves.took(entity, { from: undefined, lostNode }, lost, keys);
      hosted.get(entity)!.took(shards);
      break;
    }
    case 'renew':
      hosted.get(action.entity)!.leases!.renew(action.renewal);
      break;
    case 'wake':
      hosted.get(action.entity)!.leases!.wake();
      break;
    case 'claimed':
      hosted.get(action.entity)!.claimed(action.shards);
      break;
    case 'run ends':
      hosted.get(action.entity)!.runEnds();
      break;
    case 'stop processes':
      // The driver has already turned this action into orders for the processes.
      hosted.get(action.entity)!.alarms.times.clear();
      break;
    case 'too few': {
      const { entity } = action;
      const { members = 0 } = hosted.get(entity)!.definition.options;
      const line = `${entity} does not run here: ${tooFew(members)}. A host that has restarted may count only after 11 s`;
      logger.report('QUORUM_MISSING', line, { per: entity });
      break;
    }
    case 'order moves':
      void transfers.give(action.orders).then((hasMoved) => {
        departure.checkLeft();
        core.step({ type: 'moves over', hasMoved });
      });
      break;
    case 'check end':
      departure.checkLeft();
      break;
    case 'table':
      routes.load(action.table);
      break;
    case 'drop owner':
      routes.drop(action.node);
      break;
    case 'retry messages':
      router.ownersChanged();
      break;
    case 'coordinator':
      logger.info('process', `${action.name} now decides on which nodes entities run`);
      break;
    case 'give':
    case 'taken':
    case 'lease':
    case 'evicted':
    case 'check states':
      // `Transfers` and the driver use these actions.
      break;
    default:
      action satisfies never;
  }
}
