/** The numbers of the Tasks view, as pairs of a title and a text. This file needs no browser. */
import { durationText } from '../../../durable/entity/operations/task-text.ts';
import type { LimiterLoad, TaskCounts } from '../dashboard/messages.ts';
import { countText, plural } from './text.ts';

export const taskFacts = ({ stuck, running, waiting }: TaskCounts) =>
  [
    ['Stuck', countText(stuck)],
    ['Running', countText(running)],
    ['Waiting', countText(waiting)],
  ] as const;

export const otherWorkText = ({ failingSends, heldBack, receipts }: TaskCounts): string =>
  [
    failingSends && plural(failingSends, 'failing send'),
    heldBack && `${plural(heldBack, 'send')} from SQL held back`,
    receipts && `receipts held for ${plural(receipts, 'sender')}`,
  ]
    .filter(Boolean)
    .join(', ');

export const limiterFacts = ({ waiters, permits, longestWaitMs, isPaused }: LimiterLoad) =>
  [
    ['Waiting steps', countText(waiters)],
    ['Running', countText(permits)],
    ['Oldest wait', waiters > 0 ? durationText(longestWaitMs) : '–'],
    ['Status', isPaused ? 'paused' : waiters + permits > 0 ? 'active' : 'idle'],
  ] as const;
