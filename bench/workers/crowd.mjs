/** Sends the heartbeats of a thousand nodes from one program. */
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { tsImport } from 'tsx/esm/api';
import { serve } from './serve.mjs';

// Loads a module of Beamish that is not part of the public API.
const gossip = (file) => tsImport(`../../src/wire/gossip/${file}.ts`, import.meta.url);
const { GossipWire } = await gossip('wire');
const { plainFormat } = await gossip('datagram');
const { encryptedFormat } = await gossip('encrypted');
const { sealedFormat } = await gossip('sealed');

serve({ sendHeartbeats });

const formats = {
  plain: [plainFormat, undefined],
  encrypted: [encryptedFormat('secret'), undefined],
  sealed: [undefined, sealedFormat(['secret'])],
};

/** Sends a heartbeat for each name every 4 to 5 s, as in large clusters, or `pace` times as often. */
async function sendHeartbeats({ names, form, port, groups, multicastIf, ms, pace }) {
  const socket = createSocket('udp4');
  await new Promise((resolve) => socket.bind(0, resolve));
  socket.setMulticastInterface(multicastIf);
  const wires = names.map((name) => new GossipWire({ name, port: 4000, creation: 1 }, ...formats[form]));
  const due = wires
    .map((wire) => ({ wire, atMs: (Math.random() * 4_500) / pace }))
    .sort((a, b) => a.atMs - b.atMs);
  const startMs = performance.now();
  let sent = 0;
  for (;;) {
    const nowMs = performance.now() - startMs;
    if (nowMs >= ms) break;
    while (due[0].atMs <= nowMs) {
      const { wire } = due.shift();
      for (const group of groups)
        for (const datagram of wire.datagrams(Date.now(), randomBytes)) {
          socket.send(datagram, port, group);
          sent += 1;
        }
      // Keep the list sorted by time. Otherwise heartbeats would wait for later heartbeats and leave in
      // bursts.
      const atMs = nowMs + (4_000 + Math.random() * 1_000) / pace;
      let at = due.length;
      while (at > 0 && due[at - 1].atMs > atMs) at -= 1;
      due.splice(at, 0, { wire, atMs });
    }
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  socket.close();
  return sent;
}
