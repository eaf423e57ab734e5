/**
 * Message channels within a program. Node.js delivers their messages in the next turn of the real event loop,
 * so the clock waits for that turn. They close with their program, or they would keep the test alive.
 */
import threads, { MessagePort } from 'node:worker_threads';
import { currentGuest, type Guest } from '../guest.ts';
import { replace, type Simulated } from '../replace.ts';
import { replaceClass } from './classes.ts';

const realImmediate = setImmediate;
const { BroadcastChannel } = threads;

const awaitDelivery: Simulated = ({ guest: { sharedClock }, real }) => {
  sharedClock.needRealTurn();
  // The first turn may begin after the event loop has looked for messages.
  realImmediate(() => sharedClock.needRealTurn());
  return real();
};

function closeAtEnd(guest: Guest, port: MessagePort): void {
  const forget = guest.onEnd(() => port.removeAllListeners().close());
  port.once('close', forget);
}

/** A broadcast does not leave its process. */
const prefixes = new WeakMap<Guest, number>();
let processes = 0;

export function replaceMessages(): (() => void)[] {
  return [
    // A port calls `ref` when it gets its first listener, and then receives what has waited.
    ...['postMessage', 'start', 'ref', 'close'].map((name) =>
      replace({ object: MessagePort.prototype, name, simulated: awaitDelivery }),
    ),
    replace({ object: BroadcastChannel.prototype, name: 'postMessage', simulated: awaitDelivery }),
    ...replaceClass([globalThis, threads], 'MessageChannel', (make) => {
      const guest = currentGuest();
      const channel = make() as threads.MessageChannel;
      if (guest !== undefined) for (const port of [channel.port1, channel.port2]) closeAtEnd(guest, port);
      return channel;
    }),
    ...replaceClass([globalThis, threads], 'BroadcastChannel', (make, args) => {
      const guest = currentGuest();
      if (guest?.process === undefined || args.length === 0) return make();
      if (!prefixes.has(guest)) prefixes.set(guest, processes++);
      const name = `${args[0]}`;
      const channel = make([`program ${prefixes.get(guest)}: ${name}`]) as threads.BroadcastChannel;
      guest.onEnd(() => channel.close());
      return Object.defineProperty(channel, 'name', { value: name });
    }),
  ];
}
