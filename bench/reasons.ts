/** Why a goal can be missed. The first pattern that matches `row: goal` counts. */
const REASONS: readonly (readonly [RegExp, string])[] = [
  [
    /^one-way (64 KiB|1 MiB), Beamish to Beamish: .*HTTP/,
    'HTTP gives a long body to the system without a copy. Beamish copies it, because the sender may change a message after `send`.',
  ],
  [
    /^one-way (64 KiB|1 MiB), Beamish to /,
    'The sender copies each byte, because it may change a message after `send`. Erlang needs no copy, since its binaries never change.',
  ],
  [
    /^one-way (64 KiB|1 MiB), BEAM to Beamish/,
    'Node.js takes new memory for each read from a socket that it has accepted, and a connection with an Erlang node cannot be reversed.',
  ],
  [
    /^one-way small, BEAM to Beamish/,
    'The Erlang sender keeps the ratio from being much above 1. Why it is often lower is not known.',
  ],
  [
    /^calls by 64 callers, Beamish to Beamish: .*moleculer/,
    'The ratio differs between runs, from 1.4 to 2.1. The cause is not known.',
  ],
  [
    /^calls by 64 callers|^local calls|^local sends|^pool, heavy tasks|^workloads of actor-ts, ask/,
    'The ratio differs between runs, and some runs meet the goal.',
  ],
  [
    /^spawn and exit/,
    'A process is several objects on the shared heap. With `asyncContext`, the default of Node.js 24, its start also makes a context.',
  ],
  [
    /^workloads of actor-ts, tell/,
    'Each message is two objects, which wait in a growing mailbox until the sender has finished. The garbage collector copies them meanwhile.',
  ],
  [
    /^pool, small tasks/,
    'piscina blocks its idle threads, which wakes them faster. Ours keep their timers and sockets running.',
  ],
  [
    /^global names, memory/,
    'Besides its key and its entry, each name has a monitor on its process, and places in five tables.',
  ],
  [
    /^10,000 idle browsers/,
    'Resident memory includes the free space of the heap, of which newer versions of V8 probably keep more.',
  ],
  [
    /^sequential calls, Beamish to Beamish/,
    'Half to two thirds of a call are system calls and waking up, as for a bare socket. The rest is spread over encoding, decoding, the monitor, the timeout and the mailbox.',
  ],
  [
    /^durable calls, HTTP, .*local/,
    'The ratio differs between runs, and some runs meet the goal. More than half of the CPU time is `node:http`.',
  ],
  [/^durable calls, .*HTTP/, 'The CPU time of HTTP, the node and the server adds to each sync.'],
  [
    /^rooms: an event/,
    'The node of the room commits each event, which `ws` does not. The web server spends three fifths of its time writing to sockets, and no function of ours has more than 2 %.',
  ],
  [
    /^durable calls, one key, sqlite/,
    'SQLite blocks the thread while it syncs, so the CPU time of the calls adds to each sync. Its profile is flat.',
  ],
  [
    /^durable calls, 1,000 keys, sqlite/,
    'Executing SQL takes 45 % of the time, and blocks the thread. So the CPU time of the calls adds to it. No function of ours has more than 3 %.',
  ],
  [
    /^durable calls, one key, postgres\(\) with/,
    'The calls of a round share one lookup and one commit, but the server inserts a row with two index entries for each call.',
  ],
  [
    /^durable calls, .*postgres/,
    'The CPU time of the node and of the server adds to each sync, so a busy machine lowers the ratio. The profile is flat.',
  ],
  [
    /^tasks, steps .* 5 steps each/,
    'A short run also pays for a new key: its open, its first and last write, and its idle stop. The profile is flat.',
  ],
  [
    /^tasks, steps .* 100 steps each/,
    'Each step waits for a commit, in which the node and the server take turns. The profile is flat, and the ratio differs much between runs.',
  ],
  [
    /^burst of .* at once/,
    'The node also keeps thousands of calls waiting, and drops the late ones, which takes 7 % of its time. The rest of the profile is flat, and the ratio differs much between runs.',
  ],
  [
    /^idle entity with state, postgres/,
    'A key on PostgreSQL also keeps its hashed id and a UUID as its fencing token. It takes 200 bytes more than on SQLite.',
  ],
  [
    /^tasks, children/,
    'A child is a new key and five writes, three of its own and two of its parent. They share commits, but the server spends more CPU time on their rows than the node on the rest.',
  ],
  [
    /^tasks, steps under a limiter/,
    'Two commits lie between a release and the next start. A busy machine delays each of their round trips.',
  ],
  [
    /^tasks, a limiter of 100 .* CPU per step/,
    'Among 100,000, a job loses its process while it waits, and is opened and replayed. Among 100, it keeps it.',
  ],
  [
    /^entity calls, on this node/,
    'Each handler runs in an async context of its own, which takes a quarter of the time. The ratio differs between runs, from 0.3 to 0.9.',
  ],
  [
    /^entity calls, on another node/,
    'Both nodes look up the key, and the call passes one more process on its way. The ratio differs between runs, from 0.5 to 1.1.',
  ],
  [
    /^key whose process was stopped/,
    'Measurements range from 180 to 490 bytes. A higher one that was watched fell to 180 within five seconds. What holds the extra memory is not known.',
  ],
  [
    /^100,000 alarms due at once, memory.*longest wait/,
    'The figure differs between runs, from 42 to 104 ms. Where it was traced, the garbage collector was marking the heap during the longest wait.',
  ],
  [
    /^heartbeats of/,
    'The row of the bare socket shows what waking up for each datagram costs. `node:dgram` cannot read several at once.',
  ],
  [
    /^idle node/,
    'The node wakes up for about five datagrams a second, and the system copies each of its own heartbeats to the ten other nodes.',
  ],
  [
    /^simulation of 1,000 nodes/,
    'Each node handles each datagram. The memory of all nodes does not fit into the caches, so the processor mostly waits for it.',
  ],
  [
    /^\d+ simulated days/,
    'The time goes into the start of the nodes and their first heartbeats, in code that V8 has not compiled yet. The profile is flat, and the same for 3 and 30 days.',
  ],
  [
    /^Elixir to JavaScript, small calls/,
    'The ratio differs between runs, from 0.9 to 1.4. In the profile, system calls and waking up come first.',
  ],
  [
    /^(100 simulations|simulated cluster|HTTP service|import)/,
    'The goal is a fixed time, and one core of this machine does not reach it.',
  ],
  [/^codec/, '`JSON` is native code of V8, and our codec is JavaScript.'],
];

export function reasonFor(row: string, goal: string): string {
  const found = REASONS.find(([pattern]) => pattern.test(`${row}: ${goal}`));
  return found?.[1] ?? 'The reason is not known. `npm run bench -- --profile` shows what takes the time.';
}
