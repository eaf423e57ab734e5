/**
 * The process that answers the requests of other nodes, which `protocol.ts` lists. It handles one request at
 * a time, and heartbeats must not wait. So defer each reply that needs the storage.
 */
import { actor } from '../../../core/actor/actor.ts';
import { type AnyActor, asService } from '../../../core/process/index.ts';
import type { Pid } from '../../../core/term/identifiers.ts';
import { type Envelope, ONLY_IF_STORED } from '../../storage/formats/envelope.ts';
import type { EntityView } from '../operations/entity-view.ts';
import type { Search } from '../operations/search/index.ts';
import type { PeerState } from '../placement/peer-states.ts';
import type { TableData } from '../placement/reports.ts';
import type { HostCore } from './core.ts';
import type { Transfer } from './driver.ts';
import type { Messenger } from './messenger.ts';
import type { Transfers } from './moves/transfers.ts';
import { checkingArguments, ENTITIES } from './protocol.ts';
import type { Deadlocks } from './routing/deadlocks.ts';
import type { Siblings } from './sharing/siblings.ts';
import type { MarkOperation } from './sharing/storage-marks.ts';

interface Parts {
  readonly core: HostCore;
  readonly messenger: Messenger;
  readonly transfers: Transfers;
  readonly siblings: Siblings;
  readonly deadlocks: Deadlocks;
  readonly view: EntityView;
  readonly search: Search;
}

export function serviceOf(parts: Parts): AnyActor {
  const { core, messenger, transfers, siblings, deadlocks, view, search } = parts;
  const { hosted, routes, moves, copies } = core;
  const service = actor(ENTITIES, (self) => {
    // Nobody would repeat a refused request, so the heap guard must let these pass.
    core.system.lookup(self.pid)!.extra.replicates = true;
    return checkingArguments({
      ...view.methods(self),
      ...messenger.methods(self),
      declare: (node: string, state: PeerState, port?: number) => {
        core.step({ type: 'declared', node, state, port });
        core.storageHold.judge();
      },
      reportNow: (invitation?: 'share') => {
        if (invitation === 'share') siblings.share();
        core.step({ type: 'report' });
      },
      take: (transfer: Transfer) => transfers.take(transfer),
      // Must take effect at once, because the sender takes the answer to its next `willSend` as the receipt.
      state: (
        from: string,
        entity: string,
        key: string,
        envelope: Envelope | undefined,
        onlyIfStored = false,
        isRepeated = false,
      ) => {
        moves.arrived(entity, from);
        hosted.get(entity)?.handoff.arrived(from, key, onlyIfStored ? ONLY_IF_STORED : envelope, isRepeated);
      },
      willSend: (to: string, entity: string, keys: readonly string[]) =>
        keys.map((key) => hosted.get(entity)?.keys.machines.get(key)?.sends(to) ?? 'none'),
      waits: (path: readonly string[], to: string) => deadlocks.follow(path, to),
      deadlock: (path: readonly string[]) => deadlocks.found(path),
      mark: (operation: MarkOperation, entity: string, id: string, host: string) => {
        const reply = self.deferReply();
        core.storageCheck.mark(operation, entity, id, host).then(reply.reply, reply.fail);
        return reply;
      },
      followStamps: (follower: Pid) => core.stamps.addFollower(follower),
      stamped: (host: string, entities: readonly string[], stamp: string) => {
        if (!core.storageCheck.doubts(host)) core.stamps.learn(host, entities, stamp);
      },
      peek: (entity: string, key: string, parts: boolean | 'whole') => {
        const reply = self.deferReply();
        search.scan.peek(entity, key, parts).then(reply.reply, reply.fail);
        return reply;
      },
      wallMs: () => core.system.clock.wallMs(),
      whereis: (entity: string, key: string) => hosted.get(entity)?.processOf(key)?.pid,
      left: (node: string, table: TableData) => {
        core.step({ type: 'left', node, hasShards: !routes.replace(node, table) });
        return true;
      },
      copies: (method: never, args: readonly unknown[]) => copies.answer(method, args),
    });
  });
  return asService(service);
}
