import { describe, expect, it } from 'vitest';
import * as xstate from 'xstate';
import { initialTransition, transition } from 'xstate';
import {
  BURST_AT_MS,
  type GossipMachineEvent,
  makeGossipMachine,
  reopenPauseMs,
} from '../../../src/core/discovery/gossip-machine.ts';

const gossipMachine = makeGossipMachine(xstate);

/** Describes actions as text: their names, `+id delay` for a timer that is started, and `-id` for one that is cancelled. */
function describeActions(actions: readonly { type: string; params?: unknown }[]): string[] {
  return actions.map((action) => {
    const params = action.params as { id?: string; delay?: number; sendId?: string } | undefined;
    if (action.type === 'xstate.raise')
      return `+${params?.id?.replace('xstate.after.', '')} ${params?.delay}`;
    if (action.type === 'xstate.cancel') return `-${params?.sendId?.replace('xstate.after.', '')}`;
    return action.type;
  });
}

/** Takes the machine through its states without running any action. `last` has the actions of the last step. */
class Walk {
  snapshot;
  last: string[];

  constructor() {
    const [snapshot, actions] = initialTransition(gossipMachine);
    this.snapshot = snapshot;
    this.last = describeActions(actions);
  }

  step(event: GossipMachineEvent['type'] | `xstate.after.${string}`): this {
    const [snapshot, actions] = transition(gossipMachine, this.snapshot, {
      type: event,
    } as GossipMachineEvent);
    this.snapshot = snapshot;
    this.last = describeActions(actions);
    return this;
  }
}

const BURST_TIMER = 'xstate.after.burstGap.gossip.open.heartbeats.burst';
const HEARTBEAT_TIMER = 'xstate.after.heartbeatPause.gossip.open.heartbeats.regular';
const REOPEN_TIMER = 'xstate.after.reopenPause.gossip.backingOff';
const ECHO_TIMER = 'xstate.after.echoTimeout.gossip.open.echo.awaited';

const LOST = 'echoLost.gossip.open.echo.received';

const opened = (): Walk => new Walk().step('opened');
const regular = (): Walk => {
  const walk = opened();
  for (let i = 1; i < BURST_AT_MS.length; i++) walk.step(BURST_TIMER);
  return walk;
};

/**
 * The gossip machine is a state machine. It decides when a node opens its gossip socket and sends heartbeats. An echo is a heartbeat of
 * this node that comes back, which shows that the node receives multicast datagrams.
 */
describe('the gossip machine', () => {
  it('opens the socket first, and sends nothing before it is open', () => {
    const walk = new Walk();
    expect(walk.snapshot.value).toBe('opening');
    expect(walk.last).toEqual(['openSocket']);
  });

  it('sends a burst at 0, 100, 300, 700 and 1500 ms, and then regular heartbeats', () => {
    const walk = opened();
    let atMs = 0;
    const sentAtMs: number[] = [];
    for (let i = 0; i < 10; i++) {
      if (walk.last.includes('sendHeartbeat')) sentAtMs.push(atMs);
      const gap = walk.last.find((action) => action.startsWith('+burstGap'));
      if (walk.snapshot.matches({ open: { heartbeats: 'regular' } }) || gap === undefined) break;
      atMs += Number(gap.split(' ')[1]);
      walk.step(BURST_TIMER);
    }
    expect(sentAtMs).toEqual([0, 100, 300, 700, 1_500]);
    expect(walk.snapshot.value).toMatchObject({ open: { heartbeats: 'regular' } });
    expect(walk.last.some((action) => action.startsWith('+heartbeatPause'))).toBe(true);
  });

  it('never starts a timer with a negative delay, because Node.js prints a warning', () => {
    const walk = opened();
    for (let i = 0; i < BURST_AT_MS.length; i++) {
      expect(walk.last.filter((action) => / -\d/.test(action))).toEqual([]);
      walk.step(BURST_TIMER);
    }
  });

  it('sends one heartbeat at the end of each pause, and starts the next pause', () => {
    const walk = regular();
    for (let i = 0; i < 3; i++) {
      walk.step(HEARTBEAT_TIMER);
      expect(walk.last.filter((action) => action === 'sendHeartbeat')).toHaveLength(1);
      expect(walk.last).toContain('+heartbeatPause.gossip.open.heartbeats.regular 5000');
    }
  });

  it('doubles the backoff while the socket cannot be opened, up to a limit', () => {
    const walk = new Walk();
    const pauses: number[] = [];
    for (let i = 0; i < 9; i++) {
      walk.step('failed');
      expect(walk.snapshot.matches('backingOff')).toBe(true);
      pauses.push(Number(walk.last.find((action) => action.startsWith('+reopenPause'))?.split(' ')[1]));
      walk.step(REOPEN_TIMER);
      expect(walk.last).toContain('openSocket');
    }
    expect(pauses).toEqual([250, 500, 1_000, 2_000, 4_000, 8_000, 10_000, 10_000, 10_000]);
    expect(pauses).toEqual(pauses.map((_, index) => reopenPauseMs(index + 1)));
  });

  it('forgets failures only after a whole burst, so the backoff grows for a socket that breaks at once', () => {
    const walk = opened().step('failed').step(REOPEN_TIMER).step('opened').step('failed');
    expect(walk.snapshot.context.failures).toBe(2);
    expect(regular().snapshot.context.failures).toBe(0);
  });

  it('closes the socket and cancels its timers when the socket breaks or gossip stops', () => {
    for (const event of ['failed', 'stop'] as const) {
      const walk = regular().step(event);
      expect(walk.last).toContain('closeSocket');
      expect(walk.last).toContain('-heartbeatPause.gossip.open.heartbeats.regular');
    }
  });

  it('opens the socket again, with a new burst, when the interfaces change', () => {
    const walk = regular().step('interfaces_changed');
    expect(walk.last.filter((action) => !action.startsWith('-'))).toEqual(['closeSocket', 'openSocket']);
    walk.step('opened');
    expect(walk.snapshot.context.burstSent).toBe(1);
    expect(new Walk().step('failed').step('interfaces_changed').last).toContain('openSocket');
  });

  it('checks the interfaces every two seconds, also during a backoff, without a delay for other timers', () => {
    for (const [walk, state] of [
      [regular(), 'open.interfaces.checking'],
      [new Walk().step('failed'), 'backingOff.checking'],
    ] as const) {
      const before = walk.snapshot.value;
      walk.step(`xstate.after.interfaceCheck.gossip.${state}`);
      expect(walk.last).toEqual([
        `-interfaceCheck.gossip.${state}`,
        'checkInterfaces',
        `+interfaceCheck.gossip.${state} 2000`,
      ]);
      expect(walk.snapshot.value).toEqual(before);
    }
  });

  it('reports after two seconds that no echo has arrived, and reports an echo that arrives later', () => {
    const walk = opened();
    expect(walk.last).toContain('+echoTimeout.gossip.open.echo.awaited 2000');
    walk.step(ECHO_TIMER);
    expect(walk.last).toContain('reportNoEcho');
    walk.step('echo');
    expect(walk.last).toEqual(['-rejoinPause.gossip.open.echo.missing', 'reportEcho', `+${LOST} 17000`]);
    expect(walk.snapshot.value).toMatchObject({ open: { echo: 'received' } });
    const received = opened().step('echo');
    // `reportEcho` writes a log line only if a missing echo was reported before.
    expect(received.last).toEqual(['-echoTimeout.gossip.open.echo.awaited', 'reportEcho', `+${LOST} 17000`]);
  });

  it('joins the multicast groups again when no more echoes arrive, and every minute if no echo has ever arrived', () => {
    const heard = regular().step('echo').step('echo');
    expect(heard.last).toEqual([`-${LOST}`, `+${LOST} 17000`]);
    heard.step(`xstate.after.${LOST}`);
    expect(heard.last.filter((action) => !action.startsWith('-'))).toEqual([
      'closeSocket',
      'reportLostEcho',
      'openSocket',
    ]);
    expect(heard.step('opened').snapshot.value).toMatchObject({ open: { echo: 'awaited' } });
    const missing = regular().step(ECHO_TIMER);
    expect(missing.last).toContain('+rejoinPause.gossip.open.echo.missing 60000');
    missing.step('xstate.after.rejoinPause.gossip.open.echo.missing');
    expect(missing.last.filter((action) => !action.startsWith('-'))).toEqual(['closeSocket', 'openSocket']);
  });

  it('stops from every state, and ignores all events afterwards', () => {
    const all = [new Walk(), new Walk().step('failed'), opened(), regular(), opened().step(ECHO_TIMER)];
    for (const walk of all) {
      walk.step('stop');
      expect(walk.snapshot.status).toBe('done');
      expect(walk.snapshot.value).toBe('stopped');
      expect(walk.last).toContain('closeSocket');
      for (const event of [
        'opened',
        'failed',
        'echo',
        'interfaces_changed',
        'stop',
        HEARTBEAT_TIMER,
      ] as const)
        expect(walk.step(event).last).toEqual([]);
    }
  });
});
